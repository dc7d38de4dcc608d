package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
)

// stateFiles is the content of the state files.
type stateFiles struct {
	newest *storedState // nil: none is usable
	err    error        // why newer files, or all, are not usable
}

// loadStateFiles reads the state file, or the previous one if it is damaged.
func (n *Node) loadStateFiles() (f stateFiles, err error) {
	var bad []error
	for _, name := range []string{stateFile, previousFile} {
		path := filepath.Join(n.dir, name)
		s, err := loadState(path)
		if err == nil {
			f.newest = s
			n.keepPrevious = name == stateFile
			break
		}
		if newer := (*newerVersionError)(nil); errors.As(err, &newer) {
			return f, err
		}
		if !errors.Is(err, os.ErrNotExist) {
			bad = append(bad, fmt.Errorf("%s cannot be used: %w", path, err))
		}
	}
	f.err = errors.Join(bad...)
	if f.err != nil {
		n.log.Warn("a state file is damaged; the previous one and the raft log are used", "err", f.err)
	}
	return f, nil
}

// openIdentity reads or creates the identity, and removes a raft log whose creation was interrupted.
func (n *Node) openIdentity(f stateFiles) error {
	raftPath := filepath.Join(n.dir, raftDir)
	hasRaft, err := exists(raftPath)
	if err != nil {
		return err
	}
	n.id, err = readIdentity(n.dir)
	switch {
	case err != nil && hasRaft && !errors.As(err, new(*newerVersionError)):
		return missingIdentityError(n.dir, err)
	case errors.Is(err, os.ErrNotExist) && !n.alone && !n.net.Bootstrap && f.newest == nil && f.err == nil:
		if n.net.Cluster == "" {
			return fmt.Errorf("%s is empty, and the cluster of this node is unknown: create a cluster with it (rota cluster bootstrap), "+
				"or let it join one (rota cluster join)", n.dir)
		}
		n.id = identity{Format: identityFormat, Cluster: n.net.Cluster, Node: newID(), Name: n.name, Initialized: true, Joining: true}
		if err := writeIdentity(n.dir, n.id); err != nil {
			return fmt.Errorf("identity: %w", err)
		}
	case errors.Is(err, os.ErrNotExist):
		if f.newest == nil && f.err != nil {
			return fmt.Errorf("%w; there is no raft log either: restore the data directory from a backup, or use an empty one to start anew", f.err)
		}
		n.id = identity{Format: identityFormat, Cluster: cmp.Or(n.net.Cluster, newID()), Node: newID(), Name: n.name, CreatedAt: time.Now().UTC()}
		if f.newest != nil {
			n.id.Cluster = f.newest.header.Cluster
		}
	case err != nil:
		return err
	case n.net.Bootstrap:
		n.log.Info("bootstrap is set, but this node already belongs to a cluster; nothing was done", "cluster", n.id.Cluster)
	}
	if n.net.Cluster != "" && n.net.Cluster != n.id.Cluster {
		return fmt.Errorf("the data directory %s is %w: %s, but this node should be of %s; give it another data directory, or the certificate of its own cluster",
			n.dir, ErrOtherCluster, n.id.Cluster, n.net.Cluster)
	}
	if f.newest != nil && f.newest.header.Cluster != n.id.Cluster {
		return fmt.Errorf("the state files in %s are of cluster %s, its %s is of cluster %s: two data directories were mixed; restore one of them",
			n.dir, f.newest.header.Cluster, identityFile, n.id.Cluster)
	}
	if err := n.rewriteIdentity(); err != nil {
		return err
	}
	if n.id.Name != n.name {
		n.log.Warn("the node has a new name", "was", n.id.Name, "is", n.name)
		n.id.rename(n.name)
		if n.id.Initialized {
			if err := n.writeIdentity(); err != nil {
				return err
			}
		}
	}
	n.joining = n.id.Joining
	if n.id.Joining && !hasRaft && f.newest == nil {
		if err := os.Mkdir(raftPath, 0o700); err != nil {
			return err
		}
		return files.SyncDir(n.dir)
	}
	if n.id.Initialized && !hasRaft {
		if f.newest != nil && hasOtherNodes(f.newest.state, n.id.Node) {
			return fmt.Errorf("%s is missing, and with it the votes of this node: remove this node on another one "+
				"(rota cluster remove %s) and let it join again with an empty data directory; if it is the last node, rota cluster recover creates a new log from %s",
				raftPath, n.id.Node, filepath.Join(n.dir, stateFile))
		}
		if f.newest == nil {
			return errors.Join(f.err, fmt.Errorf("%s and the state files are gone: restore the data directory from a backup, or remove %s to start anew",
				raftPath, filepath.Join(n.dir, identityFile)))
		}
		n.id.Initialized = false
	}
	if n.id.Initialized {
		return nil
	}
	if err := writeIdentity(n.dir, n.id); err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	// A log that was not completely created contains no committed events.
	if err := os.RemoveAll(raftPath); err != nil {
		return err
	}
	if err := os.Mkdir(raftPath, 0o700); err != nil {
		return err
	}
	return files.SyncDir(n.dir)
}

// initializeLog creates the raft log of a single node: empty, or from the state file if the operator has moved the log
// away. An existing log is not changed.
func (n *Node) initializeLog(snaps raft.SnapshotStore, base *storedState) error {
	return n.recoverPanics(base, func() error {
		has, err := raft.HasExistingState(n.disk.store, n.disk.store, snaps)
		if err != nil {
			return err
		}
		if n.id.Initialized {
			last, err := n.disk.LastIndex()
			if err == nil && last == 0 {
				var taken []*raft.SnapshotMeta
				if taken, err = snaps.List(); n.id.Joining && base == nil || len(taken) > 0 {
					return err // the node has not joined yet, or has only received a snapshot
				}
			}
			if err != nil || !has || last == 0 {
				return errors.Join(errors.New("it contains no entries, but it did"), err)
			}
			return nil
		}
		if n.net.Address == "" {
			n.findAddress(nil)
		}
		alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.id.Node), Address: n.address()}}}
		_, transport := raft.NewInmemTransport(n.address())
		if base == nil || base.header.Index == 0 {
			err = raft.BootstrapCluster(n.raftConfig(), n.disk.store, n.disk.store, snaps, transport, alone)
		} else {
			err = n.initializeFromState(snaps, base, alone)
		}
		if err != nil {
			return err
		}
		n.id.Initialized = true
		return writeIdentity(n.dir, n.id)
	})
}

// initializeFromState creates a log that begins with the state file as a snapshot.
func (n *Node) initializeFromState(snaps raft.SnapshotStore, base *storedState, alone raft.Configuration) error {
	_, transport := raft.NewInmemTransport(n.address())
	level := slog.LevelWarn
	if !n.id.CreatedAt.Before(n.startedAt) { // this directory never had a log: the state is of another node, see Inherit
		level = slog.LevelDebug
	}
	n.log.Log(n.ctx, level, "the raft log is missing; a new one is created from the state file", "index", base.header.Index, "at", base.state.At())
	// A log always contains an entry. An empty one was lost.
	term, next := max(base.header.Term, 1), base.header.Index+1
	sink, err := snaps.Create(raft.SnapshotVersionMax, next-1, term, alone, 1, transport)
	if err != nil {
		return err
	}
	if err := base.write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	if err := n.disk.store.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	return n.disk.store.StoreLog(&raft.Log{Index: next, Term: term, Type: raft.LogNoop})
}

// recoverPanics runs a function that reads the log file, and turns panics into errors. bbolt does not check its pages:
// a damaged one makes it panic, and a truncated file causes a memory fault.
func (n *Node) recoverPanics(base *storedState, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
		newer, members := (*newerVersionError)(nil), (*membersError)(nil)
		if err != nil && !errors.As(err, &newer) && !errors.As(err, &members) {
			err = n.logError(base, err)
		}
	}()
	return f()
}

func (n *Node) logError(base *storedState, err error) error {
	path, aside := filepath.Join(n.dir, logFile), filepath.Join(n.dir, raftDir)
	if base == nil {
		return fmt.Errorf("%s cannot be used: %w; restore the data directory from a backup", path, err)
	}
	if hasOtherNodes(base.state, n.id.Node) {
		return fmt.Errorf("%s cannot be used: %w; remove this node on another one (rota cluster remove %s) and let it join again with an empty data directory",
			path, err, n.id.Node)
	}
	return fmt.Errorf("%s cannot be used: %w; restore %s from a copy that is not older, or move it away: rota then continues from the state file, "+
		"which contains all events up to %d of %s", path, err, aside, base.header.Index, base.state.At().Format("2006-01-02 15:04:05 MST"))
}

// hasOtherNodes reports whether a state contains other nodes than id.
func hasOtherNodes(s *rota.State, id string) bool {
	return slices.ContainsFunc(s.Nodes(), func(x rota.Node) bool { return x.ID != id })
}

func (n *Node) startRaft(snaps raft.SnapshotStore) error {
	var transport raft.Transport
	if n.alone {
		_, transport = raft.NewInmemTransport(n.address())
	} else {
		var err error
		if transport, err = n.net.Transport(n.identity()); err != nil {
			return fmt.Errorf("cluster transport: %w", err)
		}
	}
	n.transport = n.newRaftTransport(transport)
	n.leadership.store(nil)
	n.resignedTerm.store(0)
	n.leader.store("")
	n.reports.store(nil)
	c := n.raftConfig()
	r, err := raft.NewRaft(c, (*fsm)(n), n.disk, n.disk, snaps, n.transport)
	if err != nil {
		return errors.Join(fmt.Errorf("raft: %w", err), n.transport.Close())
	}
	n.raft.Store(r)
	if n.onlyVoter {
		// When the timeout gets shorter, a follower checks at once whether it has a leader. The only voter has none and
		// elects itself without waiting.
		if err := n.electAfter(1); err != nil {
			return errors.Join(err, r.Shutdown().Error())
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	n.stopLoops = stop
	n.loops.Go(func() { n.watchLeadership(ctx) })
	n.loops.Go(func() { n.saveLoop(ctx) })
	n.loops.Go(func() { n.watchStalls(ctx) })
	seen := make(chan raft.Observation, 1)
	r.RegisterObserver(raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	n.loops.Go(func() { n.watchLeader(ctx, seen) })
	if n.joining {
		n.loops.Go(func() { n.watchCatchUp(ctx) })
	} else {
		close(n.caughtUp)
	}
	if n.alone {
		return nil
	}
	n.loops.Go(func() { n.memberInfoLoop(ctx) })
	n.loops.Go(func() { n.watchStandstill(ctx) })
	if n.net.Clock != nil {
		n.loops.Go(func() { n.compareClocks(ctx) })
	}
	n.transportLoop.Go(n.transport.run)
	return nil
}

func newNode(o Options) *Node {
	n := &Node{
		dir: o.Dir, name: o.Node, log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)), clock: o.Clock,
		history: &history{limit: cmp.Or(max(o.History, 0), DefaultHistory)},
		closing: make(chan struct{}), caughtUp: make(chan struct{}), changeLock: make(chan struct{}, 1), digestLock: make(chan struct{}, 1), startedAt: time.Now(),
		alone: o.Network == nil, net: cmp.Or(o.Network, &Network{}),
	}
	if n.clock == nil {
		n.clock = time.Now
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.timing = n.net.Timing.orDefault()
	if n.alone {
		n.timing = Timing{Heartbeat: soloHeartbeat, Election: soloElection, Lease: soloLease}.orDefault()
	}
	return n
}

// Timing of a single node. Its first election does not wait for a timeout (see startRaft). These values are for new
// elections after an error of the disk, and soloElection is how long an election may take: on a slow disk, storing
// the vote takes seconds, and a new election would begin with that again.
const (
	soloHeartbeat  = time.Second
	soloElection   = 30 * time.Second
	soloLease      = time.Second
	enqueueTimeout = 5 * time.Second // to hand an entry to raft
)

func (n *Node) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(n.id.Node)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = n.timing.Heartbeat, n.timing.Election, n.timing.Lease
	if n.onlyVoter {
		c.HeartbeatTimeout, c.ElectionTimeout = 2*n.timing.Heartbeat, 2*n.timing.Election // startRaft makes them shorter
	}
	c.CommitTimeout = n.timing.Commit
	c.ShutdownOnRemove = false // a removed node still answers queries
	c.MaxAppendEntries = 256
	c.SnapshotThreshold, c.SnapshotInterval = math.MaxUint64, 24*time.Hour // saveLoop takes snapshots
	c.TrailingLogs = uint64(n.history.limit)
	c.NoSnapshotRestoreOnStart = true // replay has done it
	c.NoLegacyTelemetry = true
	c.Logger = newRaftLogger(n.log)
	return c
}

// reconfigure changes settings of raft that can be changed while it runs.
func (n *Node) reconfigure(change func(*raft.ReloadableConfig)) error {
	n.reconfiguring.Lock()
	defer n.reconfiguring.Unlock()
	c := n.raft.Load().ReloadableConfig()
	change(&c)
	return n.raft.Load().ReloadConfig(c)
}

// electAfter sets after how many of the usual timeouts without a leader this node stands for election.
func (n *Node) electAfter(timeouts time.Duration) error {
	return n.reconfigure(func(c *raft.ReloadableConfig) {
		c.HeartbeatTimeout, c.ElectionTimeout = timeouts*n.timing.Heartbeat, timeouts*n.timing.Election
	})
}

func (n *Node) address() raft.ServerAddress {
	return raft.ServerAddress(cmp.Or(n.net.Address, n.id.Node))
}

// findAddress finds the current address of this node.
func (n *Node) findAddress(servers []raft.Server) {
	if n.net.FindAddress == nil {
		return
	}
	known, others := "", []string{}
	for _, s := range servers {
		if string(s.ID) == n.id.Node {
			known = string(s.Address)
		} else {
			others = append(others, string(s.Address))
		}
	}
	if known != "" || n.net.Address == "" {
		n.net.Address = n.net.FindAddress(known, others)
	}
}
