package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// All nodes restart at the same time, each at the former address of another. They find each other through cluster.join,
// and the state gets the new addresses. A copy of a running node at a named address is not mistaken for it.
func TestAllNodesMove(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)                                        // hashicorp/raft reads the id of a member without its lock while it stores a new address of that member. The id stays the same
	for _, host := range []string{"127.0.0.1", "localhost"} { // the nodes give 127.0.0.1 as their own address
		t.Run(host, func(t *testing.T) { testAllNodesMove(t, host) })
	}
}

func testAllNodesMove(t *testing.T, host string) {
	t.Parallel()
	ports := []int{peers.FreePort(t), peers.FreePort(t), peers.FreePort(t), peers.FreePort(t)}
	config := func(port int) string {
		var join []string
		for _, p := range ports {
			join = append(join, fmt.Sprintf("%q", fmt.Sprint(host, ":", p)))
		}
		return fmt.Sprintf("%scluster: {election: raft, listen: \"127.0.0.1:%d\", join: [%s]}\n", oneService, port, strings.Join(join, ", "))
	}
	at := []int{0, 1, 2}
	c := nodetest.StartInRealTime(t, 3, func(i int) string { return config(ports[at[i]]) })
	c.AwaitLeader()
	id := inside(c.Nodes[2]).mode.Status().NodeID
	for _, m := range c.Nodes {
		m.End()
	}
	at = []int{1, 2, 0}
	for _, m := range c.Nodes {
		m.Start()
	}
	c.AwaitLeader()
	c.Await("all know where the others are", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool {
			return slices.ContainsFunc(inside(m).own.Load().raft.Members(), func(x cluster.Member) bool {
				i := slices.IndexFunc(c.Nodes, func(m *nodetest.Node) bool { return m.Name == x.Name })
				return i < 0 || x.Address != fmt.Sprint("127.0.0.1:", ports[at[i]])
			}) || len(inside(m).mode.Status().Trouble) > 0
		})
	})

	// The copy uses the fourth port.
	c.Nodes[2].End()
	twin := c.Add()
	if err := os.CopyFS(twin.Dir, os.DirFS(c.Nodes[2].Dir)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(twin.Dir, linkDir, "node.key"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Nodes[2].Start()
	c.AwaitLeader()
	twin.Index, twin.Name = 2, c.Nodes[2].Name
	twin.SetText(config(ports[3]))
	twin.Start()
	c.Nodes = c.Nodes[:3]
	c.Await("somebody names the copy", func() bool {
		return slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool {
			return strings.Contains(strings.Join(inside(m).mode.Status().Trouble, " "), "copied")
		})
	})
	for _, m := range c.Nodes {
		for _, x := range inside(m).own.Load().raft.Members() {
			if x.ID == id && x.Address != fmt.Sprint("127.0.0.1:", ports[0]) {
				t.Errorf("%s takes the copy at %s for the node", m.Name, x.Address)
			}
		}
	}
	twin.End()
}

// Without cluster.join an operator tells one node where another is, although there is no leader to order the change.
func TestReportMove(t *testing.T) {
	testhelp.NoRace(t) // see TestAllNodesMove
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(3, func(int) string { return oneService })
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
			return strings.Contains(strings.Join(inside(first).mode.Status().Trouble, " "), fmt.Sprintf("`rota cluster add n0 127.0.0.1:%d`", first.Port))
		})
		if _, err := inside(second).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Node: "n0", Address: fmt.Sprint("127.0.0.1:", first.Port), Voter: true}); err != nil {
			t.Fatal(err)
		}
		c.AwaitLeader()
	})
}
