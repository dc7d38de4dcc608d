package nodes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A node that lost its raft log does not start, since it no longer knows its votes. With the steps in the error it
// joins as a new node.
func TestLostLog(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(3, func(int) string { return nodetest.OneService })
		m := c.Nodes[2]
		for _, lost := range [][]string{{"raft"}, {"raft", "identity.json"}} {
			id := m.Status().NodeID
			m.End()
			for _, name := range lost {
				if err := os.RemoveAll(filepath.Join(m.Dir, name)); err != nil {
					t.Fatal(err)
				}
			}
			_, err := m.Open()
			if err == nil || !strings.Contains(err.Error(), "rota cluster remove "+id) {
				t.Fatalf("without %v: %v", lost, err)
			}
			c.Must(c.AwaitLeader().Request("DELETE cluster/members/"+id+"?author=test", nil, nil))
			if err := os.RemoveAll(m.Dir); err != nil {
				t.Fatal(err)
			}
			token := c.Nodes[0].NewToken(api.TokenRequest{Role: "node", Author: "test"})
			if _, joined, err := m.JoinWith(token.Token, false); err != nil || !joined {
				t.Fatal(joined, err)
			}
			m.Start()
			c.Await("it has a vote again", func() bool { return m.Status().Voter && m.Status().NodeID != id })
		}
	})
}

// If identity.json and the state are lost, the certificate identifies the node. If only the certificate is left, the
// node does not start, since it no longer knows its votes.
func TestLostIdentityAndState(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(2, func(int) string { return nodetest.OneService })
		m := c.Nodes[1]
		id := m.Status().NodeID
		lose := func(names ...string) {
			t.Helper()
			m.End()
			for _, name := range names {
				if err := os.RemoveAll(filepath.Join(m.Dir, name)); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, first := range []string{"rota run", "rota cluster join"} {
			lose("identity.json", "state.json", "state.json.prev")
			if first == "rota cluster join" {
				if got, joined, err := m.JoinWith("no token at all", false); err != nil || joined || got.Node != id {
					t.Fatalf("%+v, %v, %v", got, joined, err)
				}
			}
			m.Start()
			c.Await(first+": it is who it was", func() bool { s := m.Status(); return s.Voter && s.NodeID == id && s.Leader != "" })
		}
		lose("identity.json", "state.json", "state.json.prev", "raft")
		_, run := m.Open()
		_, _, again := m.JoinWith("no token at all", false)
		for what, err := range map[string]error{"rota run": run, "rota cluster join": again} {
			if err == nil || !strings.Contains(err.Error(), "`rota cluster remove "+id+"`") {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
}

// A node without data begins no cluster with --bootstrap if others call it as a member.
func TestCalledAsMember(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	cl := nodetest.StartInRealTime(t, 2, func(int) string { return nodetest.OneService })
	lost := cl.Nodes[1]
	cl.Order(0, "POST cluster/members/n1/demote", nil)
	lost.End()
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	begin := func(c *config.Config, anew bool) error {
		return membership.BecomeMember(t.Context(), c, quiet, membership.BecomeMemberOptions{Bootstrap: true, Anew: anew})
	}
	if err := begin(lost.Config(), false); err == nil || !strings.Contains(err.Error(), "`rota cluster remove n1`") {
		t.Errorf("%v", err)
	}
	if _, err := membership.FindEarlierCluster(t.Context(), lost.Config(), func(c *config.Config) *config.Config { return c }); err == nil || !strings.Contains(err.Error(), "`rota cluster bootstrap --anew`") {
		t.Errorf("who types it is told %v", err)
	}
	if _, err := os.Stat(lost.Dir); err == nil {
		t.Error("it began something")
	}
	if err := begin(lost.Config(), true); err != nil {
		t.Errorf("asked for another cluster: %v", err)
	}
	lost.Port = peers.FreePort(t)
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	if err := begin(lost.Config(), false); err != nil {
		t.Errorf("where nobody calls: %v", err)
	}
}
