package selection

import (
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

// noteFailover notes, with FailbackManual, that health has just moved the family to a worse priority. A first start or a drain does not count. If another
// priority serves for any reason, the earlier failover is over.
func (f *family) noteFailover() {
	serving := f.choice.priority
	if f.policy.Failback != rota.FailbackManual || serving == f.failedOverTo {
		return
	}
	f.failedOverTo = 0
	for i := range f.candidates {
		m := &f.candidates[i]
		failed := !f.takenOut(i) && !f.endpoints[i].Endpoint.Conditions.Draining && !m.New && (m.EffectiveHealth() == rota.Down || m.EffectiveHealth() == rota.Draining)
		old := f.before.FindAt(i, m.Address)
		served := old != nil && (old.Serves() && f.prev.Mode != ModeWarmup || f.prev.Mode == ModeFallback || f.prev.Mode == ModeNone) // or none did
		if failed && served && m.Priority < serving {
			f.failedOverTo = serving
		}
	}
}

// staysBehind reports whether a hold keeps the family at a worse priority than a choice for both, at which the other family has no standby.
func (f *family) staysBehind(c priorityChoice, other *family) bool {
	return f.failedOverTo > c.priority && findPriority(f.priorities, f.failedOverTo).enough && other.lacksStandby(f.failedOverTo)
}

func (f *family) lacksStandby(priority uint16) bool {
	return !slices.ContainsFunc(f.candidates, func(m Candidate) bool { return m.Priority >= priority })
}

// shareHold keeps failed endpoints out of the result p of this family while the other family stays at a standby, although this one has none.
// Otherwise clients would return to the main site over one family without a person.
func (f *family) shareHold(p, other *FamilyPick) {
	hold := other.FailedOverTo
	servesAtHold := func(m Candidate) bool { return m.Serves() && m.Priority == hold }
	if hold == 0 || f.Failback || p.hasNoAnswerYet() || len(f.replaced) > 0 || !f.lacksStandby(hold) || other.Mode != ModeNormal || !slices.ContainsFunc(other.Candidates, servesAtHold) {
		return
	}
	// A node that decides alone takes no family out of the answer.
	if fails := !f.Local && p.Mode.Panic() && f.down > 0; !fails && f.prev.FailedOverTo == 0 {
		return
	}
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
	if p.FailedOverTo, p.Mode, p.Since = hold, ModeNone, f.Now; p.has(CauseAwaitsFailback) {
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
