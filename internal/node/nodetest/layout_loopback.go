package nodetest

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// Loopback is the layout in which the nodes n0, n1 and so on share one machine, and use ports on its loopback
// addresses. In virtual time, that machine is simulated.
type Loopback struct {
	TextOf func(i int) string // the configuration of each node, without the block node

	c     *Cluster
	ports int // how many simulated ports were given out
}

// loopbackHost is the address of that machine in a simulated network.
const loopbackHost = "192.0.2.100"

// OnLoopback runs a parallel test in virtual time, with a cluster that has no nodes yet.
func OnLoopback(t *testing.T, test func(*testing.T, *Cluster)) {
	testhelp.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // until the last operations of raft have ended
		c := NewInRealTime(t)
		c.Net = sim.NewNetwork(1)
		test(t, c)
	})
}

// OnLoopbackAndInRealTime is OnLoopback for a promise that has no other test with real sockets. The full run repeats
// the test with these.
func OnLoopbackAndInRealTime(t *testing.T, test func(*testing.T, *Cluster)) {
	t.Parallel()
	t.Run("virtual", func(t *testing.T) { OnLoopback(t, test) })
	t.Run("real", func(t *testing.T) {
		testhelp.Full(t)
		t.Parallel()
		test(t, NewInRealTime(t))
	})
}

// NewInRealTime returns a cluster on real loopback addresses that has no nodes yet. Real time is for tests that need
// UDP, other programs, or commands that open their own sockets.
func NewInRealTime(t testing.TB) *Cluster {
	c := &Cluster{T: t, Mode: Raft}
	c.Loopback = &Loopback{c: c}
	c.layout = c.Loopback
	return c
}

// StartInRealTime is NewInRealTime and Begin.
func StartInRealTime(t testing.TB, size int, textOf func(i int) string) *Cluster {
	t.Helper()
	testhelp.Long(t)
	c := NewInRealTime(t)
	c.Begin(size, textOf)
	return c
}

// Begin starts so many nodes, and waits until all are vantages.
func (l *Loopback) Begin(size int, textOf func(i int) string) {
	l.c.T.Helper()
	l.TextOf = textOf
	for range size {
		l.c.Grow()
	}
	l.c.AwaitAll("all nodes vote", func(m *Node) bool {
		nodes := slices.DeleteFunc(slices.Clone(m.State().Spec().Vantages), func(v rota.Vantage) bool { return v.Agent })
		return len(nodes) == size
	})
}

// Network returns the sockets of another program on the machine; nil: real sockets.
func (l *Loopback) Network() sockets.Network { return l.c.networkAt(loopbackHost) }

// FreePort returns a port that nobody uses.
func (l *Loopback) FreePort() int {
	if l.c.Net == nil {
		return peers.FreePort(l.c.T)
	}
	l.ports++
	return 10000 + l.ports
}

// Listen opens a port for checks of the type tcp, at most until the test ends.
func (l *Loopback) Listen(address string) net.Listener {
	l.c.T.Helper()
	listener, err := sockets.Listen(l.c.T.Context(), l.Network(), address)
	l.c.Must(err)
	l.c.T.Cleanup(func() { _ = listener.Close() })
	return listener
}

func (l *Loopback) place(m *Node) {
	dir, err := os.MkdirTemp("", "rota") // t.TempDir is too long for the path of a unix socket
	l.c.Must(err)
	m.Name, m.Host, m.Port = fmt.Sprint("n", m.Index), loopbackHost, l.FreePort()
	m.Dir, m.configDir = dir, l.c.T.TempDir()
	l.c.T.Cleanup(func() {
		m.End()
		_ = os.RemoveAll(dir)
	})
}

func (l *Loopback) sharedText(m *Node) string { return l.TextOf(m.Index) }

// parse adds the blocks api, cluster and dns, unless the text has its own.
func (*Loopback) parse(m *Node, text string) (*config.Config, error) {
	text = fmt.Sprintf("node: {name: %s, site: s%d, data_dir: %q}\n%s", m.Name, m.Index, m.Dir, text)
	if !strings.Contains(text, "api:") {
		text += "\napi: {listen: \"\"}\n"
	}
	if !strings.Contains(text, "cluster:") {
		text += fmt.Sprintf("\ncluster: {election: raft, listen: \"127.0.0.1:%d\"}\n", m.Port)
	}
	if !strings.Contains(text, "publish: {") {
		text += "\ndns: {listen: \"127.0.0.1:0\", zones: {example.test: {ns: [ns.example.net]}}}\n"
	}
	// Each text has its own file, so a node reloads only when the test says so. It would take a missing file for an edit.
	path := filepath.Join(m.configDir, fmt.Sprintf("%x.yaml", sha256.Sum256([]byte(text))))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return nil, err
	}
	return config.Parse(path, []byte(text), build.WithKinds(config.Options{}))
}

// surround replaces nothing: the test starts the servers that it needs.
func (*Loopback) surround(*Process, *environment.Environment) {}

func (*Loopback) nameServer(m *Node) netip.AddrPort {
	return m.Process().Program.NameServer().Addrs()[0]
}

func (*Loopback) takesPart(m *Node) bool {
	hasServices := len(m.State().ServiceList().Services()) > 0
	return hasServices && m.Status().Voter
}

// patience is long enough for elections and probes on a busy machine.
func (*Loopback) patience() (every, limit time.Duration) {
	return 10 * time.Millisecond, 3 * time.Minute
}
