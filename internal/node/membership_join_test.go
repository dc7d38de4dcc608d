package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A bootstrap or a join that was interrupted anywhere can be repeated.
func TestInterruptedJoin(t *testing.T) {
	t.Parallel()
	c := nodetest.StartInRealTime(t, 1, func(int) string { return nodetest.OneService })
	first := c.Nodes[0]
	issue := func() string { return first.NewToken(api.TokenRequest{Role: "node"}).Token }
	t.Run("join", func(t *testing.T) {
		m := c.Add()
		if _, _, err := membership.Join(t.Context(), m.Config(), issue(), false); err != nil {
			t.Fatal(err)
		}
		before, err := cluster.ReadIdentity(m.Dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(filepath.Join(m.Dir, "identity.json")); err != nil {
			t.Fatal(err)
		}
		if _, err := New(m.Config(), quiet); err == nil || !strings.Contains(err.Error(), "rota cluster join") {
			t.Errorf("credentials without identity: %v", err)
		}
		id, joined, err := membership.Join(t.Context(), m.Config(), "the token was used", false)
		if err != nil || !joined || id != before {
			t.Errorf("%+v, %v, %v, want %+v", id, joined, err, before)
		}
	})
	t.Run("bootstrap", func(t *testing.T) {
		m := c.Add()
		if _, err := New(m.Config(), quiet); err == nil || !strings.Contains(err.Error(), "rota cluster bootstrap") {
			t.Errorf("nothing at all: %v", err)
		}
		if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || !begun {
			t.Fatal(begun, err)
		}
		before, _ := cluster.ReadIdentity(m.Dir)
		files := membership.CertificateFiles(m.Dir)
		for _, gone := range [][]string{nil, {files.Cert}, {files.Cert, files.Key, files.CA, files.CAKey}} {
			for _, path := range gone {
				if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
			}
			begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet)
			if err != nil || begun != (gone != nil) {
				t.Fatalf("without %v: %v, %v", gone, begun, err)
			}
			w, err := membership.NewNetwork(m.Config(), nil, quiet)
			if err != nil {
				t.Fatalf("without %v: %v", gone, err)
			}
			if me := w.Credentials.Identity(); me.ID != before.Node || me.Cluster != before.Cluster {
				t.Errorf("%+v, want %+v", me, before)
			}
			if err := w.Close(); err != nil {
				t.Error(err)
			}
		}
		if _, _, err := membership.Join(t.Context(), m.Config(), issue(), false); err != nil {
			t.Errorf("a node of a cluster is left as it is: %v", err)
		}
		if err := os.Remove(files.Cert); err != nil {
			t.Fatal(err)
		}
		if _, _, err := membership.Join(t.Context(), m.Config(), issue(), false); err == nil || !strings.Contains(err.Error(), "empty data directory") {
			t.Errorf("what it decided would be lost: %v", err)
		}
	})
	t.Run("a second cluster", func(t *testing.T) {
		address := fmt.Sprint("127.0.0.1:", first.Port)
		c.TextOf = func(i int) string {
			if i == 0 {
				return nodetest.OneService
			}
			return nodetest.OneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", join: [\"127.0.0.1:1\", %q]}\n", c.Nodes[i].Port, address)
		}
		m := c.Add()
		_, err := membership.Bootstrap(t.Context(), m.Config(), quiet)
		if err == nil || !strings.Contains(err.Error(), first.Status().Cluster) {
			t.Errorf("a second cluster began: %v", err)
		}
		if _, err := cluster.ReadIdentity(m.Dir); err == nil {
			t.Error("something was left behind")
		}
		first.End()
		if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || !begun {
			t.Errorf("nobody is there: %v, %v", begun, err)
		}
	})
}

// A repeated bootstrap, after an interruption or the loss of the certificate, keeps the existing CA.
func TestBootstrapKeepsTheAuthority(t *testing.T) {
	cfg := clusterConfig(t, "a")
	quiet := slog.New(slog.DiscardHandler)
	again := func() link.Pin {
		t.Helper()
		if made, err := membership.Bootstrap(t.Context(), cfg, quiet); err != nil || !made {
			t.Fatal(made, err)
		}
		files := membership.CertificateFiles(cfg.Node.DataDir)
		ca, err := link.LoadCA(files)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := link.LoadCredentials(link.CredentialOptions{Files: files}); err != nil {
			t.Fatal(err)
		}
		return ca.Pin()
	}
	pin := again()
	files := membership.CertificateFiles(cfg.Node.DataDir)
	for _, lost := range [][]string{{files.Cert}, {files.Cert, files.Key}} {
		for _, path := range lost {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		if again() != pin {
			t.Errorf("without %v: another authority", lost)
		}
	}
	if err := errors.Join(os.Remove(files.Cert), os.Remove(files.CAKey)); err != nil { // as if it was interrupted between the two files of the CA
		t.Fatal(err)
	}
	again()
	other, err := link.NewCA("another")
	if err == nil {
		err = errors.Join(other.Save(files), os.Remove(files.Cert))
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := membership.Bootstrap(t.Context(), cfg, quiet); err == nil || !strings.Contains(err.Error(), "mixed") {
		t.Errorf("with the authority of another cluster: %v", err)
	}
}

// A node with a certificate asks until it is a member, even if the others start later. Then it stops asking.
func TestRequestMembership(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(1, func(int) string { return nodetest.OneService })
		first := c.Nodes[0]
		token, err := inside(first).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
		if err != nil {
			t.Fatal(err)
		}
		m := c.Add()
		if _, joined, err := m.JoinWith(token.Token, true); err != nil || !joined {
			t.Fatal(joined, err)
		}
		first.End()
		m.Start()
		b := backups{inside(m).mode, m.Dir}
		if saved := new(strings.Builder); b.Save(t.Context(), saved) == nil || saved.Len() > 0 {
			t.Error("a node without a state has made a backup")
		}
		if _, err := b.Restore(t.Context(), strings.NewReader("nonsense"), false, "me"); err == nil {
			t.Error("nonsense was restored")
		}
		first.Start()
		c.Await("it is taken in", func() bool { return len(inside(m).own.Load().raft.Members()) == 2 })
		for _, x := range inside(m).own.Load().raft.Members() {
			if x.Name == "n1" && x.Voter {
				t.Error("it should not have got a vote")
			}
		}
		c.Await("it probes", func() bool {
			return strings.Contains(nodetest.VantagesIn(first), "n1@s1") && inside(m).own.Load().reporting.isVantage(m.State())
		})
		if _, joined, err := m.JoinWith(token.Token, true); err != nil || joined {
			t.Errorf("joined again: %v, %v", joined, err)
		}
		if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || begun {
			t.Errorf("it began a cluster: %v, %v", begun, err)
		}
	})
}

// A node that was stopped before it had all events of its cluster gives no answers until it has the rest: the first
// ones are outdated.
func TestQueriesWaitAfterJoin(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(2, func(int) string { return nodetest.OneService })
		first, m := c.Nodes[0], c.Nodes[1]
		m.End()
		first.End()
		path := filepath.Join(m.Dir, "identity.json")
		var id map[string]any
		b, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(b, &id)
		}
		if err != nil {
			t.Fatal(err)
		}
		id["waiting"] = true
		if b, err = json.Marshal(id); err == nil {
			err = os.WriteFile(path, b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		m.Start()
		asks := func() error {
			q := new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA)
			in, err := m.Query(q)
			if err == nil && len(in.Answer) == 0 {
				t.Errorf("answered %v", in)
			}
			return err
		}
		readyz := func() int {
			code, _ := m.Reply(http.MethodGet, "/readyz", "", "")
			return code
		}
		if len(m.State().ServiceList().Services()) == 0 || readyz() != http.StatusServiceUnavailable {
			t.Errorf("%d services, /readyz: %d", len(m.State().ServiceList().Services()), readyz())
		}
		if asks() == nil {
			t.Error("it answers from a state that was true once")
		}
		first.Start()
		c.Await("it is ready", func() bool { return readyz() == http.StatusOK })
		if err := asks(); err != nil {
			t.Error(err)
		}
	})
}

// A node that was first refused, and then added without a vote, keeps asking for one.
func TestVoteAfterRefusals(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		a, b := nodetest.StartFirstNode(c), c.Add()
		token, err := inside(a).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
		if err != nil {
			t.Fatal(err)
		}
		if _, joined, err := b.JoinWith(token.Token, false); err != nil || !joined {
			t.Fatal(joined, err)
		}
		path := filepath.Join(b.Dir, nodetest.LinkDir, nodetest.JoinFile)
		right, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := lifecycle.WriteJSON(path, map[string][]string{"addresses": {"127.0.0.1:1"}}); err != nil {
			t.Fatal(err)
		}
		b.Start()
		c.Await("it is refused", func() bool { return strings.Contains(allTrouble(b), "this node could not join the cluster yet") })
		me := inside(b).mode.Status()
		if err := inside(a).own.Load().raft.Membership.AddNonvoter(t.Context(), cluster.Member{ID: me.NodeID, Name: me.Node, Address: inside(b).own.Load().net.Address}); err != nil {
			t.Fatal(err)
		}
		testhelp.Until(t, "it is in", func() bool { return len(inside(b).own.Load().raft.Members()) == 2 })
		if inside(b).mode.Status().Voter {
			t.Fatal("it has its vote already")
		}
		if err := os.WriteFile(path, right, 0o600); err != nil {
			t.Fatal(err)
		}
		testhelp.Until(t, "it has its vote", func() bool { return inside(b).mode.Status().Voter })
	})
}
