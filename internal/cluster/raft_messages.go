package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

// contact is the last answer of another node to this one as leader.
type contact struct {
	at             time.Time
	reachableSince time.Time // it has answered without a long pause since then
	lastIndex      uint64    // index of its last log entry
	address        string    // the address that it gave
	term           uint64    // term of that answer
	call           uint64    // number of the newest call that it has answered
}

// raftTransport is the transport that raft uses. It refuses messages that would make raft panic or break its
// guarantees, and stores who has answered.
//
// The transport below verifies the sender. But two processes with the same node id, such as after a disk was copied,
// would both pass, and have two votes.
type raftTransport struct {
	raft.Transport
	*local
	fsm       *fsm
	consensus *consensus
	clocks    *clocks
	disk      *disk

	consumer chan raft.RPC
	closed   chan struct{}
	once     sync.Once
	notices  sync.WaitGroup // goroutines of noticeCommitAfter

	duplicate atomic.Pointer[duplicateNode] // the last node that used another one's id; nil: none lately
	rejection atomic.Pointer[rejection]     // the last refusal by another node; nil: none

	mu             sync.Mutex // guards the fields below
	contacts       map[raft.ServerID]contact
	answeredCalls  map[raft.ServerID]uint64  // number of the newest call that was answered, with or without success
	preVotes       map[raft.ServerID]preVote // the last request of each node
	failedTransfer failedTransfer            // the last transfer that failed
	leaderCommit   uint64                    // the highest index that a leader said is committed
	upToDateAt     time.Time                 // when this node last had applied everything that was committed
	pendingCommit  commitSeen                // when this index is applied, upToDateAt becomes its time
	calls          uint64                    // number of calls of this node as leader
	leader         leaderContact             // the last message of a leader, in the newest term
}

// failedTransfer is the term of a failed transfer and the last log index at that time.
type failedTransfer struct{ term, last uint64 }

// commitSeen is an index that a leader said is committed, and when.
type commitSeen struct {
	index uint64
	at    time.Time
}

// leaderContact is a message of a leader.
type leaderContact struct {
	id    raft.ServerID
	term  uint64
	at    time.Time
	first uint64 // index of the first known entry of this term; 0: none
}

// Errors of messages that are neither sent nor accepted.
var (
	errResigned  = errors.New("this node has resigned as leader")
	errDiskHangs = errors.New("the disk of this node does not answer")
)

func newRaftTransport(t raft.Transport, c *consensus, clocks *clocks, d *disk) *raftTransport {
	return &raftTransport{
		Transport: t, local: c.local, fsm: c.fsm, consensus: c, clocks: clocks, disk: d,
		consumer: make(chan raft.RPC), closed: make(chan struct{}),
		contacts: map[raft.ServerID]contact{}, answeredCalls: map[raft.ServerID]uint64{}, preVotes: map[raft.ServerID]preVote{},
	}
}

// run passes incoming messages to raft until the node closes.
func (g *raftTransport) run() {
	for {
		select {
		case rpc := <-g.Transport.Consumer():
			if err := g.check(rpc); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			g.passToMainLoop(rpc)
		case <-g.closed:
			return
		}
	}
}

// passToMainLoop waits until raft's main loop takes a message.
func (g *raftTransport) passToMainLoop(rpc raft.RPC) {
	if g.disk.hangingSince.Load() != nil {
		rpc.Respond(nil, errDiskHangs) // raft would handle it only when the disk answers again, and the sender does not wait so long
		return
	}
	select {
	case g.consumer <- rpc:
	case <-g.closed:
	}
}

func (g *raftTransport) Consumer() <-chan raft.RPC { return g.consumer }

// SetHeartbeatHandler sets the function for heartbeats, which raft runs beside its main loop. Only heartbeats that
// change neither the term nor the role of this node may use it. Otherwise, while the new term is written to the disk,
// the main loop can start an election or store another term. Then the node would be a candidate that has a leader: it
// refuses its vote to all others until that leader comes back. Or its term would decrease.
func (g *raftTransport) SetHeartbeatHandler(f func(raft.RPC)) {
	g.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if err := g.check(rpc); err != nil {
			rpc.Respond(nil, err)
			return
		}
		r := g.consensus.raft.Load()
		if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && (r == nil || r.State() != raft.Follower || a.Term > r.CurrentTerm()) {
			g.passToMainLoop(rpc)
			return
		}
		f(rpc)
	})
}

func (g *raftTransport) Close() error {
	var err error
	g.once.Do(func() {
		close(g.closed)
		if c, ok := g.Transport.(raft.WithClose); ok {
			err = c.Close()
		}
	})
	return err
}

// check returns an error for a message that raft must not get.
func (g *raftTransport) check(rpc raft.RPC) error {
	c, ok := rpc.Command.(raft.WithRPCHeader)
	if !ok {
		return fmt.Errorf("a message of type %T", rpc.Command)
	}
	if g.id.Joining && g.net.MeantForThisNode != nil && !g.net.MeantForThisNode() {
		return errors.New("this node waits to join, and is not the former node of this address")
	}
	h := c.GetRPCHeader()
	if g.fsm.state().Members().WasRemoved(string(h.ID)) { // together, removed nodes may still be a majority of the members that they know
		return fmt.Errorf("refused by %s: %w", g.name, state.ErrRemoved)
	}
	if err := checkSender(rpc.Command, h.Addr); err != nil {
		return err
	}
	if !g.fromElectedLeader(rpc, raft.ServerID(h.ID)) {
		if err := g.checkDuplicate(raft.ServerID(h.ID), g.DecodePeer(h.Addr)); err != nil {
			return err
		}
	}
	switch c := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		for _, l := range c.Entries {
			if l == nil {
				return errors.New("an empty log entry")
			}
			if l.Type == raft.LogConfiguration {
				if err := checkConfiguration(l.Data); err != nil {
					return err
				}
			}
		}
		g.mu.Lock()
		g.leaderCommit = max(g.leaderCommit, c.LeaderCommitIndex)
		knows := g.noteLeader(raft.ServerID(h.ID), c)
		if r := g.consensus.raft.Load(); r != nil && knows && r.AppliedIndex() >= g.pendingCommit.index {
			g.upToDateAt, g.pendingCommit = g.pendingCommit.at, commitSeen{g.leaderCommit, time.Now()}
		}
		g.mu.Unlock()
	case *raft.RequestPreVoteRequest:
		g.notePreVote(raft.ServerID(h.ID), c)
	case *raft.InstallSnapshotRequest:
		if c.SnapshotVersion < 1 {
			return errors.New("a snapshot of an unknown version")
		}
		return checkConfiguration(c.Configuration)
	}
	return nil
}

// noteLeader stores who leads, and reports whether that leader knows what is committed. A new leader does not know it
// until an entry of its own term is committed (Raft, extended version, §8). g.mu is held.
func (g *raftTransport) noteLeader(id raft.ServerID, a *raft.AppendEntriesRequest) bool {
	if a.Term < g.leader.term {
		return false
	}
	first := uint64(0)
	if a.Term == g.leader.term {
		first = g.leader.first
	}
	sent := uint64(0)
	if a.PrevLogTerm == a.Term {
		sent = a.PrevLogEntry
	} else if i := slices.IndexFunc(a.Entries, func(l *raft.Log) bool { return l.Term == a.Term }); i >= 0 {
		sent = a.Entries[i].Index
	}
	if first == 0 || sent > 0 && sent < first {
		first = sent
	}
	g.leader = leaderContact{id, a.Term, time.Now(), first}
	return first > 0 && a.LeaderCommitIndex >= first
}

// checkSender refuses a message with two different senders: raft reads one or the other.
func checkSender(message any, header []byte) error {
	var old []byte // before protocol version 3
	switch m := message.(type) {
	case *raft.AppendEntriesRequest:
		//lint:ignore SA1019 raft reads it where the header has no address
		old = m.Leader
	case *raft.InstallSnapshotRequest:
		old = m.Leader
	case *raft.RequestVoteRequest:
		//lint:ignore SA1019 as above
		old = m.Candidate
	}
	if len(old) > 0 && !bytes.Equal(old, header) {
		return fmt.Errorf("a message with two senders, %q and %q", header, old)
	}
	return nil
}

// checkConfiguration returns an error if raft would panic over a configuration.
func checkConfiguration(b []byte) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("a configuration that cannot be read: %v", p)
		}
	}()
	raft.DecodeConfiguration(b)
	return nil
}

// nextCall returns the number of a new call.
func (g *raftTransport) nextCall() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls++
	return g.calls
}

// lastCall returns the number of the newest call.
func (g *raftTransport) lastCall() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.calls
}

func (g *raftTransport) noteFollower(id raft.ServerID, says string, last, term, call uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before, now := g.contacts[id], time.Now()
	if now.Sub(before.at) > 2*g.timing.Heartbeat {
		before.reachableSince = now
	}
	g.contacts[id] = contact{now, before.reachableSince, last, says, term, max(call, before.call)}
}

func (g *raftTransport) contact(id raft.ServerID) contact {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.contacts[id]
}

// leaderHeard returns when the last message of a leader has arrived.
func (g *raftTransport) leaderHeard() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.leader.at
}

func (g *raftTransport) ownHeader() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.id.Node), Addr: g.EncodePeer(raft.ServerID(g.id.Node), g.address())}
}

// requestElection asks another node to stand for election at once, as raft does for a transfer. Otherwise the others
// wait until the heartbeats of this node are missing.
func (g *raftTransport) requestElection(id raft.ServerID, at string) {
	if err := g.TimeoutNow(id, raft.ServerAddress(at), &raft.TimeoutNowRequest{RPCHeader: g.ownHeader()}, &raft.TimeoutNowResponse{}); err != nil {
		g.log.Info("the next leader did not answer; the other nodes elect one", "node", id, "err", err)
	}
}

// newerLeader returns the leader of a later term than raft knows, because its disk hangs; empty: none.
func (g *raftTransport) newerLeader(term uint64) raft.ServerID {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader.term > term && time.Since(g.leader.at) < 2*g.timing.Heartbeat {
		return g.leader.id
	}
	return ""
}

// noteFailedTransfer stores that a transfer has failed.
func (g *raftTransport) noteFailedTransfer(term, last uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failedTransfer = failedTransfer{term, last}
}

// canTransferTo reports whether a transfer to a node is safe. After a failed one, raft keeps the request until it sends
// the node something again. If this node loses the leadership before, a second request blocks raft for ever, and it
// refuses every event when it leads again. So the node must first have the log up to that time.
func (g *raftTransport) canTransferTo(id raft.ServerID, term uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failedTransfer.term != term || g.contacts[id].lastIndex >= g.failedTransfer.last
}

func (g *raftTransport) committed() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.leaderCommit
}

// lastUpToDate returns when this node last had applied everything that was committed, as far as it knows; zero: never.
// Heartbeats do not prove it: after a failure, a leader may send only heartbeats for some seconds.
func (g *raftTransport) lastUpToDate(applied uint64) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	if applied >= g.pendingCommit.index {
		return g.pendingCommit.at
	}
	return g.upToDateAt
}

func (g *raftTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	if g.consensus.hasResigned(a.Term) {
		return errResigned
	}
	call := g.nextCall()
	logEnd := g.lastIndex()
	err := g.Transport.AppendEntries(id, to, a, r)
	heartbeat := len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.LeaderCommitIndex == 0
	isBack := err != nil && !heartbeat && g.waitForAnswer(id, a.Term, call)
	// If the log has grown, this message is outdated, and raft sends another at once. Otherwise raft would wait for
	// Timing.Commit.
	if isBack && g.lastIndex() == logEnd && !g.consensus.hasResigned(a.Term) {
		call = g.nextCall()
		err = g.Transport.AppendEntries(id, to, a, r)
	}
	if err != nil {
		return err
	}
	g.noteAnswer(id, call)
	if r.Term == a.Term {
		g.noteFollower(id, string(g.DecodePeer(r.Addr)), r.LastLog, a.Term, call)
	}
	if r.Success && len(a.Entries) > 0 {
		g.noticeCommitAfter(id, to, a)
	}
	return nil
}

// lastIndex returns the index of this node's last log entry, or 0 while raft starts.
func (g *raftTransport) lastIndex() uint64 {
	if r := g.consensus.raft.Load(); r != nil {
		return r.LastIndex()
	}
	return 0
}

// AppendEntriesPipeline refuses, so raft sends one batch at a time. Its pipeline can block for ever: after a refusal of the follower nobody reads the
// further answers, and the next request waits for that. The follower would get no more events in this term, and the leader could not stop.
func (*raftTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (g *raftTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, a *raft.InstallSnapshotRequest, r *raft.InstallSnapshotResponse, data io.Reader) error {
	if g.consensus.hasResigned(a.Term) {
		return errResigned
	}
	call := g.nextCall()
	err := g.Transport.InstallSnapshot(id, to, a, r, data)
	switch {
	case err != nil:
		g.waitForAnswer(id, a.Term, call)
	case r.Success:
		g.noteFollower(id, string(g.DecodePeer(r.Addr)), a.LastLogIndex, a.Term, call)
	}
	return err
}

func (g *raftTransport) noteAnswer(id raft.ServerID, call uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.answeredCalls[id] = max(call, g.answeredCalls[id])
}

// waitForAnswer returns when a node has answered a call after a failed one, or when the result no longer matters.
//
// After each failure raft waits longer before it sends entries again, up to ten seconds, even if the node answers
// heartbeats. During that time the node would answer queries with an old state. Because the failed call returns only
// when the node is back, it counts as a single failure.
func (g *raftTransport) waitForAnswer(id raft.ServerID, term, call uint64) (isBack bool) {
	tick := time.NewTicker(g.timing.Heartbeat / 20)
	defer tick.Stop()
	for {
		g.mu.Lock()
		reached := g.answeredCalls[id] > call
		g.mu.Unlock()
		r := g.consensus.raft.Load()
		if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
			return false
		}
		if reached {
			return true
		}
		if _, member := g.consensus.server(id); !member {
			return false
		}
		select {
		case <-tick.C:
		case <-g.closed:
			return false
		}
	}
}

var _ raft.WithPreVote = (*raftTransport)(nil)

// A follower applies an entry only when it has learned that the entry is committed. raft tells it with the next entries,
// or with an empty message after Timing.Commit, and repeats that message for ever. With a short Timing.Commit an idle
// cluster would spend most of its processor time on these messages. So Timing.Commit is long, and the leader sends one
// such message itself after each batch of entries.

// commitNoticeEvery is how often the leader looks whether a batch is committed. The first wait also lets a further
// batch replace the notice.
const commitNoticeEvery = 10 * time.Millisecond

// noticeCommitAfter arranges that a follower learns of the commit of the entries that it has just stored.
func (g *raftTransport) noticeCommitAfter(id raft.ServerID, to raft.ServerAddress, stored *raft.AppendEntriesRequest) {
	last := stored.Entries[len(stored.Entries)-1]
	if stored.LeaderCommitIndex >= last.Index {
		return
	}
	notice := *stored
	notice.Entries = nil
	notice.PrevLogEntry = last.Index
	notice.PrevLogTerm = last.Term
	notice.LeaderCommitIndex = last.Index // never more: the follower's log is known to match only up to here
	g.notices.Go(func() {
		if g.awaitCommit(id, notice.Term, last.Index) {
			// If the notice is lost, raft's own message follows.
			_ = g.Transport.AppendEntries(id, to, &notice, new(raft.AppendEntriesResponse))
		}
	})
}

// awaitCommit reports whether this node has committed an index as the leader of a term. It gives up when the follower
// has stored later entries, which get their own notice, or when raft's own message is due.
func (g *raftTransport) awaitCommit(id raft.ServerID, term, index uint64) bool {
	tick := time.NewTicker(commitNoticeEvery)
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < 2*g.timing.Commit; {
		select {
		case <-tick.C:
		case <-g.closed:
			return false
		}
		r := g.consensus.raft.Load()
		if r == nil || g.contact(id).lastIndex > index {
			return false
		}
		committed := r.CommitIndex() >= index // read before the term, because a later leader may commit another entry there
		stillLeads := r.State() == raft.Leader && r.CurrentTerm() == term && !g.consensus.hasResigned(term)
		if committed || !stillLeads {
			return stillLeads
		}
	}
	return false
}

// duplicateNode is a node that uses the id of another one.
type duplicateNode struct {
	id   string
	seen time.Time
}

// clearDuplicate clears the trouble of a duplicate id a minute after it was last seen, or when that id was removed.
func (g *raftTransport) clearDuplicate() {
	t := g.duplicate.Load()
	if t != nil && (time.Since(t.seen) > time.Minute || g.fsm.state().Members().WasRemoved(t.id)) && g.duplicate.CompareAndSwap(t, nil) {
		g.trouble.clear(g.log, troubleDuplicateID)
	}
}

// checkDuplicate returns an error for a node that uses the id of this node, or that of another node at another address.
func (g *raftTransport) checkDuplicate(id raft.ServerID, at raft.ServerAddress) error {
	var err error
	switch known, ok := g.consensus.server(id); {
	case id == raft.ServerID(g.id.Node):
		err = fmt.Errorf("%w: %s has the id %s of this node; was its disk copied?", ErrDuplicateID, at, id)
	case ok && known.Address != at:
		if g.net.HasMoved != nil {
			yes, certain := g.net.HasMoved(g.fsm.member(known), string(at))
			if yes {
				return nil
			}
			if !certain {
				return fmt.Errorf("node %s is at %s, but says that it has moved to %s: this is being checked", id, known.Address, at)
			}
		}
		err = fmt.Errorf("%w: node %s is at %s, but %s uses the same id; was its disk copied? if the node has moved: `rota cluster add %s %s`",
			ErrDuplicateID, id, known.Address, at, g.fsm.member(known).Label(), at)
	default:
		return nil
	}
	g.trouble.set(g.log, troubleDuplicateID, errors.New(strings.TrimPrefix(err.Error(), ErrDuplicateID.Error()+": ")))
	g.duplicate.Store(&duplicateNode{string(id), time.Now()})
	return err
}

// fromElectedLeader reports whether a message comes from another node as leader. A majority has elected it and knows
// its address; this node may have missed a change of address and learns it only from the leader. A copied disk gets no
// votes from others, so the cluster must have more than one voter.
func (g *raftTransport) fromElectedLeader(rpc raft.RPC, id raft.ServerID) bool {
	switch rpc.Command.(type) {
	case *raft.AppendEntriesRequest, *raft.InstallSnapshotRequest:
	default:
		return false
	}
	s, ok := g.consensus.server(id)
	return ok && s.Suffrage == raft.Voter && id != raft.ServerID(g.id.Node) && len(voters(g.consensus.servers(), "", "")) > 1
}
