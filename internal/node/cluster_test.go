package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// twoAgents is the part of a configuration that accepts the agents berlin and rome.
const twoAgents = "vantage: {agents: {accept: [berlin, {name: rome, site: south}]}}\n"

// settleTime is long enough for all events that follow from a start or an edit. Only tests in virtual time wait for it.
const settleTime = 20 * time.Second

// beginThree begins a cluster of three nodes with twoAgents and oneService.
func beginThree(c *nodetest.Cluster) {
	c.T.Helper()
	c.Begin(3, func(int) string { return twoAgents + oneService })
}

// transferTo makes a follower the leader.
func transferTo(c *nodetest.Cluster, m *nodetest.Node) {
	c.T.Helper()
	if _, err := inside(c.AwaitLeader()).own.Load().members.Change(c.T.Context(), api.ClusterChange{Op: api.OpTransfer, Node: m.Name}); err != nil {
		c.T.Fatal(err)
	}
	c.Await(m.Name+" leads", func() bool { return c.AwaitLeader() == m })
}

func TestClusterCommandsFromAnyNode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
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

func TestVerifyHealthyCluster(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
		var v api.ClusterVerification
		c.Await("all are well and the same", func() bool {
			var err error
			v, err = inside(c.AwaitFollower()).own.Load().members.Verify(t.Context())
			return err == nil && v.OK && !slices.ContainsFunc(v.Members, func(m api.MemberVerification) bool { return !m.Same })
		})
		for _, m := range v.Members {
			if !m.Answers || m.Compared == 0 || m.Version == "" || m.Offset.Abs() > 2*time.Second || time.Until(m.Expires) < 300*24*time.Hour {
				t.Errorf("%+v", m)
			}
		}
	})
}

func TestVerifyFindsSilentNode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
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
		beginThree(c)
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
		beginThree(cl)
		gone, leader := cl.Grow(), cl.AwaitLeader()
		cl.AwaitAll("it votes", func(m *nodetest.Node) bool { return strings.Contains(vantagesIn(inside(m)), "n3@s3") })
		who := inside(gone).own.Load().net.Credentials.Identity()
		if err := inside(leader).own.Load().net.Allowed(who); err != nil {
			t.Error(err)
		}
		if _, err := inside(cl.Nodes[1]).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: "n3"}); err != nil {
			t.Fatal(err)
		}
		cl.Await("everybody knows, and its vote is gone", func() bool {
			return !slices.ContainsFunc(cl.Nodes[:3], func(m *nodetest.Node) bool {
				return inside(m).own.Load().net.Allowed(who) == nil || strings.Contains(vantagesIn(inside(m)), "n3")
			})
		})
		if code, text := rawCall(t, inside(gone).own.Load().net.Files, leader, "GET", nodePath, nil, nil); code != 0 || !strings.Contains(text, "was removed") {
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
		text := oneService
		c.Begin(1, func(int) string { return text })
		m := c.Nodes[0]
		if !inside(m).own.Load().members.IsAlone() {
			t.Error("it is not alone")
		}
		text = "services: {www.example.test: {endpoints: [192.0.2.1]}}\n"
		m.End()
		m.Start()
		c.Await("its file is in force", func() bool { return endpointsOf(inside(m)) == 1 })
		// A file that cannot be written is no reason to stop.
		testhelp.Until(t, "the note's place is taken", func() bool {
			path := filepath.Join(m.Dir, membership.ConfigMarkFile)
			_ = os.Remove(path)
			return os.Mkdir(path, 0o700) == nil
		})
		text = oneService
		if err := inside(m).reload(t.Context(), "a test"); err != nil || endpointsOf(inside(m)) != 2 {
			t.Errorf("%d endpoints, %v", endpointsOf(inside(m)), err)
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
