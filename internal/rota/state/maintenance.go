package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// CheckWindow returns an error if the window cannot be planned.
func CheckWindow(w *rota.Window) error {
	switch {
	case len(w.Match) == 0:
		return fmt.Errorf("matches nothing: name a service, an address, a site or a label")
	case w.For <= 0 || w.For > rota.MaxOverride:
		return fmt.Errorf("lasts %v: want more than 0 and at most 366 days", w.For)
	case w.Every < 0 || w.Every > 0 && w.Every <= w.For:
		return fmt.Errorf("begins again before it ends, so it would never end")
	case !w.Action.IsAbsence():
		return fmt.Errorf("unknown action %q: want drain or maintenance", w.Action)
	}
	for _, pattern := range w.Match {
		if err := CheckPattern(pattern); err != nil {
			return err
		}
	}
	return nil
}

// WindowMatcher returns a function that reports whether the window names an endpoint, as far as the configuration of its service shows it.
func WindowMatcher(w *rota.Window) func(*rota.Service, *rota.Endpoint) bool {
	type accepts = func(*rota.Service, *rota.Endpoint) bool
	var empty State
	all := make([][]accepts, len(w.Match))
	for i, pattern := range w.Match {
		for _, p := range empty.Matcher().meanings(pattern) {
			if accept, err := empty.Matcher().matcher(p); err == nil {
				all[i] = append(all[i], accept)
			}
		}
	}
	return func(v *rota.Service, e *rota.Endpoint) bool {
		for _, meanings := range all {
			if !slices.ContainsFunc(meanings, func(accept accepts) bool { return accept(v, e) }) {
				return false
			}
		}
		return true
	}
}

// EndedByPerson is an endpoint whose planned maintenance a person has ended. It stays in use until the next window begins.
type EndedByPerson struct {
	Endpoint rota.EndpointID `json:"endpoint"`
	At       time.Time       `json:"at"`
}

// PlannedChange is what the leader has to order, so that the overrides are as planned.
type PlannedChange struct {
	Set  []rota.Override   // to set; they replace those of PlannedAuthor only
	Lift []rota.EndpointID // to end: no window has them any more
	Held []rota.Name       // services that would have no serving address left, so that their endpoints stay in use
	Next time.Time         // when a window begins or ends; zero: never
}

// PlannedMaintenance compares the overrides of PlannedAuthor with the windows that run now. It depends on nothing else, so it does not matter which
// node leads, when it began to, and what was ordered before. Overrides of people stay. During a freeze nothing changes.
func (s *State) PlannedMaintenance(now time.Time) PlannedChange {
	var out PlannedChange
	wanted := map[rota.EndpointID]rota.Override{}
	windows := s.Catalog().spec.Maintenance
	for i := range windows {
		w := &windows[i]
		from, until, ok := w.At(now)
		if !ok {
			continue
		}
		next := until
		if now.Before(from) {
			next = from
		}
		if out.Next.IsZero() || next.Before(out.Next) {
			out.Next = next
		}
		if now.Before(from) {
			continue
		}
		for _, id := range s.Matcher().Absences(w) {
			if s.overrides.endedSince(id, from) {
				continue
			}
			o := rota.Override{Endpoint: id, Action: w.Action, Reason: w.Reason, Set: now, Expires: until}
			o.SetKind(rota.OverrideForWindow)
			if x, ok := wanted[id]; !ok || cmp.Or(cmp.Compare(o.Action.Strictness(), x.Action.Strictness()), o.Expires.Compare(x.Expires)) > 0 {
				wanted[id] = o
			}
		}
	}
	if s.health.freeze != nil {
		return PlannedChange{Next: out.Next}
	}
	for _, o := range s.Overrides() {
		if o.Kind != rota.OverrideForWindow || !o.ActiveAt(now) {
			continue
		}
		switch w, ok := wanted[o.Endpoint]; {
		case !ok:
			out.Lift = append(out.Lift, o.Endpoint)
		case w.Action == o.Action && w.Expires.Equal(o.Expires) && w.Reason == o.Reason:
			delete(wanted, o.Endpoint)
		}
	}
	for _, o := range wanted {
		out.Set = append(out.Set, o)
	}
	slices.SortFunc(out.Set, func(a, b rota.Override) int { return rota.CompareEndpoints(a.Endpoint, b.Endpoint) })
	out.Held = slices.Compact(slices.Sorted(slices.Values(append(s.OverrideRules().AllTakenOut(out.Set, rota.PlannedAuthor, now), s.OverrideRules().OnlyDownLeft(out.Set, rota.PlannedAuthor, now)...))))
	out.Set = slices.DeleteFunc(out.Set, func(o rota.Override) bool {
		return slices.ContainsFunc(s.Catalog().NamesOf(o.Endpoint.Service), func(n rota.Name) bool { return slices.Contains(out.Held, n) })
	})
	return out
}

// Absences returns the endpoints that a window takes out, under all names of their services, sorted.
func (m Matcher) Absences(w *rota.Window) []rota.EndpointID {
	var all, out []rota.EndpointID
	for i, pattern := range w.Match {
		named, _ := m.Match(pattern) // an error: it names none
		if i == 0 {
			all = named
			continue
		}
		all = slices.DeleteFunc(all, func(id rota.EndpointID) bool {
			_, both := slices.BinarySearchFunc(named, id, rota.CompareEndpoints)
			return !both
		})
	}
	for _, id := range all {
		for _, n := range m.catalog.NamesOf(id.Service) {
			if other := (rota.EndpointID{Service: n, Address: id.Address}); m.catalog.HasEndpoint(other) {
				out = append(out, other)
			}
		}
	}
	slices.SortFunc(out, rota.CompareEndpoints)
	return slices.Compact(out)
}

// endedSince reports whether a person has ended the maintenance of an endpoint in the window that began at from.
func (s *overrideSet) endedSince(id rota.EndpointID, from time.Time) bool {
	return slices.ContainsFunc(s.ended, func(x EndedByPerson) bool { return x.Endpoint == id && !x.At.Before(from) })
}

// rememberEnded remembers that a person ended the planned maintenance of an endpoint, as long as a window runs.
func (s *overrideSet) rememberEnded(id rota.EndpointID, now time.Time) {
	if slices.ContainsFunc(s.of(id), func(o *rota.Override) bool { return o.Kind == rota.OverrideForWindow && o.ActiveAt(now) }) {
		s.ended = append(s.ended[:len(s.ended):len(s.ended)], EndedByPerson{id, now})
	}
}

// forgetEnded forgets what people ended in windows that are over.
func (s *overrideSet) forgetEnded(windows []rota.Window, now time.Time) {
	s.ended = immutable.WithoutFunc(s.ended, func(x EndedByPerson) bool {
		return !slices.ContainsFunc(windows, func(w rota.Window) bool {
			from, _, ok := w.Runs(now)
			return ok && !x.At.Before(from)
		})
	})
}

// Events returns the events that a node orders for the change, without index and time.
func (p *PlannedChange) Events(node string) (out []Event) {
	if len(p.Set) > 0 {
		out = append(out, Event{Kind: EventOverride, Actor: node, Author: rota.PlannedAuthor, Reason: p.Set[0].Reason, Guarded: true, Overrides: p.Set})
	}
	if len(p.Lift) > 0 {
		out = append(out, Event{Kind: EventLift, Actor: node, Author: rota.PlannedAuthor, Reason: "the configuration plans no maintenance of it now", Planned: true, Lift: p.Lift})
	}
	return out
}
