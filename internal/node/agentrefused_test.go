package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

// A node that does not count in the cluster, or not yet, sends agents to another one.
func TestWhoRefusesAgents(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(2, func(int) string { return "vantage: {agents: {accept: [far]}}\n" + oneService })
		files := issueCertificate(t, c.Nodes[0], link.Agent, "far", "far")
		gone, stays := c.AwaitFollower(), c.AwaitLeader()
		asks := func(m *nodetest.Node) (int, string) {
			return rawCall(t, files, m, http.MethodGet, agent.TargetsPath, nil, nil)
		}
		for _, m := range c.Nodes {
			if code, text := asks(m); code != http.StatusOK {
				t.Errorf("%s answers an agent with %d %s", m.Name, code, text)
			}
		}
		if _, err := inside(stays).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: gone.Name}); err != nil {
			t.Fatal(err)
		}
		c.Await("the removed node refuses agents", func() bool {
			code, text := asks(gone)
			return code == http.StatusForbidden && strings.Contains(text, "removed from the cluster: use another node")
		})
		c.Await("a node that leaves the DNS to another cluster refuses agents", func() bool {
			inside(stays).own.Load().members.Others.NoteOwner(inside(stays).mode.Cluster() + ".r1")
			code, text := asks(stays)
			return code == http.StatusForbidden && strings.Contains(text, "there are two clusters")
		})
	})
}
