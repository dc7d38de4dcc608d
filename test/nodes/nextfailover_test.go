package nodes

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestRefusedKeyOfAFollowerIsReportedOnce(t *testing.T) {
	nodetest.WithReadiness(t, nodetest.Raft, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
		nodetest.AllJudge(c, "ready")
		bind := c.Servers["bind"]
		bind.Set(func() { bind.Refuses["c"] = errors.New("a made-up fault") })
		time.Sleep(6 * time.Minute)
		nodetest.AllJudge(c, "not_ready, cannot_write c")
		nodetest.AllHaveProblems(c, "node")
		nodetest.WasTold(c, "c has a problem")
		bind.ClearFaults()
		time.Sleep(2 * time.Minute)
		nodetest.AllJudge(c, "ready")
	})
}

// Only the leader runs the publishers, so only the leader knows that a zone was released.
func TestOtherNodesShowWhatOnlyTheLeaderKnows(t *testing.T) {
	for _, mode := range []nodetest.Mode{nodetest.Raft, nodetest.Lease} {
		t.Run(string(mode), func(t *testing.T) {
			nodetest.WithReadiness(t, mode, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
				nodetest.AllJudge(c, "ready")
				c.Order(0, "POST instructions", api.InstructionRequest{Verb: "release", Publisher: "bind", Zone: nodetest.Zone, Reason: "a move"})
				time.Sleep(15 * time.Second)
				nodetest.AllJudge(c, "not_ready, cannot_write example.test")
			})
		})
	}
}

func TestRiskPagesNobody(t *testing.T) {
	text := strings.Replace(nodetest.ReadinessText, "192.0.2.10,", "192.0.2.101,", 1) // the machine of the node a
	nodetest.WithReadiness(t, nodetest.Alone, 1, text, func(c *nodetest.Cluster) {
		time.Sleep(10 * time.Minute)
		nodetest.AllJudge(c, "not_ready, node_on_endpoint 192.0.2.101")
		nodetest.AllHaveProblems(c)
		nodetest.WasTold(c)
		var incidents struct{ Items []any }
		if c.Must(c.Nodes[0].Request("GET incidents", nil, &incidents)); len(incidents.Items) > 0 {
			c.T.Errorf("there are incidents: %v", incidents.Items)
		}
		c.Edit("publish: [bind]", "publish: [bind], accept_risks: [node]")
		time.Sleep(5 * time.Second)
		nodetest.AllJudge(c, "ready")
	})
}

func TestUplinkThatHasNeverAnswered(t *testing.T) {
	nodetest.WithReadiness(t, nodetest.Raft, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
		c.SetDialError(syscall.ENETUNREACH, "c 198.51.100.1")
		c.Edit("services:", "vantage: {uplink: {checks: [\"tcp://198.51.100.1:80\"]}}\nservices:")
		time.Sleep(10 * time.Second)
		nodetest.AllJudge(c, "ready")
		time.Sleep(20 * time.Second)
		nodetest.AllJudge(c, "not_ready, uplink_never_up c")
		c.SetDialError(nil, "c 198.51.100.1")
		time.Sleep(20 * time.Second)
		c.SetDialError(syscall.ECONNREFUSED, "c 198.51.100.1") // it has answered before, so the node only abstains
		time.Sleep(20 * time.Second)
		nodetest.AllJudge(c, "ready")
	})
}

func TestNodeWithoutALeaderCallsNothingReady(t *testing.T) {
	nodetest.WithReadiness(t, nodetest.Raft, 3, nodetest.ReadinessText, func(c *nodetest.Cluster) {
		c.Nodes[0].End()
		c.Nodes[1].End()
		time.Sleep(time.Minute)
		last := c.Nodes[2]
		if got := nodetest.FailoverOf(last); !strings.HasPrefix(got, "not_ready, nodes_down") {
			c.T.Errorf("the last node says %q", got)
		}
		nodetest.HasMetric(last, `rota_failover_services{state="unknown"} 1`)
	})
}
