package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A member of an older version is named until it is upgraded. It does not lead, and the format does not fall for it.
func TestOlderMemberIsRefused(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		var formatOfB atomic.Int64
		formatOfB.Store(rota.NewestFormat)
		m.stop("a")
		a := m.start("a", func(o *Options) {
			o.Network.Clock = func(context.Context, Member) (time.Time, error) { return time.Now(), nil }
			o.Network.Format = func(string) int { return int(formatOfB.Load()) }
		})
		m.leadBy(a)
		want := func(trouble string) {
			t.Helper()
			time.Sleep(3 * clockInterval)
			if got := fmt.Sprint(a.Status().Trouble); !strings.Contains(got, trouble) {
				t.Fatalf("the trouble is %s, want %s", got, trouble)
			}
			id, err := readIdentity(m.dirs["b"])
			if err != nil || id.Format != rota.NewestFormat || a.State().Format() != rota.NewestFormat {
				t.Fatalf("format %d, in the identity %d: %v", a.State().Format(), id.Format, err)
			}
		}
		want("[]")

		formatOfB.Store(rota.OldestFormat - 1)
		want("b runs a version of rota that is too old for this cluster: " +
			"upgrade that node to the release 14602532 first and then to this version, or remove it")
		if err := a.Transfer(t.Context(), m.nodes["b"].ID()); err == nil {
			t.Fatal("the older node leads")
		}

		formatOfB.Store(0) // a member that has announced nothing, such as a dead member, is not called old
		want("[]")
	}, "a", "b")
}

// A node of the oldest supported format needs no other release on its way, even if the cluster has a newer format.
func TestSupportedNodeIsUpgradedDirectly(t *testing.T) {
	var f fsm
	f.view.store(view{state: new(state.State)})
	if err := f.checkVersion("b", rota.OldestFormat); err != nil {
		t.Fatal(err)
	}
	lead := state.Lead{Node: "a", Term: 1, Format: rota.OldestFormat + 1}
	raised, err := f.state().Apply(state.Event{Index: 1, Kind: state.EventLead, Lead: &lead})
	if err != nil {
		t.Fatal(err)
	}
	f.view.store(view{state: raised})
	if err := f.checkVersion("b", rota.OldestFormat); !strings.HasSuffix(fmt.Sprint(err), ": upgrade that node, or remove it") {
		t.Errorf("the refusal is: %v", err)
	}
}

// leadBy makes a node the leader, if another node leads.
func (m *testCluster) leadBy(n *Node) {
	m.Helper()
	m.settle()
	if leader := m.leader(); leader != n {
		if err := leader.Transfer(m.Context(), n.ID()); err != nil {
			m.Fatal(err)
		}
	}
	waitForLeader(m, n)
	m.settle()
}
