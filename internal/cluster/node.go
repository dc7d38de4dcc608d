package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Options are the settings of a node.
type Options struct {
	Dir     string       // data directory; created with mode 0700 if it is missing
	Node    string       // name of the node; it may change
	Log     *slog.Logger // nil: silent
	History int          // maximum number of events for Records; 0: DefaultHistory

	// Clock returns the time for events and for the age of reports, with a monotonic reading. Nil: time.Now.
	Clock func() time.Time

	// Services are those of the node's configuration file. The state uses their memory for equal ones, so that a start does not hold each service twice.
	Services state.ServiceList

	// Network connects the node with others. Nil: it is a single node without an open port.
	Network *Network

	// Disk wraps the store of raft, so that simulations can make the disk fail. Nil: it is not wrapped.
	Disk func(Store) Store
}

// DefaultHistory is the default of Options.History.
const DefaultHistory = 1000

// Errors of a Node.
var (
	ErrNotLeader = errors.New("this node does not lead")
	ErrClosed    = errors.New("this node is closed")

	// ErrNoLeader means that this node knows no leader: nothing can be changed, but all nodes answer as before.
	ErrNoLeader = errors.New("no node leads: fewer than a majority of the voters reach each other, or an election is under way")
	// ErrNoAnswer means that another node did not answer. It may have done what it was asked or not.
	ErrNoAnswer = errors.New("no answer")
	// ErrBusy means that the leader's disk is too slow. The event was not appended.
	ErrBusy = errors.New("the leader waits for its disk")
	// ErrOtherCluster means that something belongs to another cluster.
	ErrOtherCluster = errors.New("of another cluster")
	// ErrDuplicateID means that two nodes have the same id.
	ErrDuplicateID = errors.New("two nodes have the same id")
)

// Node is a member of a cluster, or a single node. All methods may be called at any time from any goroutine, also after
// Close.
type Node struct {
	// Membership adds and removes members.
	Membership *Membership

	*local
	fsm       *fsm
	data      *dataDir
	consensus *consensus
	clocks    *clocks
	appender  *appender
	transfers *transfers
	role      *leaderRole
	reports   *reportStore

	fetched         atomic.Pointer[fetchedState] // nil: the log has the newest state
	majorityReached atomic.Pointer[time.Time]    // by keepContact; nil: never
	majorityMissed  atomic.Bool                  // by keepContact, at least once

	stopLoops     context.CancelFunc // ends loops
	loops         sync.WaitGroup     // those goroutines
	transportLoop sync.WaitGroup     // passes messages to raft
	once          sync.Once          // for Close
	err           error              // result of Close

	digestLock chan struct{} // held while a digest is calculated
	digested   digest        // guarded by digestLock

	snapshotLock chan struct{} // held by takeSnapshot
	snapshotAt   time.Time     // end of the last one; guarded by snapshotLock

	tableMu sync.Mutex
	table   *reportwire.Table // guarded by tableMu
}

// local is what the parts of a node share: who it is, its settings, and where they report. Only trouble changes after Open.
type local struct {
	id        identity
	name      string
	alone     bool     // without a Network
	net       *Network // not nil; empty for a single node
	timing    Timing
	clock     func() time.Time
	startedAt time.Time
	log       *slog.Logger
	trouble   trouble
	closing   chan struct{}      // closed when Close begins
	ctx       context.Context    // ends when Close begins
	cancel    context.CancelFunc // ends ctx
}

func newLocal(o Options) *local {
	l := &local{
		name: o.Node, alone: o.Network == nil, net: cmp.Or(o.Network, &Network{}), clock: o.Clock, startedAt: time.Now(),
		log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)), closing: make(chan struct{}),
	}
	if l.clock == nil {
		l.clock = time.Now
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.timing = l.net.Timing.orDefault()
	if l.alone {
		l.timing = Timing{Heartbeat: soloHeartbeat, Election: soloElection, Lease: soloLease}.orDefault()
	}
	return l
}

// Open opens or creates a data directory and starts the node. When it returns, State is the last state of this node,
// without any network request or election. It returns an error if another process uses the directory, everyone may
// write it, a newer version has written it, or the log is damaged. It never replaces existing data by an empty state.
func Open(o Options) (_ *Node, err error) {
	d := newDataDir(o)
	defer func() {
		if err != nil {
			d.cancel()
		}
	}()
	if !d.alone && (d.net.Address == "" && d.net.FindAddress == nil || d.net.Transport == nil) {
		return nil, errors.New("the node has no cluster address: set cluster.advertise in the configuration")
	}
	if o.Node == "" {
		return nil, errors.New("the node has no name: set node.name in the configuration")
	}
	if err := d.lock(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = d.close()
		}
	}()
	snaps, err := d.load(o.Disk)
	if err != nil {
		return nil, err
	}
	n := newNode(d)
	if err := n.startRaft(snaps); err != nil {
		return nil, err
	}
	return n, nil
}

// newNode connects the parts of a node whose data directory is loaded. DESIGN.md describes them.
func newNode(d *dataDir) *Node {
	l, f := d.local, d.fsm
	n := &Node{local: l, fsm: f, data: d, digestLock: make(chan struct{}, 1), snapshotLock: make(chan struct{}, 1)}
	n.consensus = &consensus{local: l, fsm: f, stopped: make(chan struct{})}
	n.clocks = &clocks{local: l}
	n.appender = &appender{local: l, fsm: f, consensus: n.consensus}
	n.appender.checkpointing.store(false)
	n.transfers = &transfers{local: l, fsm: f, consensus: n.consensus, clocks: n.clocks, disk: d.disk, loops: &n.loops, failed: map[string]transferBackoff{}}
	n.role = &leaderRole{local: l, fsm: f, consensus: n.consensus, appender: n.appender, transfers: n.transfers}
	n.Membership = &Membership{local: l, fsm: f, consensus: n.consensus, appender: n.appender, role: n.role, changeLock: make(chan struct{}, 1)}
	n.reports = &reportStore{log: l.log, fsm: f}
	return n
}

func (n *Node) startRaft(snaps raft.SnapshotStore) error {
	var transport raft.Transport
	if n.alone {
		_, transport = raft.NewInmemTransport(n.address())
	} else {
		var err error
		if transport, err = n.net.Transport(Identity{n.id.Cluster, n.id.Node, n.id.Name}); err != nil {
			return fmt.Errorf("cluster transport: %w", err)
		}
	}
	n.consensus.transport = newRaftTransport(transport, n.consensus, n.clocks, n.data.disk)
	n.role.leadership.store(nil)
	n.consensus.resignedTerm.store(0)
	n.consensus.leaderID.store("")
	n.reports.newest.store(nil)
	c := n.data.raftConfig()
	r, err := raft.NewRaft(c, n.fsm, n.data.disk, n.data.disk, snaps, n.consensus.transport)
	if err != nil {
		return errors.Join(fmt.Errorf("raft: %w", err), n.consensus.transport.Close())
	}
	n.consensus.raft.Store(r)
	if n.data.onlyVoter {
		// When the timeout gets shorter, a follower checks at once whether it has a leader. The only voter has none and
		// elects itself without waiting.
		if err := n.consensus.electAfter(1); err != nil {
			return errors.Join(err, r.Shutdown().Error())
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	n.stopLoops = stop
	n.loops.Go(func() { n.role.watchLeadership(ctx) })
	n.loops.Go(func() { n.data.saveLoop(ctx, n.snapshotIfNeeded) })
	n.loops.Go(func() { n.transfers.watchStalls(ctx) })
	seen := make(chan raft.Observation, 1)
	r.RegisterObserver(raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	n.loops.Go(func() { n.consensus.watchLeader(ctx, seen, n.transfers.noteLeader) })
	if n.data.joining {
		n.loops.Go(func() { n.watchCatchUp(ctx) })
	} else {
		close(n.data.caughtUp)
	}
	if n.alone {
		return nil
	}
	blank := n.resumeFetched()
	n.loops.Go(func() { n.saveFetched(ctx, blank) })
	n.loops.Go(func() { n.Membership.memberInfoLoop(ctx) })
	n.loops.Go(func() { n.transfers.watchStandstill(ctx) })
	if n.net.Clock != nil {
		n.loops.Go(func() { n.compareClocks(ctx) })
		n.loops.Go(func() { n.keepContact(ctx) })
	}
	n.transportLoop.Go(n.consensus.transport.run)
	return nil
}

// Close ends what runs inside Lead, waits for running calls, stops raft and writes the state file. It returns when
// every goroutine of the node has ended, or with an error if the disk does not answer; then the process can be ended
// without loss. It must not be called inside Lead. Later calls return the same result.
func (n *Node) Close() error {
	n.once.Do(func() {
		done := make(chan error, 1)
		go func() { done <- n.closeAll() }()
		tick := time.NewTicker(checkInterval)
		defer tick.Stop()
		var writes progress
		for {
			select {
			case n.err = <-done:
				return
			case <-tick.C:
				if writes.check(n.data.disk.writesPending()) > closeChecks {
					n.err = fmt.Errorf("%w: the node was not stopped completely; the process can be killed without loss", errDiskHangs)
					return
				}
			}
		}
	})
	return n.err
}

func (n *Node) closeAll() error {
	close(n.closing)
	n.cancel()
	n.stopLoops()
	n.role.calls.close()
	n.transfers.beforeClose()
	shutdown := sync.OnceValue(n.consensus.raft.Load().Shutdown)
	timeout := time.AfterFunc(enqueueTimeout, func() { shutdown() }) // without a majority some calls would never end
	n.consensus.calls.close()
	timeout.Stop()
	shutdown() // before the loops are waited for: saveLoop may wait for raft, and raft for a disk that fails
	n.loops.Wait()
	err := shutdown().Error() // also closes the transport
	close(n.consensus.stopped)
	n.transportLoop.Wait()
	n.consensus.transport.notices.Wait()
	return errors.Join(err, n.consensus.transport.Close(), n.data.saveIfChanged(), n.data.close())
}

// BootstrapCluster makes an empty data directory the first node of a new cluster, as Network.Bootstrap does at the
// first start. It does nothing if the directory contains a node.
func BootstrapCluster(o Options) error {
	if o.Network == nil {
		return errors.New("a cluster needs a Network")
	}
	net := *o.Network
	net.Bootstrap = true
	net.Transport = func(Identity) (Transport, error) {
		_, t := raft.NewInmemTransport(raft.ServerAddress(net.Address))
		return t, nil
	}
	o.Network = &net
	n, err := Open(o)
	if err != nil {
		return err
	}
	return n.Close()
}
