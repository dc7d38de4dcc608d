package cluster

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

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
