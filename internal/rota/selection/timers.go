package selection

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// isNowWithin reports whether the decision falls into a period. A period that begins in the future counts as over, so
// that a clock that was set back prolongs no wait.
func (d *Decision) isNowWithin(start time.Time, length time.Duration) bool {
	return !d.Now.Before(start) && d.Now.Before(start.Add(length))
}

// decideAgainAt asks for another decision at the time t, even if no event arrives.
func (f *family) decideAgainAt(t time.Time) { f.nextDecision = earliest(f.nextDecision, t) }

// earliest returns the earlier of two deadlines. The zero time means that there is no deadline.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// stillAwaitsProbes reports whether the checks need more time. If an endpoint began to work at start, the checks may
// take timeToPass to notice. Until then, stillAwaitsProbes also schedules a decision for the end of that time.
func (f *family) stillAwaitsProbes(start time.Time) bool {
	length := f.timeToPass()
	if !f.isNowWithin(start, length) {
		return false
	}
	f.decideAgainAt(start.Add(length))
	return true
}

// timeToPass returns how long the slowest required check may need to find a working endpoint up. That is one interval
// until the next probe, plus the time for the fast probes that confirm a change.
func (f *family) timeToPass() (longest time.Duration) {
	for check := range f.requiredChecks {
		retryTime := time.Duration(max(check.Fall, check.Rise)) * (check.Timeout + check.FastInterval)
		const probes = 3 // One success is enough, and two probes may be lost.
		retryTime = min(retryTime, probes*(check.Timeout+rota.DefaultTiming().FastInterval))
		longest = max(longest, check.Interval+retryTime)
	}
	return longest
}

// probeRound returns the time in which every required check probes its endpoint once.
func (f *family) probeRound() (longest time.Duration) {
	for check := range f.requiredChecks {
		longest = max(longest, check.Interval+check.Timeout)
	}
	return longest
}

// requiredChecks yields the checks that decide the health of the service's endpoints, in both families.
func (f *family) requiredChecks(yield func(*rota.Check) bool) {
	for i := range f.service.Endpoints {
		for _, use := range f.service.Endpoints[i].Checks {
			if !use.Observe && !yield(use.Check) {
				return
			}
		}
	}
}
