package nodes

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/status/problem"
)

var quiet = slog.New(slog.DiscardHandler)

func hasProblem(m *nodetest.Node, part string) bool {
	return slices.ContainsFunc(m.Problems(), func(p problem.Problem) bool { return strings.Contains(p.Text, part) })
}

// Two services with these keys contradict each other.
const withSRVName = `{"endpoints": ["192.0.2.9"], "publish": "dns", "records": {"srv": {"name": "_ldap._tcp.lb.test", "port": 389}}}`

func nobodyIsAlone(c *nodetest.Cluster) {
	c.T.Helper()
	for _, m := range c.Nodes {
		if !m.Status().AloneSince.IsZero() {
			c.T.Fatalf("%s decides alone", m.Name)
		}
	}
}

// transferTo makes a follower the leader.
func transferTo(c *nodetest.Cluster, m *nodetest.Node) {
	c.T.Helper()
	c.AwaitLeader()
	c.Transfer(m.Name)
	c.AwaitLeaderThat(m.Name+" leads", func(leader *nodetest.Node) bool { return leader == m })
}

// withEndpoints is the configuration of nodetest.BeginThree with another number of endpoints.
func withEndpoints(count int) string {
	var list []string
	for i := range count {
		list = append(list, fmt.Sprintf("192.0.2.%d", i+1))
	}
	return nodetest.TwoAgents + fmt.Sprintf("services: {www.example.test: {endpoints: [%s]}}\n", strings.Join(list, ", "))
}

// expectEndpoints checks what is in force on all nodes, after each had the time to put its own file in force.
func expectEndpoints(c *nodetest.Cluster, want int) {
	c.T.Helper()
	time.Sleep(nodetest.SettleTime)
	for _, m := range c.Nodes {
		if got := nodetest.EndpointsOf(m.State()); got != want {
			c.T.Fatalf("%s has %d endpoints, want %d", m.Name, got, want)
		}
	}
}
