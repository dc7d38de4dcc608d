package lifecycle

import (
	"context"
	"sync"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Signal wakes all waiting goroutines.
type Signal struct {
	mu sync.Mutex // guards ch
	ch chan struct{}
}

// Wait returns a channel that the next call of Fire closes.
func (b *Signal) Wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// Fire closes the channels that Wait has returned.
func (b *Signal) Fire() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// AwaitState waits for such a state. It returns false if ctx has ended.
func AwaitState(ctx context.Context, raft *cluster.Node, such func(*state.State) bool) bool {
	for ctx.Err() == nil {
		changed := raft.Changed()
		if such(raft.State()) {
			return true
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
	return false
}

// Ended is for calls that must not wait, and for closing a server that never ran.
var Ended = func() context.Context {
	ctx, end := context.WithCancel(context.Background())
	end()
	return ctx
}()

// FollowState calls do at once and after each change of the state, until ctx ends.
func FollowState(ctx context.Context, raft *cluster.Node, do func()) {
	AwaitState(ctx, raft, func(*state.State) bool {
		do()
		return false
	})
}

// CaughtUp reports whether a node has the events that its cluster had when it joined.
func CaughtUp(events interface{ CaughtUp() <-chan struct{} }) bool {
	return IsClosed(events.CaughtUp())
}

// IsClosed reports whether a channel is closed on which nothing is sent.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
