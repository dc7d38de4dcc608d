package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Nodes with the same state have the same digest, however they got the state. A different state is detected.
func TestDigest(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(20, 2)})
		for i := range 40 {
			mustAppend(t, l, drainEvent(i, l.State()))
		}
		mustAppend(t, l, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: l.State().Targets()[0].ID, Status: rota.Up, Since: time.Now().In(time.FixedZone("", 3600))}}})
		n := m.start("spare")
		c := l.consensus.raft.Load().ReloadableConfig()
		c.TrailingLogs = 1
		if err := errors.Join(l.consensus.raft.Load().ReloadConfig(c), l.consensus.raft.Load().Snapshot().Error()); err != nil {
			t.Fatal(err)
		}
		if err := l.Membership.AddNonvoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		f := m.follower()
		m.settle()
		m.stop(f.name) // one from a state file, one from a snapshot, one from the log
		m.start(f.name)
		time.Sleep(2 * memberInfoInterval)
		want := m.settle().Index()
		sums := map[string]string{}
		for x, n := range m.nodes {
			at, sum, err := n.Digest(t.Context(), want)
			if err != nil || at != want || len(sum) != 64 {
				t.Errorf("%s: %d, %q, %v", x, at, sum, err)
			}
			sums[sum] = x
		}
		if len(sums) != 1 {
			t.Errorf("different: %v", sums)
		}
		// Digest waits for an index until its context ends.
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if at, _, err := n.Digest(short, want+1); !errors.Is(err, context.DeadlineExceeded) || at != want {
			t.Errorf("of the future: %d, %v", at, err)
		}
		got := make(chan string)
		go func() {
			_, sum, _ := n.Digest(t.Context(), want+1)
			got <- sum
		}()
		mustAppend(t, l, drainEvent(7, l.State()))
		now := <-got
		if _, old := sums[now]; old {
			t.Error("another state, the same sum")
		}
		// This node has a different state.
		v, _ := n.fsm.view.load()
		s, err := v.state.Apply(state.Event{Index: v.state.Index() + 1, At: v.state.At(), Kind: state.EventTick})
		if err != nil {
			t.Fatal(err)
		}
		n.fsm.view.store(view{state: s, term: v.term})
		mustAppend(t, l, drainEvent(8, l.State()))
		time.Sleep(time.Second)
		_, a, _ := l.Digest(t.Context(), 0)
		at, b, err := n.Digest(t.Context(), 0)
		if err != nil || at != l.State().Index() || a == b {
			t.Errorf("a difference is not found: %d, %v", at, err)
		}
	}, "a", "b", "c")
}
