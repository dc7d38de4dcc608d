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
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/clock"
)

// rotated changes the CA through a node, and waits until the change is complete.
func (f *fleet) rotated(m *member, r api.AuthorityRequest) {
	f.t.Helper()
	r.Author = "test"
	before := m.State().Members().Authority()
	if v, err := m.own.Load().members.RotateCA(f.t.Context(), r); err != nil || before != nil && !before.Changing() && v.Begun.Equal(before.Begun) {
		f.t.Fatalf("%+v, %v", v, err)
	}
	f.awaitStep(m, api.AuthorityDone)
}

func (f *fleet) awaitStep(m *member, step api.AuthorityStep) {
	f.t.Helper()
	last := api.AuthorityView{}
	defer func() {
		if f.t.Failed() {
			f.t.Logf("%+v", last)
		}
	}()
	f.await("the change of the authority is at "+string(step), func() bool {
		v, err := m.own.Load().members.Authority(f.t.Context())
		last = v
		return err == nil && v.Step == step
	})
}

// After a break-in the node is removed and the CA changed. Then a copy of its disk is useless. During the change
// queries are answered, an agent reports, and a crash of the leader does no harm.
func TestRotateCA(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	f := newFleet(t, 4, func(int) string { return "vantage: {agents: {accept: [berlin]}}\n" + oneService })
	token, err := f.members[0].own.Load().members.Token(t.Context(), api.TokenRequest{Role: "agent", Name: "berlin"})
	if err != nil {
		t.Fatal(err)
	}
	agentDir := t.TempDir()
	agentLog, _, _ := startAgent(t, nodeagent.Options{Join: token.Token, DataDir: agentDir, Name: "berlin"})
	reports := func() uint64 { // of the agent, accepted by all leaders
		for _, s := range f.leader().vantageStats() {
			if s.Vantage == "berlin" {
				return s.Accepted
			}
		}
		return 0
	}
	f.await("the agent reports", func() bool { return reports() > 0 })
	old, err := f.members[0].own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
	if err != nil {
		t.Fatal(err)
	}

	stolen := filepath.Join(t.TempDir(), "link")
	gone := f.members[3]
	f.await("every voter has the key", func() bool { _, err := link.LoadCA(gone.own.Load().net.Files); return err == nil })
	if err := os.CopyFS(stolen, os.DirFS(filepath.Join(gone.dir, linkDir))); err != nil {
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
	if _, err := f.members[0].own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: gone.name}); err != nil {
		t.Fatal(err)
	}
	gone.end()
	f.members = f.members[:3]

	away, leader := f.follower(), f.leader()
	away.end()
	third := f.members[slices.IndexFunc(f.members, func(m *member) bool { return m != away && m != leader })]
	answers, stopAsking := third.answersAlways()
	if _, err := leader.own.Load().members.RotateCA(t.Context(), api.AuthorityRequest{}); err != nil {
		t.Fatal(err)
	}
	f.await("who is away is named, with what to do", func() bool {
		v, err := leader.own.Load().members.Authority(t.Context())
		return err == nil && v.Step == api.AuthorityTrust && len(v.Waits) == 1 && v.Waits[0].Name == away.name &&
			strings.Contains(v.Waits[0].Do, "`rota cluster remove "+away.name+"`") && strings.Contains(leader.allTrouble(), "anyone with the old CA's key can still make valid certificates")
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
	asVoter := forged(link.Node, third.mode.Status().NodeID)
	for path, body := range map[string][]byte{caKeyPath: wanted, membership.RenewPath: []byte("a request"), tokenPath: []byte(`{"role":"agent","name":"berlin"}`)} {
		if code, text := rawCall(t, asVoter, leader, http.MethodPost, path, nil, body); code < 400 || !strings.Contains(text, "has not sent this request") {
			t.Errorf("%s for somebody who made himself a certificate of a voter: %d %s", path, code, text)
		}
	}
	for path, body := range map[string]string{
		joinPath:    `{"id":"new","name":"new","address":"127.0.0.1:1","voter":true}`,
		commandPath: `{"op":"add","id":"` + third.mode.Status().NodeID + `","address":"127.0.0.1:1"}`,

		apiCertificatePath: `{"csr":""}`,
	} {
		files := asVoter
		if path == joinPath {
			files = asNew
		}
		if _, text := rawCall(t, files, leader, http.MethodPost, path, nil, []byte(body)); !strings.Contains(text, "CA is being replaced") {
			t.Errorf("%s: a certificate that the old key made is enough: %s", path, text)
		}
	}
	if _, text := rawCall(t, asVoter, leader, http.MethodPost, appendPath, nil, []byte(`{"index":0,"at":"2026-01-01T00:00:00Z","kind":"authority"}`)); !strings.Contains(text, "only the leader makes such events") {
		t.Error(text)
	}
	away.start()
	if leader == f.leader() {
		leader.end()
		f.leader()
		leader.start()
	}
	f.awaitStep(away, api.AuthorityDone)
	if n := stopAsking(); n == 0 || answers() != "" {
		t.Errorf("%d answers, and: %s", n, answers())
	}
	had := reports()
	f.await("the agent reports with its new certificate", func() bool { return reports() != had })

	for who, files := range map[string]link.Files{"a voter": asVoter, "a new node": asNew, "the agent": asAgent} {
		for _, m := range f.members {
			if code, text := rawCall(t, files, m, http.MethodGet, nodePath, nil, nil); code != 0 {
				t.Errorf("%s of the old authority is let in: %d %s", who, code, text)
			}
			f.refusesRaft(files, m)
		}
	}
	if _, _, err := f.add().join(old.Token, false); err == nil || !strings.Contains(err.Error(), "create another one with `rota cluster token`") {
		t.Errorf("a token of before: %v", err)
	}
	f.members = f.members[:3]
	if text := agentLog.String(); !strings.Contains(text, "trusts the cluster's new CA") {
		t.Error(text)
	}
	f.grow() // other nodes can still join
	f.rotated(f.members[3], api.AuthorityRequest{})
}

// answersAlways sends queries for a name to a node all the time. wrong returns the first error; stop ends the queries
// and returns the number of right answers.
func (m *member) answersAlways() (wrong func() string, stop func() int) {
	ctx, end := context.WithCancel(m.fleet.t.Context())
	done := make(chan struct{})
	var bad string
	n := 0
	at := m.dns.Addrs()[0].String()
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
func (f *fleet) refusesRaft(files link.Files, m *member) {
	f.t.Helper()
	creds, err := link.LoadCredentials(link.CredentialOptions{Files: files})
	if err != nil {
		f.t.Fatal(err)
	}
	d, err := link.NewDialer(link.DialerOptions{Credentials: creds})
	if err != nil {
		f.t.Fatal(err)
	}
	ended, end := context.WithCancel(context.Background())
	end()
	defer func() { _ = d.Run(ended) }()
	if c, err := d.Dial(f.t.Context(), link.ProtocolRaft, m.own.Load().net.Address); err == nil {
		_ = c.Close()
		f.t.Errorf("raft of %s takes a certificate of the old authority", m.name)
	}
}

// Only voters have the CA's key. A node without a vote lets new nodes join through a voter, and follows a change of the
// CA.
func TestOnlyVotersHaveCAKey(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.begin(2, func(int) string { return "vantage: {agents: {accept: [rome]}}\n" + oneService })
		a, b := f.members[0], f.members[1]
		hasKey := func(m *member) bool { _, err := os.Stat(m.own.Load().net.Files.CAKey); return err == nil }
		change := func(op api.ClusterOp, who *member) {
			t.Helper()
			if _, err := a.own.Load().members.Change(t.Context(), api.ClusterChange{Op: op, Node: who.name}); err != nil {
				t.Fatal(err)
			}
		}
		f.await("both voters have it", func() bool { return hasKey(a) && hasKey(b) })
		f.await("the newcomer asks for a vote no more", func() bool { return !b.awaitsVote() })
		change(api.OpDemote, b)
		f.await("who lost the vote has it no more", func() bool { return !hasKey(b) })

		token, err := b.own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
		if err != nil {
			t.Fatal(err)
		}
		c := f.add()
		if _, joined, err := c.join(token.Token, true); err != nil || !joined {
			t.Fatal(joined, err)
		}
		c.start()
		f.await("it is in, without a vote", func() bool {
			return len(c.State().ServiceList().Services()) > 0 && len(a.own.Load().raft.Members()) == 3
		})
		if err := c.own.Load().net.Credentials.Renew(t.Context()); err != nil {
			t.Error("a voter renews it: ", err)
		}
		said := func(step api.AuthorityStep, command string) func() bool { // the agent never ran
			return func() bool {
				v, err := c.own.Load().members.Authority(t.Context())
				return err == nil && v.Step == step && len(v.Waits) == 1 && v.Waits[0].Name == "rome" && v.Waits[0].Agent && strings.Contains(v.Waits[0].Do, command)
			}
		}
		if _, err := c.own.Load().members.RotateCA(t.Context(), api.AuthorityRequest{}); err != nil {
			t.Fatal(err)
		}
		f.await("an agent that is away is waited for", said(api.AuthorityTrust, "`rota cluster rotate-ca --without-agents`"))
		f.rotated(c, api.AuthorityRequest{WithoutAgents: true})
		f.await("who is left behind is named", said(api.AuthorityDone, "`rota cluster token --agent rome`"))
		if err := c.own.Load().net.Credentials.Renew(t.Context()); err != nil || c.own.Load().net.Credentials.Pin() != a.own.Load().net.Credentials.Pin() {
			t.Error("and by the new authority: ", err)
		}
		if hasKey(b) || hasKey(c) || b.allTrouble() != "" {
			t.Errorf("nodes without a vote have a key (%v, %v), or miss it: %q", hasKey(b), hasKey(c), b.allTrouble())
		}
		change(api.OpPromote, c)
		f.await("who gets a vote gets it", func() bool { _, err := link.LoadCA(c.own.Load().net.Files); return err == nil })
	})
}

// If the key of the next CA is lost with the node that made it, another CA is made. A node that missed a complete
// change, because its files come from a backup, shows the steps to repair it, and they work.
func TestRotateCAAfterLosses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.begin(2, func(int) string { return oneService })
		a, b := f.members[0], f.members[1]
		backup := t.TempDir()
		f.await("both have the key", func() bool {
			return checkOwnFiles(a.own.Load().net.Files) == nil && checkOwnFiles(b.own.Load().net.Files) == nil
		})
		for _, path := range []string{b.own.Load().net.Files.CA, b.own.Load().net.Files.CAKey, b.own.Load().net.Files.Cert, b.own.Load().net.Files.Key} {
			content, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(backup, filepath.Base(path)), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		lost, err := link.NewCA(a.mode.Cluster())
		if err != nil {
			t.Fatal(err)
		}
		rootOf := func(cert []byte) state.Root { return state.Root{ID: link.PinOf(cert).String(), Cert: cert} }
		var was []state.Root
		for _, r := range a.own.Load().net.Credentials.Roots() {
			was = append(was, rootOf(r))
		}
		x := (*state.Authority)(nil).Begin(was, a.own.Load().net.Credentials.Pin().String(), rootOf(lost.Certificate()))
		f.await("the event is ordered", func() bool {
			_, err := f.leader().own.Load().raft.AppendLocal(t.Context(), state.Event{Kind: state.EventAuthority, Actor: "test", Authority: &x})
			return err == nil
		})
		f.awaitStep(a, api.AuthorityDone)
		if a.own.Load().net.Credentials.Pin() == lost.Pin() || a.own.Load().net.Credentials.Pin().String() == x.Signs {
			t.Error("it is none that was made anew")
		}

		b.end()
		if err := os.RemoveAll(filepath.Join(b.dir, linkDir)); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(filepath.Join(b.dir, linkDir), os.DirFS(backup)); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"ca.key", "node.key"} {
			if err := os.Chmod(filepath.Join(b.dir, linkDir, name), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		b.start()
		f.await("it answers, and names the command", func() bool {
			return len(b.State().ServiceList().Services()) == 1 && strings.Contains(b.allTrouble(), "was replaced while this node was stopped. To restore the files, run `rota cluster token` on another node, then `rota cluster join TOKEN` here")
		})
		token, err := a.own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
		if err != nil {
			t.Fatal(err)
		}
		if _, joined, err := b.join(token.Token, false); err != nil || !joined {
			t.Fatal(joined, err)
		}
		f.await("it is whole again", func() bool {
			return b.allTrouble() == "" && b.mode.Status().Leader != "" && checkOwnFiles(b.own.Load().net.Files) == nil
		})
	})
}
