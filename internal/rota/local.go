package rota

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// LocalAfter is how long nothing must have been committed before a node decides alone. An election takes less.
const LocalAfter = 5 * time.Second

// MaxLocalOrders limits the orders that wait for a leader.
const MaxLocalOrders = 100

// Local decides for the name server of a node that cannot commit: it has no leader, or a log cannot be written. It does what
// a leader does, with the node's own report and on a private copy of the committed state. The zero value is ready.
type Local struct {
	state     *State // nil: there is no copy
	leader    Leader
	orders    []Event   // oldest first
	carried   []Verdict // for the next copy
	commitsAt time.Time // since when the node commits again while it has a copy
}

// LocalInput is what a node knows at one moment.
type LocalInput struct {
	Committed    *State
	Report       *Report   // its own, with Vantage and At
	StalledSince time.Time // since when it cannot commit, or gets no commits; zero: it does

	// Confirmed says that the leader has confirmed (Ballot.Confirmed) its verdicts on all of Local.Disputed, and that
	// Committed is not older than the state that the leader had then.
	Confirmed bool

	Now, EventTime time.Time // as for Leader.Next
}

// LocalDecisions is what a Local needs to give the same answers after a restart.
type LocalDecisions struct {
	Verdicts []Verdict `json:"verdicts,omitempty"` // on Local.Disputed
	Orders   []Event   `json:"orders,omitempty"`
}

// ResumeLocal returns a Local that goes on from stored decisions at its first call of Next.
func ResumeLocal(d LocalDecisions) Local { return Local{carried: d.Verdicts, orders: d.Orders} }

// Clone returns a Local that continues independently.
func (l *Local) Clone() Local {
	out := *l
	out.leader, out.orders = l.leader.Clone(), slices.Clone(l.orders)
	return out
}

// State returns the local copy, or nil if the name server must answer from the committed state.
func (l *Local) State() *State { return l.state }

// Decisions returns what to store.
func (l *Local) Decisions() LocalDecisions {
	d := LocalDecisions{Verdicts: l.carried, Orders: slices.Clone(l.orders)}
	for _, id := range l.Disputed() {
		d.Verdicts = append(d.Verdicts, l.state.Verdict(id))
	}
	return d
}

// Disputed returns the targets of locally decided services that have another status in the committed state, sorted.
func (l *Local) Disputed() (out []TargetID) {
	if l.state == nil {
		return nil
	}
	s, committed := l.state, l.state.Committed()
	changedKeys(committed.health.verdicts, s.health.verdicts, func(id TargetID) {
		if s.Verdict(id).Status != committed.Verdict(id).Status && slices.ContainsFunc(s.Catalog().ServicesWith(id), s.DecidedLocally) {
			out = append(out, id)
		}
	})
	slices.Sort(out)
	return out
}

// Next begins, continues or ends the local copy. Call it again when its input has changed, and at wake unless that is zero.
func (l *Local) Next(in LocalInput) (wake time.Time) {
	stalled := !in.StalledSince.IsZero()
	if l.state == nil && len(l.carried)+len(l.orders) == 0 {
		if l.commitsAt = (time.Time{}); !stalled {
			return time.Time{}
		}
		if begin := in.StalledSince.Add(LocalAfter); in.Now.Before(begin) {
			return begin
		}
	}
	l.follow(in.Committed, in.EventTime)
	wake = l.judge(in)
	if stalled {
		l.commitsAt = time.Time{}
		return wake
	}
	// A leader's verdicts may rest on probes from before the failure, so the other vantages first get the time to notice it.
	l.commitsAt = cmp.Or(l.commitsAt, in.Now)
	disputed := l.Disputed()
	switch noticed := l.commitsAt.Add(l.state.timeToNotice(disputed)); {
	case len(l.orders) > 0:
	case len(disputed) == 0, in.Confirmed && !in.Now.Before(noticed):
		*l = Local{}
		return time.Time{}
	case in.Now.Before(noticed):
		wake = earlier(wake, noticed)
	}
	return wake
}

// timeToNotice returns how long a vantage may need to find these targets down.
func (s *State) timeToNotice(targets []TargetID) (longest time.Duration) {
	for _, id := range targets {
		if t, ok := s.Target(id); ok {
			longest = max(longest, t.Check.Interval+time.Duration(t.Check.Fall)*(t.Check.FastInterval+t.Check.Timeout))
		}
	}
	return longest
}

// follow makes a new copy if the committed state has changed, with the decisions of the old copy.
func (l *Local) follow(committed *State, now time.Time) {
	if l.state != nil && l.state.Committed() == committed {
		return
	}
	l.discardCopy()
	l.orders = slices.DeleteFunc(l.orders, func(e Event) bool {
		_, applied := committed.AppliedAt(e.ID)
		return applied
	})
	l.state, _ = committed.applyLocally(Event{Kind: EventVerdicts, At: now, Verdicts: l.carried}) // verdicts are never refused
	l.carried = nil
	for _, e := range l.orders {
		e.At = now
		l.state, _ = l.state.applyLocally(committed.withKnownEndpoints(e)) // the leader will refuse it too, and that is reported
	}
}

func (l *Local) discardCopy() { l.carried, l.state, l.leader = l.Decisions().Verdicts, nil, Leader{} }

func (l *Local) judge(in LocalInput) time.Time {
	for {
		events, wake := l.leader.Next(l.state, []*Report{in.Report}, in.Now, in.EventTime)
		if len(events) == 0 {
			return wake
		}
		for _, e := range events {
			e.At = in.EventTime
			l.state, _ = l.state.applyLocally(e) // verdicts and ticks are never refused
		}
	}
}

// Order applies a person's override, lift or failback to the local copy, and keeps it for the next leader. The event needs an
// id and a time. Errors are those of State.Apply.
func (l *Local) Order(committed *State, e Event) error {
	switch {
	case e.Kind != EventOverride && e.Kind != EventLift && e.Kind != EventFailback:
		return fmt.Errorf("an event of the kind %s needs a leader", e.Kind)
	case len(l.orders) >= MaxLocalOrders:
		return fmt.Errorf("%d orders wait for a leader on this node, which is the limit: start the missing nodes, or see `rota cluster recover`", len(l.orders))
	}
	next := l.Clone()
	next.follow(committed, e.At)
	var err error
	if next.state, err = next.state.applyLocally(e); err != nil {
		return cmp.Or(errors.Unwrap(err), err) // without the number of the event, which no log has
	}
	e.Guarded = false // it has passed the guard, and a leader that was cut off may still think that the remaining endpoints are down
	next.orders = append(next.orders, e)
	*l = next
	return nil
}

// Proposal returns the oldest order as an event for the leader, and false if there is none. The order ends when the committed
// state has it, or with Forget.
func (l *Local) Proposal(committed *State, now time.Time) (Event, bool) {
	if len(l.orders) == 0 {
		return Event{}, false
	}
	e := committed.withKnownEndpoints(l.orders[0])
	e.At, e.Overrides = now, slices.DeleteFunc(e.Overrides, func(o Override) bool { return !o.ActiveAt(now) })
	return e, true
}

// Forget ends an order that the leader has refused. Call Next before State.
func (l *Local) Forget(id string) {
	l.discardCopy()
	l.orders = slices.DeleteFunc(l.orders, func(e Event) bool { return e.ID == id })
}

// withKnownEndpoints returns an order without the endpoints and services that were removed since it was given.
func (s *State) withKnownEndpoints(e Event) Event {
	e.Overrides = slices.DeleteFunc(slices.Clone(e.Overrides), func(o Override) bool { return !s.Catalog().hasEndpoint(o.Endpoint) })
	e.Failback = slices.DeleteFunc(slices.Clone(e.Failback), func(n Name) bool { return !s.ServiceList().Has(n) })
	return e
}
