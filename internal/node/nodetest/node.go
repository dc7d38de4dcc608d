package nodetest

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// Node is one node of a Cluster. It stays the same over restarts. Its methods do what operators and clients can do.
type Node struct {
	Cluster *Cluster
	Index   int // in Cluster.Nodes
	Name    string
	Host    string // the IP address of its machine
	Dir     string // its data directory
	Port    int    // its cluster port

	// Faults. Room counts only on a simulated machine.
	Reading      clock.Mutex  // a test holds it to let reloads hang
	ReadingHangs atomic.Bool  // as with Reading, but the end of the process ends the wait
	Room         atomic.Int64 // its log refuses entries of this size or more, in bytes; 0: none; or DiskHangs or DiskFull

	// Guarded by the mu of the cluster.
	text       string // its configuration, in place of the shared one
	publishers string // results of Publisher, in place of bind

	configDir string              // on loopback: the folder of its configuration files
	apiServer kubetest.Connection // only for the goroutine of the test
	process   atomic.Pointer[Process]
	running   atomic.Bool
}

var quiet = slog.New(slog.DiscardHandler)

// IsRunning reports whether the node was started and not stopped.
func (m *Node) IsRunning() bool { return m.running.Load() }

// Process returns the process that runs, or else the last one. It is nil before the first start.
func (m *Node) Process() *Process { return m.process.Load() }

// State returns the newest committed state of Process.
func (m *Node) State() *state.State { return m.Process().Program.State() }

// Troubles returns the node's own trouble. Status has the same texts, but not their kinds.
func (m *Node) Troubles() []rota.Trouble { return m.Process().Program.Troubles() }

// NameServerAddress returns the address at which the node answers queries.
func (m *Node) NameServerAddress() string { return m.Cluster.layout.nameServer(m).String() }

func (m *Node) leads() bool { return m.IsRunning() && m.Process().Program.Leads() }

// Others returns all other nodes of the cluster.
func (m *Node) Others() []*Node {
	return slices.DeleteFunc(slices.Clone(m.Cluster.Nodes), func(other *Node) bool { return other == m })
}

// Network returns the sockets of another program on the node's machine; nil: real sockets.
func (m *Node) Network() sockets.Network { return m.Cluster.networkAt(m.Host) }

func (c *Cluster) networkAt(host string) sockets.Network {
	if c.Net == nil {
		return nil
	}
	return c.Net.Process(host)
}

// Config returns the configuration in the node's file, which must be valid.
func (m *Node) Config() *config.Config {
	m.Cluster.T.Helper()
	cfg, err := m.load()
	m.Cluster.Must(err)
	return cfg
}

func (m *Node) load() (*config.Config, error) { return m.Parse(m.currentText()) }

// Parse returns the configuration that the node would have after SetText.
func (m *Node) Parse(text string) (*config.Config, error) { return m.Cluster.layout.parse(m, text) }

func (m *Node) currentText() string {
	m.Cluster.mu.Lock()
	own := m.text
	m.Cluster.mu.Unlock()
	if own != "" {
		return own
	}
	return m.Cluster.layout.sharedText(m)
}

// SetText replaces the file of this node only, without a reload. From then on the shared configuration does not apply
// to the node.
func (m *Node) SetText(text string) {
	m.Cluster.mu.Lock()
	defer m.Cluster.mu.Unlock()
	m.text = text
}

// EditFile is SetText with one replacement in the node's present text.
func (m *Node) EditFile(old, text string) {
	m.Cluster.T.Helper()
	was := m.currentText()
	if !strings.Contains(was, old) {
		m.Cluster.T.Fatalf("the configuration of %s has no %q", m.Name, old)
	}
	m.SetText(strings.Replace(was, old, text, 1))
}

// Join does `rota cluster bootstrap` for the only node, and `rota cluster join` with a new token for other nodes.
func (m *Node) Join() {
	c := m.Cluster
	c.T.Helper()
	var isNew bool
	var err error
	if len(c.Nodes) == 1 {
		isNew, err = membership.Bootstrap(c.T.Context(), m.Config(), quiet)
	} else {
		var token api.TokenReply
		member := cmp.Or(c.Leader(), c.Nodes[0])
		c.Must(member.Request("POST cluster/tokens", api.TokenRequest{Role: "node"}, &token))
		_, isNew, err = m.JoinWith(token.Token, false)
	}
	c.Must(err)
	if !isNew {
		c.T.Fatalf("%s belongs to a cluster already", m.Name)
	}
}

// JoinWith does `rota cluster join` with a token.
func (m *Node) JoinWith(token string, nonvoter bool) (_ cluster.Identity, joined bool, _ error) {
	return membership.JoinOver(m.Cluster.T.Context(), m.Network(), m.Config(), token, nonvoter)
}
