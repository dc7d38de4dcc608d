package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
)

// MembersIndex returns the index of the last log entry that changed the members; 0: unknown.
func (n *Node) MembersIndex() uint64 { return n.fsm.membersIndex.Load() }

type membersIndexKey struct{}

// WithMembersIndex returns a context with which a change of members is refused if the members have changed since the
// log entry at index. So two people cannot overwrite each other's changes.
func WithMembersIndex(ctx context.Context, index uint64) context.Context {
	return context.WithValue(ctx, membersIndexKey{}, index)
}

// expectedIndex returns the index of WithMembersIndex; 0: there is none.
func expectedIndex(ctx context.Context) uint64 {
	index, _ := ctx.Value(membersIndexKey{}).(uint64)
	return index
}

// Barrier waits until the leader has applied all earlier entries, and returns the index of the last one. The node must
// be the leader.
func (n *Node) Barrier(ctx context.Context) (uint64, error) { return n.consensus.barrier(ctx) }

func (c *consensus) barrier(ctx context.Context) (uint64, error) {
	err := c.wait(ctx, func(r *raft.Raft) raft.Future { return r.Barrier(enqueueTimeout) })
	return c.raft.Load().AppliedIndex(), err
}

// Compact takes a snapshot of the state and removes older entries from the log. The node does it regularly by itself.
func (n *Node) Compact(ctx context.Context) error {
	err := n.consensus.wait(ctx, func(r *raft.Raft) raft.Future { return r.Snapshot() })
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}

// Stats returns raft's statistics.
func (n *Node) Stats() map[string]string { return n.consensus.raft.Load().Stats() }
