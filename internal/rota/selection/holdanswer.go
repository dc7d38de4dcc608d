package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// This file has the rules by which a hold changes the answer of one family.

// chooseAlone chooses the priority that should serve, without regard to the other family.
func (f *family) chooseAlone() (priorityChoice, bool) {
	return f.chooseWithHold(f.hold.standby, f.priorities)
}

// chooseWithHold is like choosePriority, but it chooses a held priority only if no standby can serve.
func (f *family) chooseWithHold(standby uint16, own []priorityState, others ...[]priorityState) (priorityChoice, bool) {
	choice, found := choosePriority(standby, own, others...)
	if choice.priority >= standby || !f.rules.lastingHolds {
		return choice, found
	}
	// The priority of the hold cannot serve, so choosePriority has chosen a held priority, or none. But
	// there may be further standbys: with a hold at priority 2, priority 3 must be tried before priority 1.
	firstStandby, _ := slices.BinarySearchFunc(own, priorityState{priority: standby}, comparePriorities)
	held, standbys := own[:firstStandby], own[firstStandby:]
	if next, canServe := choosePriority(0, standbys, others...); canServe {
		choice.priority = next.priority
	} else {
		choice.priority = f.chooseAmongHeld(held, others...)
	}
	return choice, found
}

// chooseAmongHeld leaves the clients where they are, if possible. Otherwise it tries the held priorities from the worst
// to the best, because the former main site has the oldest data.
func (f *family) chooseAmongHeld(held []priorityState, others ...[]priorityState) uint16 {
	worstFirst := slices.Clone(held)
	slices.Reverse(worstFirst)
	choice, _ := choosePriority(f.lastServingPriority(), worstFirst, others...)
	return choice.priority
}

// lastServingPriority returns the worst priority in the previous answer, or 0 if the previous mode was not normal.
func (f *family) lastServingPriority() (worst uint16) {
	if f.prev.Mode != ModeNormal {
		return 0
	}
	for i := range f.candidates {
		if m := &f.candidates[i]; f.servedBeforeAt(i) {
			worst = max(worst, m.Priority)
		}
	}
	return worst
}

// keepDrainedStandby ignores the drain of a working standby, if its clients would otherwise go to a held priority.
func (f *family) keepDrainedStandby() {
	choice, found := f.chooseAlone()
	if !found || !f.hold.avoids(choice.priority) {
		return
	}
	// Only the best standby that has drained, working endpoints is readmitted.
	for _, state := range f.priorities {
		if f.hold.avoids(state.priority) {
			continue
		}
		if readmitted := f.ignoreDrains(state.priority); readmitted > 0 {
			f.assessPriorities()
			return
		}
	}
}

// ignoreDrains readmits the drained endpoints of a priority that are up, and returns their number.
func (f *family) ignoreDrains(priority uint16) (readmitted int) {
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Priority == priority && f.isDrainedAndUp(i) {
			f.replaceOverride(i, nil)
			m.Step = StepKept
			readmitted++
		}
	}
	f.count.up += readmitted
	return readmitted
}

// replaceOverride gives candidate i another override for this decision. It copies the endpoint, which the caller owns.
func (f *family) replaceOverride(i int, o *rota.Override) {
	s := *f.endpoints[i]
	s.Override = o
	s.ServesAsLast = false
	f.endpoints[i] = &s
}

// dropHeldInPanic keeps recovered held endpoints out of a panic's answer, as long as a standby is up.
func (f *family) dropHeldInPanic() {
	isWorkingStandby := func(m *Candidate) bool { return m.EffectiveHealth() == rota.Up && !f.hold.avoids(m.Priority) }
	if f.plan.priorityKnown || !f.anyKept(isWorkingStandby) {
		return
	}
	for m := range f.kept {
		if f.hold.avoids(m.Priority) && m.Health == rota.Up {
			m.dropAsHeld()
		}
	}
}

// dropHeldInWarmUp keeps held endpoints out of the answer during a warm-up, unless all standbys are down. A service that
// was deleted and created again would otherwise answer with its best priority.
func (f *family) dropHeldInWarmUp() {
	isUsableStandby := func(m *Candidate) bool { return m.EffectiveHealth() != rota.Down && !f.hold.covers(m.Priority) }
	if !f.rules.keptHolds || !f.anyKept(isUsableStandby) {
		return
	}
	for m := range f.kept {
		if f.hold.covers(m.Priority) {
			m.dropAsHeld()
		}
	}
}

// dropAsHeld drops a held candidate. The cause names the failback only if the candidate could otherwise serve.
func (m *Candidate) dropAsHeld() {
	switch m.EffectiveHealth() {
	case rota.Up:
		m.drop(StepPriority, CauseAwaitsFailback)
	case rota.Down:
		m.drop(StepEligible, CauseDown)
	case rota.Draining:
		m.drop(StepEligible, CauseAnnounced)
	default:
		m.drop(StepEligible, CauseWaiting)
	}
}
