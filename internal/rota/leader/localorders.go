package leader

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// MaxLocalOrders limits the orders of one caller and author that wait for a leader.
const MaxLocalOrders = 100

// Order applies a person's override, lift or failback to the local copy, and keeps it for the next leader. The event needs an
// id and a time. It has an index if the leader has committed it; then it is kept only until this node receives it. Errors are those of State.Apply.
func (l *Local) Order(committed *state.State, e state.Event) error {
	if e.Kind != state.EventOverride && e.Kind != state.EventLift && e.Kind != state.EventFailback {
		return fmt.Errorf("an event of the kind %s needs a leader", e.Kind)
	}
	if isReceived(committed, e) {
		return nil
	}
	next, in := l.Clone(), l.input
	in.Committed, in.EventTime = committed, e.At
	next.follow(in)
	next.answered = cmp.Or(l.answered, next.state)
	if _, applied := committed.AppliedAt(e.ID); !applied || in.Replica == nil {
		if e = asSeenIn(next.state, e); isEmpty(e) {
			return nil
		}
		var err error
		if next.state, err = next.state.ApplyLocally(e); err != nil {
			return cmp.Or(errors.Unwrap(err), err) // without the number of the event, which no log has
		}
	}
	next.enqueue(e)
	if own := without(next.orders, func(x state.Event) bool { return x.Actor != e.Actor || x.Author != e.Author }); len(own) > MaxLocalOrders {
		return fmt.Errorf("%d different orders of %s wait for a leader on this node, which is the limit: start the missing nodes, or see `rota cluster recover`",
			MaxLocalOrders, cmp.Or(e.Author, e.Actor))
	}
	*l = next
	return nil
}

// isReceived reports whether a state has an order that was committed before the node kept it.
func isReceived(s *state.State, e state.Event) bool {
	_, applied := s.AppliedAt(e.ID)
	return e.Index != 0 && (applied || s.HasForgottenID(e.Index))
}

// isAhead reports whether a committed order is newer than a state. If it is neither ahead nor received, the cluster has returned to an older state and lost it.
func isAhead(s *state.State, e state.Event) bool { return e.Index > s.Index() && !s.At().After(e.At) }

// asSeenIn limits a lift or a failback to what the person sees in a local copy, because it may arrive late, and from several nodes.
func asSeenIn(s *state.State, e state.Event) state.Event {
	e.Given = cmp.Or(e.Given, e.At)
	for _, id := range e.Lift {
		for _, o := range s.OverrideRules().Lifts(id, e.Author) {
			e.Ends = append(e.Ends, *o)
		}
		for _, o := range s.Committed().OverridesOf(id) { // enqueue drops the orders that have ended these
			if (e.Author == "" || o.Author == e.Author) && !hasOverride(s, o) {
				e.Ends = append(e.Ends, o)
			}
		}
	}
	named := e.Failback
	e.Failback = nil
	for _, service := range named {
		for _, n := range s.Catalog().NamesOf(service) {
			if f, waits := s.FailoverOf(n); waits {
				e.Failback, e.Failovers = append(e.Failback, n), append(e.Failovers, f)
			}
		}
	}
	return e
}

func hasOverride(s *state.State, o rota.Override) bool {
	return slices.ContainsFunc(s.OverridesOf(o.Endpoint), o.SameOrder)
}

func isEmpty(e state.Event) bool {
	return len(e.Overrides)+len(e.Lift)+len(e.Failback)+len(e.Failovers) == 0
}

func without[T any](all []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), drop)
}

// enqueue keeps an event for the leader, in place of the parts of earlier ones that it repeats or ends. So a repeated order takes no more room, and
// the cluster does not go through what is over. The copy must have applied a lift.
func (l *Local) enqueue(e state.Event) {
	set, lifted, services := map[rota.EndpointID]rota.Action{}, map[rota.EndpointID]bool{}, map[rota.Name]bool{}
	for _, o := range e.Overrides {
		set[o.Endpoint] = o.Action
	}
	for _, id := range e.Lift {
		lifted[id] = true
	}
	heldAgain := map[rota.Name]time.Time{} // an EventHold never shrinks a hold, so a smaller one needs the failback before it
	for _, f := range e.Failovers {
		if services[f.Service] = true; l.state != nil && l.state.Committed().HoldsNoMoreThan(f) {
			heldAgain[f.Service] = f.Began
		}
	}
	place := len(l.orders)
	for i := range l.orders {
		old := &l.orders[i]
		before := endpointsBroughtBack(old)
		old.Overrides = without(old.Overrides, func(o rota.Override) bool {
			replaced := set[o.Endpoint] == o.Action || set[o.Endpoint] == rota.ActionForceUp
			return old.Author == e.Author && replaced || lifted[o.Endpoint] && (e.Author == "" || e.Author == o.Author) && !hasOverride(l.state, o)
		})
		if len(lifted) > 0 && old.Author == e.Author {
			old.Lift = without(old.Lift, func(id rota.EndpointID) bool { return lifted[id] })
		}
		ends := func(n rota.Name) bool { return services[n] }
		if old.Kind == state.EventFailback && e.Kind == state.EventHold {
			ends = func(n rota.Name) bool { return !heldAgain[n].Before(cmp.Or(old.Given, old.At)) }
		}
		old.Failback = without(old.Failback, ends)
		old.Failovers = without(old.Failovers, func(f state.Failover) bool { return ends(f.Service) })
		if endpointsBroughtBack(old) < before { // a later drain of the other endpoints may be permitted only after it
			place = min(place, i)
		}
	}
	l.insert(place, e)
	l.orders = slices.DeleteFunc(l.orders, isEmpty)
}

func endpointsBroughtBack(e *state.Event) int {
	if len(e.Overrides) > 0 && !e.Overrides[0].TakesOut() {
		return len(e.Overrides)
	}
	return len(e.Lift)
}

// insert puts an order at a place in the queue, but behind committed orders, and behind those of its author for the same endpoints.
func (l *Local) insert(place int, e state.Event) {
	if place < len(l.orders) {
		named := map[rota.EndpointID]bool{}
		for _, id := range e.Subjects() {
			for _, id.Service = range l.state.Catalog().NamesOf(id.Service) {
				named[id] = true
			}
		}
		for i, old := range l.orders {
			if old.Index != 0 || shareAuthor(old, e) && slices.ContainsFunc(old.Subjects(), func(id rota.EndpointID) bool { return named[id] }) {
				place = max(place, i+1)
			}
		}
	}
	l.orders = slices.Insert(l.orders, place, e)
}

// shareAuthor is also true if one order is for the overrides of all authors.
func shareAuthor(a, b state.Event) bool {
	return a.Author == b.Author || a.Author == "" || b.Author == ""
}

// Hold keeps failovers that a node has made for the next leader, and for its own answers until then. Call Next before State.
func (l *Local) Hold(node string, failovers []state.Failover) { l.hold(node, failovers, time.Time{}) }

// hold is Hold with the time of the decision, or zero. It is a part of the id, because the hold of one failover can shrink and grow again.
func (l *Local) hold(node string, failovers []state.Failover, at time.Time) {
	for some := range slices.Chunk(failovers, state.MaxFailoversInEvent) {
		e := holdEvent(node, some, at)
		if l.enqueue(e); l.state != nil {
			e.At = rota.Later(e.At, l.state.At()) // the copy would date a newer failover back to its own time
			l.state, _ = l.state.ApplyLocally(e)  // the leader will refuse it too
		}
	}
}

// holdEvent returns the EventHold for what a node has decided alone. Equal arguments give the same id. at may be zero.
func holdEvent(node string, failovers []state.Failover, at time.Time) state.Event {
	var parts []string
	for _, f := range failovers {
		part := fmt.Sprintf("{%v %v %v %v}", f.Service, f.Began, f.Held, f.EndedShift)
		if len(f.Primaries) > 0 {
			part += fmt.Sprint(f.Primaries)
		}
		parts = append(parts, part)
	}
	id := sha256.Sum256(fmt.Append(nil, node, parts, at))
	return state.Event{
		Kind: state.EventHold, ID: fmt.Sprintf("%x", id[:16]), At: cmp.Or(at, failovers[0].Began),
		Actor: node, Reason: "decided by " + node + " alone", Failovers: failovers,
	}
}

func (l *Local) keepOwnFailovers() {
	if l.searched != l.state {
		l.hold(l.input.Report.Vantage, l.state.OwnFailovers(), l.state.At())
		l.searched = l.state
	}
}

// Forget ends an order that the leader has refused or stored. Call Next before State.
func (l *Local) Forget(id string) {
	l.outdated = true
	l.orders = slices.DeleteFunc(l.orders, func(e state.Event) bool { return e.ID == id })
}

// adaptOrder returns an earlier order for this state and time, without the endpoints and services that were removed since.
func adaptOrder(s *state.State, e state.Event, now time.Time) state.Event {
	e.Given, e.At = cmp.Or(e.Given, e.At), now
	e.Overrides = without(e.Overrides, func(o rota.Override) bool { return !s.Catalog().HasEndpoint(o.Endpoint) })
	e.Failback = without(e.Failback, func(n rota.Name) bool { return !s.ServiceList().Has(n) })
	// A leader that was cut off may still think that the remaining endpoints are down. But orders at two nodes must not take out all.
	if r := s.OverrideRules(); len(r.OnlyDownLeft(e.Overrides, e.Author, e.At)) > 0 && len(r.AllTakenOut(e.Overrides, e.Author, e.At)) == 0 {
		e.Guarded = false
	}
	return e
}
