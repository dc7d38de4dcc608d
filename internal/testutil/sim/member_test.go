package sim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/chance"
)

// member is a node with its vantage and publisher, running or stopped.
type member struct {
	w    *simulation
	i    int
	eyes *testVantage

	lifecycle channelMutex // held while it starts or stops, which takes time

	mu      sync.Mutex // guards the fields below
	machine machine
	node    *cluster.Node
	id      string    // of the node
	before  string    // copy of its data after the last calm; empty: none
	begun   time.Time // time of its start
	inbox   *cluster.Inbox
	wire    *Transport
	disk    *disk
	stop    context.CancelFunc
	done    sync.WaitGroup
}

// machine is the machine of a member.
type machine struct {
	name    string        // name of the node
	address string        // for other nodes
	dir     string        // data directory
	skew    time.Duration // of the system clock
	changes int           // number of changes of the fields above
}

func (m *member) machineState() machine {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.machine
}

// change changes the machine of a stopped member.
func (m *member) change(f func(x *machine)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.machine.changes++
	f(&m.machine)
}

// member returns the member at an address, or nil.
func (w *simulation) member(address string) *member {
	for _, m := range w.all() {
		if m.machineState().address == address {
			return m
		}
	}
	return nil
}

// all returns all members, including copies.
func (w *simulation) all() []*member {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append(slices.Clone(w.nodes), w.copies...)
}

// receive passes a packed report to the member if it runs.
func (m *member) receive(vantage string, b []byte) error {
	m.mu.Lock()
	n, in := m.node, m.inbox
	m.mu.Unlock()
	if n == nil {
		return errRefused
	}
	return in.Receive(vantage, vantage, 0, b)
}

// outbox returns the Outbox of the member's vantage.
func (m *member) outbox(n *cluster.Node) *cluster.Outbox {
	on := m.machineState()
	return &cluster.Outbox{
		Vantage: on.name, Report: m.eyes.Report, ReportChanged: m.eyes.Changed, Log: m.w.log.With("on", on.address),
		Table: n.Table, TableChanged: n.Changed,
		Leader: func() string { l, _ := n.Leader(); return l.Address }, LeaderChanged: n.LeaderChanged,
		Send: func(ctx context.Context, b []byte) error {
			l, ok := n.Leader()
			if !ok {
				return cluster.ErrNoLeader
			}
			if l.Self {
				return m.receive(on.name, b)
			}
			return m.w.net.Call(ctx, on.address, l.Address, func(context.Context) error {
				peer := m.w.member(l.Address)
				if peer == nil {
					return errRefused
				}
				return peer.receive(on.name, b)
			})
		},
	}
}

func (m *member) running() *cluster.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// open starts the member if it is stopped.
func (m *member) open(bootstrap bool) {
	m.lifecycle.Lock()
	defer m.lifecycle.Unlock()
	if m.running() != nil {
		return
	}
	w, on, d := m.w, m.machineState(), &disk{}
	log := w.log.With("on", on.address)
	ask := func(ctx context.Context, who cluster.Member, more time.Duration, f func(ctx context.Context, peer *cluster.Node)) error {
		return w.net.CallWithin(ctx, more, on.address, who.Address, func(ctx context.Context) error {
			m := w.member(who.Address)
			if m == nil {
				return errRefused
			}
			m.mu.Lock()
			peer, id := m.node, m.id
			m.mu.Unlock()
			if peer == nil || id != who.ID {
				return errRefused
			}
			f(ctx, peer)
			return nil
		})
	}
	// A node reads the system clock once at its start, and then uses a monotonic clock.
	clock := func() time.Time { return time.Now().Add(on.skew) }
	network := &cluster.Network{
		Address: on.address, Cluster: w.id, Bootstrap: bootstrap,
		Timing: cluster.Timing{Commit: 250 * time.Millisecond},
		Transport: func(is cluster.Identity) (raft.Transport, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.wire, m.id = w.net.Transport(on.address), is.Node
			m.wire.ID = raft.ServerID(is.Node)
			return m.wire, nil
		},
		Forward: func(ctx context.Context, leader cluster.Member, e state.Event) (out state.Event, err error) {
			if w.flaw == newIDAfterLostAnswer {
				e.ID = ""
			}
			var last error
			if err := ask(ctx, leader, 0, func(ctx context.Context, peer *cluster.Node) { out, last = peer.AppendLocal(ctx, e) }); err != nil {
				return e, fmt.Errorf("%w: %w", cluster.ErrNoAnswer, err)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.lostAnswers > 0 {
				w.lostAnswers--
				return e, cluster.ErrNoAnswer
			}
			return out, last
		},
		Clock: func(ctx context.Context, who cluster.Member) (at time.Time, err error) {
			err = ask(ctx, who, 0, func(_ context.Context, peer *cluster.Node) { at = peer.Clock().Round(0) })
			return at, err
		},
		Ability: func(ctx context.Context, who cluster.Member) (a cluster.Ability, err error) {
			err = ask(ctx, who, 3*time.Second, func(ctx context.Context, peer *cluster.Node) { a = peer.Ability(ctx) })
			return a, err
		},
	}
	if w.flaw == hangingLeaderStays {
		network.Ability = nil
	}
	n, err := cluster.Open(cluster.Options{
		Dir: on.dir, Node: on.name, Log: log, Clock: clock, Network: network,
		Disk: func(s cluster.Store) cluster.Store {
			d.Store = s
			return d
		},
	})
	if err != nil {
		w.violated("%s does not open: %v", on.address, err)
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	life := ctx
	m.mu.Lock()
	m.node, m.inbox, m.stop, m.disk, m.begun = n, cluster.NewInbox(n, nil), stop, d, time.Now()
	m.mu.Unlock()
	back := &dnsClient{w: w, from: on.address}
	p := publish.New(publish.Options{
		Name: "world", Backend: back, Source: n, Owner: func() string { return "night" },
		Jitter: chance.Seed(w.seed + 1), // never 0, which would be random
		Record: func(ctx context.Context, done state.Published) error {
			_, err := n.AppendLocal(ctx, state.Event{Kind: state.EventPublished, Published: &done})
			return err
		},
		Confirm: func(ctx context.Context, term uint64) error {
			switch w.flaw {
			case noConfirm:
				return nil
			case anyTerm:
				term = n.Status().Term
			}
			return n.VerifyLeader(ctx, term)
		},
		Recent: func(zone rota.Name) []publish.PastWrite {
			var out []publish.PastWrite
			for _, r := range n.Records(0, 0) {
				if p := r.Event.Published; p != nil && p.Zone == zone && r.Refused == "" {
					out = append(out, publish.PastWrite{At: r.Event.At, Published: *p})
				}
			}
			return out
		},
		Now:        n.Now, // the time of events, as in internal/node: a leader's clock may have been wrong
		MaxBackoff: 10 * time.Second,
		Log:        log,
	})
	m.done.Go(func() { _ = m.outbox(n).Run(ctx) })
	m.done.Go(func() { _ = n.Lead(ctx, func(ctx context.Context, _ uint64) error { return n.Judge(ctx) }) })
	m.done.Go(func() {
		_ = n.Lead(ctx, func(ctx context.Context, term uint64) error {
			// The worst case is a former leader that does not notice it: in half of the simulations its context ends
			// later than its lease.
			if w.seed%2 == 0 {
				late, cancel := context.WithCancel(life)
				defer cancel()
				defer context.AfterFunc(ctx, func() {
					select {
					case <-time.After(15 * time.Second):
						cancel()
					case <-late.Done():
					}
				})()
				ctx = late
			}
			w.record("%s leads in term %d", on.address, term)
			return p.Run(withTerm(ctx, term), term)
		})
	})
}

// stopMode is how a member stops.
type stopMode int

const (
	inOrder stopMode = iota
	killed           // without a message to others
	noPower          // without a message, and unsynced writes are lost
)

// close stops the member.
func (m *member) close(how stopMode) {
	m.lifecycle.Lock()
	defer m.lifecycle.Unlock()
	m.mu.Lock()
	n, stop, d := m.node, m.stop, m.disk
	m.node = nil
	m.mu.Unlock()
	if n == nil {
		return
	}
	if how == inOrder && !d.healthy() {
		how = killed // it is not waited for the disk
	}
	if how != inOrder {
		_ = m.wire.Close()
		m.keepDirectory(d, how)
	}
	stop()
	m.done.Wait()
	if err := n.Close(); err != nil {
		m.w.violated("%s does not close: %v", m.machineState().address, err)
	}
}

// saveCopy copies the data, to simulate a disk that loses later writes.
func (m *member) saveCopy() {
	m.change(func(x *machine) {
		m.before = fmt.Sprintf("%s-before-%d", filepath.Join(m.w.dir, x.address), x.changes)
		m.disk.mu.Lock()
		defer m.disk.mu.Unlock()
		if err := copyDir(x.dir, m.before); err != nil {
			m.w.violated("%v", err)
		}
	})
}

// keepDirectory copies the current data for the next start. Writes during the stop go to the old directory, which
// nobody reads again.
func (m *member) keepDirectory(d *disk, how stopMode) {
	m.change(func(x *machine) {
		from, to := x.dir, fmt.Sprintf("%s-%d", filepath.Join(m.w.dir, x.address), x.changes)
		if m.w.flaw == losesSynced && how == noPower && m.before != "" {
			from = m.before
		}
		err := d.finish(from, to)
		if how == noPower { // all other writes are synced
			err = errors.Join(err, os.RemoveAll(filepath.Join(to, "raft", "applied")))
		}
		if err != nil {
			m.w.violated("%v", err)
		}
		x.dir = to
	})
}

// channelMutex is a mutex that synctest can wait for: with a sync.Mutex the clock of the bubble would not advance.
type channelMutex chan struct{}

func (t channelMutex) Lock()   { t <- struct{}{} }
func (t channelMutex) Unlock() { <-t }
