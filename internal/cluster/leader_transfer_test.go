package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

func TestFailedTransferDelaysOnlyTheNextToThatNode(t *testing.T) {
	for name, tt := range map[string]struct {
		transfer func(m *testCluster, a *Node)
		want     string // empty: raft chooses
	}{
		"no votes": {func(m *testCluster, a *Node) {
			synctest.Wait()
			a.transfers.net.Ability = func(_ context.Context, asked Member) (Ability, error) { // b and c reach only each other
				other := map[string]string{"b": "c", "c": "b"}[asked.Name]
				return Ability{Writes: true, Reaches: []string{m.nodes[other].id.Node}}, nil
			}
			a.transfers.toBetter(m.Context())
		}, "c"},
		"unfit": {func(m *testCluster, a *Node) {
			a.transfers.noteLeader(m.nodes["c"].id.Node) // so it would prefer b
			r, _ := a.role.leadership.load()
			a.transfers.toFit(m.Context(), r)
		}, "c"},
		"standstill": {func(m *testCluster, a *Node) { a.transfers.afterStandstill(m.Context(), time.Minute) }, ""},
		"a person": {func(m *testCluster, a *Node) {
			if err := a.Transfer(m.Context(), m.nodes["b"].id.Node); err != nil {
				m.Error(err)
			}
		}, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				a, b := m.nodes["a"], m.nodes["b"].id.Node
				m.kill("b")
				if a.transfers.automaticallyTo(m.Context(), b) == nil {
					m.Fatal("the transfer to a stopped node has worked")
				}
				m.start("b")
				time.Sleep(20 * time.Second)
				if m.leader() != a {
					m.Fatal("a does not lead any more")
				}
				tt.transfer(m, a)
				if got := m.leader(); got == a || tt.want != "" && got.name != tt.want {
					m.Errorf("%s leads, want %q", got.name, tt.want)
				}
				time.Sleep(minTransferInterval)
				if err := a.CheckSuccessor(b); err != nil {
					m.Errorf("b gets no new try: %v", err)
				}
			}, "a", "b", "c")
		})
	}
}

func TestTransferThatRaftDoesNotBeginDelaysNoOther(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		a, c := m.nodes["a"], m.nodes["c"].id.Node
		m.net.Partition([]string{"b"}, []string{"a", "c"})
		first := make(chan error, 1)
		go func() { first <- a.Transfer(m.Context(), m.nodes["b"].id.Node) }()
		synctest.Wait()
		if err := a.transfers.automaticallyTo(m.Context(), c); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			m.Fatalf("the second transfer: %v", err)
		}
		if err := a.CheckSuccessor(c); err != nil || !a.MayTransfer() {
			m.Errorf("c gets no new try: %v", err)
		}
		<-first
		m.net.RepairAll()
	}, "a", "b", "c")
}

// After two failed transfers a node can lead again.
func TestLeadsAgainAfterFailedTransfers(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		disks := startOnSlowDisks(m, "a", "b", "c")
		a, b := m.nodes["a"], m.nodes["b"]
		disks["b"].takes.Store(-1)
		mustAppend(t, a, drainEvent(0, a.State()))
		time.Sleep(20 * time.Second) // raft sends b nothing now for seconds at a time
		for range 3 {
			if err := a.Transfer(t.Context(), b.id.Node); err == nil {
				t.Fatal("b took over, and its disk hangs")
			}
		}
		m.net.Partition([]string{"a"}, []string{"b", "c"})
		for a.consensus.leading() {
			time.Sleep(100 * time.Millisecond)
		}
		m.net.RepairAll()
		disks["b"].takes.Store(0)
		close(disks["b"].free)
		for m.leader() != a {
			_ = m.leader().Transfer(t.Context(), a.id.Node)
			time.Sleep(time.Second)
		}
		ctx, cancel := context.WithTimeout(t.Context(), decisionTime)
		defer cancel()
		if _, err := a.AppendLocal(ctx, drainEvent(1, a.State())); err != nil {
			t.Errorf("it leads again, and takes nothing: %v", err)
		}
	}, "a", "b", "c")
}
