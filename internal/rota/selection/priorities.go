package selection

import (
	"cmp"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// A healthView returns the health with which a rule counts a candidate. Views let a rule ask, for example, which
// priority could serve if the delayed endpoints were still down.
type healthView func(*Candidate) rota.Status

// priorityState describes the endpoints of one priority in one address family.
type priorityState struct {
	priority uint16
	up, down int
	enough   bool // Enough endpoints are up to reach fail_open_below.
	stable   bool // The priority can serve without the endpoints that min_hold delays.
}

func comparePriorities(a, b priorityState) int { return cmp.Compare(a.priority, b.priority) }

// assessPriorities finds out which sites are lost, and which priorities can serve.
func (f *family) assessPriorities() {
	lost := f.lostSites((*Candidate).EffectiveHealth)
	for i := range f.candidates {
		m := &f.candidates[i]
		m.SiteLost = m.EffectiveHealth() == rota.Down && f.isLost(i, lost)
	}
	f.priorities = f.countPriorities(f.priorities, (*Candidate).EffectiveHealth, lost)
	f.markStablePriorities()
	f.countDrained()
}

// markStablePriorities finds the priorities that can serve without the endpoints that min_hold delays.
func (f *family) markStablePriorities() {
	withoutDelayed := f.priorities
	if f.anyUpButDelayed() {
		withoutDelayed = f.prioritiesWith(f.healthWithDelays)
	}
	for i, rest := range withoutDelayed { // Both lists have the same priorities in the same order.
		// A Kubernetes cluster that has served while some nodes were down can also serve while these nodes are delayed.
		if f.isServingCluster(rest.priority) {
			f.priorities[i].stable = rest.up > 0
		} else {
			f.priorities[i].stable = rest.enough
		}
	}
}

func (f *family) anyUpButDelayed() bool {
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Health == rota.Up && f.isDelayed(m) {
			return true
		}
	}
	return false
}

// isServingCluster reports whether a priority belongs to a Kubernetes cluster that served in the previous answer.
func (f *family) isServingCluster(priority uint16) bool {
	served := func(old Candidate) bool { return old.Priority == priority && old.Serves() }
	return f.service.Shared && f.prev.Mode == ModeNormal && slices.ContainsFunc(f.prev.Candidates, served)
}

// countDrained prevents a drain from causing a panic. If no priority has enough endpoints up, it also counts the drained
// endpoints that are up, because they show that the check works.
func (f *family) countDrained() {
	anyCanServe := slices.ContainsFunc(f.priorities, func(state priorityState) bool { return state.enough })
	if anyCanServe || !f.safety.ExceptsLostSites() {
		return
	}
	drained := map[uint16]int{}
	for i := range f.candidates {
		if f.isDrainedAndUp(i) {
			drained[f.candidates[i].Priority]++
		}
	}
	for i, state := range f.priorities {
		if f.safety.EnoughUp(state.up+drained[state.priority], state.down) {
			f.priorities[i].enough = state.up > 0 // Drained endpoints take no clients, so another endpoint must be up.
			f.facts.checkWorks = true
		}
	}
}

// healthWithDelays is the healthView in which an endpoint stays down while min_hold delays its return.
func (f *family) healthWithDelays(m *Candidate) rota.Status {
	if m.Health == rota.Up && f.isDelayed(m) {
		return rota.Down
	}
	return m.EffectiveHealth()
}

// countPriorities counts the endpoints of each priority, and returns the best priority first. It reuses buffer.
func (f *family) countPriorities(buffer []priorityState, health healthView, lost map[siteKey]bool) []priorityState {
	failed, uncounted := f.failedSites(health, lost), f.uncounted(health, lost)
	// Candidates of one priority are usually adjacent, so counting each run of them is faster than using a map.
	runs := buffer[:0]
	for i := range f.candidates {
		priority := f.candidates[i].Priority
		if i == 0 || priority != f.candidates[i-1].Priority {
			runs = append(runs, priorityState{priority: priority})
		}
		atFailedSite := len(failed) > 0 && failed[f.siteKey(i)]
		if !atFailedSite && !uncounted[i] {
			runs[len(runs)-1].add(f.countsAs(i, health, lost))
		}
	}
	all := mergePriorities(runs)
	for i := range all {
		all[i].enough = f.safety.EnoughUp(all[i].up, all[i].down)
	}
	return all
}

func (s *priorityState) add(status rota.Status) {
	switch status {
	case rota.Up:
		s.up++
	case rota.Down:
		s.down++
	}
}

// mergePriorities sorts the parts by priority, and adds up the parts with the same priority. It overwrites its argument.
func mergePriorities(parts []priorityState) []priorityState {
	slices.SortFunc(parts, comparePriorities)
	merged := parts[:0]
	for _, part := range parts {
		last := len(merged) - 1
		if last >= 0 && merged[last].priority == part.priority {
			merged[last].up += part.up
			merged[last].down += part.down
		} else {
			merged = append(merged, part)
		}
	}
	return merged
}

// countsAs returns whether candidate i counts as Up or as Down for fail_open_below. Any other status does not count.
func (f *family) countsAs(i int, health healthView, lost map[siteKey]bool) rota.Status {
	m := &f.candidates[i]
	if f.takenOut(i) || m.Cause == CauseUnexpected || m.Cause == CausePending {
		return rota.Unknown
	}
	status := health(m)
	if status == rota.Down && (f.isLost(i, lost) || f.explainedByConditions(i)) {
		return rota.Unknown // A failure with a known cause casts no doubt on the check.
	}
	if status == rota.Up && f.disputes.countAsDown {
		return f.countsInDispute(i)
	}
	return status
}

// findPriority returns the state of a priority, or the zero value if the priority has no endpoints.
func findPriority(all []priorityState, priority uint16) priorityState {
	if i, ok := slices.BinarySearchFunc(all, priorityState{priority: priority}, comparePriorities); ok {
		return all[i]
	}
	return priorityState{}
}

// priorityChoice says which priority serves now, and which priority would serve after a failback.
type priorityChoice struct{ priority, afterFailback uint16 }

// choosePriority chooses among the priorities that have enough endpoints up in all given families, and returns false if
// there are none. It tries these priorities in turn:
//  1. the preferred priority, unless that is 0
//  2. the first stable priority
//  3. the first priority that needs its delayed endpoints
func choosePriority(preferred uint16, own []priorityState, others ...[]priorityState) (priorityChoice, bool) {
	var best priorityState
	var found, preferredCanServe bool
	for _, state := range own {
		state = state.combinedWith(others)
		if !state.enough {
			continue
		}
		isFirstStable := state.stable && !best.stable
		if !found || isFirstStable {
			best, found = state, true
		}
		if preferred != 0 && state.priority == preferred {
			preferredCanServe = true
		}
	}
	choice := priorityChoice{priority: best.priority, afterFailback: best.priority}
	if preferredCanServe {
		choice.priority = preferred
	}
	return choice, found
}

// combinedWith returns a state in which the priority can serve only if it can also serve in the other families.
func (s priorityState) combinedWith(families [][]priorityState) priorityState {
	for _, priorities := range families {
		other := findPriority(priorities, s.priority)
		s.enough = s.enough && other.enough
		s.stable = s.stable && other.stable
	}
	return s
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
