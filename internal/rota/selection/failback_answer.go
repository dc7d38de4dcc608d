package selection

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// This file has the rules by which a hold changes the answer: first those for one family, then those for both.

// chooseAlone chooses the priority that should serve, without regard to the other family.
func (f *family) chooseAlone() (priorityChoice, bool) {
	return f.chooseWithHold(f.hold.standby, f.priorities)
}

// chooseWithHold is like choosePriority, but it chooses a held priority only if no standby can serve.
func (f *family) chooseWithHold(standby uint16, own []priorityState, others ...[]priorityState) (priorityChoice, bool) {
	choice, found := choosePriority(standby, own, others...)
	if choice.priority >= standby {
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
	if !f.anyKept(isUsableStandby) {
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

// The hold of one address family can affect the other family. Suppose that the main site has IPv4 and IPv6, and that the
// standby has only IPv4. After a failover, the AAAA record must stay away until the failback. Otherwise, clients would
// return to the main site over IPv6.

// sharesHolds reports whether the hold of one family also applies to the other family.
func (c *chooser) sharesHolds() bool {
	return !c.service.Policy.Failback.IsStrict() // applyStrictHold has already given both families the same hold.
}

func (c *chooser) anyHoldYielded() bool { return c.v4.hold.yielded || c.v6.hold.yielded }

// commonStandby returns the standby priority for two families that fail over together. A hold in either family counts
// for both families, and so does the end of a hold. A higher number holds more priorities, and 0 holds none.
func (c *chooser) commonStandby() uint16 {
	if c.anyHoldYielded() {
		return min(c.v4.hold.standby, c.v6.hold.standby)
	}
	return max(c.v4.hold.standby, c.v6.hold.standby)
}

// holdForbids reports whether the hold of either family rules out a common priority.
func (c *chooser) holdForbids(common uint16) bool {
	if !c.sharesHolds() || c.prev.Fallback() {
		return false
	}
	return c.v4.staysAtStandby(common, &c.v6) || c.v6.staysAtStandby(common, &c.v4)
}

// staysAtStandby reports whether the family refuses a common priority because that priority is held. The family gives
// in if its own standby cannot serve, or if the standby of the other family has failed.
func (f *family) staysAtStandby(common uint16, other *family) bool {
	_, ownWorks := f.hold.findStandby(f.priorities)
	otherExists, otherWorks := f.hold.findStandby(other.priorities)
	otherFailed := otherExists && !otherWorks
	return f.hold.avoids(common) && ownWorks && !otherFailed
}

// findStandby reports whether any of the priorities is not held, and whether such a priority has enough endpoints up.
func (h *failbackHold) findStandby(priorities []priorityState) (exists, works bool) {
	for _, state := range priorities {
		if !h.avoids(state.priority) {
			exists = true
			works = works || state.enough
		}
	}
	return exists, works
}

// shareHolds applies the holds of the other family and of other places to the answer of each family.
func (c *chooser) shareHolds() {
	v4, v6 := &c.next.V4, &c.next.V6
	hasCommonPriority := c.v4.joint.choice != nil
	if hasCommonPriority {
		standby := c.commonStandby()
		v4.FailedOverTo, v6.FailedOverTo = standby, standby
	}
	if c.sharesHolds() && !c.next.Fallback() {
		c.v4.adoptHold(v4, v6)
		c.v6.adoptHold(v6, v4)
	}
	switch c.withheld {
	case rota.TypeA:
		c.v4.withhold(v4)
	case rota.TypeAAAA:
		c.v6.withhold(v6)
	}
}

// adoptHold gives the hold of the other family to a family that has failed and has no standby. While the standby of the
// other family serves, this family leaves the answer.
func (f *family) adoptHold(own, other *FamilyPick) {
	if !f.canAdoptHold(own, other.FailedOverTo) {
		return
	}
	standbyServes := f.standbyServesIn(other)
	fails := own.Mode.Panic() && f.count.down > 0
	// A family that was held before stays held, even if its endpoints have recovered.
	isHeld := f.hold.existed || (fails && standbyServes)
	if !isHeld {
		return
	}
	// A node without a leader may have lost its own IPv4 or IPv6 connectivity.
	mayBeOwnFault := f.Local && fails && f.prev.serves()
	leavesAnswer := standbyServes && !f.keepsFamilies && !mayBeOwnFault
	if leavesAnswer {
		f.withhold(own)
	}
	// The hold is recorded even while the family stays in the answer, so that the next decision inherits it.
	own.FailedOverTo = other.FailedOverTo
}

// canAdoptHold reports whether the other family has a hold for which this family lacks a standby. A family that is
// still waiting for new endpoints adopts no hold.
func (f *family) canAdoptHold(own *FamilyPick, standby uint16) bool {
	if standby == 0 || f.Failback {
		return false
	}
	isInUse := !own.hasNoAnswerYet() && len(f.facts.replaced) == 0
	return isInUse && !hasStandby(f.candidates, standby)
}

// standbyServesIn reports whether the answer of the other family sends clients to a working standby.
func (f *family) standbyServesIn(other *FamilyPick) bool {
	var anyStandbyServes, anyStandbyIsUp bool
	for _, m := range other.Candidates {
		if m.Priority >= other.FailedOverTo {
			anyStandbyServes = anyStandbyServes || m.Serves()
			anyStandbyIsUp = anyStandbyIsUp || m.Health == rota.Up
		}
	}
	// A panic also answers with dead endpoints, so a standby must then be up. In the normal mode, a standby that serves
	// is trusted, even if it is only forced up or has no verdict yet.
	return anyStandbyServes && (anyStandbyIsUp || other.Mode == ModeNormal)
}

// withhold takes all endpoints out of the family's answer, because they wait for a failback.
func (f *family) withhold(own *FamilyPick) {
	own.Candidates = own.Candidates[:len(f.endpoints)] // This removes replaced endpoints, which come last.
	for i := range own.Candidates {
		m := &own.Candidates[i]
		m.Share, m.Back = 0, time.Time{} // This ends a slow start.
		if f.takenOut(i) {
			m.Step = StepEligible // The candidate is dropped, but keeps its cause.
		} else {
			m.dropAsHeld()
		}
	}
	mode := ModeNone
	if own.has(CauseAwaitsFailback) {
		mode = ModeNormal // An endpoint works, so the empty answer is not a panic.
	}
	own.setMode(mode, f.prev.FamilyPick, f.Now)
}
