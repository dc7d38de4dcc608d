package state

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Failover is one failover of a service with manual failback, or the end of a shift or a promotion that a node has
// followed alone.
type Failover struct {
	Service rota.Name        `json:"service"`
	Began   time.Time        `json:"began,omitzero"` // zero: not known, so any failback is newer
	Held    []selection.Held `json:"held,omitempty"` // only in an EventHold

	EndedShift *rota.ClientShift `json:"ended_shift,omitempty"` // only in an EventHold, in place of Held

	// Primaries are the endpoints to which a node has moved a service with expect_up. Only an EventHold has them, in
	// place of Held. They begin no hold.
	Primaries []netip.Addr `json:"primaries,omitempty"`
}

// MaxFailoversInEvent keeps an EventHold within the size of a request.
const MaxFailoversInEvent = 500

// FailoverOf returns the failover that a service waits in, without Held, and false if there is none.
func (s *State) FailoverOf(n rota.Name) (Failover, bool) {
	sel := s.Selection(n)
	began := immutable.Value(s.lastOrders, Subject{Kind: subjectFailover, Service: n})
	return Failover{Service: n, Began: began}, sel != nil && sel.FailedOverTo() != 0
}

func (s *State) isOver(f Failover) bool {
	return immutable.Value(s.lastOrders, Subject{Kind: subjectFailback, Service: f.Service}).After(f.Began)
}

func (s *State) held(n rota.Name) []selection.Held {
	return s.Selection(n).Held(s.Catalog().sitesOf(s.Service(n)))
}

// HoldsNoMoreThan reports whether a failover holds, for each place, at least as many endpoints as the state does.
func (s *State) HoldsNoMoreThan(f Failover) bool {
	return !s.ServiceList().Has(f.Service) || !slices.ContainsFunc(s.held(f.Service), func(own selection.Held) bool {
		return !slices.ContainsFunc(f.Held, func(h selection.Held) bool { return h.Place == own.Place && len(h.Addresses) >= len(own.Addresses) })
	})
}

// FailoversSince returns the failovers that an earlier state of the same log lacks, or has with a smaller hold, and
// the shifts that rota has ended since.
func (s *State) FailoversSince(earlier *State) (out []Failover) {
	out = s.shiftEndsSince(earlier)
	for _, n := range ChangedSelections(earlier, s) {
		was, _ := earlier.FailoverOf(n)
		if f, waits := s.FailoverOf(n); waits && !f.Began.IsZero() && (f.Began.After(was.Began) || s.Selection(n).CountHeld() > earlier.Selection(n).CountHeld()) {
			f.Held = s.held(n)
			out = append(out, f)
		}
	}
	return out
}

// FailoverShownBy returns the failover that another installation must have made if a DNS has only these records for a
// service. It returns false if this state already has that hold, or knows of a failback, which is the newer decision.
func (s *State) FailoverShownBy(n rota.Name, records []selection.RR) (Failover, bool) {
	sel := s.Selection(n)
	if sel == nil || s.isOver(Failover{Service: n}) {
		return Failover{}, false
	}
	held := sel.HoldShownBy(records)
	if len(held) == 0 || len(held[0].Addresses) <= sel.CountHeld() {
		return Failover{}, false
	}
	return Failover{Service: n, Held: held}, true
}

// failBack lets services return to their best priority, as soon as that has enough endpoints up. It ends no failover but the one that the person saw.
func (t *transaction) failBack(e Event) error {
	if len(e.Failback) == 0 {
		return errors.New("names no service")
	}
	s, over := t.state, map[rota.Name]bool{}
	for _, seen := range e.Failovers {
		over[seen.Service] = s.isOver(seen)
	}
	t.failingBack = map[rota.Name]bool{}
	for _, named := range e.Failback {
		if !s.ServiceList().Has(named) {
			return fmt.Errorf("there is no service %s", named.Short())
		}
		for _, n := range s.Catalog().NamesOf(named) {
			switch _, waits := s.FailoverOf(n); {
			case waits && (over[n] || t.failedAgain(n)):
				t.outdated = append(t.outdated, n.Short())
			case waits:
				t.failingBack[n] = true
				t.mustDecide(n)
				fallthrough
			case !over[n]: // a node may still bring a hold that it has made alone
				t.noteOrder(Subject{Kind: subjectFailback, Service: n}, t.given)
				t.endKeptHolds(n)
			}
		}
	}
	return t.refuseIfOutdated(len(t.failingBack) > 0)
}

// failedAgain reports whether a service has failed over since a failback was given, or would have if that had arrived at once.
func (t *transaction) failedAgain(n rota.Name) bool {
	committed := t.state.Committed().Selection(n) // a local copy also has failures that only this node sees
	return t.hasLater(Subject{Kind: subjectFailover, Service: n}) || !t.given.IsZero() && committed != nil && committed.HeldFailedSince(t.given)
}

// hold applies an EventHold.
func (t *transaction) hold(failovers []Failover) error {
	if t.state.Frozen() != nil && !t.state.IsLocal() {
		return ErrFrozen
	}
	t.holding = map[rota.Name][]selection.Held{}
	endsShift := false
	for _, f := range failovers {
		switch v := t.state.Service(f.Service); {
		case f.EndedShift != nil:
			endsShift = true
			t.learnShiftEnd(f.Service, f.EndedShift)
		case len(f.Primaries) > 0:
			t.learnPromotion(f)
		case v == nil || !v.Policy.Failback.TakesPerson():
		case t.state.isOver(f):
			t.outdated = append(t.outdated, f.Service.Short())
		default:
			t.holding[f.Service] = f.Held
			t.noteOrder(Subject{Kind: subjectFailover, Service: f.Service}, f.Began)
			t.mustDecide(f.Service)
		}
	}
	return t.refuseIfOutdated(len(t.holding) > 0 || len(t.primaries) > 0 || endsShift)
}

// holdChange is what an event has done to a service with manual failback.
type holdChange struct {
	before       int // Selection.CountHeld
	movesClients bool
}

// noteHolds notes that a failover has begun or ended. A hold that grows while its clients stay is still the same failover, so an earlier failback ends it.
func (t *transaction) noteHolds(n rota.Name, c holdChange) {
	s := t.state
	now := s.Selection(n).CountHeld()
	last, _ := s.FailoverOf(n)
	isNew := c.before == 0 || last.Began.IsZero() || c.movesClients && !t.respecified[n] // an edit may add endpoints to a held priority
	ordered := t.failingBack[n] || t.holding[n] != nil && !t.onlyHeld
	switch {
	case ordered && s.IsLocal():
		s.local.ordered, s.local.grown = immutable.With(s.local.ordered, n, now), immutable.Without(s.local.grown, n)
	case now > c.before && s.IsLocal():
		s.local.grown = immutable.With(s.local.grown, n, isNew || immutable.Value(s.local.grown, n))
	case ordered || s.IsLocal():
	case now > c.before && isNew:
		t.noteOrder(Subject{Kind: subjectFailover, Service: n}, t.now)
	case now == 0 && c.before > 0 && !s.KeepsHold(n):
		t.noteOrder(Subject{Kind: subjectFailback, Service: n}, t.now)
	}
	edited := t.respecified[n] || t.before.SiteMap() != s.Catalog().SiteMap()
	byHealth := !ordered && !edited && !s.IsLocal()
	if now < c.before && byHealth {
		t.noteOrder(Subject{Kind: subjectYielded, Service: n}, t.now)
	}
}

// YieldedAt returns when clients of a service with manual failback last stayed at a held endpoint because the standby had
// failed. It is zero if that has not happened, or if there has been another failover or a failback since.
func (s *State) YieldedAt(n rota.Name) time.Time {
	yielded := immutable.Value(s.lastOrders, Subject{Kind: subjectYielded, Service: n})
	for _, kind := range []string{subjectFailback, subjectFailover} {
		if immutable.Value(s.lastOrders, Subject{Kind: kind, Service: n}).After(yielded) {
			return time.Time{}
		}
	}
	return yielded
}

// FailbackOrderedAt returns when a person ended the last failover of a service, or zero if nobody has. If the main server
// was down then, the clients are still at the standby, and nothing holds them there.
func (s *State) FailbackOrderedAt(n rota.Name) time.Time {
	if last, waits := s.FailoverOf(n); waits || !s.isOver(last) || !s.YieldedAt(n).IsZero() {
		return time.Time{}
	}
	return immutable.Value(s.lastOrders, Subject{Kind: subjectFailback, Service: n})
}

// yieldedServices yields the services for which YieldedAt may return a time.
func (s *State) yieldedServices(yield func(rota.Name) bool) {
	for on := range immutable.All(s.lastOrders) {
		if on.Kind == subjectYielded && !yield(on.Service) {
			return
		}
	}
}

// KeptHolds are the holds of a name whose held endpoints, standbys or service are missing.
type KeptHolds struct {
	Service rota.Name            `json:"service"`
	Holds   []selection.KeptHold `json:"holds"`
}

// KeepsHold reports whether a name has a hold that waits for missing endpoints, or for its service.
func (s *State) KeepsHold(n rota.Name) bool { return len(immutable.Value(s.keptHolds, n)) > 0 }

func (s *State) setKeptHolds(n rota.Name, holds []selection.KeptHold) {
	if len(holds) == 0 {
		s.keptHolds = immutable.Without(s.keptHolds, n)
		return
	}
	s.keptHolds = immutable.With(s.keptHolds, n, holds)
}

func (s *State) sortedKeptHolds() (out []KeptHolds) {
	for _, n := range sortedKeys(s.keptHolds) {
		out = append(out, KeptHolds{n, immutable.Value(s.keptHolds, n)})
	}
	return out
}

// holdsAtRisk returns the holds of prev if the event may have removed their endpoints, followed by the kept holds. prev is
// the selection before the event, or nil.
func (t *transaction) holdsAtRisk(n rota.Name, prev *selection.Selection) []selection.KeptHold {
	kept := immutable.Value(t.state.keptHolds, n)
	edited := t.respecified[n] || t.restores
	if !edited || prev == nil || prev.FailedOverTo() == 0 {
		return kept
	}
	was := serviceNamed(t.before.services, n)
	if was == nil {
		return kept
	}
	return slices.Concat(prev.HoldsToKeep(t.before.sitesOf(&was.kind.like)), kept)
}

// reviewKeptHolds keeps those of holdsAtRisk that the new selection of a service cannot express.
func (t *transaction) reviewKeptHolds(n rota.Name, holds []selection.KeptHold) {
	s := t.state
	next, sites := s.Selection(n), s.Catalog().sitesOf(s.Service(n))
	var kept []selection.KeptHold
	for _, k := range holds {
		if k, needed := k.After(next, sites, t.now); needed && !slices.ContainsFunc(kept, k.SameClients) {
			kept = append(kept, k)
		}
	}
	s.setKeptHolds(n, kept)
}

// keepHoldsOfRemoved keeps the holds of a service that the event removes. last is its last selection.
func (t *transaction) keepHoldsOfRemoved(n rota.Name, last *selection.Selection) {
	var kept []selection.KeptHold
	for _, k := range t.holdsAtRisk(n, last) {
		if !slices.ContainsFunc(kept, k.SameClients) {
			kept = append(kept, k.WithoutService(t.now))
		}
	}
	t.state.setKeptHolds(n, kept)
}

// endKeptHolds is the part of a failback that concerns kept holds. A failback that was given before the last failover
// began is not meant for them.
func (t *transaction) endKeptHolds(n rota.Name) {
	if !t.hasLater(Subject{Kind: subjectFailover, Service: n}) {
		t.state.setKeptHolds(n, nil)
	}
}

// expireKeptHolds drops the holds whose time is over. No answer changes, because a decision ignores such holds.
func (t *transaction) expireKeptHolds() {
	isOver := func(k selection.KeptHold) bool { return k.IsOver(t.now) }
	for n, holds := range immutable.All(t.state.keptHolds) {
		if slices.ContainsFunc(holds, isOver) {
			t.state.setKeptHolds(n, immutable.WithoutFunc(holds, isOver))
		}
	}
}

// keptHoldDeadlines yields the times at which expireKeptHolds has something to do.
func (s *State) keptHoldDeadlines(yield func(time.Time) bool) {
	for _, holds := range immutable.All(s.keptHolds) {
		for _, k := range holds {
			if !k.Until.IsZero() && !yield(k.Until) {
				return
			}
		}
	}
}

// joinKeptHolds gives the state of a backup the holds that the cluster keeps now, and drops those that a failback has ended
// since the backup was made.
func (t *transaction) joinKeptHolds(present *State, saved time.Time) {
	s := t.state
	for n := range immutable.All(s.keptHolds) {
		if present.isOver(Failover{Service: n, Began: saved}) {
			s.setKeptHolds(n, nil)
		}
	}
	for n, holds := range immutable.All(present.keptHolds) {
		s.setKeptHolds(n, holds)
		t.mustDecide(n)
	}
}
