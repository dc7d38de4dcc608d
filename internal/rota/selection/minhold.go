package selection

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// min_hold delays the return of an endpoint that has failed. The delay doubles each time that the endpoint fails again
// soon, and shrinks again while the endpoint works.
const (
	flapWindow    = 20               // The delay is halved for each period of 20 times min_hold without a failure.
	maxFlaps      = 5                // The delay doubles at most five times.
	maxGrownDelay = 10 * time.Minute // The delay does not grow beyond this time.
)

// Delay returns the start and the length of the delay that min_hold puts on a failed endpoint. Another failure during
// the delay restarts the delay.
func (m *Candidate) Delay(minHold time.Duration) (from time.Time, length time.Duration) {
	from = rota.Later(m.Left, m.Fell)
	if minHold >= maxGrownDelay {
		return from, minHold
	}
	doublings := min(m.Flaps, maxFlaps)
	return from, min(minHold<<doublings, maxGrownDelay)
}

// isDelayed reports whether min_hold still delays the return of a candidate.
func (f *family) isDelayed(m *Candidate) bool {
	if m.Cause == CauseForcedUp || m.Left.IsZero() {
		return false
	}
	return f.isNowWithin(m.Delay(f.safety.MinHold))
}

// dropAsDelayed drops a candidate until its delay is over.
func (f *family) dropAsDelayed(m *Candidate) {
	m.drop(StepEligible, CauseDelayed)
	from, length := m.Delay(f.safety.MinHold)
	f.decideAgainAt(from.Add(length))
}

// inheritDelay continues the delay from the previous selection. A failback ends the delay of an endpoint that is up.
func (f *family) inheritDelay(m, old *Candidate) {
	endedByPerson := f.Failback && m.Health == rota.Up
	if old != nil && !endedByPerson {
		m.Left = old.Left
	}
}

// noteRemovals starts the delay of each candidate that has just left the answer, and ends the delay of those that serve.
func (f *family) noteRemovals() {
	for i := range f.candidates {
		m := &f.candidates[i]
		if m.Serves() {
			m.Left = time.Time{}
			continue
		}
		// A pod that shuts down in an orderly way has not failed, so it gets no delay.
		isPlanned := m.Cause == CauseAnnounced && f.endpoints[i].Endpoint.Conditions.Draining
		if old := f.previous(i); old != nil && !isPlanned {
			f.startDelay(m, old)
		}
	}
}

// startDelay starts the delay of a dropped candidate, if a new failure is the reason why it was dropped. Setting m.Left
// is what starts the delay.
func (f *family) startDelay(m, old *Candidate) {
	isUnhealthy := m.Cause == CauseDown || m.Cause == CauseAnnounced
	switch {
	case m.Cause == CauseDisputed && old.Serves():
		// A disputed endpoint is still up, so noteFailure has not recorded this failure.
		const isPlanned = false
		m.Flaps = f.countFlaps(m, f.Now, isPlanned)
		m.Left, m.Fell = f.Now, f.Now
	case isUnhealthy && old.Serves() && f.prev.Mode != ModeWarmup:
		m.Left = f.Now
		f.shortenDelayAfterPanic(m)
	case m.Cause == CauseDown && old.Cause == CausePriorityLost:
		// The endpoint left the answer with the rest of its priority, just before its own failure was noticed.
		m.Left = m.Fell
	}
}

// shortenDelayAfterPanic corrects the delay of a dead endpoint that a panic has kept in the answer until now.
func (f *family) shortenDelayAfterPanic(m *Candidate) {
	if !f.prev.Mode.Panic() || m.Health != rota.Down || m.Fell.IsZero() {
		return
	}
	anyWasUp := !f.prev.noneWasUp
	if anyWasUp {
		m.Left = m.Fell // The time of the panic counts as part of the delay.
		return
	}
	// All endpoints were down, so the check may have been at fault, and the endpoint gets no delay.
	m.Left = time.Time{}
	if !f.isLostWithGroup(m) {
		// If the panic returns soon, this recent time of failure puts the endpoint into the last good answer again.
		m.Fell = f.Now
	}
}

// isLostWithGroup reports whether a candidate is unreachable, and the clients have left its whole site or priority.
func (f *family) isLostWithGroup(m *Candidate) bool {
	otherPriorityServes := f.plan.priorityKnown && m.Priority != f.plan.choice.priority
	return m.Unreachable && (m.SiteLost || otherPriorityServes)
}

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
