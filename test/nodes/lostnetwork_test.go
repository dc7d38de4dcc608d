package nodes

import (
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestRepairedNetworkMovesNobody(t *testing.T) {
	for _, x := range []struct {
		mode  nodetest.Mode
		nodes int
	}{{nodetest.Raft, 2}, {nodetest.Raft, 3}, {nodetest.Lease, 2}} {
		nodetest.WithDefaultTiming(t, "votes", x.mode, x.nodes, func(c *nodetest.Cluster) {
			for _, lasting := range []time.Duration{5 * time.Second, 9 * time.Second, 27 * time.Second} {
				c.CutAll(lasting, nodetest.StandbySite)
				c.WantAnswersOfKind("db", nodetest.MainSite, 25*time.Second)
			}
		})
	}
	nodetest.WithDefaultTiming(t, "verdicts made alone", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		c.SetDialError(syscall.ETIMEDOUT, "c "+nodetest.StandbySite)
		time.Sleep(20 * time.Second)
		c.Nodes[2].LoseUplink()
		time.Sleep(30 * time.Second)
		c.SetDialError(nil, "c "+nodetest.StandbySite)
		c.Nodes[2].Reconnect()
		c.WantAnswersOfKind("www", nodetest.MainSite, 20*time.Second)
	})
}
