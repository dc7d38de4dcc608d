package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// storeAsEarlierRelease stops a node, and rewrites its state file as a release with other rules would have left it.
func (m *testCluster) storeAsEarlierRelease(name string, change func(*state.Snapshot)) {
	m.Helper()
	m.stop(name)
	stored := mustLoad(m.T, m.dirs[name])
	snap := stored.state.Snapshot()
	snap.Lead.Format = 8
	change(&snap)
	var err error
	if stored.state, err = state.Restore(snap); err != nil {
		m.Fatal(err)
	}
	stored.header.OldestRules = 0
	if err := saveState(m.dirs[name], stored, false); err != nil {
		m.Fatal(err)
	}
}

func countCheckpoints(n *Node) (count int) {
	for _, r := range n.Records(0, 0) {
		if isCheckpoint(&r.Event) {
			count++
		}
	}
	return count
}

// The stored state is not the state that today's rules make of the log. A node that replays the log still agrees.
func TestNodesAgreeAfterAnOldLog(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		drain := mustAppend(t, m.leader(), drainEvent(0, m.leader().State()))
		before := m.settle()
		if count := countCheckpoints(m.leader()); count != 0 {
			t.Fatalf("a new cluster has %d checkpoints", count)
		}
		const onlyStored = "the log does not have this reason"
		for i, name := range []string{"a", "b", "c"} {
			m.storeAsEarlierRelease(name, func(s *state.Snapshot) {
				s.Overrides[0].Reason = onlyStored
				s.Serial += uint32(i) // as after a kill, when the nodes replay different parts of the log
			})
		}

		time.Sleep(10 * time.Second)
		m.start("a")
		m.start("b") // c is dead
		leader := m.leader()
		spare := m.start("spare")
		if err := leader.Membership.AddNonvoter(t.Context(), Member{ID: spare.ID(), Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		m.start("c")
		after := m.settle()
		for name, n := range m.nodes {
			wantEqual(t, after, n.State())
			isDrain := func(r Record) bool { return r.Event.Index == drain.Index }
			if !slices.ContainsFunc(n.Records(0, 0), isDrain) {
				t.Errorf("%s has lost the old events", name)
			}
		}
		if got := after.Overrides(); len(got) != 1 || got[0].Reason != onlyStored {
			t.Errorf("the overrides are %v", got)
		}
		if after.ZoneSerial("example.org.") <= before.Serial()+2 || after.Format() < rota.OldestFormat {
			t.Errorf("serial %d after %d, format %d", after.ZoneSerial("example.org."), before.Serial(), after.Format())
		}

		m.stop("a")
		m.leadBy(m.start("a"))
		m.leadBy(m.nodes["c"])
		if count := countCheckpoints(m.nodes["a"]); count != 1 {
			t.Errorf("after a restart and further leaders, there are %d checkpoints", count)
		}
	}, "a", "b", "c")
}

func TestOvertakenCheckpointLosesNoEvent(t *testing.T) {
	v := view{state: &state.State{}}
	apply := func(e state.Event) {
		t.Helper()
		e.Index = v.state.Index() + 1
		var err error
		if v, err = v.apply(e, 1, state.ServiceList{}); err != nil {
			t.Fatal(err)
		}
	}
	apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	apply(state.Event{Kind: state.EventSpec, Spec: spec(1, 2), At: time.Unix(1800000000, 0)})
	checkpoint := checkpointOf(v.state)
	apply(drainEvent(0, v.state))
	apply(checkpoint)
	if len(v.state.Overrides()) != 1 || v.oldestRules != 0 {
		t.Fatalf("%d overrides, rules of format %d", len(v.state.Overrides()), v.oldestRules)
	}
	apply(checkpointOf(v.state))
	if len(v.state.Overrides()) != 1 || v.oldestRules != rota.NewestFormat {
		t.Fatalf("the next checkpoint: %d overrides, rules of format %d", len(v.state.Overrides()), v.oldestRules)
	}
}

// BenchmarkCheckpoint measures for how long the first leader after an upgrade holds back other events.
func BenchmarkCheckpoint(b *testing.B) {
	for _, services := range []int{1000, 10000} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			n := mustOpen(b, b.TempDir())
			defer mustClose(b, n)
			waitForLeader(b, n)
			mustAppend(b, n, state.Event{Kind: state.EventSpec, Spec: spec(services, 3)})
			for b.Loop() {
				mustAppend(b, n, checkpointOf(n.State()))
			}
		})
	}
}
