package patience

import (
	"math"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// ClosedPort is the record of a port whose connections have all failed since the last success. It decides when these
// failures count for every check that uses the port. The zero value has no failures.
type ClosedPort struct {
	failures []FailedConnects // one for each value of waited
	begun    bool             // the allowance of the port knows when this failure began
	refusals int              // since then, of all targets together
	repeated bool             // the allowance is used up
	period   time.Duration    // from the beginning of the failure before; 0: not known
}

// FailedConnects counts the failures that are evidence for the same checks.
type FailedConnects struct {
	waited      time.Duration // the timeout that ran out, or rejected
	count       int
	began       time.Duration // when the earliest of them began
	first, last time.Duration // when they ended

	// The result of the last failure.
	Class  rota.Class
	Cause  rota.VoteCause
	Reason string
}

// Connect is a probe that could not connect.
type Connect struct {
	Result       rota.Observation
	Before       rota.Streak   // of its target
	Timeout      time.Duration // of its check
	Fall         int           // of its check
	Began, Ended time.Duration
}

const (
	// rejected stands for the timeout of a connection that the target or a router has refused. No longer timeout would
	// have helped.
	rejected time.Duration = math.MaxInt64
	never    time.Duration = math.MaxInt64
)

// Add records a failed connection, and counts the failure in the allowance of the port once Fall connections were refused.
//
// Only a target that has passed before can begin a failure. A vantage discards its records after a fault of its own, and
// a port that stays closed must not count again each time.
func (p *ClosedPort) Add(c Connect, a *Allowance) {
	isRefused := c.Result.Class == rota.ClassRefused
	if isRefused && !p.begun && lastPassed(c.Before) {
		p.begun = true
		p.period = c.Began - (a.Expiries[0] - Window)
		a.begin(c.Began)
	}
	if isRefused && p.begun {
		p.refusals++
		if p.refusals >= c.Fall {
			a.Confirm()
		}
	}
	p.repeated = a.UsedUp(c.Ended)

	waited := rejected
	if c.Result.Class == rota.ClassTimeout {
		waited = c.Timeout
	}
	i := slices.IndexFunc(p.failures, func(f FailedConnects) bool { return f.waited == waited })
	if i < 0 {
		i = len(p.failures)
		p.failures = append(p.failures, FailedConnects{waited: waited, began: c.Began, first: c.Ended})
	}
	f := &p.failures[i]
	f.count++
	f.began = min(f.began, c.Began)
	f.last = c.Ended
	f.Class = c.Result.Class
	f.Cause = c.Result.Cause
	f.Reason = c.Result.Reason
}

// Clone returns a record that changes independently.
func (p ClosedPort) Clone() ClosedPort {
	p.failures = slices.Clone(p.failures)
	return p
}

// Repeated reports whether the port fails again and again. Its failure then counts like one that each target has found
// by itself: there is no wait, and the hold grows.
func (p *ClosedPort) Repeated() bool { return p.repeated }

// ExpectedOpen returns how long a port that opens now will stay open, if it keeps failing at its last pace.
func (p *ClosedPort) ExpectedOpen(now time.Duration) time.Duration {
	return max(0, p.Began()+p.period-now)
}

// Began returns the start of the earliest failed connection.
func (p *ClosedPort) Began() time.Duration {
	began := never
	for i := range p.failures {
		began = min(began, p.failures[i].began)
	}
	return began
}

// wait returns how long connections must have failed before they count for other targets.
func (p *ClosedPort) wait() time.Duration {
	if p.repeated {
		return 0
	}
	return Wait
}

// ProofFor returns the latest failure if the record proves that a check with this timing is down, and otherwise nil.
//
// The failures must be as many, and must last as long, as those that the check would need by itself. Two timeouts count
// as one failure, because a lossy network also causes timeouts, and a mistake here moves all names of a server.
//
// The wait counts from the start of the first connection, so that a silent server is not noticed a timeout later. But
// the record does not know of a success while that connection waited. The check's own span therefore counts from its end.
func (p *ClosedPort) ProofFor(t rota.Timing) *FailedConnects {
	var latest *FailedConnects
	var rejections, timeouts int
	began, first := never, never
	for i := range p.failures {
		f := &p.failures[i]
		switch {
		case f.waited == rejected:
			rejections += f.count
		case f.waited >= t.Timeout:
			timeouts += f.count
		default: // this check would have waited longer
			continue
		}
		began, first = min(began, f.began), min(first, f.first)
		if latest == nil || f.last > latest.last {
			latest = f
		}
	}
	if rejections+timeouts/2 < t.Fall {
		return nil
	}
	ownSpan := time.Duration(t.Fall-1) * t.FastInterval
	if latest.last-began < p.wait() || latest.last-first < ownSpan {
		return nil
	}
	return latest
}

// DecisiveStart returns when a connection must start to fail just after the wait, if it fails like the last one.
func (p *ClosedPort) DecisiveStart() time.Duration {
	latest := &p.failures[0]
	for i := range p.failures {
		if f := &p.failures[i]; f.last > latest.last {
			latest = f
		}
	}
	if latest.waited == rejected {
		return p.Began() + p.wait()
	}
	return p.Began() + p.wait() - latest.waited
}
