// Package patience tells a restart of a server from its death, and from a crash loop.
//
// Behind a resolver, moving a name cannot shorten a restart of a few seconds: the server is back before the caches
// expire. So a vantage forgives a failure, which means that it votes down only when the failure has lasted for Wait. But
// a server that fails again and again must lose its clients, so an Allowance limits how many failures are forgiven. With
// these numbers, forgiving costs clients at most 20 seconds in 15 minutes, which is about as much as one failover.
//
// Each target has an Allowance for its own probes, and each port has one for its refused connections: see ClosedPort.
// The prober and the simulation of `rota test` both use this package. All times are offsets from a moment that the
// caller chooses.
package patience

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A vantage forgives the first Forgiven failures within Window, if they end within Wait.
const (
	Forgiven = 4
	Window   = 15 * time.Minute
	Wait     = 5 * time.Second
)

// Allowance counts the recent failures of a target or a port. A failure is a run of failed probes that follows a
// success, however long it lasts. The zero value has no failures.
type Allowance struct {
	// Expiries says when the latest failures stop counting, which is Window after their beginning. The newest is first.
	Expiries [Forgiven + 1]time.Duration
}

func (a *Allowance) count(began time.Duration) {
	copy(a.Expiries[1:], a.Expiries[:])
	a.Expiries[0] = began + Window
}

// UsedUp reports whether the subject fails again and again: it has had more recent failures than are forgiven.
func (a Allowance) UsedUp(now time.Duration) bool { return a.Expiries[Forgiven] > now }

// Unused reports whether no failure counts any more.
func (a Allowance) Unused(now time.Duration) bool { return a.Expiries[0] <= now }

// Observe is Streak.Observe for a target that has this allowance. The probe has ended at now.
func (a *Allowance) Observe(was rota.Streak, o rota.Observation, t rota.Timing, now time.Duration) rota.Streak {
	mayBeRestart := looksLikeRestart(o)
	if mayBeRestart && lastPassed(was) {
		a.count(now - o.Took)
	}
	is := was.Observe(o, t)
	falls := was.Status == rota.Up && is.Status == rota.Down
	if _, waits := a.WaitsUntil(t, now); falls && mayBeRestart && waits {
		// The streak stays one failure short of Fall, so the probes go on at the fast interval.
		is.Status, is.Since, is.Failures = was.Status, was.Since, t.Fall-1
	}
	return is
}

// WaitsUntil returns when a target with this timing stops forgiving its latest failure, and whether that is after now.
func (a Allowance) WaitsUntil(t rota.Timing, now time.Duration) (end time.Duration, waits bool) {
	end = a.Expiries[0] - Window + OwnWait(t)
	return end, OwnWait(t) > 0 && now < end && !a.UsedUp(now)
}

// OwnWait returns how long a check waits for the end of a failure that its own probes have found.
//
// Whoever changes fall or fast_interval has said how long a failure may last, so such a check does not wait. No check
// waits longer than it would need to find a silent host down, because the manual promises that time for every failure.
func OwnWait(t rota.Timing) time.Duration {
	if usual := rota.DefaultTiming(); t.Fall != usual.Fall || t.FastInterval != usual.FastInterval {
		return 0
	}
	return min(Wait, t.DetectionTime()-t.Interval)
}

// Confirmation returns the usual time from the first probe that is refused, or gets a bad answer, to the vote for down.
func Confirmation(t rota.Timing) time.Duration {
	return max(OwnWait(t), time.Duration(t.Fall-1)*t.FastInterval)
}

// looksLikeRestart reports whether a probe was refused or got a bad answer. Silence is left out, because packet loss
// would use up the allowance. So is what an endpoint announces about itself.
func looksLikeRestart(o rota.Observation) bool {
	isSilence := o.Class.Unreachable() && o.Class != rota.ClassRefused
	isAnnounced := o.Sure || o.Class == rota.ClassSaid
	return o.Status == rota.Down && !isSilence && !isAnnounced
}

// lastPassed reports whether the last probe that had a result was a success.
func lastPassed(s rota.Streak) bool {
	return s.Successes > 0 || s.Status == rota.Up && s.Failures == 0
}
