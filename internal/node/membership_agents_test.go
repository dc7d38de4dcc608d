package node

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

// agentJoins joins an agent with a new token of a node, and returns its files.
func agentJoins(t *testing.T, by *nodetest.Node, name string) link.Files {
	t.Helper()
	made, err := inside(by).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "agent", Name: name})
	if err != nil {
		t.Fatal(err)
	}
	token, err := link.ParseToken(made.Token)
	if err != nil {
		t.Fatal(err)
	}
	joined, err := link.Join(t.Context(), link.JoinOptions{Token: token, Name: name, Network: by.Cluster.Network()})
	if err != nil {
		t.Fatal(err)
	}
	files := link.FilesIn(t.TempDir())
	if err := joined.Save(files); err != nil {
		t.Fatal(err)
	}
	return files
}

// renews renews a certificate at a node.
func renews(t *testing.T, files link.Files, by *nodetest.Node) error {
	t.Helper()
	d := nodetest.DialerAs(by.Cluster, t, link.CredentialOptions{Files: files})
	defer func() { _ = d.Run(lifecycle.Ended) }()
	keeps, err := link.LoadCredentials(link.CredentialOptions{Files: files, Renew: func(ctx context.Context, csr []byte) (link.Grant, error) {
		return link.RequestRenewal(ctx, d.Client(), "https://"+inside(by).own.Load().net.Address+membership.RenewPath, csr)
	}})
	if err != nil {
		t.Fatal(err)
	}
	return keeps.Renew(t.Context())
}

// After an agent has joined again under its name, its old certificate is refused by every node, for all requests, with
// every leader and after a restart.
func TestStolenCertificateOfAgent(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, cl *nodetest.Cluster) {
		cl.Begin(2, func(int) string { return "vantage: {agents: {accept: [far, near]}}\n" + nodetest.OneService })
		cl.Await("every voter has the key", func() bool { _, err := link.LoadCA(inside(cl.Nodes[1]).own.Load().net.Files); return err == nil })
		before := nodetest.IssueCertificate(t, cl.Nodes[0], link.Agent, "near", "near") // by a version that does not record joins
		stolen := agentJoins(t, cl.Nodes[0], "far")
		works := func(files link.Files, who string) {
			t.Helper()
			for _, m := range cl.Nodes {
				if err := renews(t, files, m); err != nil {
					t.Errorf("%s cannot renew at %s: %v", who, m.Name, err)
				}
				if err := dialPort(t, link.CredentialOptions{Files: files}, link.ProtocolPeer, m); err != nil {
					t.Errorf("%s is refused by %s: %v", who, m.Name, err)
				}
			}
		}
		works(before, "who joined before")
		works(stolen, "the agent")

		var open []*link.Conn
		for _, m := range cl.Nodes {
			d := nodetest.DialerAs(cl, t, link.CredentialOptions{Files: stolen})
			defer func() { _ = d.Run(lifecycle.Ended) }()
			c, err := d.Dial(t.Context(), link.ProtocolPeer, inside(m).own.Load().net.Address)
			if err != nil {
				t.Fatal(err)
			}
			// The body never comes, and the node waits a minute for it.
			if _, err := c.Write([]byte("POST " + membership.RenewPath + " HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n")); err != nil {
				t.Fatal(err)
			}
			open = append(open, c)
		}
		anew := agentJoins(t, cl.Nodes[1], "far")
		for i, c := range open {
			if n, err := c.Read(make([]byte, 1)); err == nil {
				t.Errorf("%s sends %d bytes to who was replaced", cl.Nodes[i].Name, n)
			}
		}
		refused := func() {
			t.Helper()
			for _, m := range cl.Nodes {
				cl.Await(m.Name+" refuses the stolen certificate", func() bool {
					err := dialPort(t, link.CredentialOptions{Files: stolen}, link.ProtocolPeer, m)
					no, ok := errors.AsType[*link.Refusal](err)
					return ok && no.Reason == link.NotAllowed && membership.IsReplaced(no) && strings.Contains(err.Error(), "agent far joined anew on")
				})
				if err := renews(t, stolen, m); err == nil {
					t.Errorf("%s renews the stolen certificate", m.Name)
				}
			}
			works(anew, "the agent that was installed anew")
			works(before, "another agent")
		}
		refused()
		next := cl.AwaitFollower()
		if err := inside(cl.AwaitLeader()).own.Load().raft.Transfer(t.Context(), inside(next).mode.Status().NodeID); err != nil {
			t.Fatal(err)
		}
		cl.AwaitLeaderThat("another leads", func(leader *nodetest.Node) bool { return leader == next })
		refused()
		for _, m := range cl.Nodes {
			m.End()
		}
		for _, m := range cl.Nodes {
			m.Start()
		}
		cl.AwaitLeader()
		refused()
		agentJoins(t, cl.Nodes[0], "near")
		cl.Await("a new join ends a certificate that says none", func() bool {
			return dialPort(t, link.CredentialOptions{Files: before}, link.ProtocolPeer, cl.Nodes[0]) != nil
		})
	})
}

// A node that does not count in the cluster, or not yet, sends agents to another one.
func TestWhoRefusesAgents(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(2, func(int) string { return "vantage: {agents: {accept: [far]}}\n" + nodetest.OneService })
		files := nodetest.IssueCertificate(t, c.Nodes[0], link.Agent, "far", "far")
		gone, stays := c.AwaitFollower(), c.AwaitLeader()
		asks := func(m *nodetest.Node) (int, string) {
			return nodetest.RawCall(t, files, m, http.MethodGet, agent.TargetsPath, nil, nil)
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
