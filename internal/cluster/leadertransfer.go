package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// ErrUnfit means that this node cannot do the work of a leader, for instance because it does not reach the DNS. The
// function of Lead returns it, wrapped or not.
var ErrUnfit = errors.New("this node is not fit to lead")

// fitnessTimeout is the time to ask all other voters whether they are fit.
const fitnessTimeout = 3 * time.Second

// transfers gives the leadership to another voter: on request, and when that one can do better.
type transfers struct {
	*local
	fsm       *fsm
	consensus *consensus
	clocks    *clocks
	disk      *disk
	loops     *sync.WaitGroup // for work in the background; Close waits for it

	stall stallFindings

	mu      sync.Mutex                 // guards the fields below
	from    string                     // the leader before this node
	backoff transferBackoff            // of all automatic transfers
	failed  map[string]transferBackoff // after a failure, by the id of the voter; "" if raft chose the voter
}

// noteLeader stores that another node leads, for successor.
func (t *transfers) noteLeader(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.from = id
}

// checkSuccessor returns an error if a node should not lead, because of its clock or its version.
func (t *transfers) checkSuccessor(id string) error {
	if err := t.clocks.check(id); err != nil {
		return err
	}
	return t.fsm.checkMemberVersion(id, "it")
}

// timeout is how long a transfer may take.
func (t *transfers) timeout() time.Duration { return 2*t.timing.Election + time.Second }

// toFit transfers the leadership to a voter that is fit, if there is one and MayTransfer is true.
func (t *transfers) toFit(ctx context.Context, r *leadership) {
	due := t.allowed()
	if t.alone || r.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, fitnessTimeout+t.timeout())
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	able, err := t.fitVoters(ctx)
	switch {
	case r.ctx.Err() != nil:
		return
	case len(able) == 0:
		if !t.trouble.has(troubleUnfit) { // only once: the answers may differ a little each time
			t.trouble.set(t.log, troubleUnfit, err)
		}
		return
	}
	t.trouble.clear(t.log, troubleUnfit)
	if !due {
		return
	}
	next := t.successor(able)
	if err := t.automaticallyTo(ctx, next.ID); err != nil {
		t.log.Warn("the transfer of the leadership failed", "term", r.term, "node", next.Label(), "err", err)
		return
	}
	t.log.Warn("another node leads now, because this one is not fit to lead", "term", r.term, "node", next.Label())
}

// fitVoters returns the other voters that answer and are fit, or why there is none.
func (t *transfers) fitVoters(ctx context.Context) (able []Member, err error) {
	var others []Member
	for _, m := range t.consensus.members() {
		if m.Voter && !m.Self && t.consensus.alive(raft.ServerID(m.ID)) {
			others = append(others, m)
		}
	}
	if len(others) == 0 {
		return nil, errors.New("no other voter answers")
	}
	ctx, cancel := context.WithTimeout(ctx, fitnessTimeout)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	errs := make([]error, len(others))
	var requests sync.WaitGroup
	for i, m := range others {
		if errs[i] = t.checkAutomaticSuccessor(m.ID); errs[i] == nil && t.net.CheckFitness != nil {
			requests.Go(func() { errs[i] = t.net.CheckFitness(ctx, m) })
		}
	}
	requests.Wait()
	for i, m := range others {
		if errs[i] == nil {
			able = append(able, m)
		} else {
			err = errors.Join(err, fmt.Errorf("%s: %w", m.Label(), errs[i]))
		}
	}
	return able, err
}

// successor chooses the next leader at random. If possible, it is not the one that led before this node: that may have
// been unfit, too.
func (t *transfers) successor(able []Member) Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(able, func(m Member) bool { return m.ID == t.from }); i >= 0 && len(able) > 1 {
		able = slices.Delete(able, i, i+1)
	}
	return able[randomBelow(uint64(len(able)))]
}

// Transfer transfers the leadership to a node, or to any fit one if id is empty. It returns when this node no longer
// leads.
func (n *Node) Transfer(ctx context.Context, id string) error { return n.transfers.to(ctx, id) }

func (t *transfers) to(ctx context.Context, id string) error {
	if t.alone {
		return ErrAlone
	}
	if !t.consensus.calls.enter() {
		return ErrClosed
	}
	defer t.consensus.calls.leave()
	return t.transfer(ctx, id)
}

func (t *transfers) transfer(ctx context.Context, id string) error {
	r := t.consensus.raft.Load()
	term := r.CurrentTerm()
	if !t.consensus.leading() {
		return ErrNotLeader
	}
	servers := t.consensus.servers()
	if len(voters(servers, "", t.id.Node)) == 0 {
		return fmt.Errorf("transfer: %w: no other node has a vote", ErrNoMember)
	}
	if id == "" {
		var err error
		if id, err = t.bestVoter(servers); err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
	}
	var f raft.Future
	if id == "" {
		f = r.LeadershipTransfer()
	} else {
		s, err := findServer(servers, id)
		switch {
		case err != nil:
			return fmt.Errorf("transfer: %w", err)
		case s.Suffrage != raft.Voter:
			return fmt.Errorf("transfer: %s has no vote: promote it first", t.fsm.member(s).Label())
		case !t.consensus.alive(s.ID):
			return fmt.Errorf("transfer: %w: %s", ErrUnreachable, t.fsm.member(s).Label())
		case !t.consensus.transport.canTransferTo(s.ID, term):
			return fmt.Errorf("transfer: %w: an earlier transfer to %s failed", ErrBehind, t.fsm.member(s).Label())
		}
		if err := t.checkSuccessor(id); err != nil {
			return fmt.Errorf("transfer: %s should not lead: %w", t.fsm.member(s).Label(), err)
		}
		f = r.LeadershipTransferToServer(s.ID, s.Address)
	}
	done := make(chan error, 1)
	go func() { done <- t.consensus.await(f) }() // raft answers within two election timeouts
	select {
	case err := <-done:
		if err != nil && r.State() == raft.Leader {
			t.consensus.transport.noteFailedTransfer(term, r.LastIndex())
			return fmt.Errorf("transfer: %w", raftError(err))
		}
		return nil
	case <-ctx.Done():
		t.consensus.transport.noteFailedTransfer(term, r.LastIndex())
		return fmt.Errorf("transfer: not confirmed yet: %w", ctx.Err())
	}
}

// bestVoter returns the voter with the most log entries among those that may lead. Empty: all may, and raft chooses.
func (t *transfers) bestVoter(servers []raft.Server) (string, error) {
	best, last := "", uint64(0)
	var not error
	for _, s := range servers {
		switch {
		case s.Suffrage != raft.Voter || string(s.ID) == t.id.Node || !t.consensus.alive(s.ID):
		case t.checkSuccessor(string(s.ID)) != nil:
			not = fmt.Errorf("%s should not lead: %w", t.fsm.member(s).Label(), t.checkSuccessor(string(s.ID)))
		case !t.consensus.transport.canTransferTo(s.ID, t.consensus.raft.Load().CurrentTerm()):
			not = fmt.Errorf("%w: an earlier transfer to %s failed", ErrBehind, t.fsm.member(s).Label())
		default:
			if has := t.consensus.transport.contact(s.ID).lastIndex; best == "" || has > last {
				best, last = string(s.ID), has
			}
		}
	}
	switch {
	case not == nil:
		return "", nil
	case best == "":
		return "", not
	}
	return best, nil
}

// beforeClose transfers the leadership before this node stops, so that the others need not wait for a timeout.
func (t *transfers) beforeClose() {
	if t.alone || !t.consensus.leading() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), t.timeout())
	defer cancel()
	if err := t.transfer(ctx, ""); err != nil && !errors.Is(err, ErrNoMember) {
		t.log.Warn("the leadership could not be transferred", "err", err)
	}
}

// forClock transfers the leadership to a voter with a right clock when this node's clock is far from those of a
// majority.
func (t *transfers) forClock(ctx context.Context) {
	c := t.clocks.comparison.Load()
	mine := c.find(t.id.Node)
	if !mine.FarOff || !t.consensus.leading() || !t.allowed() {
		return
	}
	var able []Member
	for _, m := range t.consensus.members() {
		if x := c.find(m.ID); m.Voter && !m.Self && x.ID != "" && !x.Wrong && !t.failedRecently(m.ID) && t.consensus.alive(raft.ServerID(m.ID)) {
			able = append(able, m)
		}
	}
	if len(able) == 0 {
		return
	}
	next := t.successor(able)
	if err := t.automaticallyTo(ctx, next.ID); err != nil {
		t.log.Warn("the clock of this node is far from those of most nodes, but the transfer of the leadership failed", "off", mine.Offset, "node", next.Label(), "err", err)
		return
	}
	t.log.Warn("another node leads now, because the clock of this one is far from those of most nodes", "off", mine.Offset, "node", next.Label())
}
