package nodes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Without cluster.join an operator tells one node where another is, although there is no leader to order the change.
func TestReportMove(t *testing.T) {
	testhelp.NoRace(t) // see TestAllNodesMove in internal/node
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(3, func(int) string { return nodetest.OneService })
		c.AwaitLeader()
		for _, m := range c.Nodes {
			m.End()
		}
		for _, m := range c.Nodes {
			m.Port = c.FreePort()
		}
		first, second := c.Nodes[0], c.Nodes[1]
		first.Start()
		second.Start()
		c.Await("it says what to type", func() bool {
			return strings.Contains(strings.Join(first.Status().Trouble, " "), fmt.Sprintf("`rota cluster add n0 127.0.0.1:%d`", first.Port))
		})
		moved := api.MemberRequest{Node: "n0", Address: fmt.Sprint("127.0.0.1:", first.Port)}
		c.Must(second.Request("POST cluster/members", moved, nil))
		c.AwaitLeader()
	})
}

// A node that was offline until all others were replaced trusts a node at an address in cluster.join.
func TestAllOthersWereReplaced(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.TextOf = func(i int) string {
			if i != 1 || len(c.Nodes) < 3 {
				return nodetest.OneService
			}
			return nodetest.OneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", join: [\"127.0.0.1:%d\"]}\n", c.Nodes[1].Port, c.Nodes[2].Port)
		}
		first, away := c.Grow(), c.Grow()
		change := func(on *nodetest.Node, request string) {
			t.Helper()
			c.Await(request, func() bool { // a new leader does not have answers of all nodes yet
				return on.Request(request, nil, nil) == nil
			})
		}
		change(first, "POST cluster/members/"+away.Name+"/demote") // so that there is a majority without it
		away.End()
		named, next := c.Grow(), c.Grow()
		change(named, "POST cluster/transfer?to="+next.Name)
		change(next, "DELETE cluster/members/"+first.Name)
		first.End()
		away.Start()
		c.Await("it follows who leads", func() bool { return c.AwaitLeader() == next && len(away.Status().Members) == 3 })
	})
}
