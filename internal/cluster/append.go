package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
)

// Append adds an event to the log, on whatever node leads. It returns the event with its index once a majority has
// stored it and the leader has applied it; the state of this node may not contain it yet. A zero At becomes the current
// time, an empty Actor the name of this node.
//
// Errors are those of State.Apply, ErrTooLarge, ErrNoLeader when no leader was found within the time of an election,
// ErrClosed, and errors of the leader's disk. When the leader does not answer or loses the leadership, the event is
// sent again with the same id, which is applied only once. After ErrNoAnswer, ErrNotLeader, an error of a disk or an
// error of ctx, the event may have been applied or not: look at the state before you try again.
func (n *Node) Append(ctx context.Context, e rota.Event) (rota.Event, error) {
	if n.net.Forward == nil {
		return n.AppendLocal(ctx, e)
	}
	if e.ID == "" {
		e.ID = newID()
	}
	e = n.withDefaults(e)
	timeout := 2 * (n.timing.Heartbeat + n.timing.Election)
	begun := time.Now()
	var retry timer
	defer retry.stop()
	delay := minPause
	var uncertain error // the first error after which the event may still be applied
	for {
		out, err := n.appendOnce(ctx, e)
		if errors.Is(err, ErrNoAnswer) && uncertain == nil {
			uncertain, begun = err, time.Now() // the next leader gets the full time, too
		}
		switch {
		case err == nil:
			return out, nil
		case ctx.Err() == nil && time.Since(begun) < timeout && (errors.Is(err, ErrNotLeader) || errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNoAnswer) || errors.Is(err, ErrBusy)):
		case uncertain != nil && !errors.Is(err, ErrNoAnswer):
			return out, errors.Join(uncertain, err)
		default:
			return out, err
		}
		_, elected := n.leader.load()
		select {
		case <-retry.after(jitter(delay)):
			delay = min(2*delay, time.Second)
		case <-elected:
		case <-n.closing:
			return e, errors.Join(ErrClosed, err)
		case <-ctx.Done():
			return e, errors.Join(ctx.Err(), err)
		}
	}
}

func (n *Node) appendOnce(ctx context.Context, e rota.Event) (rota.Event, error) {
	if n.leading() {
		return n.AppendLocal(ctx, e)
	}
	leader, ok := n.Leader()
	if !ok || leader.Self {
		return e, fmt.Errorf("append %s: %w", e.Kind, ErrNoLeader)
	}
	if n.net.Format != nil && n.net.Format(leader.ID) > 0 && n.formatOf(leader) < e.Format() { // it could not even read the event
		if err := n.checkFormat(e); err != nil {
			return e, fmt.Errorf("event %q: %w", e.Kind, err)
		}
	}
	if !n.raftCalls.enter() {
		return e, ErrClosed
	}
	defer n.raftCalls.leave()
	wait := enqueueTimeout
	if e.Spec != nil || e.Edit != nil {
		wait = forwardConfigTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()
	return n.net.Forward(ctx, leader, e)
}

// When the clock of this node is behind the newest event, Now runs ahead of the clock. The difference shrinks by one
// second every clockSlew seconds. A difference above maxClockSlew stays, so that durations are right.
const (
	clockSlew    = 20
	maxClockSlew = 5 * time.Minute
)

// Now returns the time for a new event. It follows the clock of this node, but is never before the newest event: the
// clocks of two leaders differ, and the time of events must not go back.
func (n *Node) Now() time.Time {
	n.time.mu.Lock()
	defer n.time.mu.Unlock()
	t := &n.time
	now := n.clock()
	if t.ahead > 0 && t.ahead <= maxClockSlew {
		t.ahead = max(0, t.ahead-now.Sub(t.asked)/clockSlew)
	}
	t.asked = now
	now = now.Add(t.ahead)
	if d := n.State().At().Sub(now.Round(0)); d > 0 {
		t.ahead += d
		now = now.Add(d)
	}
	return now
}

// withDefaults sets the time and the actor of an event if they are missing. It leaves out what older nodes neither know nor need.
func (n *Node) withDefaults(e rota.Event) rota.Event {
	if e.At.IsZero() {
		e.At = n.Now()
	}
	e.At = e.At.UTC().Round(0)
	if e.Actor == "" {
		e.Actor = n.name
	}
	return n.State().ForAllNodes(e)
}

// AppendLocal is Append without forwarding: it returns ErrNotLeader when this node does not lead. It is for events that
// another node has forwarded, and for those that only the leader may append. An event of an unknown kind is refused. An
// event whose id was applied before is returned with its index and without an error.
func (n *Node) AppendLocal(ctx context.Context, e rota.Event) (rota.Event, error) {
	e = n.withDefaults(e)
	if now := n.Now().UTC().Round(0); e.At.After(now) {
		e.At = now // the clock of the sender is ahead
	} else if at := n.State().At(); e.At.Before(at) {
		e.At = at
	}
	if !e.Kind.Known() {
		return e, fmt.Errorf("event %q: unknown kind; upgrade this node first", e.Kind)
	}
	if err := n.checkFormat(e); err != nil {
		return e, fmt.Errorf("event %q: %w", e.Kind, err)
	}
	if at, ok := n.State().AppliedAt(e.ID); ok && n.leading() {
		e.Index = at
		return e, nil
	}
	frame, _, err := encodeEvent(e)
	if err != nil {
		return e, err
	}
	e.Spec, e.Edit = nil, nil // the state machine decodes its own, and 100,000 services take 60 MB
	if err := ctx.Err(); err != nil {
		return e, err
	}
	if !n.raftCalls.enter() {
		return e, ErrClosed
	}
	wait := enqueueTimeout
	if d, ok := ctx.Deadline(); ok {
		wait = max(min(wait, time.Until(d)), time.Millisecond)
	}
	type outcome struct {
		applied applyResult
		err     error
	}
	done := make(chan outcome, 1)
	_, resigned := n.resignedTerm.load()
	go func() { // ends when raft answers; Close waits for it
		defer n.raftCalls.leave()
		f := n.raft.Load().Apply(frame, wait)
		if err := f.Error(); err != nil {
			done <- outcome{err: err}
			return
		}
		done <- outcome{applied: f.Response().(applyResult)}
	}()
	select {
	case o := <-done:
		if errors.Is(o.err, raft.ErrLeadershipLost) { // the next leader may still commit it
			return e, fmt.Errorf("append %s: %w: %w", e.Kind, ErrNoAnswer, raftError(o.err))
		}
		if o.err != nil {
			return e, fmt.Errorf("append %s: %w", e.Kind, raftError(o.err))
		}
		if errors.Is(o.applied.err, rota.ErrDuplicate) {
			if at, ok := n.State().AppliedAt(e.ID); ok {
				o.applied.event.Index = at
			}
			return o.applied.event, nil
		}
		return o.applied.event, o.applied.err
	case <-resigned:
		return e, fmt.Errorf("append %s: %w: %w: its disk has not stored the event yet", e.Kind, ErrNoAnswer, ErrNotLeader)
	case <-ctx.Done():
		return e, fmt.Errorf("append %s: not confirmed yet: %w", e.Kind, ctx.Err())
	}
}

// forwardConfigTimeout is the time to forward an event with a whole configuration, which may be large.
const forwardConfigTimeout = 30 * time.Second
