package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// With `failback: strict`, held endpoints are "barred". The steps treat them like endpoints in maintenance, so no panic,
// drain or failure of the standby can bring them back. Both families always have the same hold, because a database loses
// data if it gets writes over IPv4 at one server and over IPv6 at another server.

// barredOverride is the override that the steps see for a barred endpoint.
var barredOverride = &rota.Override{Action: rota.ActionMaintenance}

// bars reports whether a strict hold keeps a candidate out of this answer.
func (p *FamilyPick) bars(m *Candidate, policy rota.Policy) bool {
	return policy.Failback.IsStrict() && m.Priority < p.FailedOverTo
}

// isBarred reports whether a strict hold bars candidate i, or the candidate is a second primary or a drained standby.
func (f *family) isBarred(i int) bool { return f.endpoints[i].Override == barredOverride }

// allBarred reports whether a strict hold bars every endpoint of the family.
func (f *family) allBarred() bool {
	return f.hold.isStrict() && !hasStandby(f.candidates, f.hold.standby)
}

// applyStrictHold gives both families the same hold, and bars their held endpoints.
func (c *chooser) applyStrictHold() {
	v4, v6 := &c.v4, &c.v6
	standby := max(c.commonStrictHold(), c.strictHold)
	v4.holdStrictly(standby)
	v6.holdStrictly(standby)
	v4.joint.standsBy = v4.hasOnlyStandbysOf(v6)
	v6.joint.standsBy = v6.hasOnlyStandbysOf(v4)
	standbyIsGone := standby != 0 && !hasStandby(v4.candidates, standby) && !hasStandby(v6.candidates, standby)
	v4.joint.standbyIsGone, v6.joint.standbyIsGone = standbyIsGone, standbyIsGone
}

// commonStrictHold returns the standby priority for both families. A family without a standby follows the other family,
// because it cannot notice when an edit changes the priority of the standby.
func (c *chooser) commonStrictHold() uint16 {
	knows4, knows6 := c.v4.knowsStandby(), c.v6.knowsStandby()
	switch {
	case knows4 && !knows6:
		return c.v4.hold.standby
	case knows6 && !knows4:
		return c.v6.hold.standby
	}
	return max(c.v4.hold.standby, c.v6.hold.standby)
}

// knowsStandby reports whether the family has a standby, or had a standby in the previous selection.
func (f *family) knowsStandby() bool {
	return hasStandby(f.candidates, f.hold.standby) || hasStandby(f.prev.Candidates, f.prev.FailedOverTo)
}

// holdStrictly puts the hold at the standby priority, and bars the endpoints of all better priorities.
func (f *family) holdStrictly(standby uint16) {
	if standby == 0 || len(f.candidates) == 0 {
		f.hold.standby = 0
		return
	}
	f.hold.standby = standby
	// The priorities are counted first, because barred endpoints no longer count.
	priorities := f.prioritiesWith((*Candidate).EffectiveHealth)
	for i := range f.candidates {
		if m := &f.candidates[i]; f.hold.bars(m) {
			f.bar(i, findPriority(priorities, m.Priority))
		}
	}
}

// bar drops candidate i, and hides it from the later rules.
func (f *family) bar(i int, ownPriority priorityState) {
	m := &f.candidates[i]
	if !f.takenOut(i) {
		f.count.remove(m.EffectiveHealth())
		m.dropAsHeld()
	}
	if m.Cause == CauseAwaitsFailback && !ownPriority.enough {
		m.Cause = CausePriorityLost // A failback would not bring the endpoint back yet.
	}
	f.replaceOverride(i, barredOverride)
	delete(f.disputes.addresses, m.Address)
}

// hasOnlyStandbysOf reports whether the other family works, and has a better priority than this family may use. If only
// the standby has IPv6, for example, the name must have no IPv6 address while the main server serves.
func (f *family) hasOnlyStandbysOf(other *family) bool {
	ownBest, otherBest := f.bestUnbarred(), other.bestUnbarred()
	return otherBest != 0 && otherBest < ownBest && !other.isDead()
}

// bestUnbarred returns the best priority that is not barred, or 0 if there is none.
func (f *family) bestUnbarred() (best uint16) {
	for i := range f.candidates {
		if m := &f.candidates[i]; !f.hold.bars(m) {
			best = betterPriority(best, m.Priority)
		}
	}
	return best
}

// standBy drops all endpoints of the family, because the other family serves from a better priority.
func (f *family) standBy() Mode {
	for m := range f.kept {
		if m.Health == rota.Down {
			m.drop(StepEligible, CauseDown)
		} else {
			m.drop(StepPriority, CauseLowerPriority)
		}
	}
	return ModeNormal
}

// removedStandbys returns the endpoints that served before an edit removed the last standby. They stay until a failback,
// even if they were down, because the name would otherwise have no address.
func (f *family) removedStandbys() (removed []Candidate) {
	if len(f.candidates) == 0 {
		return nil
	}
	configured := indexOf(f.candidates)
	for _, old := range f.prev.Candidates {
		if old.Serves() && configured.Find(old.Address) == nil {
			removed = append(removed, asReplaced(old))
		}
	}
	return removed
}

// modeWithoutStandby returns the mode of a family whose endpoints are all barred. The empty answer counts as a panic
// only if all these endpoints are down.
func (f *family) modeWithoutStandby() Mode {
	if slices.ContainsFunc(f.candidates, func(m Candidate) bool { return m.Health != rota.Down }) {
		return ModeNormal
	}
	return ModeNone
}

// neededStrictHold returns the priority of a standby that gets clients in next, or 0 if no hold needs to begin.
//
// Suppose that a failback from a node without a leader arrives while the main server still counts as down. The standby
// keeps all clients, but no new hold begins, so the clients return as soon as the main server is up. An edit ends this
// exception, because the edit may have made the service strict, or added a new main server.
func neededStrictHold(prev, next *Selection, d Decision) uint16 {
	isConfigured := func(m *Candidate) bool { return m.Cause != CauseRemoved }
	mainPriority, _ := bestPriorityWhere(slices.Concat(next.V4.Candidates, next.V6.Candidates), isConfigured)
	_, worstNow := next.prioritiesInUse()
	bestBefore, _ := prev.prioritiesInUse()
	standbyServes := worstNow > mainPriority
	standbyHadAllClients := bestBefore >= worstNow
	if standbyServes && (!standbyHadAllClients || d.Edited) {
		return worstNow
	}
	return 0
}

// prioritiesInUse returns the best and the worst priority that take clients. Both are 0 if no endpoint takes clients.
func (s *Selection) prioritiesInUse() (best, worst uint16) {
	for _, t := range rota.AddressTypes {
		pick := s.Family(t)
		if pick.hasNoAnswerYet() {
			continue
		}
		for _, m := range pick.Candidates {
			if m.takesClients() {
				best = betterPriority(best, m.Priority)
				worst = max(worst, m.Priority)
			}
		}
	}
	return best, worst
}

// takesClients reports whether an endpoint is in the answer, may work, and is not about to leave.
func (m Candidate) takesClients() bool {
	return m.Serves() && m.EffectiveHealth() != rota.Down && m.Until.IsZero()
}
