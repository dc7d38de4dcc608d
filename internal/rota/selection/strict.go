package selection

import (
	"cmp"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// With FailbackStrict, the endpoints that a hold keeps out are barred. The steps treat them like endpoints in maintenance,
// so no panic, drain or failure of the standby can bring them back. The hold is FailedOverTo, as with FailbackManual, but
// both families always share it: a database that gets writes by IPv4 at one server and by IPv6 at another loses data.

// barredOverride stands for the hold in the state of a barred endpoint.
var barredOverride = &rota.Override{Action: rota.ActionMaintenance}

// isBarred reports whether a strict hold keeps a candidate out of the answer.
func (f *family) isBarred(m *Candidate) bool {
	return f.policy.Failback.IsStrict() && m.Priority < f.failedOverTo
}

// bars is family.isBarred for the result of a selection.
func (p *FamilyPick) bars(m *Candidate, policy rota.Policy) bool {
	return policy.Failback.IsStrict() && m.Priority < p.FailedOverTo
}

// allBarred reports whether the family has no endpoint besides the barred ones.
func (f *family) allBarred() bool {
	return f.policy.Failback.IsStrict() && f.failedOverTo != 0 && f.lacksStandby(f.failedOverTo)
}

// prepareStrict applies the hold to both families. begins is Decision.strictHold.
func prepareStrict(f4, f6 *family, begins uint16) {
	hold := max(commonStrictHold(f4, f6), begins)
	f4.holdStrictly(hold)
	f6.holdStrictly(hold)
	f4.standsBy, f6.standsBy = f4.hasOnlyStandbysOf(f6), f6.hasOnlyStandbysOf(f4)
	standbyIsGone := hold != 0 && f4.lacksStandby(hold) && f6.lacksStandby(hold)
	f4.standbyIsGone, f6.standbyIsGone = standbyIsGone, standbyIsGone
}

// hasOnlyStandbysOf reports whether the other family works, and has a better priority than any that this family may use.
// If only the standby has IPv6, for example, the name must have no IPv6 address while the main server serves.
func (f *family) hasOnlyStandbysOf(other *family) bool {
	own, others := f.bestUnbarred(), other.bestUnbarred()
	return own != 0 && others != 0 && others < own && !other.isDead()
}

// bestUnbarred returns the best priority that is not barred, or 0.
func (f *family) bestUnbarred() (best uint16) {
	for i := range f.candidates {
		if m := &f.candidates[i]; !f.isBarred(m) {
			best = min(cmp.Or(best, m.Priority), m.Priority)
		}
	}
	return best
}

// standBy drops all endpoints of a family for which hasOnlyStandbysOf is true.
func (f *family) standBy() Mode {
	f.eachKept(func(m *Candidate) {
		m.Step, m.Cause = StepPriority, CauseLowerPriority
		if m.Health == rota.Down {
			m.Step, m.Cause = StepEligible, CauseDown
		}
	})
	return ModeNormal
}

// removedStandbys returns the endpoints that served before an edit removed the last standby. They stay until a failback,
// even if they were down, because the name would otherwise have no address.
func (f *family) removedStandbys() (out []Candidate) {
	configured := (&FamilyPick{Candidates: f.candidates}).Index()
	for _, m := range f.prev.Candidates {
		if m.Serves() && configured.Find(m.Address) == nil && len(f.candidates) > 0 {
			out = append(out, asReplaced(m))
		}
	}
	return out
}

// commonStrictHold returns the hold of both families. A family without a standby only follows the other family, because it
// cannot notice that an edit has given the standby another priority.
func commonStrictHold(f4, f6 *family) uint16 {
	switch follows4, follows6 := f4.onlyFollowsHold(), f6.onlyFollowsHold(); {
	case follows4 && !follows6:
		return f6.failedOverTo
	case follows6 && !follows4:
		return f4.failedOverTo
	}
	return max(f4.failedOverTo, f6.failedOverTo)
}

// onlyFollowsHold reports whether the family has no standby, and had none in the last selection.
func (f *family) onlyFollowsHold() bool {
	wasStandby := func(m Candidate) bool { return m.Priority >= f.prev.FailedOverTo }
	return f.lacksStandby(f.failedOverTo) && !slices.ContainsFunc(f.prev.Candidates, wasStandby)
}

// holdStrictly bars the endpoints whose priority is better than hold.
func (f *family) holdStrictly(hold uint16) {
	if hold == 0 || len(f.candidates) == 0 {
		f.failedOverTo = 0
		return
	}
	f.failedOverTo = hold
	health := (*Candidate).EffectiveHealth
	priorities := f.countPriorities(nil, health, f.lostSites(health))
	for i := range f.candidates {
		if m := &f.candidates[i]; f.isBarred(m) {
			f.bar(i, findPriority(priorities, m.Priority).enough)
		}
	}
}

// bar drops the candidate at a position. canServe says that enough endpoints of its priority are up.
func (f *family) bar(i int, canServe bool) {
	m := &f.candidates[i]
	switch health := m.EffectiveHealth(); {
	case f.takenOut(i):
	case health == rota.Draining:
		f.draining--
	case health == rota.Down:
		f.down--
		m.Step, m.Cause = StepEligible, CauseDown
	case health == rota.Unknown:
		f.unknown--
		m.Step, m.Cause = StepEligible, CauseWaiting
	case canServe:
		f.up--
		m.Step, m.Cause = StepPriority, CauseAwaitsFailback
	default:
		f.up--
		m.Step, m.Cause = StepPriority, CausePriorityLost
	}
	barred := *f.endpoints[i]
	barred.Override, barred.ServesAsLast = barredOverride, false
	f.endpoints[i] = &barred
	delete(f.disputed, m.Address)
}

// modeWithoutStandby returns the mode of a family whose endpoints are all barred. It is a panic only if none of them works.
func (f *family) modeWithoutStandby() Mode {
	if slices.ContainsFunc(f.candidates, func(m Candidate) bool { return m.Health != rota.Down }) {
		return ModeNormal
	}
	return ModeNone
}

// neededStrictHold returns the priority of a standby that gets clients in next, or 0 if there is none.
//
// A standby that already had all clients begins no hold. That is the case after a failback that was given while the main
// server was still down, and the clients then return as soon as that server is up. An edit ends this exception, because it
// may have made the service strict or added a new main server.
func neededStrictHold(prev, next *Selection, d Decision) uint16 {
	best := uint16(math.MaxUint16)
	for _, m := range slices.Concat(next.V4.Candidates, next.V6.Candidates) {
		if m.Cause != CauseRemoved {
			best = min(best, m.Priority)
		}
	}
	_, worstNow := next.prioritiesInUse()
	bestBefore, _ := prev.prioritiesInUse()
	hadAllClients := !d.Edited && bestBefore >= worstNow
	if worstNow <= best || hadAllClients {
		return 0
	}
	return worstNow
}

// prioritiesInUse returns the best and the worst priority that take clients. Both are 0 if there is none.
func (s *Selection) prioritiesInUse() (best, worst uint16) {
	for _, t := range rota.AddressTypes {
		p := s.Family(t)
		for _, m := range p.Candidates {
			if m.takesClients() && !p.hasNoAnswerYet() {
				best, worst = min(cmp.Or(best, m.Priority), m.Priority), max(worst, m.Priority)
			}
		}
	}
	return best, worst
}

// takesClients reports whether an endpoint is in the answer, may work, and is not about to leave.
func (m Candidate) takesClients() bool {
	return m.Serves() && m.EffectiveHealth() != rota.Down && m.Until.IsZero()
}
