package node

import (
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestLostContactStopsNoFailover(t *testing.T) {
	nodetest.WithDefaultTiming(t, "election", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		c.Nodes[0].CutOff()
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if inside(c.Nodes[1]).mode.contact().Lost {
				c.T.Fatal("an election counts as lost contact")
			}
		}
	})
	nodetest.WithDefaultTiming(t, "flapping", nodetest.Lease, 1, func(c *nodetest.Cluster) {
		c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
		for range 4 {
			c.CutAll(5*time.Second, nodetest.StandbySite)
			time.Sleep(2500 * time.Millisecond) // less than the timeout of a probe
		}
		c.WantAnswersOfKind("db", nodetest.StandbySite, 0)
	})
}
