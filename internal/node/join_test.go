package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

// A bootstrap or a join that was interrupted anywhere can be repeated.
func TestInterruptedJoin(t *testing.T) {
	t.Parallel()
	c := nodetest.StartInRealTime(t, 1, func(int) string { return oneService })
	first := c.Nodes[0]
	issue := func() string {
		token, err := inside(first).own.Load().members.Token(t.Context(), api.TokenRequest{Role: "node"})
		if err != nil {
			t.Fatal(err)
		}
		return token.Token
	}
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
		c.TextOf = func(i int) string {
			if i == 0 {
				return oneService
			}
			return oneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", join: [\"127.0.0.1:1\", %q]}\n", c.Nodes[i].Port, inside(first).own.Load().net.Address)
		}
		m := c.Add()
		_, err := membership.Bootstrap(t.Context(), m.Config(), quiet)
		if err == nil || !strings.Contains(err.Error(), inside(first).own.Load().net.Credentials.Identity().Cluster) {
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
