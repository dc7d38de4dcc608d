package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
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

func TestAgentReportsItsSite(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		leader := c.AwaitLeader()
		creds := nodetest.IssueCertificate(t, leader, link.Agent, "berlin", "berlin")
		r := rota.Report{Vantage: "berlin", Incarnation: 7}
		for i, m := range c.Nodes { // where it reports to does not matter
			r.Seq = uint64(i + 1)
			code, text := nodetest.RawCall(t, creds, m, http.MethodPost, "/v1/report", http.Header{
				"Content-Type": {"application/octet-stream"}, "Rota-Site": {fmt.Sprint("site", i)},
			}, reportwire.TableOfSet(m.State().TargetSet(), nil).Pack(&r, reportwire.Compact))
			if code != http.StatusNoContent {
				t.Fatal(code, text)
			}
			c.Await("its site counts", func() bool { return strings.HasPrefix(nodetest.VantagesIn(m), fmt.Sprintf("berlin@site%d! ", i)) })
		}
		if spec := leader.State().Spec(); spec.Vantages[4].Site != "south" || spec.Vantages[4].OwnSite || !spec.Vantages[0].OwnSite {
			t.Errorf("%+v", spec.Vantages)
		}
		nodetest.WriteAndReload(c.AwaitFollower(), withEndpoints(3))
		for _, after := range []string{"an edit", "a change of the leader"} {
			expectEndpoints(c, 3)
			if got := nodetest.VantagesIn(c.AwaitLeader()); got != "berlin@site2! n0@s0 n1@s1 n2@s2 rome@south!" {
				t.Errorf("after %s: %s", after, got)
			}
			transferTo(c, c.AwaitFollower())
		}
	})
}
