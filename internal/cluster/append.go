package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

// appender gives events their time, checks that all members can read them, and brings them into the leader's log.
type appender struct {
	*local
	fsm       *fsm
	consensus *consensus

	checkpointing latest[bool] // true while appendCheckpoint runs

	mu    sync.Mutex    // guards the fields below
	asked time.Time     // the clock at the last call of now
	ahead time.Duration // the difference between the time of events and the clock
}

// Append adds an event to the log, on whatever node leads. It returns the event with its index once a majority has
// stored it and the leader has applied it; the state of this node may not contain it yet. A zero At becomes the current
// time, an empty Actor the name of this node.
//
// Errors are those of State.Apply, ErrTooLarge, ErrNoLeader when no leader was found within the time of an election,
// ErrClosed, and errors of the leader's disk. When the leader does not answer or loses the leadership, the event is
// sent again with the same id, which is applied only once. After ErrNoAnswer, ErrNotLeader, an error of a disk or an
// error of ctx, the event may have been applied or not: look at the state before you try again.
func (n *Node) Append(ctx context.Context, e state.Event) (state.Event, error) {
	return n.appender.append(ctx, e)
}

func (a *appender) append(ctx context.Context, e state.Event) (state.Event, error) {
	if a.net.Forward == nil {
		return a.appendLocal(ctx, e)
	}
	if e.ID == "" {
		e.ID = NewID()
	}
	e = a.withDefaults(e)
	timeout := 2 * (a.timing.Heartbeat + a.timing.Election)
	begun := time.Now()
	delay := minPause
	var uncertain error // the first error after which the event may still be applied
	for {
		out, err := a.appendOnce(ctx, e)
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
		_, elected := a.consensus.leaderID.load()
		select {
		case <-time.After(jitter(delay)):
			delay = min(2*delay, time.Second)
		case <-elected:
		case <-a.closing:
			return e, errors.Join(ErrClosed, err)
		case <-ctx.Done():
			return e, errors.Join(ctx.Err(), err)
		}
	}
}

func (a *appender) appendOnce(ctx context.Context, e state.Event) (state.Event, error) {
	if a.consensus.leading() {
		return a.appendLocal(ctx, e)
	}
	leader, ok := a.consensus.leader()
	if !ok || leader.Self {
		return e, fmt.Errorf("append %s: %w", e.Kind, ErrNoLeader)
	}
	if f := a.announcedFormat(leader.ID); f > 0 && f < e.Format() { // it could not even read the event
		if err := a.checkFormat(e.Format()); err != nil {
			return e, fmt.Errorf("event %q: %w", e.Kind, err)
		}
	}
	if !a.consensus.calls.enter() {
		return e, ErrClosed
	}
	defer a.consensus.calls.leave()
	wait := enqueueTimeout
	if e.Spec != nil || e.Edit != nil || e.Zones != nil || e.Backup != nil {
		wait = forwardConfigTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()
	return a.net.Forward(ctx, leader, e)
}

// When the clock of this node is behind the newest event, Now runs ahead of the clock. The difference shrinks by one
// second every clockSlew seconds. A difference above maxClockSlew stays, so that durations are right.
const (
	clockSlew    = 20
	maxClockSlew = 5 * time.Minute
)

// Now returns the time for a new event. It follows the clock of this node, but is never before the newest event: the
// clocks of two leaders differ, and the time of events must not go back.
func (n *Node) Now() time.Time { return n.appender.now() }

func (a *appender) now() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.clock()
	if a.ahead > 0 && a.ahead <= maxClockSlew {
		a.ahead = max(0, a.ahead-now.Sub(a.asked)/clockSlew)
	}
	a.asked = now
	now = now.Add(a.ahead)
	if d := a.fsm.state().At().Sub(now.Round(0)); d > 0 {
		a.ahead += d
		now = now.Add(d)
	}
	return now
}

// withDefaults sets the time and the actor of an event if they are missing.
func (a *appender) withDefaults(e state.Event) state.Event {
	if e.At.IsZero() {
		e.At = a.now()
	}
	e.At = e.At.UTC().Round(0)
	if e.Actor == "" {
		e.Actor = a.name
	}
	return e
}

// AppendLocal is Append without forwarding: it returns ErrNotLeader when this node does not lead. It is for events that
// another node has forwarded, and for those that only the leader may append. An event of an unknown kind is refused. An
// event whose id was applied before is returned with its index and without an error.
func (n *Node) AppendLocal(ctx context.Context, e state.Event) (state.Event, error) {
	return n.appender.appendLocal(ctx, e)
}

func (a *appender) appendLocal(ctx context.Context, e state.Event) (state.Event, error) {
	if err := a.awaitCheckpoint(ctx); err != nil {
		return e, err
	}
	return a.commit(ctx, e)
}

// commit hands an event to raft, and waits until this node has applied it.
func (a *appender) commit(ctx context.Context, e state.Event) (state.Event, error) {
	e = a.withDefaults(e)
	if now := a.now().UTC().Round(0); e.At.After(now) {
		e.At = now // the clock of the sender is ahead
	} else if at := a.fsm.state().At(); e.At.Before(at) {
		e.At = at
	}
	if !e.Kind.Known() {
		return e, fmt.Errorf("event %q: unknown kind; upgrade this node first", e.Kind)
	}
	if err := a.checkFormat(e.Format()); err != nil {
		return e, fmt.Errorf("event %q: %w", e.Kind, err)
	}
	if at, ok := a.fsm.state().AppliedAt(e.ID); ok && a.consensus.leading() {
		e.Index = at
		return e, nil
	}
	frame, size, err := encodeEvent(e)
	if err != nil {
		return e, err
	}
	isSingleNode := a.net.Forward == nil
	if isSingleNode && e.Kind == state.EventSpec && hasLongLists(&e) {
		withdraw := a.fsm.own.offer(&encodedEvent{e, frame, size})
		defer withdraw()
	}
	e.Spec, e.Edit, e.Zones, e.SharedZones, e.Backup = nil, nil, nil, nil, nil // the state machine has its own, and 100,000 services take 60 MB
	if err := ctx.Err(); err != nil {
		return e, err
	}
	if !a.consensus.calls.enter() {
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
	_, resigned := a.consensus.resignedTerm.load()
	go func() { // ends when raft answers; Close waits for it
		defer a.consensus.calls.leave()
		f := a.consensus.raft.Load().Apply(frame, wait)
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
		if errors.Is(o.applied.err, state.ErrDuplicate) {
			if at, ok := a.fsm.state().AppliedAt(e.ID); ok {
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

// ownEvent passes a large configuration from Append to the state machine of a single node. Decoding 100,000 services
// again would take seconds, during which a first start answers no query. The nodes of a cluster always decode, so that
// all of them apply exactly the same values.
type ownEvent struct {
	offered atomic.Pointer[encodedEvent] // nil: there is none
}

// encodedEvent is an event with the results of encodeEvent.
type encodedEvent struct {
	event state.Event
	frame []byte
	size  int
}

// offer keeps an event until it is applied, or until withdraw is called.
func (o *ownEvent) offer(x *encodedEvent) (withdraw func()) {
	o.offered.Store(x)
	return func() { o.offered.Store(nil) }
}

// decode is decodeEvent, but returns the offered event for its frame.
func (o *ownEvent) decode(frame []byte) (e state.Event, size int, err error) {
	if x := o.offered.Load(); x != nil && bytes.Equal(x.frame, frame) {
		o.offered.Store(nil)
		return x.event, x.size, nil
	}
	return decodeEvent(frame)
}
