package selection

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// noteFailure keeps the facts about a candidate's last failure up to date. old is the candidate in the previous
// selection, or nil.
func (f *family) noteFailure(m, old *Candidate, s *EndpointState) {
	m.inheritFailure(old)
	wasDown := old != nil && old.Health == rota.Down
	isDown := m.Health == rota.Down
	switch {
	case isDown && !wasDown:
		f.noteNewFailure(m, old, s)
	case wasDown && !isDown:
		m.forgiveWithdrawnFailure(s)
	}
	// m.Health may be inherited. Only a current verdict can tell whether the endpoint is unreachable.
	if s.Health == rota.Down {
		m.Unreachable = s.Unreachable
	}
}

// inheritFailure copies the facts about the last failure. The time before an endpoint was first up is not a failure.
func (m *Candidate) inheritFailure(old *Candidate) {
	if old == nil {
		return
	}
	isUpForFirstTime := old.New && !m.New
	if !isUpForFirstTime {
		m.Fell, m.Flaps, m.Unreachable = old.Fell, old.Flaps, old.Unreachable
	}
}

// noteNewFailure records when the candidate failed, and how often it has failed recently.
func (f *family) noteNewFailure(m, old *Candidate, s *EndpointState) {
	fell := f.Now
	if since := s.healthSince(); !since.IsZero() && since.Before(fell) {
		fell = since // The endpoint may have failed during a freeze.
	}
	wasDraining := old != nil && old.Health == rota.Draining
	isPlanned := s.Override != nil || wasDraining
	// m.Fell is still the time of the previous failure. If that failure was the only recent one, and the leader has
	// withdrawn it, the new failure is not a flap.
	isFirstRealFailure := m.Flaps == 0 && s.Withdrawals.cover(m.Fell)
	if !isFirstRealFailure {
		m.Flaps = f.countFlaps(m, fell, isPlanned)
	}
	m.Fell = fell
}

// healthSince returns Since without its time zone and its monotonic clock, which differ between nodes.
func (s *EndpointState) healthSince() time.Time { return s.Since.Round(0).UTC() }

// countFlaps returns how often the delay is doubled after a new failure at the time fell. A planned failure adds no
// doubling. Neither does a second failure within min_hold, because one short outage can change the verdict twice.
func (f *family) countFlaps(m *Candidate, fell time.Time, planned bool) uint8 {
	minHold := f.safety.MinHold
	if m.Fell.IsZero() || minHold <= 0 || fell.Before(m.Fell) {
		return 0
	}
	sinceLastFailure := fell.Sub(m.Fell)
	// Each period of flapWindow times min_hold since the last failure takes back one doubling.
	halvings := int64(sinceLastFailure / minHold / flapWindow)
	flaps := int64(m.Flaps) - halvings
	if !planned && sinceLastFailure >= minHold {
		flaps++
	}
	return uint8(min(max(flaps, 0), maxFlaps))
}

// Withdrawals tells whether the last failure of an endpoint was withdrawn. The leader withdraws a short failure that it
// had only inferred from other checks of the same port. The value is zero if no verdict has Verdict.Withdrawn.
type Withdrawals struct {
	Marked time.Time // This is the last change of a verdict that has Verdict.Withdrawn.
	Others time.Time // This is the last change of any other verdict on a required check.
}

func (w Withdrawals) equal(o Withdrawals) bool {
	return w.Marked.Equal(o.Marked) && w.Others.Equal(o.Others)
}

// cover reports whether the failure at the time fell was withdrawn for all checks that it affected. That is the case if
// a withdrawal came after the failure, and no other verdict has changed since the failure.
func (w Withdrawals) cover(fell time.Time) bool { return w.Marked.After(fell) && w.Others.Before(fell) }

// forgiveWithdrawnFailure takes back the doubling of the delay if the failure that has just ended was withdrawn.
func (m *Candidate) forgiveWithdrawnFailure(s *EndpointState) {
	if m.Flaps > 0 && s.Withdrawals.cover(m.Fell) {
		m.Flaps--
	}
}
