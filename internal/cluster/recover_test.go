package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// L15: the last node continues alone with all its events.
func TestRecover(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		e := mustAppend(t, m.follower(), drainEvent(0, m.settle()))
		m.settle()
		f := m.follower()
		if _, err := Recover(m.options(f.name), 0, nil); !errors.Is(err, ErrRunning) {
			t.Errorf("of a running node: %v", err)
		}
		for x := range m.nodes {
			m.stop(x)
		}
		n := m.start(f.name)
		time.Sleep(time.Minute)
		if s := n.Status(); s.Leader != "" {
			t.Errorf("led without a majority: %+v", s)
		}
		m.stop(f.name)
		runs := errors.New("it runs")
		for want := 1; want <= 2; want++ {
			var asked []string
			_, err := Recover(m.options(f.name), 0, func(x Member) error {
				if asked = append(asked, x.Name); len(asked) == want {
					return runs
				}
				return nil
			})
			if !errors.Is(err, runs) || len(asked) != want || asked[want-1] == f.name || asked[0] == f.name {
				t.Errorf("asked for %v, where one runs: %v", asked, err)
			}
		}
		for round, lose := range []bool{false, true, false} {
			if lose {
				rename(t, m.dirs[f.name], raftDir, "aside")
			}
			o := m.options(f.name)
			if round == 2 { // the log says where the node is
				o.Network.Address, o.Network.FindAddress = "", func(known string, _ []string) string { return known }
			}
			b, err := Recover(o, 0, func(x Member) error {
				if round > 0 {
					t.Errorf("round %d: alone, and asked whether %s is gone", round, x.Name)
				}
				return nil
			})
			if err != nil || b.Index < e.Index || b.Cluster != m.cluster || b.Services != 3 {
				t.Fatalf("round %d: %+v, %v", round, b, err)
			}
			n = m.start(f.name)
			waitForLeader(t, n)
			mustAppend(t, n, drainEvent(round+1, n.State()))
			time.Sleep(2 * memberInfoInterval)
			if got := names(n.Members()); got != f.name || len(n.State().Members().Nodes()) != 1 {
				t.Errorf("members %s, nodes %v", got, n.State().Members().Nodes())
			}
			if n.State().Override(e.Overrides[0].Endpoint) == nil {
				t.Error("an acknowledged event is lost")
			}
			m.stop(f.name)
		}
	}, "a", "b", "c")
}

// Each recovery is counted, with or without a log, so that the recovered cluster can be distinguished from the old one.
func TestRecoveriesAreCounted(t *testing.T) {
	dir := t.TempDir()
	open := func() *Node {
		t.Helper()
		n, err := Open(Options{Dir: dir, Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := open()
	for {
		changed := n.Changed()
		if n.State().Lead().Node != "" {
			break
		}
		<-changed
	}
	if _, err := n.Append(t.Context(), state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "x"}}}); err != nil {
		t.Fatal(err)
	}
	for want := range uint64(3) {
		if got := n.State().Members().Recoveries(); got != want {
			t.Fatalf("%d recoveries, want %d", got, want)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := Recover(Options{Dir: dir, Node: "a"}, 0, nil); err != nil {
			t.Fatal(err)
		}
		n = open()
		if len(n.State().Members().Nodes()) != 1 {
			t.Error("the state was lost")
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
}

// Nodes that were lost in a recovery and start again change nothing on the recovered node, even if the network lets
// them through.
func TestNodesLostInRecoveryAreIgnored(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.settle()
		m.stopAll()
		clear(m.nodes)
		if _, err := Recover(m.options("c"), 0, nil); err != nil {
			t.Fatal(err)
		}
		c := m.start("c")
		m.start("a")
		m.start("b")
		waitForLeader(t, c)
		e := mustAppend(t, c, drainEvent(0, c.State()))
		time.Sleep(time.Minute)
		if s := c.Status(); !s.Leading || s.Voters != 1 || c.State().Override(e.Overrides[0].Endpoint) == nil {
			t.Errorf("the one that was recovered: %+v", s)
		}
		if a := m.nodes["a"]; a.Status().Leader == "" || a.Status().Leader == "c" {
			t.Errorf("the others do not go on by themselves: %+v", a.Status())
		}
	}, "a", "b", "c")
}
