package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestClusterCommandsFromAnyNode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		leader := c.AwaitLeader()
		for _, m := range c.Nodes {
			o := inside(m).own.Load().members
			victim := c.Nodes[(leader.Index+1)%3].Name
			for _, op := range []api.ClusterOp{api.OpDemote, api.OpPromote} {
				var done api.ClusterChanged
				var err error
				c.Await("it is done", func() bool { // a new leader first needs an answer of the node
					done, err = o.Change(t.Context(), api.ClusterChange{Op: op, Node: victim, Author: "me"})
					return !errors.Is(err, api.ErrBusy) && !errors.Is(err, api.ErrNoLeader)
				})
				if err != nil || done.Node != victim || done.Leader == "" {
					t.Fatalf("%s of %s by %s: %+v, %v", op, victim, m.Name, done, err)
				}
			}
			if _, err := o.Change(t.Context(), api.ClusterChange{Op: api.OpPromote, Node: "nobody"}); !errors.Is(err, api.ErrNoSuch) {
				t.Errorf("%s: %v", m.Name, err)
			}
			// A wrong address adds no node, and the error says so.
			_, err := o.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Address: "127.0.0.1:1", Voter: true})
			if !errors.Is(err, api.ErrBusy) || errors.Is(err, context.DeadlineExceeded) || len(inside(m).own.Load().raft.Members()) != 3 {
				t.Errorf("%s: %v", m.Name, err)
			}
			_, err = o.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Node: "stranger", Address: inside(c.Nodes[(leader.Index+1)%3]).own.Load().net.Address})
			if !errors.Is(err, api.ErrConflict) {
				t.Errorf("%s: %v", m.Name, err)
			}
		}
	})
}

func TestVerifyFindsSilentNode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		leader := c.AwaitLeader()
		c.AwaitFollower().End()
		v, err := inside(leader).own.Load().members.Verify(t.Context())
		if err != nil || v.OK || !slices.ContainsFunc(v.Problems, func(p string) bool { return strings.Contains(p, "does not answer") }) {
			t.Errorf("%+v, %v", v, err)
		}
		if inside(leader).own.Load().members.IsAlone() {
			t.Error("it counts as alone")
		}
	})
}

func TestNodesCompareClocks(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		c.Await("every node knows that all clocks are alike", func() bool {
			return !slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool {
				all := inside(m).own.Load().raft.Clocks()
				return len(all) != 3 || slices.ContainsFunc(all, func(x cluster.NodeClock) bool { return x.Wrong || x.Name == "" })
			})
		})
	})
}

func TestRemovedNodeStaysOut(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, cl *nodetest.Cluster) {
		nodetest.BeginThree(cl)
		gone, leader := cl.Grow(), cl.AwaitLeader()
		cl.AwaitAll("it votes", func(m *nodetest.Node) bool { return strings.Contains(nodetest.VantagesIn(m), "n3@s3") })
		who := inside(gone).own.Load().net.Credentials.Identity()
		if err := inside(leader).own.Load().net.Allowed(who); err != nil {
			t.Error(err)
		}
		if _, err := inside(cl.Nodes[1]).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: "n3"}); err != nil {
			t.Fatal(err)
		}
		cl.Await("everybody knows, and its vote is gone", func() bool {
			return !slices.ContainsFunc(cl.Nodes[:3], func(m *nodetest.Node) bool {
				return inside(m).own.Load().net.Allowed(who) == nil || strings.Contains(nodetest.VantagesIn(m), "n3")
			})
		})
		if code, text := nodetest.RawCall(t, inside(gone).own.Load().net.Files, leader, "GET", nodetest.NodePath, nil, nil); code != 0 || !strings.Contains(text, "was removed") {
			t.Error(code, text)
		}
		newcomer := func(role link.Role, id, name, at string) error {
			return inside(leader).own.Load().net.Admit(t.Context(), link.Newcomer{
				Identity: link.Identity{Cluster: who.Cluster, Role: role, ID: id, Name: name}, Address: at,
			})
		}
		n1 := cl.Nodes[1]
		for _, c := range []struct {
			err  error
			want string // empty: it may join
		}{
			{newcomer(link.Node, who.ID, "n3", "127.0.0.1:1"), "was removed"},
			{newcomer(link.Node, "new", "n3", "127.0.0.1:1"), ""},
			{newcomer(link.Node, "new", "n1", "127.0.0.1:1"), "the cluster already has a node named n1"},
			{newcomer(link.Node, "new", "other", inside(n1).own.Load().net.Address), "the address of node n1 is also " + inside(n1).own.Load().net.Address},
			{newcomer(link.Node, inside(n1).mode.Status().NodeID, "n1", inside(n1).own.Load().net.Address), ""},
			{newcomer(link.Agent, "berlin", "berlin", ""), ""},
			{newcomer(link.Agent, "n1", "n1", ""), "not accepted"},
			{newcomer(link.Agent, "paris", "paris", ""), "not accepted"},
			{inside(leader).own.Load().net.Allowed(link.Identity{Role: link.Node, ID: "waits", Name: "waits"}), ""},
			{inside(leader).own.Load().net.Allowed(link.Identity{Role: link.Agent, ID: "paris", Name: "paris"}), "not accepted"},
			{inside(leader).own.Load().net.Allowed(link.Identity{Role: link.Agent, ID: "rome", Name: "rome"}), ""},
		} {
			if (c.err == nil) != (c.want == "") || c.err != nil && !strings.Contains(c.err.Error(), c.want) {
				t.Errorf("%v, want %q", c.err, c.want)
			}
		}
	})
}

// A cluster of one node.
func TestOneNode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		text := nodetest.OneService
		c.Begin(1, func(int) string { return text })
		m := c.Nodes[0]
		if !inside(m).own.Load().members.IsAlone() {
			t.Error("it is not alone")
		}
		text = "services: {www.example.test: {endpoints: [192.0.2.1]}}\n"
		m.End()
		m.Start()
		c.Await("its file is in force", func() bool { return nodetest.EndpointsOf(m.State()) == 1 })
		// A file that cannot be written is no reason to stop.
		testhelp.Until(t, "the note's place is taken", func() bool {
			path := filepath.Join(m.Dir, membership.ConfigMarkFile)
			_ = os.Remove(path)
			return os.Mkdir(path, 0o700) == nil
		})
		text = nodetest.OneService
		if err := inside(m).reload(t.Context(), "a test"); err != nil || nodetest.EndpointsOf(m.State()) != 2 {
			t.Errorf("%d endpoints, %v", nodetest.EndpointsOf(m.State()), err)
		}
		m.End()
		m.Start()
		c.Await("it leads", func() bool { return inside(m).leadingTerm.Load() != 0 })
		// The only voter cannot leave or be removed.
		for _, op := range []api.ClusterOp{api.OpLeave, api.OpRemove, api.OpDemote} {
			if _, err := inside(m).own.Load().members.Change(t.Context(), api.ClusterChange{Op: op, Node: "n0"}); !errors.Is(err, api.ErrConflict) {
				t.Errorf("%s: %v", op, err)
			}
		}
		if m.State().Members().WasRemoved(inside(m).mode.Status().NodeID) {
			t.Error("it counts as removed")
		}
		v, err := inside(m).own.Load().members.Verify(t.Context())
		// The start has found the folder in the place of the file, and that is the only problem.
		warnsOfFile := len(v.Problems) == 1 && strings.Contains(v.Problems[0], membership.ConfigMarkFile+" was damaged")
		if err != nil || !warnsOfFile || v.Members[0].Same {
			t.Errorf("%+v, %v", v, err)
		}
	})
}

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
		return fmt.Sprintf("%scluster: {election: raft, listen: \"127.0.0.1:%d\", join: [%s]}\n", nodetest.OneService, port, strings.Join(join, ", "))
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
	if err := os.Chmod(filepath.Join(twin.Dir, nodetest.LinkDir, "node.key"), 0o600); err != nil {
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
