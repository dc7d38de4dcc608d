package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// An order or an edit may reach the log long after a person gave it. It still counts, but not for a subject on which a later one has come first.

// ErrOutdated says that an event was refused because all that it would change was decided later.
var ErrOutdated = errors.New("a later decision has come first")

// Subject is what an order is about.
type Subject struct {
	Kind    string     `json:"kind"`
	Service rota.Name  `json:"service,omitempty"`
	Address netip.Addr `json:"address,omitzero"`
	Of      string     `json:"of,omitempty"` // Event.Author, or NodeZones.Node
}

// The kinds of subjects.
const (
	subjectOverride = "override"
	subjectFreeze   = "freeze"
	subjectServices = "services" // all of a configuration but its zones
	subjectZones    = "zones"
	subjectFailover = "failover" // a hold has begun, or has moved clients again
	subjectFailback = "failback" // a hold has ended, or a person has ordered that
	subjectYielded  = "yielded"  // a hold has given way without a person, because the standby failed
)

func overridesBy(author string, id rota.EndpointID) Subject {
	return Subject{subjectOverride, id.Service, id.Address, author}
}

// LastOrder says when the latest order on a subject was given.
type LastOrder struct {
	Subject
	Given time.Time `json:"given"`
}

// LastOverrideOrder returns when an author last set or ended an override of an endpoint, or the zero time.
func (s *State) LastOverrideOrder(author string, id rota.EndpointID) time.Time {
	return immutable.Value(s.lastOrders, overridesBy(author, id))
}

func (s *State) sortedOrders() (out []LastOrder) {
	for subject, given := range immutable.All(s.lastOrders) {
		out = append(out, LastOrder{subject, given})
	}
	slices.SortFunc(out, func(a, b LastOrder) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Service, b.Service), a.Address.Compare(b.Address), cmp.Compare(a.Of, b.Of))
	})
	return out
}

// Outdated returns the endpoints and services of an order for which it comes too late. Those that are as it wants them are left out, because people
// repeat an order on each node.
func (s *State) Outdated(e Event) []string {
	e.ID = "" // the rest of it may have been applied
	t := &transaction{state: new(*s), before: s.Catalog(), now: e.At}
	_ = t.apply(e) // other refusals are not asked for
	return t.outdated
}

// noteOrder remembers an order, unless a later one is known. A clock that is ahead must not block the next orders, so none is later than its event.
func (t *transaction) noteOrder(on Subject, given time.Time) {
	if given.IsZero() || given.After(t.now) {
		given = t.now
	}
	if s := t.state; given.After(immutable.Value(s.lastOrders, on)) {
		s.lastOrders = immutable.With(s.lastOrders, on, given.Round(0).UTC())
	}
}

// hasLater reports whether an order on a subject was given after that of the event.
func (t *transaction) hasLater(on Subject) bool {
	return !t.given.IsZero() && immutable.Value(t.state.lastOrders, on).After(t.given)
}

// refuseIfOutdated returns ErrOutdated if a part of the event was outdated, and none counts.
func (t *transaction) refuseIfOutdated(counts bool) error {
	if counts || len(t.outdated) == 0 {
		return nil
	}
	return fmt.Errorf("%w for %s", ErrOutdated, t.outdated[0])
}

// maxLastOrders limits the subjects of which there can be ever more: overrides, and services that were removed.
const maxLastOrders = 5000

func (s *State) forgetOldOrders() {
	if s.lastOrders.Len() <= maxLastOrders {
		return
	}
	var all []LastOrder
	for on, given := range immutable.All(s.lastOrders) {
		if on.Kind == subjectOverride || on.Service != "" && !s.ServiceList().Has(on.Service) {
			all = append(all, LastOrder{on, given})
		}
	}
	slices.SortFunc(all, func(a, b LastOrder) int { return b.Given.Compare(a.Given) })
	for i := maxLastOrders; i < len(all); i++ {
		if all[i].Given.Before(all[maxLastOrders-1].Given) { // those of one time are in random order
			s.lastOrders = immutable.Without(s.lastOrders, all[i].Subject)
		}
	}
}

// currentOverrides returns those of the overrides of author (as in Event.Author) for which no later order has come first.
func (t *transaction) currentOverrides(all []rota.Override, author string) (out []rota.Override) {
	for _, o := range all {
		same := func(x *rota.Override) bool { return x.Author == o.Author && x.Action == o.Action }
		if !t.hasLater(overridesBy(author, o.Endpoint)) && !t.hasLater(overridesBy("", o.Endpoint)) {
			out = append(out, o)
			t.noteOrder(overridesBy(author, o.Endpoint), t.given)
		} else if !slices.ContainsFunc(t.state.overrides.of(o.Endpoint), same) {
			t.outdated = append(t.outdated, o.Endpoint.String())
		}
	}
	return out
}

// endedByLift returns the overrides of an endpoint that a lift ends. meant is its part of Event.Ends.
func (t *transaction) endedByLift(e *Event, id rota.EndpointID, meant []rota.Override) []*rota.Override {
	ended := t.state.OverrideRules().Lifts(id, e.Author)
	switch {
	case len(e.Ends) == 0:
	case t.given.IsZero():
		ended = slices.DeleteFunc(ended, func(o *rota.Override) bool { return !slices.ContainsFunc(meant, o.SameOrder) })
	default: // also what the person has renewed or repeated on another node
		ended = slices.DeleteFunc(t.state.overrides.of(id), func(o *rota.Override) bool {
			return !slices.ContainsFunc(meant, func(x rota.Override) bool { return x.Author == o.Author && x.Action == o.Action })
		})
	}
	isLater := func(o *rota.Override) bool { return o.Set.After(t.given) && t.hasLater(overridesBy(o.Author, id)) }
	if slices.ContainsFunc(ended, isLater) {
		ended, t.outdated = slices.DeleteFunc(ended, isLater), append(t.outdated, id.String())
	}
	t.noteOrder(overridesBy(e.Author, id), t.given)
	return ended
}

// noteEdit notes what the event has changed of the configuration in before. It refuses the whole event if that undoes a part of a later edit: a name may
// have moved between services and zones.
func (t *transaction) noteEdit(before *State) error {
	var changed []Subject
	if len(t.respecified) > 0 || !slices.Equal(sharedSettings(before), sharedSettings(t.state)) {
		changed = append(changed, Subject{Kind: subjectServices})
	}
	for _, n := range t.state.members.nodes {
		if !slices.EqualFunc(before.zones.Of(n.ID), t.state.zones.Of(n.ID), func(a, b rota.StaticZone) bool { return a.Hash == b.Hash }) {
			changed = append(changed, Subject{Kind: subjectZones, Of: n.ID})
		}
	}
	for _, subject := range changed {
		if t.hasLater(subject) {
			return fmt.Errorf("%w for the %s", ErrOutdated, subject.Kind)
		}
		t.noteOrder(subject, t.given)
	}
	return nil
}

// sharedSettings returns what the files of all nodes should agree on, except the services. A restored state has the same text, but not the same empty slices.
func sharedSettings(s *State) []byte {
	rest := s.SpecWithoutServices()
	rest.Static, rest.Services = "", nil
	text, _ := json.Marshal(rest) // it was read from JSON
	return text
}

// Orders that have waited on a node take effect together, as Event.Following of the first one. Otherwise clients would get each answer
// between them again. Each still gets its own event afterwards, for people and scripts that read events, and that event changes nothing.

// MaxFollowing limits Event.Following. The state must remember the ids until the orders have their own events, so it is well below MaxSeen.
const MaxFollowing = 100

// CanWait reports whether a node without a leader can apply events of this kind to its copy, and keep them for the next leader.
func (k EventKind) CanWait() bool {
	return k == EventOverride || k == EventLift || k == EventFailback || k == EventHold
}

// AppliedAsFollowing reports whether the order with this id has taken effect with an earlier event.
func (s *State) AppliedAsFollowing(id string) bool {
	_, applied := s.AppliedAt(followingID(id))
	return applied
}

func followingID(id string) string { return "+" + id }

func (e *Event) checkFollowing() error {
	if len(e.Following) > MaxFollowing {
		return fmt.Errorf("%d orders follow it, want at most %d", len(e.Following), MaxFollowing)
	}
	for i := range e.Following {
		if x := &e.Following[i]; !x.Kind.CanWait() || x.ID == "" || len(x.Following) > 0 {
			return fmt.Errorf("a %s follows it, want single orders with an id", x.Kind)
		}
	}
	return nil
}

// withFollowing applies the orders that follow e. It leaves out one that is refused: its node tries it again, or reports the refusal.
func (s *State) withFollowing(e Event) *State {
	for _, x := range e.Following {
		if _, applied := s.AppliedAt(x.ID); applied {
			continue
		}
		x.Index, x.At, x.ID = e.Index, e.At, followingID(x.ID)
		s, _ = s.applyOne(x, ServiceList{})
	}
	return s
}

// Subjects returns the endpoints that an order names. Those without an address stand for a service.
func (e *Event) Subjects() []rota.EndpointID {
	out := slices.Clone(e.Lift)
	for _, o := range e.Overrides {
		out = append(out, o.Endpoint)
	}
	for _, n := range e.Failback {
		out = append(out, rota.EndpointID{Service: n})
	}
	if e.Kind == EventHold {
		for _, f := range e.Failovers {
			out = append(out, rota.EndpointID{Service: f.Service})
		}
	}
	return out
}
