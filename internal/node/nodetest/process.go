package nodetest

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// Process is one run of a Node, with its connections to the world.
type Process struct {
	Program    Program
	Kubernetes *kubetest.Client // nil on loopback

	node    *Node
	sockets *sim.Process // nil: real sockets
	stop    context.CancelFunc
	done    chan error // the result of Program.Run
	hangups chan os.Signal
	killed  atomic.Bool

	cannotStore bool // see ForbidStoring
}

// Open makes a process of the node from its files, and does not run it. It returns the error of a start that fails.
func (m *Node) Open() (*Process, error) {
	c := m.Cluster
	c.T.Helper()
	p := &Process{node: m, done: make(chan error), hangups: make(chan os.Signal, 1)}
	around := environment.Real()
	if c.Net != nil {
		p.sockets = c.Net.Process(m.Host)
		around = simulatedEnvironment(p.sockets)
	}
	c.layout.surround(p, &around)
	if c.Surround != nil {
		c.Surround(m, &around)
	}
	var err error
	p.Program, err = newProgram(Setup{Environment: around, Config: m.Config(), Log: m.log(), Load: p.load, Hangups: p.hangups})
	return p, err
}

// simulatedEnvironment lets a node reach nothing but a simulated network.
func simulatedEnvironment(network sockets.Network) environment.Environment {
	e := environment.Real()
	e.Network = network
	e.Addresses = func(*config.Config) []netip.Addr { return nil }
	e.Reap = func(ctx context.Context) error { <-ctx.Done(); return nil }
	e.Lookup = func(context.Context, string, string) (discover.Answer, error) {
		return discover.Answer{}, errors.New("no resolver")
	}
	e.Exchange = func(ctx context.Context, _ string, server netip.AddrPort, q *dns.Msg) (*dns.Msg, error) {
		return exchangeOver(ctx, network, server, q)
	}
	return e
}

func (m *Node) log() *slog.Logger {
	to := m.Cluster.Logs
	if *LogNodes {
		to = m.Cluster.T.Output()
	}
	if to == nil {
		return quiet
	}
	return slog.New(slog.NewTextHandler(to, nil)).With("on", m.Name)
}

// load reads the configuration for a reload.
func (p *Process) load() (*config.Config, error) {
	m := p.node
	m.Reading.Lock()
	defer m.Reading.Unlock()
	for m.ReadingHangs.Load() && !p.killed.Load() {
		time.Sleep(time.Second)
	}
	return m.load()
}

// Start starts the node if it is stopped.
func (m *Node) Start() {
	m.Cluster.T.Helper()
	m.StartWith(func(ctx context.Context, n Program) error { return n.Run(ctx) })
}

// StartWith is Start with another function in place of Program.Run.
func (m *Node) StartWith(run func(context.Context, Program) error) {
	c := m.Cluster
	c.T.Helper()
	if m.IsRunning() {
		return
	}
	p, err := m.Open()
	c.Must(err)
	var ctx context.Context
	ctx, p.stop = context.WithCancel(context.Background())
	m.process.Store(p)
	m.running.Store(true)
	go func() {
		err := run(ctx, p.Program)
		if ctx.Err() == nil && !p.killed.Load() {
			c.T.Errorf("node %s has ended by itself: %v", m.Name, err)
		}
		p.done <- err
	}()
}

// HangUp sends SIGHUP.
func (p *Process) HangUp() {
	select {
	case p.hangups <- syscall.SIGHUP:
	default: // one is pending
	}
}

// maxStop is how long Kubernetes waits by default before it sends SIGKILL.
const maxStop = 30 * time.Second

// ErrDoesNotStop is the error of Terminate for a node that needs longer than Kubernetes would wait.
var ErrDoesNotStop = errors.New("SIGTERM has not ended it")

// Terminate stops the node as SIGTERM does, and returns the error with which it exits.
func (m *Node) Terminate() error {
	if !m.running.Swap(false) {
		return nil
	}
	p := m.Process()
	p.stop()
	if m.Cluster.Net == nil { // in real time, a test never demands that a process be quick
		return <-p.done
	}
	defer p.disconnect()
	select {
	case err := <-p.done:
		return err
	case <-time.After(maxStop):
		p.disconnect() // also ends the wait for a disk that hangs
	}
	select {
	case err := <-p.done:
		return errors.Join(ErrDoesNotStop, err)
	case <-time.After(10 * maxStop):
		debug.SetTraceback("all")
		panic("node " + m.Name + " never ends") // its timers would keep the test running
	}
}

// End stops the node, which must exit without an error.
func (m *Node) End() {
	if err := m.Terminate(); err != nil {
		m.Cluster.T.Errorf("node %s has ended: %v", m.Name, err)
	}
}

// Kill stops the node as SIGKILL does, in virtual time. Its goroutines must still end in order, but nobody sees what
// they send or write.
func (m *Node) Kill() {
	c := m.Cluster
	c.T.Helper()
	if !m.IsRunning() {
		return
	}
	synctest.Wait()
	kept := m.Dir + ".killed"
	c.Must(os.CopyFS(kept, os.DirFS(m.Dir)))
	c.Must(filepath.WalkDir(kept, func(path string, _ os.DirEntry, err error) error {
		return cmp.Or(err, os.Chmod(path, 0o700))
	}))
	m.Process().disconnect()
	_ = m.Terminate()
	synctest.Wait()
	c.Must(errors.Join(os.RemoveAll(m.Dir), os.Rename(kept, m.Dir)))
}

// disconnect ends all simulated connections of the process for ever.
func (p *Process) disconnect() {
	p.killed.Store(true)
	p.sockets.Kill()
	if p.Kubernetes != nil {
		p.Kubernetes.SetConnection(kubetest.Refused)
	}
}
