package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
