package node

import (
	"testing"

	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestNodesAndAgentsAreVantages(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		c.AwaitAll("all know who votes", func(m *nodetest.Node) bool {
			return nodetest.VantagesIn(m) == "berlin@berlin! n0@s0 n1@s1 n2@s2 rome@south!"
		})
		for _, m := range c.Nodes {
			if membership.IsAcceptedAgent(m.State(), "n1") || !membership.IsAcceptedAgent(m.State(), "berlin") {
				t.Error("an agent with the name of a node has a vote")
			}
		}
		c.Await("reports of all nodes are heard by the leader", func() bool { return len(inside(c.AwaitLeader()).own.Load().raft.Reports()) == 3 })
	})
}
