package nodetest

import (
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// OneService is the part of a configuration with one service that has no checks.
const OneService = "services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2]}}\n"

// TwoAgents is the part of a configuration that accepts the agents berlin and rome.
const TwoAgents = "vantage: {agents: {accept: [berlin, {name: rome, site: south}]}}\n"

// SettleTime is long enough for all events that follow from a start or an edit. Only tests in virtual time wait for it.
const SettleTime = 20 * time.Second

// BeginThree begins a cluster of three nodes with TwoAgents and OneService.
func BeginThree(c *Cluster) {
	c.T.Helper()
	c.Begin(3, func(int) string { return TwoAgents + OneService })
}

// StartFirstNode begins a cluster with one node, which accepts the agents far and near.
func StartFirstNode(c *Cluster) *Node {
	c.T.Helper()
	c.Begin(1, func(int) string { return "vantage: {agents: {accept: [far, near]}}\n" + OneService })
	m := c.AwaitLeader()
	c.Await("it knows itself and the agents", func() bool { return len(m.State().Members().Nodes()) == 1 && len(m.State().Spec().Vantages) == 3 })
	return m
}

// WriteAndReload edits the file of one node and reloads it.
func WriteAndReload(m *Node, text string) {
	m.Cluster.T.Helper()
	m.SetText(text)
	m.Cluster.Must(m.Reload())
}

// VantagesIn lists the vantages in the state of a node as NAME@SITE. An exclamation mark follows each agent.
func VantagesIn(m *Node) string {
	var out []string
	for _, v := range m.State().Spec().Vantages {
		s := v.Name + "@" + v.Site
		if v.Agent {
			s += "!"
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

// EndpointsOf counts the endpoints in the state.
func EndpointsOf(st *state.State) int {
	count := 0
	for _, s := range st.ServiceList().Services() {
		count += len(s.Endpoints)
	}
	return count
}
