package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/util/clock"
)

// consensus is the running raft. It knows who is a member, who answers and who leads.
type consensus struct {
	*local
	fsm *fsm

	raft          atomic.Pointer[raft.Raft] // nil at first: the transport gets messages before raft.NewRaft returns
	transport     *raftTransport
	calls         runningCalls  // of raft and the disk
	reconfiguring sync.Mutex    // held while settings of raft change
	stopped       chan struct{} // closed when raft has shut down

	// Written by transfers.resign: the term in which this node has resigned, although raft does not know it yet; 0: none.
	resignedTerm latest[uint64]

	// Written by watchLeader.
	leaderID   latest[string] // empty: none
	leaderSeen atomic.Int64   // when a leader was last known, in nanoseconds since startedAt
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

func (d *dataDir) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(d.id.Node)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = d.timing.Heartbeat, d.timing.Election, d.timing.Lease
	if d.onlyVoter {
		c.HeartbeatTimeout, c.ElectionTimeout = 2*d.timing.Heartbeat, 2*d.timing.Election // startRaft makes them shorter
	}
	c.CommitTimeout = d.timing.Commit
	c.ShutdownOnRemove = false // a removed node still answers queries
	c.MaxAppendEntries = 256
	c.SnapshotThreshold, c.SnapshotInterval = math.MaxUint64, 24*time.Hour // saveLoop takes snapshots
	c.TrailingLogs = uint64(d.fsm.history.limit)
	c.NoSnapshotRestoreOnStart = true // replay has done it
	c.NoLegacyTelemetry = true
	c.Logger = newRaftLogger(d.log)
	return c
}

// servers returns the servers of the newest raft configuration; none before raft runs.
func (c *consensus) servers() []raft.Server {
	if r := c.raft.Load(); r != nil {
		return r.GetConfiguration().Configuration().Servers
	}
	return nil
}

// server returns one of servers.
func (c *consensus) server(id raft.ServerID) (raft.Server, bool) {
	s, err := findServer(c.servers(), string(id))
	return s, err == nil
}

// removed reports whether this node was removed from a cluster with these servers.
func (c *consensus) removed(servers []raft.Server) bool {
	_, err := findServer(servers, c.id.Node)
	return len(servers) > 0 && err != nil || c.fsm.state().Members().WasRemoved(c.id.Node)
}

// Leader returns the leader, which may be this node; false if none is known.
func (n *Node) Leader() (Member, bool) { return n.consensus.leader() }

func (c *consensus) leader() (Member, bool) {
	address, id := c.leaderWithID()
	if id == "" {
		return Member{}, false
	}
	s, ok := c.server(id)
	if !ok {
		s = raft.Server{ID: id, Address: address, Suffrage: raft.Voter}
	}
	m := c.fsm.member(s)
	m.Leader, m.LastContact = true, -1
	return m, true
}

// leaderWithID returns the leader. While the disk hangs, raft does not notice a new leader, but raftTransport does.
func (c *consensus) leaderWithID() (raft.ServerAddress, raft.ServerID) {
	r := c.raft.Load()
	term := r.CurrentTerm()
	if id := c.transport.newerLeader(term); id != "" {
		s, _ := c.server(id)
		return s.Address, id
	}
	address, id := r.LeaderWithID()
	if id == raft.ServerID(c.id.Node) && c.hasResigned(term) {
		return "", ""
	}
	return address, id
}

// LeaderChanged returns a channel that is closed when the leader changes after this call.
func (n *Node) LeaderChanged() <-chan struct{} {
	_, changed := n.consensus.leaderID.load()
	return changed
}

// alive reports whether a node has answered lately; true for this node.
func (c *consensus) alive(id raft.ServerID) bool {
	return id == raft.ServerID(c.id.Node) || time.Since(c.transport.contact(id).at) < 2*c.timing.Heartbeat
}

// watchLeader notices changes of the leader, and calls follows if the new one is another node.
func (c *consensus) watchLeader(ctx context.Context, seen <-chan raft.Observation, follows func(id string)) {
	was := Member{}
	for {
		// also checked once a second: raft may drop observations
		now, _ := c.leader()
		if now.ID != "" {
			c.leaderSeen.Store(int64(time.Since(c.startedAt)))
		}
		if now.ID != was.ID || now.Address != was.Address {
			if !now.Self && now.ID != "" {
				follows(now.ID)
			}
			was = now
			c.leaderID.store(now.ID)
		}
		select {
		case <-seen:
		case <-time.After(clock.Aligned(time.Second)):
		case <-ctx.Done():
			return
		}
	}
}

// await returns the result of a request, at the latest when raft has shut down. raft never answers the requests that are still in its queues then, and
// a replica under a Lease starts a new raft for each term. Futures have an exported field for this, but their types are not exported.
func (c *consensus) await(f raft.Future) error {
	if field := reflect.Indirect(reflect.ValueOf(f)).FieldByName("ShutdownCh"); field.CanSet() {
		field.Set(reflect.ValueOf(c.stopped))
	}
	return f.Error()
}

// leading reports whether raft leads on this node and the node has not resigned in this term.
func (c *consensus) leading() bool {
	r := c.raft.Load()
	return r.State() == raft.Leader && !c.hasResigned(r.CurrentTerm())
}

// hasResigned reports whether this node has resigned in a term. raft cannot stop leading while it waits for its disk.
// So the node sends nothing more in that term, the others elect a new leader, and raft notices it when the disk
// answers.
func (c *consensus) hasResigned(term uint64) bool {
	at, _ := c.resignedTerm.load()
	return at != 0 && at == term
}

// reconfigure changes settings of raft that can be changed while it runs.
func (c *consensus) reconfigure(change func(*raft.ReloadableConfig)) error {
	c.reconfiguring.Lock()
	defer c.reconfiguring.Unlock()
	config := c.raft.Load().ReloadableConfig()
	change(&config)
	return c.raft.Load().ReloadConfig(config)
}

func (c *consensus) wait(ctx context.Context, ask func(*raft.Raft) raft.Future) error {
	if !c.calls.enter() {
		return ErrClosed
	}
	done := make(chan error, 1)
	go func() { // ends when raft answers; Close waits for it
		defer c.calls.leave()
		done <- ask(c.raft.Load()).Error()
	}()
	select {
	case err := <-done:
		return raftError(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// raftError translates an error of raft into one of this package.
func raftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	case errors.Is(err, raft.ErrRaftShutdown):
		return ErrClosed
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return err
}

// Barrier waits until the leader has applied all earlier entries, and returns the index of the last one. The node must
// be the leader.
func (n *Node) Barrier(ctx context.Context) (uint64, error) { return n.consensus.barrier(ctx) }

func (c *consensus) barrier(ctx context.Context) (uint64, error) {
	err := c.wait(ctx, func(r *raft.Raft) raft.Future { return r.Barrier(enqueueTimeout) })
	return c.raft.Load().AppliedIndex(), err
}

// Stats returns raft's statistics.
func (n *Node) Stats() map[string]string { return n.consensus.raft.Load().Stats() }
