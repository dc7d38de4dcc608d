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
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// recover recovers the cluster with this node, as `rota cluster recover` does.
func (m *member) recover() error {
	m.fleet.t.Helper()
	id, err := cluster.ReadIdentity(m.dir)
	if err != nil {
		m.fleet.t.Fatal(err)
	}
	_, err = membership.Recover(m.fleet.t.Context(), m.config(), id)
	return err
}

func (m *member) troubleText() string { return strings.Join(m.clusterStatus().Trouble, "\n") }

// A node that was given up by a recovery, and runs again, does not write to the DNS, not even after a restart while the
// recovered cluster is silent. Both clusters report each other. The node can join with the steps that it shows, or
// continue alone if the other cluster was ended.
func TestOldNodesAfterRecovery(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	f := newFleet(t, 2, func(int) string { return oneService })
	old, kept := f.members[0], f.members[1]
	old.end()
	kept.end()
	if err := kept.recover(); err != nil {
		t.Fatal(err)
	}
	kept.start()
	old.start()
	f.await("the one that was given up leaves the DNS to the other", func() bool {
		return strings.Contains(old.troubleText(), "`rota cluster recover`") && old.ready() != nil && old.own.Load().publishing.whyFrozen() != ""
	})
	f.await("the one that went on says that the other runs", func() bool { return strings.Contains(kept.troubleText(), "there are two clusters") })
	if kept.own.Load().publishing.whyFrozen() != "" || kept.ready() != nil {
		t.Errorf("the one that went on: %q, %v", kept.own.Load().publishing.whyFrozen(), kept.ready())
	}
	if kept.own.Load().members.Others.NoteOwner(old.own.Load().publishing.installationID()) != "" {
		t.Error("it would yield to a fence record of the one that was given up")
	}
	if kept.own.Load().members.Others.NoteOwner(membership.OwnerAfterRecoveries(kept.mode.Cluster(), 1<<40)) != "" {
		t.Fatal("it yields to a fence record with a number of recoveries that no cluster has")
	}
	if v, err := kept.own.Load().members.Verify(t.Context()); err != nil || v.OK {
		t.Errorf("rota cluster verify: %+v, %v", v, err)
	}

	old.end()
	kept.end()
	old.start()
	if old.own.Load().members.Others.WhyYields() == "" {
		t.Error("after a restart it would write to the DNS")
	}
	if old.own.Load().members.Others.Find(t.Context()); old.own.Load().members.Others.WhyYields() == "" {
		t.Error("it would write to the DNS as soon as the other one does not answer")
	}
	old.end()
	kept.start()
	if err := old.recover(); err == nil || !strings.Contains(err.Error(), "n1 still runs") {
		t.Errorf("recovered beside the other one: %v", err)
	}
	kept.end()
	if err := old.recover(); err != nil {
		t.Fatal(err)
	}
	old.start()
	kept.start()
	f.await("who was recovered last has the DNS", func() bool {
		return kept.own.Load().members.Others.WhyYields() != "" && old.own.Load().members.Others.WhyYields() == "" && old.leadingTerm.Load() != 0
	})

	said := regexp.MustCompile("`mv (\\S+) (\\S+)`").FindStringSubmatch(kept.troubleText())
	if said == nil {
		t.Fatalf("it names no command: %s", kept.troubleText())
	}
	token, err := old.own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node", Author: "test"})
	if err != nil {
		t.Fatal(err)
	}
	kept.end()
	if err := os.Rename(said[1], said[2]); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(said[2]) })
	if _, joined, err := kept.join(token.Token, false); err != nil || !joined {
		t.Fatal(joined, err)
	}
	kept.start()
	f.await("they are one cluster", func() bool {
		return kept.mode.Status().Voter && old.own.Load().members.Others.Troubles() == nil && kept.own.Load().members.Others.Troubles() == nil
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
	f := newFleet(t, 3, func(int) string { return bind })
	kept, old := f.members[2], f.members[:2]
	for _, m := range f.members {
		m.end()
	}
	if err := kept.recover(); err != nil {
		t.Fatal(err)
	}
	kept.start()
	f.await("the recovered node has the zone", func() bool {
		return slices.ContainsFunc(kept.current.publisherStatus()[0].Zones, func(z status.PublishedZone) bool { return z.State == "in-step" })
	})
	successor := kept.own.Load().publishing.installationID()
	kept.end()
	for _, m := range old {
		m.start()
	}
	for _, m := range old {
		f.await(m.name+" is not ready and takes no orders", func() bool {
			err := m.ready()
			return err != nil && strings.Contains(err.Error(), successor) && len(m.clusterStatus().YieldsTo) > 0
		})
		if err := m.postAs(m.own.Load().net.Credentials.Identity(), appendPath, state.Event{Kind: state.EventThaw}); err == nil || !strings.Contains(err.Error(), successor) {
			t.Errorf("an order that another node forwards to %s: %v", m.name, err)
		}
	}
	for _, m := range old {
		m.end()
	}
	if err := old[0].recover(); err != nil { // as they advise if the other cluster has ended
		t.Fatal(err)
	}
	old[0].start()
	f.await("it is ready after its own recovery", func() bool { return old[0].ready() == nil })
}
