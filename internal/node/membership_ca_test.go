package node

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	nodeagent "github.com/rota-dns/rota/internal/node/agent"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/clock"
)

// rotateCA changes the CA through a node, and waits until the change is complete.
func rotateCA(c *nodetest.Cluster, m *nodetest.Node, r api.AuthorityRequest) {
	c.T.Helper()
	r.Author = "test"
	before := m.State().Members().Authority()
	if v, err := inside(m).own.Load().members.RotateCA(c.T.Context(), r); err != nil || before != nil && !before.Changing() && v.Begun.Equal(before.Begun) {
		c.T.Fatalf("%+v, %v", v, err)
	}
	awaitStep(c, m, api.AuthorityDone)
}

func awaitStep(c *nodetest.Cluster, m *nodetest.Node, step api.AuthorityStep) {
	c.T.Helper()
	last := api.AuthorityView{}
	defer func() {
		if c.T.Failed() {
			c.T.Logf("%+v", last)
		}
	}()
	c.Await("the change of the authority is at "+string(step), func() bool {
		v, err := inside(m).own.Load().members.Authority(c.T.Context())
		last = v
		return err == nil && v.Step == step
	})
}

// After a break-in the node is removed and the CA changed. Then a copy of its disk is useless. During the change
// queries are answered, an agent reports, and a crash of the leader does no harm.
func TestRotateCA(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	c := nodetest.StartInRealTime(t, 4, func(int) string { return "vantage: {agents: {accept: [berlin]}}\n" + nodetest.OneService })
	token, err := inside(c.Nodes[0]).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "agent", Name: "berlin"})
	if err != nil {
		t.Fatal(err)
	}
	agentDir := t.TempDir()
	agentLog, _, _ := nodetest.StartAgent(t, nodeagent.Options{Join: token.Token, DataDir: agentDir, Name: "berlin"})
	reports := func() uint64 { // of the agent, accepted by all leaders
		for _, s := range inside(c.AwaitLeader()).vantageStats() {
			if s.Vantage == "berlin" {
				return s.Accepted
			}
		}
		return 0
	}
	c.Await("the agent reports", func() bool { return reports() > 0 })
	old, err := inside(c.Nodes[0]).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
	if err != nil {
		t.Fatal(err)
	}

	stolen := filepath.Join(t.TempDir(), "link")
	gone := c.Nodes[3]
	c.Await("every voter has the key", func() bool { _, err := link.LoadCA(inside(gone).own.Load().net.Files); return err == nil })
	if err := os.CopyFS(stolen, os.DirFS(filepath.Join(gone.Dir, nodetest.LinkDir))); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(link.FilesIn(stolen).CAKey, 0o600); err != nil {
		t.Fatal(err)
	}
	ca, err := link.LoadCA(link.FilesIn(stolen))
	if err != nil {
		t.Fatal(err)
	}
	forged := func(role link.Role, id string) link.Files {
		files := link.FilesIn(t.TempDir())
		if err := ca.Issue(files, link.Identity{Cluster: ca.Cluster(), Role: role, ID: id, Name: id}); err != nil {
			t.Fatal(err)
		}
		return files
	}
	asNew, asAgent := forged(link.Node, "new"), forged(link.Agent, "berlin")
	if _, err := inside(c.Nodes[0]).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: gone.Name}); err != nil {
		t.Fatal(err)
	}
	gone.End()
	c.Nodes = c.Nodes[:3]

	away, leader := c.AwaitFollower(), c.AwaitLeader()
	away.End()
	third := c.Nodes[slices.IndexFunc(c.Nodes, func(m *nodetest.Node) bool { return m != away && m != leader })]
	answers, stopAsking := answersAlways(third)
	if _, err := inside(leader).own.Load().members.RotateCA(t.Context(), api.AuthorityRequest{}); err != nil {
		t.Fatal(err)
	}
	c.Await("who is away is named, with what to do", func() bool {
		v, err := inside(leader).own.Load().members.Authority(t.Context())
		return err == nil && v.Step == api.AuthorityTrust && len(v.Waits) == 1 && v.Waits[0].Name == away.Name &&
			strings.Contains(v.Waits[0].Do, "`rota cluster remove "+away.Name+"`") && strings.Contains(allTrouble(leader), "anyone with the old CA's key can still make valid certificates")
	})
	// While both CAs are trusted, the old key can still make a certificate for any voter. It gets neither the new key
	// nor a certificate of the new CA.
	next := leader.State().Members().Authority().Next
	opener, err := link.NewCAKeyReceiver()
	if err != nil {
		t.Fatal(err)
	}
	wanted, err := json.Marshal(map[string]any{"authority": next, "seal": opener.Public()})
	if err != nil {
		t.Fatal(err)
	}
	asVoter := forged(link.Node, inside(third).mode.Status().NodeID)
	for path, body := range map[string][]byte{nodetest.CAKeyPath: wanted, membership.RenewPath: []byte("a request"), nodetest.TokenPath: []byte(`{"role":"agent","name":"berlin"}`)} {
		if code, text := nodetest.RawCall(t, asVoter, leader, http.MethodPost, path, nil, body); code < 400 || !strings.Contains(text, "has not sent this request") {
			t.Errorf("%s for somebody who made himself a certificate of a voter: %d %s", path, code, text)
		}
	}
	for path, body := range map[string]string{
		nodetest.JoinPath:    `{"id":"new","name":"new","address":"127.0.0.1:1","voter":true}`,
		nodetest.CommandPath: `{"op":"add","id":"` + inside(third).mode.Status().NodeID + `","address":"127.0.0.1:1"}`,

		nodetest.APICertificatePath: `{"csr":""}`,
	} {
		files := asVoter
		if path == nodetest.JoinPath {
			files = asNew
		}
		if _, text := nodetest.RawCall(t, files, leader, http.MethodPost, path, nil, []byte(body)); !strings.Contains(text, "CA is being replaced") {
			t.Errorf("%s: a certificate that the old key made is enough: %s", path, text)
		}
	}
	if _, text := nodetest.RawCall(t, asVoter, leader, http.MethodPost, nodetest.AppendPath, nil, []byte(`{"index":0,"at":"2026-01-01T00:00:00Z","kind":"authority"}`)); !strings.Contains(text, "only the leader makes such events") {
		t.Error(text)
	}
	away.Start()
	if leader == c.AwaitLeader() {
		leader.End()
		c.AwaitLeader()
		leader.Start()
	}
	awaitStep(c, away, api.AuthorityDone)
	if n := stopAsking(); n == 0 || answers() != "" {
		t.Errorf("%d answers, and: %s", n, answers())
	}
	had := reports()
	c.Await("the agent reports with its new certificate", func() bool { return reports() != had })

	for who, files := range map[string]link.Files{"a voter": asVoter, "a new node": asNew, "the agent": asAgent} {
		for _, m := range c.Nodes {
			if code, text := nodetest.RawCall(t, files, m, http.MethodGet, nodetest.NodePath, nil, nil); code != 0 {
				t.Errorf("%s of the old authority is let in: %d %s", who, code, text)
			}
			refusesRaft(c, files, m)
		}
	}
	if _, _, err := c.Add().JoinWith(old.Token, false); err == nil || !strings.Contains(err.Error(), "create another one with `rota cluster token`") {
		t.Errorf("a token of before: %v", err)
	}
	c.Nodes = c.Nodes[:3]
	if text := agentLog.String(); !strings.Contains(text, "trusts the cluster's new CA") {
		t.Error(text)
	}
	c.Grow() // other nodes can still join
	rotateCA(c, c.Nodes[3], api.AuthorityRequest{})
}

// answersAlways sends queries for a name to a node all the time. wrong returns the first error; stop ends the queries
// and returns the number of right answers.
func answersAlways(m *nodetest.Node) (wrong func() string, stop func() int) {
	ctx, end := context.WithCancel(m.Cluster.T.Context())
	done := make(chan struct{})
	var bad string
	n := 0
	at := inside(m).dns.Addrs()[0].String()
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			q := new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA)
			r, err := dns.Exchange(q, at)
			switch {
			case err != nil:
				bad = err.Error()
			case len(r.Answer) == 0:
				bad = r.String()
			default:
				n++
			}
			_ = clock.Pause(ctx, 20*time.Millisecond, nil)
		}
	}()
	return func() string { <-done; return bad }, func() int { end(); <-done; return n }
}

// refusesRaft checks that these credentials cannot open a raft connection.
func refusesRaft(cl *nodetest.Cluster, files link.Files, m *nodetest.Node) {
	cl.T.Helper()
	creds, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	if err != nil {
		cl.T.Fatal(err)
	}
	d, err := link.NewDialer(link.DialerOptions{Credentials: creds})
	if err != nil {
		cl.T.Fatal(err)
	}
	ended, end := context.WithCancel(context.Background())
	end()
	defer func() { _ = d.Run(ended) }()
	if c, err := d.Dial(cl.T.Context(), link.ProtocolRaft, inside(m).own.Load().net.Address); err == nil {
		_ = c.Close()
		cl.T.Errorf("raft of %s takes a certificate of the old authority", m.Name)
	}
}

// Only voters have the CA's key. A node without a vote lets new nodes join through a voter, and follows a change of the
// CA.
func TestOnlyVotersHaveCAKey(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, cl *nodetest.Cluster) {
		cl.Begin(2, func(int) string { return "vantage: {agents: {accept: [rome]}}\n" + nodetest.OneService })
		a, b := cl.Nodes[0], cl.Nodes[1]
		hasKey := func(m *nodetest.Node) bool {
			_, err := os.Stat(inside(m).own.Load().net.Files.CAKey)
			return err == nil
		}
		change := func(op api.ClusterOp, who *nodetest.Node) {
			t.Helper()
			if _, err := inside(a).own.Load().members.Change(t.Context(), api.ClusterChange{Op: op, Node: who.Name}); err != nil {
				t.Fatal(err)
			}
		}
		cl.Await("both voters have it", func() bool { return hasKey(a) && hasKey(b) })
		cl.Await("the newcomer asks for a vote no more", func() bool { return !awaitsVote(b) })
		change(api.OpDemote, b)
		cl.Await("who lost the vote has it no more", func() bool { return !hasKey(b) })

		token, err := inside(b).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
		if err != nil {
			t.Fatal(err)
		}
		c := cl.Add()
		if _, joined, err := c.JoinWith(token.Token, true); err != nil || !joined {
			t.Fatal(joined, err)
		}
		c.Start()
		cl.Await("it is in, without a vote", func() bool {
			return len(c.State().ServiceList().Services()) > 0 && len(inside(a).own.Load().raft.Members()) == 3
		})
		if err := inside(c).own.Load().net.Credentials.Renew(t.Context()); err != nil {
			t.Error("a voter renews it: ", err)
		}
		said := func(step api.AuthorityStep, command string) func() bool { // the agent never ran
			return func() bool {
				v, err := inside(c).own.Load().members.Authority(t.Context())
				return err == nil && v.Step == step && len(v.Waits) == 1 && v.Waits[0].Name == "rome" && v.Waits[0].Agent && strings.Contains(v.Waits[0].Do, command)
			}
		}
		if _, err := inside(c).own.Load().members.RotateCA(t.Context(), api.AuthorityRequest{}); err != nil {
			t.Fatal(err)
		}
		cl.Await("an agent that is away is waited for", said(api.AuthorityTrust, "`rota cluster rotate-ca --without-agents`"))
		rotateCA(cl, c, api.AuthorityRequest{WithoutAgents: true})
		cl.Await("who is left behind is named", said(api.AuthorityDone, "`rota cluster token --agent rome`"))
		if err := inside(c).own.Load().net.Credentials.Renew(t.Context()); err != nil || inside(c).own.Load().net.Credentials.Pin() != inside(a).own.Load().net.Credentials.Pin() {
			t.Error("and by the new authority: ", err)
		}
		if hasKey(b) || hasKey(c) || allTrouble(b) != "" {
			t.Errorf("nodes without a vote have a key (%v, %v), or miss it: %q", hasKey(b), hasKey(c), allTrouble(b))
		}
		change(api.OpPromote, c)
		cl.Await("who gets a vote gets it", func() bool { _, err := link.LoadCA(inside(c).own.Load().net.Files); return err == nil })
	})
}

// If the key of the next CA is lost with the node that made it, another CA is made. A node that missed a complete
// change, because its files come from a backup, shows the steps to repair it, and they work.
func TestRotateCAAfterLosses(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(2, func(int) string { return nodetest.OneService })
		a, b := c.Nodes[0], c.Nodes[1]
		backup := t.TempDir()
		c.Await("both have the key", func() bool {
			return checkOwnFiles(inside(a).own.Load().net.Files) == nil && checkOwnFiles(inside(b).own.Load().net.Files) == nil
		})
		for _, path := range []string{inside(b).own.Load().net.Files.CA, inside(b).own.Load().net.Files.CAKey, inside(b).own.Load().net.Files.Cert, inside(b).own.Load().net.Files.Key} {
			content, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(backup, filepath.Base(path)), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		lost, err := link.NewCA(inside(a).mode.Cluster())
		if err != nil {
			t.Fatal(err)
		}
		rootOf := func(cert []byte) state.Root { return state.Root{ID: link.PinOf(cert).String(), Cert: cert} }
		var was []state.Root
		for _, r := range inside(a).own.Load().net.Credentials.Roots() {
			was = append(was, rootOf(r))
		}
		x := (*state.Authority)(nil).Begin(was, inside(a).own.Load().net.Credentials.Pin().String(), rootOf(lost.Certificate()))
		c.Await("the event is ordered", func() bool {
			_, err := inside(c.AwaitLeader()).own.Load().raft.AppendLocal(t.Context(), state.Event{Kind: state.EventAuthority, Actor: "test", Authority: &x})
			return err == nil
		})
		awaitStep(c, a, api.AuthorityDone)
		if inside(a).own.Load().net.Credentials.Pin() == lost.Pin() || inside(a).own.Load().net.Credentials.Pin().String() == x.Signs {
			t.Error("it is none that was made anew")
		}

		b.End()
		if err := os.RemoveAll(filepath.Join(b.Dir, nodetest.LinkDir)); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(filepath.Join(b.Dir, nodetest.LinkDir), os.DirFS(backup)); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"ca.key", "node.key"} {
			if err := os.Chmod(filepath.Join(b.Dir, nodetest.LinkDir, name), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		b.Start()
		c.Await("it answers, and names the command", func() bool {
			return len(b.State().ServiceList().Services()) == 1 && strings.Contains(allTrouble(b), "was replaced while this node was stopped. To restore the files, run `rota cluster token` on another node, then `rota cluster join TOKEN` here")
		})
		token, err := inside(a).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
		if err != nil {
			t.Fatal(err)
		}
		if _, joined, err := b.JoinWith(token.Token, false); err != nil || !joined {
			t.Fatal(joined, err)
		}
		c.Await("it is whole again", func() bool {
			return allTrouble(b) == "" && inside(b).mode.Status().Leader != "" && checkOwnFiles(inside(b).own.Load().net.Files) == nil
		})
	})
}
