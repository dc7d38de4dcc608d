package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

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
