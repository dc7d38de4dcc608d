package selection

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// The hold of an endpoint doubles each time that it fails again soon, and is halved for each longer time without a failure.
const (
	flapWindow    = 20 // times min_hold: a failure within this time after the last one doubles the hold
	maxFlaps      = 5
	maxGrownDelay = 10 * time.Minute // a longer min_hold does not grow
)

// countFlaps returns Candidate.Flaps after a new failure. One that was announced, or that happens during an override, does not add to it. Nor does one
// within min_hold: the vantages see one short outage at different times, so it can change the verdict twice.
func (f *family) countFlaps(m *Candidate, fell time.Time, planned bool) uint8 {
	if m.Fell.IsZero() || f.safety.MinHold <= 0 || fell.Before(m.Fell) {
		return 0
	}
	flaps := int64(m.Flaps) - int64(fell.Sub(m.Fell)/f.safety.MinHold/flapWindow)
	if !planned && fell.Sub(m.Fell) >= f.safety.MinHold {
		flaps++
	}
	return uint8(min(max(flaps, 0), maxFlaps))
}

// Hold returns from when and how long an endpoint that health took out stays out. A failure during the hold starts it again.
func (m *Candidate) Hold(minHold time.Duration) (from time.Time, length time.Duration) {
	if from, length = m.Left, minHold; m.Fell.After(from) {
		from = m.Fell
	}
	if minHold < maxGrownDelay {
		length = min(minHold<<min(m.Flaps, maxFlaps), maxGrownDelay)
	}
	return from, length
}

// isDelayed reports whether min_hold delays the return of an endpoint. If the clock went back since the endpoint was removed, it does not.
func (f *family) isDelayed(m *Candidate) bool {
	if m.Cause == CauseForcedUp || m.Left.IsZero() {
		return false
	}
	from, length := m.Hold(f.safety.MinHold)
	return !f.Now.Before(from) && f.Now.Before(from.Add(length))
}

func (f *family) dropAsDelayed(m *Candidate) {
	m.Step, m.Cause = StepEligible, CauseHeld
	from, length := m.Hold(f.safety.MinHold)
	f.lookAgainAt(from.Add(length))
}

// Withdrawals says when the verdicts on the required checks of an endpoint last changed their status. It is zero if no
// verdict has Verdict.Withdrawn.
type Withdrawals struct {
	Marked time.Time // among the verdicts with Verdict.Withdrawn
	Others time.Time
}

func (w Withdrawals) equal(o Withdrawals) bool {
	return w.Marked.Equal(o.Marked) && w.Others.Equal(o.Others)
}

// cover reports whether the failure that began at a time was withdrawn for each check that has changed since then.
func (w Withdrawals) cover(fell time.Time) bool { return w.Marked.After(fell) && w.Others.Before(fell) }

// A shared failure that was withdrawn does not lengthen any hold. It is counted when it begins, because its length is
// not known then. The next two functions correct that.

// uncountWithdrawn takes back the doubling of the hold when such a failure ends.
func uncountWithdrawn(m, old *Candidate, s *EndpointState) {
	recovers := old != nil && old.Health == rota.Down && m.Health != rota.Down
	if recovers && m.Flaps > 0 && s.Withdrawals.cover(m.Fell) {
		m.Flaps--
	}
}

// followsOnlyWithdrawn reports whether a new failure counts as the first, because the last failure was withdrawn and
// the hold has not grown before. m still has the last failure.
func followsOnlyWithdrawn(m *Candidate, s *EndpointState) bool {
	return m.Flaps == 0 && s.Withdrawals.cover(m.Fell)
}
