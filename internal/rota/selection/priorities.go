package selection

import (
	"cmp"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// healthView gives the health with which a rule counts the endpoints.
type healthView func(*Candidate) rota.Status

// priorityState is what is known of the endpoints of one priority in one address family.
type priorityState struct {
	priority uint16
	up, down int  // down: without those of lost sites and nodes
	enough   bool // are up
	free     bool // it can serve without the endpoints that min_hold delays
}

func comparePriorities(a, b priorityState) int { return cmp.Compare(a.priority, b.priority) }

// assessPriorities finds out which sites are lost, and the state of each priority.
func (f *family) assessPriorities() {
	lost := f.lostSites((*Candidate).EffectiveHealth)
	anyHeld := false
	for i := range f.candidates {
		m := &f.candidates[i]
		m.SiteLost = m.EffectiveHealth() == rota.Down && f.isLost(i, lost)
		anyHeld = anyHeld || m.Health == rota.Up && f.isDelayed(m)
	}
	f.priorities = f.countPriorities(f.priorities, (*Candidate).EffectiveHealth, lost)
	withoutHeld := f.priorities
	if anyHeld {
		withoutHeld = f.countPriorities(nil, f.healthWithDelays, f.lostSites(f.healthWithDelays))
	}
	for i := range f.priorities {
		x := &f.priorities[i]
		// A cluster that has served without its lost nodes can do so during their hold, too.
		served := f.service.Shared && slices.ContainsFunc(f.prev.Candidates, func(m Candidate) bool { return m.Priority == x.priority && m.Serves() })
		if x.free = withoutHeld[i].enough; !f.rules.growingDelay || served && f.prev.Mode == ModeNormal {
			x.free = withoutHeld[i].up > 0
		}
	}
	f.countDrained()
}

// countDrained prevents a panic that there would not be without a drain: a drained endpoint that is up shows that the check
// works. It takes no clients, so it does not keep a priority from failing over to one that has enough endpoints.
func (f *family) countDrained() {
	if !f.rules.drainedAgainstPanic || !f.safety.ExceptsLostSites() || slices.ContainsFunc(f.priorities, func(x priorityState) bool { return x.enough }) {
		return
	}
	drained := map[uint16]int{}
	for i := range f.candidates {
		if f.isDrainedAndUp(i) {
			drained[f.candidates[i].Priority]++
		}
	}
	for i := range f.priorities {
		if x := &f.priorities[i]; f.safety.EnoughUp(x.up+drained[x.priority], x.down) {
			x.enough, f.facts.checkWorks = x.up > 0, true
		}
	}
}

// healthWithDelays is the healthView in which an endpoint that min_hold delays is still down.
func (f *family) healthWithDelays(m *Candidate) rota.Status {
	if m.Health == rota.Up && f.isDelayed(m) {
		return rota.Down
	}
	return m.EffectiveHealth()
}

// countPriorities returns the state of each priority that has endpoints, the best first, and without free. It may use the memory of parts.
func (f *family) countPriorities(parts []priorityState, health healthView, lost map[siteKey]bool) []priorityState {
	parts = parts[:0] // one for each sequence of candidates with the same priority
	failed, uncounted := f.failedSites(health, lost), f.uncounted(health, lost)
	for i := range f.candidates {
		m := &f.candidates[i]
		if len(parts) == 0 || parts[len(parts)-1].priority != m.Priority {
			parts = append(parts, priorityState{priority: m.Priority})
		}
		switch x, h := &parts[len(parts)-1], f.countsAs(i, health, lost); {
		case len(failed) > 0 && failed[f.siteKey(i)], len(uncounted) > 0 && uncounted[i]:
		case h == rota.Up:
			x.up++
		case h == rota.Down:
			x.down++
		}
	}
	slices.SortFunc(parts, comparePriorities)
	all := parts[:0]
	for _, part := range parts {
		if last := len(all) - 1; last >= 0 && all[last].priority == part.priority {
			all[last].up += part.up
			all[last].down += part.down
		} else {
			all = append(all, part)
		}
	}
	for i := range all {
		all[i].enough = f.safety.EnoughUp(all[i].up, all[i].down)
	}
	return all
}

// countsAs returns on which side of fail_open_below the candidate at a position counts: Up, Down, or with any other status on neither.
func (f *family) countsAs(i int, health healthView, lost map[siteKey]bool) rota.Status {
	m := &f.candidates[i]
	h := health(m)
	if f.takenOut(i) || m.Cause == CauseUnexpected || m.Cause == CausePending || h == rota.Down && (f.isLost(i, lost) || f.explainedByConditions(i)) {
		return rota.Unknown
	}
	if f.disputes.countAsDown && h == rota.Up {
		return f.countsInDispute(i)
	}
	return h
}

// findPriority returns the state of a priority; the zero value if it has no endpoints.
func findPriority(all []priorityState, priority uint16) priorityState {
	if i, ok := slices.BinarySearchFunc(all, priorityState{priority: priority}, comparePriorities); ok {
		return all[i]
	}
	return priorityState{}
}

// priorityChoice says which priority serves.
type priorityChoice struct {
	priority      uint16
	afterFailback uint16 // the one that would serve after EventFailback
}

// choosePriority chooses among the priorities that have enough endpoints up in each of these families, and returns false if there is none.
// It prefers failedOverTo, unless that is 0; then the best one that is free in each; then the best one.
func choosePriority(failedOverTo uint16, first []priorityState, others ...[]priorityState) (c priorityChoice, found bool) {
	stays, foundFree := false, false
	for _, x := range first {
		enough, free := x.enough, x.free
		for _, other := range others {
			y := findPriority(other, x.priority)
			enough, free = enough && y.enough, free && y.free
		}
		if enough && (!found || free && !foundFree) {
			c, found, foundFree = priorityChoice{x.priority, x.priority}, true, free
		}
		stays = stays || enough && failedOverTo != 0 && x.priority == failedOverTo
	}
	if stays {
		c.priority = failedOverTo
	}
	return c, found
}

// prioritiesWith returns the state that each priority would have with another view of the health.
func (f *family) prioritiesWith(health healthView) []priorityState {
	return f.countPriorities(nil, health, f.lostSites(health))
}

// bestPriorityWhere returns the best priority of the candidates that meet a condition. If there are no such candidates,
// it returns the worst possible priority and false.
func bestPriorityWhere(candidates []Candidate, condition func(*Candidate) bool) (best uint16, found bool) {
	best = math.MaxUint16
	for i := range candidates {
		if m := &candidates[i]; condition(m) {
			best = min(best, m.Priority)
			found = true
		}
	}
	return best, found
}
