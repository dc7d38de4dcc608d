package node

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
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

// A node that was given up by a recovery, and runs again, does not write to the DNS, not even after a restart while the
// recovered cluster is silent. Both clusters report each other. The node can join with the steps that it shows, or
// continue alone if the other cluster was ended.
func TestOldNodesAfterRecovery(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	c := nodetest.StartInRealTime(t, 2, func(int) string { return nodetest.OneService })
	old, kept := c.Nodes[0], c.Nodes[1]
	old.End()
	kept.End()
	if err := recoverAlone(kept); err != nil {
		t.Fatal(err)
	}
	kept.Start()
	old.Start()
	c.Await("the one that was given up leaves the DNS to the other", func() bool {
		return strings.Contains(allTrouble(old), "`rota cluster recover`") && inside(old).ready() != nil && inside(old).own.Load().publishing.whyFrozen() != ""
	})
	c.Await("the one that went on says that the other runs", func() bool { return strings.Contains(allTrouble(kept), "there are two clusters") })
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

	said := regexp.MustCompile("`mv (\\S+) (\\S+)`").FindStringSubmatch(allTrouble(kept))
	if said == nil {
		t.Fatalf("it names no command: %s", allTrouble(kept))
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
		if err := postAs(m, inside(m).own.Load().net.Credentials.Identity(), nodetest.AppendPath, state.Event{Kind: state.EventThaw}); err == nil || !strings.Contains(err.Error(), successor) {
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

// Two nodes that begin a cluster before they reach each other make two clusters with one id. The younger one reports
// it, stops writing, and joins the other with the steps that it shows. A node whose disk is not mounted begins no third
// cluster, and cannot take the place of the node that it was.
func TestTwoClustersWithOneID(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	certs := externalCertificates(t, "n0", "n1")
	dead, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never answers
	if err != nil {
		t.Fatal(err)
	}
	defer dead.Close()
	first := ""
	c := nodetest.NewInRealTime(t)
	c.TextOf = func(i int) string {
		tls := fmt.Sprintf("{cert: %q, key: %q, ca: %q}", filepath.Join(certs, fmt.Sprintf("n%d.crt", i)), filepath.Join(certs, fmt.Sprintf("n%d.key", i)), filepath.Join(certs, "ca.crt"))
		return nodetest.OneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", nodes: [n0, n1], tls: %s, join: [%s\"127.0.0.1:%d\", \"127.0.0.1:%d\"]}\n",
			c.Nodes[i].Port, tls, first, c.Nodes[0].Port, c.Nodes[1].Port)
	}
	old, young := c.Add(), c.Add()
	for _, m := range c.Nodes {
		if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || !begun {
			t.Fatal(begun, err)
		}
	}
	old.Start()
	first = fmt.Sprintf("%q, ", dead.Addr())
	young.Start()
	first = ""
	c.Await("the younger yields", func() bool {
		return inside(young).own.Load().members.Others.WhyYields() != "" && inside(young).own.Load().publishing.whyFrozen() != "" && inside(young).ready() != nil
	})
	c.Await("the older knows", func() bool { return inside(old).own.Load().members.Others.Troubles() != nil })
	if inside(old).own.Load().members.Others.WhyYields() != "" || inside(old).own.Load().publishing.whyFrozen() != "" || inside(old).own.Load().members.WritesAlone() {
		t.Errorf("the older one says %q", inside(old).own.Load().members.Others.WhyYields())
	}
	old.End()
	if inside(young).own.Load().members.Others.Find(t.Context()); inside(young).own.Load().members.Others.WhyYields() == "" {
		t.Error("the younger writes again as soon as the older does not answer")
	}
	old.Start()
	said := regexp.MustCompile("`mv (\\S+) (\\S+)`").FindStringSubmatch(strings.Join(rota.TroubleTexts(inside(young).Troubles()), " "))
	if said == nil {
		t.Fatalf("it names no command: %v", rota.TroubleTexts(inside(young).Troubles()))
	}
	again := func(lose func() error) {
		t.Helper()
		young.End()
		if err := lose(); err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(young.Dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := membership.BecomeMember(t.Context(), young.Config(), quiet, membership.BecomeMemberOptions{Bootstrap: true}); err == nil || !strings.Contains(err.Error(), "without --bootstrap") {
			t.Errorf("rota run --bootstrap beside a cluster: %v", err)
		}
		young.Start()
	}
	again(func() error { return os.Rename(said[1], said[2]) })
	t.Cleanup(func() { _ = os.RemoveAll(said[2]) })
	c.Await("it is of the older cluster, and has a vote", func() bool {
		return inside(young).mode.Status().Voter && inside(old).own.Load().members.Others.Troubles() == nil
	})

	// The leader learns the key of a new member within seconds. Without the key, it could not refuse the certificate later.
	key := state.NodeKey{Node: inside(young).mode.Status().NodeID, Hash: inside(young).own.Load().net.Credentials.Identity().Key}
	c.Await("the state has the key of its certificate", func() bool { return old.State().Members().HasKey(key) })

	// With two voters nothing can be ordered without the other, so it loses its vote before its disk is removed.
	if _, err := inside(old).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpDemote, Node: "n1"}); err != nil {
		t.Fatal(err)
	}
	again(func() error { return os.RemoveAll(young.Dir) })
	c.Await("it says that its disk is missing", func() bool {
		return strings.Contains(strings.Join(rota.TroubleTexts(inside(young).Troubles()), " "), "`rota cluster remove n1`")
	})
	if young.State().Index() != 0 {
		t.Error("it was fed what was meant for the one before")
	}
	if _, err := inside(old).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: "n1"}); err != nil {
		t.Fatal(err)
	}
	c.Await("it says which certificate is to be replaced", func() bool {
		return strings.Contains(strings.Join(rota.TroubleTexts(inside(young).Troubles()), " "), filepath.Join(certs, "n1.crt"))
	})
	replaceCertificate(t, certs, "n1")
	c.Await("it is taken in anew", func() bool { return inside(young).mode.Status().Voter })
}
