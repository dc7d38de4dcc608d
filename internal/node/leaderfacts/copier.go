package leaderfacts

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
)

const (
	patience    = time.Second            // of a question; after that, the node answers without the copy
	sharedFor   = 250 * time.Millisecond // questions within this time use one copy, however many pages are open
	copyLasts   = 5 * time.Second        // for the question that has caused it, which may take long with many services
	copyTimeout = 5 * time.Second        // a copy that is too late for its question still makes the next copy small
	forgetAfter = 5 * time.Minute        // without a question, the memory of the copy is given back
)

// Events is the log of a node. The methods are those of cluster.Node.
type Events interface {
	State() *state.State
	Changed() <-chan struct{}
	Records(after uint64, limit int) []explain.Record
	Now() time.Time
}

// Options has what a Copier needs from its node.
type Options struct {
	Log    *slog.Logger
	Events Events
	Leads  func() bool
	Call   func(context.Context, Request) (Reply, error) // Server.Answer on the leader
}

// Copier keeps the copy of a node that does not lead. Its task is Run.
type Copier struct {
	o      Options
	wanted chan struct{} // holds one wish for a new copy
	ended  lifecycle.Signal
	now    atomic.Pointer[attempts]
}

// attempts has the result of the last attempt to copy the facts, and the beginning of the next.
type attempts struct {
	ended   int                 // how many
	facts   *status.LeaderFacts // nil: the last attempt has failed, or there was none
	began   time.Time           // of the last attempt
	running time.Time           // since when the next attempt runs; zero: none does
}

// NewCopier returns a Copier without a copy.
func NewCopier(o Options) *Copier {
	c := &Copier{o: o, wanted: make(chan struct{}, 1)}
	c.now.Store(&attempts{})
	return c
}

// Ask brings the copy up to date for a question that has just arrived. It waits for at most a second.
func (c *Copier) Ask(ctx context.Context) {
	if c.o.Leads() {
		return
	}
	asked, first := time.Now(), c.now.Load()
	next := first.ended + 1 // the first attempt that begins after the question
	if !first.running.IsZero() {
		next++
	}
	for {
		ended, a := c.ended.Wait(), c.now.Load()
		if a.ended >= next || c.mayShare(a, asked) {
			return
		}
		waitsSince := asked
		if a.running.IsZero() {
			c.want()
		} else if a.running.Before(asked) {
			waitsSince = a.running // a leader that hangs must not delay each request of a command again
		}
		left := patience - time.Since(waitsSince)
		if left <= 0 || clock.Pause(ctx, left, ended) != nil {
			return
		}
	}
}

func (c *Copier) want() {
	select {
	case c.wanted <- struct{}{}:
	default:
	}
}

// mayShare reports whether an attempt for an earlier question also serves this one.
func (c *Copier) mayShare(a *attempts, asked time.Time) bool {
	if asked.Sub(a.began) > sharedFor {
		return false
	}
	return a.facts == nil || !c.lacksOrder(a.facts, c.o.Events.State())
}

// Facts is status.Sources.Leader. It never waits.
func (c *Copier) Facts(st *state.State) *status.LeaderFacts {
	a := c.now.Load()
	isOverdue := !a.running.IsZero() && time.Since(a.running) >= patience
	if a.facts == nil || isOverdue || time.Since(a.began) > copyLasts || c.lacksOrder(a.facts, st) {
		return nil
	}
	return a.facts
}

// lacksOrder reports whether a state may have an order that is newer than the facts. Records from before `rota ready`
// would otherwise confirm the next drain. A standby under a Lease has no events, so any newer state may have one.
func (c *Copier) lacksOrder(f *status.LeaderFacts, st *state.State) bool {
	if st.Index() <= f.Index {
		return false
	}
	since := c.o.Events.Records(f.Index, 0)
	return len(since) == 0 || slices.ContainsFunc(since, isOrder)
}

func isOrder(r explain.Record) bool {
	return r.Event.Kind.ByPerson() || r.Event.Kind == state.EventService
}

// Run copies the facts whenever Ask wants them, until ctx ends.
func (c *Copier) Run(ctx context.Context) error {
	held := &holdings{}
	var idle <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-idle:
			held = &holdings{}
			c.now.Store(&attempts{ended: c.now.Load().ended})
		case <-c.wanted:
			c.attempt(ctx, held)
			idle = time.After(forgetAfter)
		}
	}
}

func (c *Copier) attempt(ctx context.Context, held *holdings) {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	a := *c.now.Load()
	a.running = time.Now()
	c.now.Store(&a)
	facts, err := c.copy(ctx, held)
	if err != nil {
		c.o.Log.Debug("the facts of the leader were not copied, so this node shows only what it knows itself", "err", err)
	}
	select {
	case <-c.wanted: // a question that this attempt does not answer asks again
	default:
	}
	c.now.Store(&attempts{ended: a.ended + 1, facts: facts, began: a.running})
	c.ended.Fire()
}

// copy asks the leader until the copy is complete.
func (c *Copier) copy(ctx context.Context, held *holdings) (*status.LeaderFacts, error) {
	for mayRepeat := true; ; {
		reply, err := c.o.Call(ctx, held.request(c.o.Events.State()))
		if err != nil {
			return nil, err
		}
		received := c.o.Events.Now()
		m, err := reply.decode()
		if err != nil {
			return nil, err
		}
		if held.takeRecords(m); m.Partial {
			continue
		}
		st, err := c.awaitState(ctx, m.Needs)
		if err != nil {
			return nil, err
		}
		facts, err := held.complete(m, st, received)
		if !errors.Is(err, errOtherTargets) || !mayRepeat {
			return facts, err
		}
		mayRepeat = false
	}
}

// awaitState waits for an event. With an older state, a failback that the leader has written would look like a dead
// address in the DNS.
func (c *Copier) awaitState(ctx context.Context, index uint64) (*state.State, error) {
	for {
		changed, st := c.o.Events.Changed(), c.o.Events.State()
		if st.Index() >= index {
			return st, nil
		}
		select {
		case <-ctx.Done():
			return nil, errors.New("the state of this node is older than the leader's")
		case <-changed:
		}
	}
}
