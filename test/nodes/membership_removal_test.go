package nodes

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

// raft tries only once to send a node the event of its removal.
func TestNodeThatMissesItsRemovalReportsIt(t *testing.T) {
	nodetest.WithDefaultTiming(t, "cut off", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		m := c.Nodes[2]
		c.Must(m.Request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil))
		m.CutOff()
		time.Sleep(20 * time.Second)
		c.Must(c.Leader().Request("DELETE cluster/members/"+m.Name, nil, nil))
		time.Sleep(time.Minute)
		if m.Status().Removed {
			c.T.Fatal("it takes silence for a removal")
		}
		m.WantMetric("rota_frozen", 1)
		m.Reconnect()
		time.Sleep(30 * time.Second)
		if s := m.Status(); !s.Removed {
			c.T.Errorf("status: %+v", s)
		}
		m.WantMetric("rota_frozen", 0) // it would never learn that the freeze has ended
		if err := m.Request("POST cluster/tokens", api.TokenRequest{Role: "node"}, nil); err == nil || !strings.Contains(err.Error(), "this node was removed") {
			c.T.Errorf("a join token: %v", err)
		}
	})
}

// A request to the removed node is still under way, and the caller itself refuses the connection.
func TestRemainingNodesAreNotRemoved(t *testing.T) {
	nodetest.WithDefaultTiming(t, "later without a leader", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		removed := c.Nodes[2]
		removed.CutOff()
		time.Sleep(20 * time.Second)
		c.Must(c.Leader().Request("DELETE cluster/members/"+removed.Name, nil, nil))
		removed.Reconnect()
		time.Sleep(10 * time.Second)
		c.Nodes[0].CutOff()
		time.Sleep(20 * time.Second)
		for _, m := range c.Nodes[:2] {
			if m.Status().Removed {
				c.T.Errorf("%s says that it was removed: %+v", m.Name, m.Problems())
			}
		}
	})
}
