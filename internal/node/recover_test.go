package node

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// recoverAlone recovers the cluster with this node, as `rota cluster recover` does.
func recoverAlone(m *nodetest.Node) error {
	m.Cluster.T.Helper()
	id, err := cluster.ReadIdentity(m.Dir)
	if err != nil {
		m.Cluster.T.Fatal(err)
	}
	_, err = membership.Recover(m.Cluster.T.Context(), m.Config(), id)
	return err
}

func troubleText(m *nodetest.Node) string {
	return strings.Join(inside(m).clusterStatus().Trouble, "\n")
}

// A node that was given up by a recovery, and runs again, does not write to the DNS, not even after a restart while the
// recovered cluster is silent. Both clusters report each other. The node can join with the steps that it shows, or
// continue alone if the other cluster was ended.
func TestOldNodesAfterRecovery(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	c := nodetest.StartInRealTime(t, 2, func(int) string { return oneService })
	old, kept := c.Nodes[0], c.Nodes[1]
	old.End()
	kept.End()
	if err := recoverAlone(kept); err != nil {
		t.Fatal(err)
	}
	kept.Start()
	old.Start()
	c.Await("the one that was given up leaves the DNS to the other", func() bool {
		return strings.Contains(troubleText(old), "`rota cluster recover`") && inside(old).ready() != nil && inside(old).own.Load().publishing.whyFrozen() != ""
	})
	c.Await("the one that went on says that the other runs", func() bool { return strings.Contains(troubleText(kept), "there are two clusters") })
	if inside(kept).own.Load().publishing.whyFrozen() != "" || inside(kept).ready() != nil {
		t.Errorf("the one that went on: %q, %v", inside(kept).own.Load().publishing.whyFrozen(), inside(kept).ready())
	}
	if inside(kept).own.Load().members.Others.NoteOwner(inside(old).own.Load().publishing.installationID()) != "" {
		t.Error("it would yield to a fence record of the one that was given up")
	}
	if inside(kept).own.Load().members.Others.NoteOwner(membership.OwnerAfterRecoveries(inside(kept).mode.Cluster(), 1<<40)) != "" {
		t.Fatal("it yields to a fence record with a number of recoveries that no cluster has")
	}
	if v, err := inside(kept).own.Load().members.Verify(t.Context()); err != nil || v.OK {
		t.Errorf("rota cluster verify: %+v, %v", v, err)
	}

	old.End()
	kept.End()
	old.Start()
	if inside(old).own.Load().members.Others.WhyYields() == "" {
		t.Error("after a restart it would write to the DNS")
	}
	if inside(old).own.Load().members.Others.Find(t.Context()); inside(old).own.Load().members.Others.WhyYields() == "" {
		t.Error("it would write to the DNS as soon as the other one does not answer")
	}
	old.End()
	kept.Start()
	if err := recoverAlone(old); err == nil || !strings.Contains(err.Error(), "n1 still runs") {
		t.Errorf("recovered beside the other one: %v", err)
	}
	kept.End()
	if err := recoverAlone(old); err != nil {
		t.Fatal(err)
	}
	old.Start()
	kept.Start()
	c.Await("who was recovered last has the DNS", func() bool {
		return inside(kept).own.Load().members.Others.WhyYields() != "" && inside(old).own.Load().members.Others.WhyYields() == "" && inside(old).leadingTerm.Load() != 0
	})

	said := regexp.MustCompile("`mv (\\S+) (\\S+)`").FindStringSubmatch(troubleText(kept))
	if said == nil {
		t.Fatalf("it names no command: %s", troubleText(kept))
	}
	token, err := inside(old).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node", Author: "test"})
	if err != nil {
		t.Fatal(err)
	}
	kept.End()
	if err := os.Rename(said[1], said[2]); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(said[2]) })
	if _, joined, err := kept.JoinWith(token.Token, false); err != nil || !joined {
		t.Fatal(joined, err)
	}
	kept.Start()
	c.Await("they are one cluster", func() bool {
		return inside(kept).mode.Status().Voter && inside(old).own.Load().members.Others.Troubles() == nil && inside(kept).own.Load().members.Others.Troubles() == nil
	})
}

// Nodes that were given up and cannot reach the recovered cluster learn of it from its fence record. Then none is ready or takes orders.
func TestOldNodesReadTheFence(t *testing.T) {
	t.Parallel()
	dns := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.test."}}})
	bind := fmt.Sprintf(`keys: {rota: {file: %q}}
publish: {bind: {type: rfc2136, servers: [%q], key: rota, zone: example.test}}
services: {www.example.test: {endpoints: [192.0.2.1], publish: bind}}
`, peers.KeyFile(t), dns.Addr())
	c := nodetest.StartInRealTime(t, 3, func(int) string { return bind })
	kept, old := c.Nodes[2], c.Nodes[:2]
	for _, m := range c.Nodes {
		m.End()
	}
	if err := recoverAlone(kept); err != nil {
		t.Fatal(err)
	}
	kept.Start()
	c.Await("the recovered node has the zone", func() bool {
		return slices.ContainsFunc(inside(kept).current.publisherStatus()[0].Zones, func(z status.PublishedZone) bool { return z.State == "in-step" })
	})
	successor := inside(kept).own.Load().publishing.installationID()
	kept.End()
	for _, m := range old {
		m.Start()
	}
	for _, m := range old {
		c.Await(m.Name+" is not ready and takes no orders", func() bool {
			err := inside(m).ready()
			return err != nil && strings.Contains(err.Error(), successor) && len(inside(m).clusterStatus().YieldsTo) > 0
		})
		if err := postAs(m, inside(m).own.Load().net.Credentials.Identity(), appendPath, state.Event{Kind: state.EventThaw}); err == nil || !strings.Contains(err.Error(), successor) {
			t.Errorf("an order that another node forwards to %s: %v", m.Name, err)
		}
	}
	for _, m := range old {
		m.End()
	}
	if err := recoverAlone(old[0]); err != nil { // as they advise if the other cluster has ended
		t.Fatal(err)
	}
	old[0].Start()
	c.Await("it is ready after its own recovery", func() bool { return inside(old[0]).ready() == nil })
}
