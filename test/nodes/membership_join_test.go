package nodes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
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
		if _, err := node.New(m.Config(), quiet); err == nil || !strings.Contains(err.Error(), "rota cluster join") {
			t.Errorf("credentials without identity: %v", err)
		}
		id, joined, err := membership.Join(t.Context(), m.Config(), "the token was used", false)
		if err != nil || !joined || id != before {
			t.Errorf("%+v, %v, %v, want %+v", id, joined, err, before)
		}
	})
	t.Run("bootstrap", func(t *testing.T) {
		m := c.Add()
		if _, err := node.New(m.Config(), quiet); err == nil || !strings.Contains(err.Error(), "rota cluster bootstrap") {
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
