package probe

import (
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// pendingEdit is what Set or Edit has asked for, until the scheduler applies it.
type pendingEdit struct {
	state.TargetEdit
	all bool // targets that are not in Set are gone
}

// After an edit the next ones wait for editGap for each target, and are then applied as one. Applying moves all later targets in their lists and causes
// a report on all, so a series of edits would otherwise take longer with each target.
const (
	editGap    = 10 * time.Microsecond
	maxEditGap = time.Second
)

// planEdits sets the time at which step applies the waiting edits.
func (s *scheduler) planEdits() {
	s.editsDue = s.editedAt + int64(min(time.Duration(s.list.len())*editGap, maxEditGap))
}

// mergeEdits returns one edit that leads to the same targets as several. Only the first of them can be from Set.
func mergeEdits(edits []pendingEdit) pendingEdit {
	last := map[rota.TargetID]*rota.Target{} // nil: gone
	for _, x := range edits {
		for _, id := range x.Gone {
			last[id] = nil
		}
		for i, t := range x.Set {
			last[t.ID] = &x.Set[i]
		}
	}
	out := pendingEdit{all: edits[0].all}
	for _, id := range slices.Sorted(maps.Keys(last)) {
		if t := last[id]; t != nil {
			out.Set = append(out.Set, *t)
		} else {
			out.Gone = append(out.Gone, id)
		}
	}
	return out
}

// applyTargets updates the list after Set and Edit.
func (s *scheduler) applyTargets() {
	s.p.mu.Lock()
	edits := s.p.edits
	s.p.edits, s.editsDue = nil, never
	s.p.mu.Unlock()
	if len(edits) == 0 && !s.reportedAt.IsZero() {
		return // they were applied at the start of Run
	}
	now := s.now()
	if len(edits) > 1 {
		edits = []pendingEdit{mergeEdits(edits)}
	}
	for _, x := range edits {
		if x.all {
			x.Gone = s.list.without(x.Set)
		}
		s.applyEdit(x.TargetEdit, now)
	}
	s.p.mu.Lock()
	if s.p.list != s.list { // it is that of the last Run
		s.p.history.transfer(s.p.list.entries, func(id rota.TargetID) *entry {
			if i, ok := s.list.find(id); ok {
				return s.list.needEntry(i)
			}
			return nil
		})
	}
	s.p.history.forgotten = nil // only removed entries
	s.p.list, s.p.base, s.p.visibility = s.list, s.base, visibilityCounts{reason: s.p.visibility.reason}
	s.p.visibility.addAll(s.list)
	s.p.stats.targets = s.list.len()
	if s.p.contact.lost {
		s.hurryFirstProbes(now)
	}
	s.p.mu.Unlock()
	s.reportOutdated = s.reportOutdated || s.reportedAt.IsZero()
	if s.editedAt = s.now(); s.editedAt-now >= int64(pauseThreshold) { // adding very many targets takes long: probes in flight may have missed their deadline
		s.resumedAt = s.editedAt
	}
}

// applyEdit removes and adds targets. Those that stay keep their state.
func (s *scheduler) applyEdit(x state.TargetEdit, now int64) {
	places, added := s.list.placesAfter(x)
	s.reportOutdated = s.reportOutdated || !places.isEmpty()
	s.timesOutdated = s.measured.edit(x) || s.timesOutdated
	touched := make([]uint64, 0, len(places.removed)+len(added)) // addresses that get or lose a target
	for _, t := range added {
		touched = append(touched, addressHash(t.Address))
	}
	for _, i := range places.removed {
		touched = append(touched, addressHash(s.list.addresses.at(i)))
		s.removeTarget(i)
	}
	s.p.mu.Lock()
	s.queue.changePlaces(places)
	s.list.changePlaces(places, added)
	planOf := map[*rota.Check]*checkPlan{} // finding a plan by its key takes longer, and many targets have the same check
	for n, t := range added {
		if planOf[t.Check] == nil {
			planOf[t.Check] = s.planFor(t.Check)
		}
		s.addTarget(places.ofAdded(n), t, planOf[t.Check])
	}
	if len(places.removed) > 0 {
		s.dropUnusedPlans()
	}
	s.p.mu.Unlock()
	var run []sharer
	sharers := s.list.sharers(touched)
	for rest := sharers; len(rest) > 0; {
		run, rest = cutRun(rest, byAddress)
		s.list.setPhases(run)
	}
	s.p.mu.Lock()
	at := 0
	for _, t := range x.Set {
		if at, _ = s.list.findFrom(at, t.ID); t.Lazy != s.list.lazy(at) {
			s.setLazy(s.list.needEntry(at), t.Lazy, now)
		}
		if t.OwnProbes != s.list.ownProbes(at) {
			s.list.needEntry(at).ownProbes = t.OwnProbes
			s.list.summarize(at)
		}
		at++
	}
	s.p.mu.Unlock()
	known := func(x sharer) bool { // only new targets are neither in the queue nor in flight
		e := s.list.entry(x.place)
		return s.queue.due[x.place] != never || e != nil && e.inFlight
	}
	for rest := slices.DeleteFunc(sharers, known); len(rest) > 0; {
		run, rest = cutRun(rest, byAddress)
		s.scheduleFirst(run, now)
	}
	if s.watcher == nil {
		s.warnNoKeepalive(added)
	}
}

// removeTarget ends all that belongs to the target at i, except its place.
func (s *scheduler) removeTarget(i int) {
	s.queue.remove(i)
	delete(s.doubts.of, s.list.id(i))
	delete(s.pagePaths, s.list.id(i))
	delete(s.firstSilences, s.list.id(i))
	s.shared.noteRemoval(s.list.port(i))
	s.pacer.addRate(s.list.plan(i), s.list.lazy(i), -1)
	e := s.list.entry(i)
	if e == nil {
		s.pacer.removeSummary(s.list.summaries[i])
		return
	}
	s.pacer.setFast(e, false)
	s.p.mu.Lock()
	s.p.history.drop(e)
	s.p.mu.Unlock()
	if e.removed = true; !e.inFlight {
		s.removeEntry(e)
		return
	}
	s.removedInFlight[e.id()] = e
	e.cancelProbes()
}

// planFor returns the plan of a check. Equal checks share one.
func (s *scheduler) planFor(c *rota.Check) *checkPlan {
	common := withoutNames(*c)
	key := common.Key()
	if s.compiled[key] == nil {
		s.compiled[key] = compileCheck(common)
	}
	plan := s.plans[planKey{s.compiled[key], c.Host, c.ServerName}]
	if plan == nil {
		plan = s.compiled[key].planFor(c)
		s.plans[plan.planKey] = plan
		s.list.addPlan(plan)
	}
	return plan
}

// dropUnusedPlans forgets the checks that no target has.
func (s *scheduler) dropUnusedPlans() {
	for _, unused := range s.list.dropUnusedPlans() {
		delete(s.plans, unused.planKey)
	}
	used := map[*compiledCheck]bool{}
	for _, p := range s.list.plans {
		used[p.compiledCheck] = true
	}
	maps.DeleteFunc(s.compiled, func(_ string, c *compiledCheck) bool { return !used[c] })
}

// addTarget puts a new target at its place. If it was removed and its last probe is still in flight, it gets its old entry. The caller holds the prober's mu.
func (s *scheduler) addTarget(i int, t rota.Target, plan *checkPlan) {
	e := s.removedInFlight[t.ID]
	if e == nil {
		e = unusedEntries.Get().(*entry)
	} else {
		delete(s.removedInFlight, t.ID)
		e.removed, e.restarted = false, true
	}
	e.reset(t, plan)
	s.pacer.addRate(plan, e.lazy, 1)
	s.pacer.setFast(e, true)
	s.list.opinions[i] = e.opinion
	s.list.setEntry(i, e)
	s.list.summarize(i)
}

// warnNoKeepalive logs once that reuse and watch of checks do not work without the event loop.
func (s *scheduler) warnNoKeepalive(targets []rota.Target) {
	needsLoop := func(t rota.Target) bool { return t.Check.Reuse || t.Check.Watch }
	if i := slices.IndexFunc(targets, needsLoop); i >= 0 && !s.warnedNoKeepalive {
		s.warnedNoKeepalive = true
		s.p.log.Warn("reuse and watch of checks need the event loop, which exists only on Linux: each probe opens a new connection",
			"for_example", targets[i].ID)
	}
}
