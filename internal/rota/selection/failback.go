package selection

import (
	"math"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// followFailover keeps the hold with its endpoints if an edit has given them another priority. It ends if no priority is better than theirs.
func (f *family) followFailover() {
	if f.failedOverTo == 0 {
		return
	}
	var best, held []uint16
	for i := range f.candidates {
		m := &f.candidates[i]
		if old := f.before.FindAt(i, m.Address); old != nil && old.Priority == f.failedOverTo {
			held = append(held, m.Priority)
		}
		best = append(best, m.Priority)
	}
	if len(held) > 0 {
		f.failedOverTo = slices.Min(held)
	}
	if len(best) == 0 || slices.Min(best) >= f.failedOverTo {
		f.failedOverTo = 0
	}
}

// isHeld reports whether a priority waits for a person, and so serves only if no other can.
func (f *family) isHeld(priority uint16) bool {
	return priority < f.failedOverTo && f.rules.lastingHolds
}

// isAvoided is isHeld, also for the ranks of endpoints that wait for the failback of another place.
func (f *family) isAvoided(priority uint16) bool {
	return f.isHeld(priority) || f.lastRank != 0 && priority >= f.lastRank && f.rules.lastingHolds
}

// chooseWithHold is choosePriority, but prefers each priority from failedOverTo on to the better ones. If only held priorities can serve, clients stay
// where they are, or go to the worst one: the old main site comes last.
func (f *family) chooseWithHold(failedOverTo uint16, first []priorityState, others ...[]priorityState) (priorityChoice, bool) {
	c, found := choosePriority(failedOverTo, first, others...)
	if c.priority < failedOverTo && f.rules.lastingHolds {
		from, _ := slices.BinarySearchFunc(first, priorityState{priority: failedOverTo}, comparePriorities)
		if standby, ok := choosePriority(0, first[from:], others...); ok {
			c.priority = standby.priority
		} else {
			held := slices.Clone(first[:from])
			slices.Reverse(held)
			standby, _ = choosePriority(f.lastServingPriority(), held, others...)
			c.priority = standby.priority
		}
	}
	return c, found
}

// lastServingPriority returns the worst priority of the last answer, or 0 if that was not a normal one.
func (f *family) lastServingPriority() (worst uint16) {
	for i := range f.candidates {
		if old := f.before.FindAt(i, f.candidates[i].Address); old != nil && old.Serves() && f.prev.Mode == ModeNormal {
			worst = max(worst, f.candidates[i].Priority)
		}
	}
	return worst
}

// keepDrainedStandby ignores the drains of a standby that is up, if its clients would otherwise go to a held priority.
func (f *family) keepDrainedStandby() {
	if c, ok := f.chooseWithHold(f.failedOverTo, f.priorities); !ok || !f.isAvoided(c.priority) {
		return
	}
	for _, x := range f.priorities {
		up := f.up
		for i := range f.candidates {
			if m := &f.candidates[i]; m.Priority == x.priority && !f.isAvoided(m.Priority) && f.servesAsLast(i) {
				s := *f.endpoints[i]
				s.Override, s.ServesAsLast = nil, false
				f.endpoints[i], m.Step, f.up = &s, StepKept, f.up+1
			}
		}
		if f.up > up {
			f.assessPriorities()
			return
		}
	}
}

// dropHeldInPanic keeps held endpoints out of a panic while a standby is up.
func (f *family) dropHeldInPanic() {
	isUp := func(m Candidate) bool {
		return m.Serves() && m.EffectiveHealth() == rota.Up && !f.isAvoided(m.Priority)
	}
	if f.mode != ModeKeep && f.mode != ModeNormal || f.priorityKnown || !slices.ContainsFunc(f.candidates, isUp) {
		return
	}
	f.eachKept(func(m *Candidate) {
		if f.isAvoided(m.Priority) && m.Health == rota.Up {
			m.Step, m.Cause = StepPriority, CauseAwaitsFailback
		}
	})
}

// standbyFell returns when the priority of the hold has failed. It returns false if it has not, or if a drain may be the reason why it does not serve.
func (f *family) standbyFell() (last time.Time, failed bool) {
	for i := range f.candidates {
		switch m := &f.candidates[i]; {
		case m.Priority != f.failedOverTo:
		case f.takenOut(i) || m.Health == rota.Draining:
			return last, false
		case m.EffectiveHealth() == rota.Down && !m.New:
			if failed = true; m.Fell.After(last) {
				last = m.Fell
			}
		}
	}
	return last, failed
}

// holdStays reports whether the hold stays where it is although another priority serves. It follows the clients only if the standby has failed, and
// the held priority has passed a round of probes since: when rota loses or regains its own network, the order of the verdicts is chance.
func (f *family) holdStays(serving uint16) bool {
	if !slices.ContainsFunc(f.candidates, func(m Candidate) bool { return m.Priority == f.failedOverTo }) {
		return false
	}
	fell, failed := f.standbyFell()
	switch {
	case !failed || !f.isHeld(serving):
		return !failed
	case f.Local: // this node may only be cut off from the standby
		return true
	case f.prev.Mode != ModeNormal:
		fell = f.Now
	case f.prev.Since.After(fell):
		fell = f.prev.Since
	}
	end := fell.Add(grace(f.all, f.Format))
	if f.holdEnded = f.Now.Before(fell) || !f.Now.Before(end); !f.holdEnded { // if the clock went back, do not wait longer
		f.lookAgainAt(end)
	}
	return !f.holdEnded
}

// endHoldOnReturn ends the hold if a standby returns while holdStays still waits. The held priority has taken its clients and has not failed since, so
// it has the newest data, and a second move would lose them.
func (f *family) endHoldOnReturn() {
	if !f.hasYieldingHold() || f.failedOverTo == 0 || f.Local {
		return
	}
	hadSameHold := f.prev.Mode == ModeNormal && f.failedOverTo == f.prev.FailedOverTo
	if !hadSameHold {
		return
	}
	var serving uint16
	lostClients, since := false, f.Now.Add(-grace(f.all, f.Format))
	for _, m := range f.prev.Candidates {
		switch {
		case m.Serves():
			serving = max(serving, m.Priority)
		case m.Priority != f.failedOverTo:
		case m.Cause.Origin() == ByPerson || m.Health == rota.Draining:
			return
		case m.Cause == CauseDown && m.Left.After(since):
			lostClients = true
		}
	}
	if c, _ := f.chooseWithHold(f.failedOverTo, f.priorities); lostClients && f.isHeld(serving) && !f.isHeld(c.priority) && findPriority(f.priorities, serving).enough {
		f.moveHold(serving)
		f.holdEnded = true
	}
}

// moveHold lets the hold follow the clients to a priority.
func (f *family) moveHold(serving uint16) {
	if f.failedOverTo = serving; serving == f.priorities[0].priority {
		f.failedOverTo = 0
	}
}

// hasYieldingHold reports whether the family has FailbackManual, whose hold follows health. For the other hold, see strict.go.
func (f *family) hasYieldingHold() bool {
	return f.policy.Failback.TakesPerson() && !f.policy.Failback.IsStrict()
}

// noteFailover notes, with FailbackManual, that health has just moved the family to another priority. A first start or a drain does not count.
func (f *family) noteFailover() {
	serving := f.choice.priority
	switch {
	case !f.hasYieldingHold() || serving == f.failedOverTo:
		return
	case f.failedOverTo == 0 || !f.rules.lastingHolds:
		f.failedOverTo = 0
	case f.holdStays(serving):
		if f.isHeld(serving) {
			return
		}
	default:
		f.moveHold(serving)
	}
	f.holdIfFailed(serving)
}

// noteFailoverInPanic is noteFailover for a panic that has moved all clients to a standby that works, such as a drained one.
func (f *family) noteFailoverInPanic() {
	if !f.hasYieldingHold() || f.priorityKnown || !f.rules.lastingHolds {
		return
	}
	serving, works := uint16(math.MaxUint16), false
	f.eachKept(func(m *Candidate) { serving, works = min(serving, m.Priority), works || m.Health == rota.Up })
	if works && serving > f.failedOverTo {
		f.holdIfFailed(serving)
	}
}

// holdIfFailed moves the hold to the priority that serves, if an endpoint of a better one has just lost its clients by a failure.
func (f *family) holdIfFailed(serving uint16) {
	for i := range f.candidates {
		m := &f.candidates[i]
		failed := !f.takenOut(i) && !f.endpoints[i].Endpoint.Conditions.Draining && !m.New && (m.EffectiveHealth() == rota.Down || m.EffectiveHealth() == rota.Draining)
		failed = failed || m.Cause == CauseDisputed
		old := f.before.FindAt(i, m.Address)
		served := old != nil && (old.Serves() && f.prev.Mode != ModeWarmup || f.prev.Mode == ModeFallback || f.prev.Mode == ModeNone) // or none did
		if m.Priority < serving && (failed && served || f.failedByMoving(i)) {
			f.failedOverTo = serving
		}
	}
}

// staysBehind reports whether a hold keeps the family at a worse priority than a choice for both. It does unless the standby of the other family has failed.
func (f *family) staysBehind(c priorityChoice, other *family) bool {
	if !f.rules.lastingHolds {
		return f.failedOverTo > c.priority && findPriority(f.priorities, f.failedOverTo).enough && other.lacksStandby(f.failedOverTo)
	}
	isStandby := func(x priorityState) bool { return !f.isAvoided(x.priority) }
	canServe := func(x priorityState) bool { return isStandby(x) && x.enough }
	return f.isAvoided(c.priority) && slices.ContainsFunc(f.priorities, canServe) &&
		(slices.ContainsFunc(other.priorities, canServe) || !slices.ContainsFunc(other.priorities, isStandby))
}

func (f *family) lacksStandby(priority uint16) bool {
	return !slices.ContainsFunc(f.candidates, func(m Candidate) bool { return m.Priority >= priority })
}

// shareHold keeps failed endpoints out of the result p of this family while the other family stays at a standby, although this one has none.
// Otherwise clients would return to the main site over one family without a person.
func (f *family) shareHold(p, other *FamilyPick) {
	hold := other.FailedOverTo
	if hold == 0 || f.Failback || p.hasNoAnswerYet() || len(f.replaced) > 0 || !f.lacksStandby(hold) {
		return
	}
	lasting := f.rules.lastingHolds
	works := other.Mode == ModeNormal || lasting && slices.ContainsFunc(other.Candidates, func(m Candidate) bool { return m.Priority >= hold && m.Health == rota.Up })
	standbyServes := works && slices.ContainsFunc(other.Candidates, func(m Candidate) bool { return m.Serves() && (m.Priority == hold || lasting && m.Priority > hold) })
	fails := p.Mode.Panic() && f.down > 0
	switch {
	case !f.wasHeld && !(fails && standbyServes):
	case standbyServes && !f.keepsFamilies && !(f.Local && fails && f.prev.serves()): // a node that decides alone may have lost the network of this family
		p.FailedOverTo = hold
		f.withhold(p)
	case lasting:
		p.FailedOverTo = hold
	}
}

func (p *FamilyPick) serves() bool { return slices.ContainsFunc(p.Candidates, Candidate.Serves) }

// withhold takes all endpoints out of the result p of this family until a failback.
func (f *family) withhold(p *FamilyPick) {
	p.Candidates = p.Candidates[:len(f.endpoints)] // replaced addresses are candidates only while they serve
	for i := range p.Candidates {
		m := &p.Candidates[i]
		switch m.Step, m.Share, m.Back = StepEligible, 0, (time.Time{}); {
		case f.takenOut(i):
		case m.EffectiveHealth() == rota.Up:
			m.Step, m.Cause = StepPriority, CauseAwaitsFailback
		case m.EffectiveHealth() == rota.Down:
			m.Cause = CauseDown
		case m.EffectiveHealth() == rota.Draining:
			m.Cause = CauseAnnounced
		default:
			m.Cause = CauseWaiting
		}
	}
	if p.Mode, p.Since = ModeNone, f.Now; p.has(CauseAwaitsFailback) {
		p.Mode = ModeNormal // it is no panic
	}
	if p.Mode == f.prev.Mode {
		p.Since = f.prev.Since
	}
}

// FailedOverTo returns the priority at which the service stays until EventFailback, or 0.
func (s *Selection) FailedOverTo() uint16 { return max(s.V4.FailedOverTo, s.V6.FailedOverTo) }

// AwaitsFailback reports whether a better priority would serve at once after EventFailback.
func (s *Selection) AwaitsFailback() bool {
	for p := range s.CountPlaces() {
		if s.OfPlace(p).AwaitsFailback() {
			return true
		}
	}
	return s.V4.has(CauseAwaitsFailback) || s.V6.has(CauseAwaitsFailback)
}

// has reports whether an endpoint has this cause.
func (p *FamilyPick) has(c Cause) bool {
	return slices.ContainsFunc(p.Candidates, func(m Candidate) bool { return m.Cause == c })
}
