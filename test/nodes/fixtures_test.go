package nodes

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/status"
)

func hasProblem(m *nodetest.Node, part string) bool {
	return slices.ContainsFunc(m.Problems(), func(p status.Problem) bool { return strings.Contains(p.Text, part) })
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
