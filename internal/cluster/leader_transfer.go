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

// The minimum time between two automatic transfers. It is doubled each time, so that the leadership does not change all the time when no node is fit,
// and reset after a longer time without a transfer.
const (
	minTransferInterval = time.Minute
	maxTransferInterval = time.Hour
)

// transferBackoff is the time after a transfer in which no other one begins. The zero value is over.
type transferBackoff struct {
	since  time.Time
	length time.Duration
}

func (b transferBackoff) isOver() bool { return time.Since(b.since) >= b.length }

func (b transferBackoff) next() transferBackoff {
	if time.Since(b.since) > 2*b.length {
		b.length = 0
	}
	return transferBackoff{time.Now(), min(max(2*b.length, minTransferInterval), maxTransferInterval)}
}

// MayTransfer reports whether enough time has passed since the last transfer. If not, ErrUnfit only interrupts the function of Lead.
func (n *Node) MayTransfer() bool { return n.transfers.allowed() }

func (t *transfers) allowed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.backoff.isOver()
}

func (t *transfers) failedRecently(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.failed[id].isOver()
}

// CheckSuccessor returns an error if a node should not be chosen as the next leader now: because of its clock, its version, or a transfer that has failed.
func (n *Node) CheckSuccessor(id string) error { return n.transfers.checkAutomaticSuccessor(id) }

func (t *transfers) checkAutomaticSuccessor(id string) error {
	if t.failedRecently(id) {
		return errors.New("the last transfer of the leadership to it failed")
	}
	return t.checkSuccessor(id)
}

// automaticallyTo is a transfer that no person has asked for. If it fails, only the next one to the same id must wait: another node may be able to lead.
// Retries are limited because raft accepts no events during a transfer.
func (t *transfers) automaticallyTo(ctx context.Context, id string) error {
	t.mu.Lock()
	before := t.backoff
	t.backoff = before.next()
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, t.timeout())
	defer cancel()
	err := t.to(ctx, id)
	if err != nil && t.consensus.leading() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.backoff = before
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) { // raft waits for an earlier node until streamTimeout, and has not asked this one
			t.failed[id] = t.failed[id].next()
		}
	}
	return err
}
