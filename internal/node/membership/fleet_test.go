package membership

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) {
	peers.Offline()
	peers.InMemory()
	os.Exit(m.Run())
}

// fleet is a cluster in this process whose nodes have only raft and this package. They use real ports on loopback addresses.
type fleet struct {
	t        testing.TB
	members  []*member
	more     func(i int) string // more configuration for each node
	troubles []rota.Trouble     // that each node has
}

// member is one node of a fleet. It stays the same over restarts.
type member struct {
	*Members
	fleet   *fleet
	index   int
	dir     string
	port    int
	stop    func() // nil: it is stopped
	leading atomic.Bool
}

func (m *member) Leads() bool                     { return m.leading.Load() }
func (m *member) Troubles() []rota.Trouble        { return append(m.raft.Troubles(), m.fleet.troubles...) }
func (*member) LeaderTroubles() []rota.Trouble    { return nil }
func (*member) GeoIP() *rota.GeoIPStatus          { return nil }
func (*member) FailingPublishers() []rota.Trouble { return nil }
func (*member) PendingTrials() []string           { return nil }
func (*member) FreezeTroubles() []rota.Trouble    { return nil }

var quiet = slog.New(slog.DiscardHandler)

// newFleet begins a cluster with this many nodes.
func newFleet(t testing.TB, size int, more func(i int) string) *fleet {
	t.Helper()
	testhelp.Long(t)
	f := &fleet{t: t, more: more}
	for range size {
		f.grow()
	}
	f.await("the state has all nodes", func() bool { return len(f.members[0].raft.State().Members().Nodes()) == size })
	return f
}

// startFirstNode begins a cluster with one node.
func startFirstNode(t *testing.T) *member {
	t.Helper()
	return newFleet(t, 1, func(int) string { return "vantage: {agents: {accept: [far]}}\n" + oneService }).leader()
}

// add makes a node and does not start it.
func (f *fleet) add() *member {
	dir, err := os.MkdirTemp("", "rota") // t.TempDir is too long for the path of a unix socket
	if err != nil {
		f.t.Fatal(err)
	}
	m := &member{fleet: f, index: len(f.members), dir: dir, port: peers.FreePort(f.t)}
	f.t.Cleanup(func() {
		m.end()
		_ = os.RemoveAll(dir)
	})
	f.members = append(f.members, m)
	return m
}

// grow adds a node. The first begins the cluster, the others join with a token.
func (f *fleet) grow() *member {
	f.t.Helper()
	m := f.add()
	if m.index == 0 {
		if begun, err := Bootstrap(f.t.Context(), m.config(), quiet); err != nil || !begun {
			f.t.Fatal(begun, err)
		}
	} else {
		token, err := f.members[0].Token(f.t.Context(), api.TokenRequest{Role: "node", Author: "test"})
		if err != nil {
			f.t.Fatal(err)
		}
		if _, joined, err := Join(f.t.Context(), m.config(), token.Token, false); err != nil || !joined {
			f.t.Fatal(joined, err)
		}
	}
	m.start()
	f.await(m.name+" has a vote", func() bool { return m.raft.Status().Voter && len(m.raft.State().ServiceList().Services()) > 0 })
	return m
}

func (m *member) config() *config.Config {
	m.fleet.t.Helper()
	text := fmt.Sprintf("node: {name: n%d, site: s%d, data_dir: %q}\n%s", m.index, m.index, m.dir, m.fleet.more(m.index))
	if !strings.Contains(text, "api:") {
		text += "\napi: {listen: \"\"}\n"
	}
	if !strings.Contains(text, "cluster:") {
		text += fmt.Sprintf("\ncluster: {election: raft, listen: \"127.0.0.1:%d\"}\n", m.port)
	}
	if !strings.Contains(text, "publish: {") {
		text += "\ndns: {listen: \"127.0.0.1:0\", zones: {example.test: {ns: [ns.example.net]}}}\n"
	}
	c, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{}))
	if err != nil {
		m.fleet.t.Fatal(err)
	}
	return c
}

func (m *member) start() {
	t, cfg := m.fleet.t, m.config()
	t.Helper()
	network, err := NewNetwork(cfg, nil, quiet)
	if err != nil {
		t.Fatal(err)
	}
	raft, err := cluster.Open(cluster.Options{Dir: m.dir, Node: cfg.Node.Name, Log: quiet, Network: network.Options()})
	if err != nil {
		t.Fatal(err)
	}
	m.Members = New(Options{Node: m, Name: cfg.Node.Name, Dir: m.dir, Raft: raft, Network: network, Changed: new(lifecycle.Signal), Log: quiet})
	m.Serve(http.NewServeMux(), NewAPICertificate(m.Members, m.config))
	parts := m.Parts()
	parts.Add("leader", func(ctx context.Context) error {
		return raft.Lead(ctx, func(ctx context.Context, _ uint64) error { return m.lead(ctx, cfg) })
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- lifecycle.Run(ctx, quiet, parts) }()
	m.stop = func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// lead puts the first configuration in force, and runs changes of the CA.
func (m *member) lead(ctx context.Context, cfg *config.Config) error {
	m.leading.Store(true)
	defer m.leading.Store(false)
	if m.raft.State().ServiceList().Len() == 0 {
		spec := cfg.Spec
		spec.Services = cfg.Services.Services()
		spec.Vantages = []rota.Vantage{{Name: m.name, Site: cfg.Node.Site}}
		for _, a := range cfg.Agents {
			spec.Vantages = append(spec.Vantages, rota.Vantage{Name: a.Name, Site: a.Name, Agent: true})
		}
		slices.SortFunc(spec.Vantages, func(a, b rota.Vantage) int { return strings.Compare(a.Name, b.Name) })
		if _, err := m.raft.Append(ctx, state.Event{Kind: state.EventSpec, Spec: &spec}); err != nil {
			return err
		}
	}
	m.CA.RunChange(ctx)
	return nil
}

func (m *member) end() {
	if m.stop != nil {
		m.stop()
		m.stop = nil
	}
}

// await waits until ok is true, for long enough for elections and probes.
func (f *fleet) await(what string, ok func() bool) {
	f.t.Helper()
	for end := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			f.t.Fatalf("in vain: %s", what)
		}
	}
}

// leader waits until all nodes know the same leader, and returns it.
func (f *fleet) leader() *member {
	f.t.Helper()
	var leader *member
	f.await("all follow one leader", func() bool {
		leader = nil
		for _, m := range f.members {
			if m.stop != nil && m.Leads() {
				leader = m
			}
		}
		return leader != nil && !slices.ContainsFunc(f.members, func(m *member) bool {
			l, ok := cluster.Member{}, true
			if m.stop != nil {
				l, ok = m.raft.Leader()
			}
			return m.stop != nil && (!ok || l.Name != leader.name)
		})
	})
	return leader
}

const oneService = "services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2]}}\n"

// dialerAs connects to nodes with these credentials.
func dialerAs(t *testing.T, o link.CredentialOptions) *link.Dialer {
	t.Helper()
	creds, err := link.LoadCredentials(o)
	if err != nil {
		t.Fatal(err)
	}
	d, err := link.NewDialer(link.DialerOptions{Credentials: creds})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// issueCertificate makes a certificate with the CA of a node.
func issueCertificate(t *testing.T, m *member, role link.Role, id, name string) link.Files {
	t.Helper()
	var ca *link.CA
	testhelp.Until(t, "the node has the CA's key", func() bool {
		var err error
		ca, err = link.LoadCA(m.net.Files)
		return err == nil
	})
	files := link.FilesIn(t.TempDir())
	if err := ca.Issue(files, link.Identity{Cluster: m.net.Credentials.Identity().Cluster, Role: role, ID: id, Name: name}); err != nil {
		t.Fatal(err)
	}
	return files
}

// dialPort connects to a node with these credentials.
func dialPort(t *testing.T, o link.CredentialOptions, protocol string, to *member) error {
	t.Helper()
	d := dialerAs(t, o)
	defer func() { _ = d.Run(lifecycle.Ended) }()
	c, err := d.Dial(t.Context(), protocol, to.net.Address)
	if err == nil {
		_ = c.Close()
	}
	return err
}
