package state

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// Thawed returns the state as it would be if the freeze ended at a time, or s if there is no freeze. The result is only
// for judging orders, and must not be stored or answered from.
func (s *State) Thawed(at time.Time) *State {
	if s.Frozen() == nil {
		return s
	}
	thawed := new(*s)
	thawed.at = rota.Later(at.Round(0).UTC(), s.at)
	if s.IsLocal() { // some services follow the committed verdicts
		thawed.local.committed = s.Committed().Thawed(at)
	}
	// Without byPerson, a local copy would decide only the services that fail over.
	t := &transaction{state: thawed, before: s.Catalog(), now: thawed.at, byPerson: true}
	t.applyThaw()
	t.decideServices()
	return thawed
}

// LostDuringFreeze lists, sorted, the services whose last working endpoint an EventOverride would take out according to
// the latest verdicts. It returns nil if there is no freeze. The guard in Apply sees only the frozen verdicts, so
// whoever gives a guarded order asks this first.
//
// A service is lost if the guard would refuse the event after a thaw. It is also lost if the frozen answer would have
// only failed addresses. For example, of three priorities the second has failed during the freeze. Without the freeze,
// a drain of the first would send the clients to the third, but now it sends them to the second.
func (s *State) LostDuringFreeze(e Event) []rota.Name {
	if s.Frozen() == nil {
		return nil
	}
	thawed := s.Thawed(e.At)
	lost := thawed.OverrideRules().OnlyDownLeft(e.Overrides, e.Author, thawed.at)

	e.Index, e.At, e.Guarded = s.index+1, thawed.at, false
	// A refused event changes no selection, and the order reports its own refusal.
	after, _ := s.Apply(e)
	thawedAfter, _ := thawed.Apply(e)
	for _, n := range ChangedSelections(s, after) {
		was := frozenAnswer{s.Selection(n), thawed.Selection(n)}
		is := frozenAnswer{after.Selection(n), thawedAfter.Selection(n)}
		if movesToDown(was, is) {
			lost = append(lost, n)
		}
	}
	slices.Sort(lost)
	return slices.Compact(lost)
}

// frozenAnswer has the selection of a service that clients get, and the selection with the latest health.
type frozenAnswer struct{ frozen, latest *selection.Selection }

// movesToDown reports whether the clients of some place and family have an address that is up before a change, and only
// addresses that are down after it.
func movesToDown(before, after frozenAnswer) bool {
	mayWork := func(health rota.Status) bool { return health != rota.Down }
	for p := range max(after.frozen.CountPlaces(), 1) {
		for _, t := range rota.AddressTypes {
			was, is := before.health(p, t), after.health(p, t)
			if slices.Contains(was, rota.Up) && len(is) > 0 && !slices.ContainsFunc(is, mayWork) {
				return true
			}
		}
	}
	return false
}

// health returns the latest health of each endpoint that serves the clients of a place and family.
func (a frozenAnswer) health(p rota.Place, t rota.Type) (out []rota.Status) {
	if a.frozen == nil || a.latest == nil {
		return nil
	}
	latest := a.latest.OfPlace(p).Family(t).Index()
	for _, m := range a.frozen.OfPlace(p).Family(t).Candidates {
		if !m.Serves() {
			continue
		}
		health := rota.Unknown
		if known := latest.Find(m.Address); known != nil {
			health = known.EffectiveHealth()
		}
		out = append(out, health)
	}
	return out
}
