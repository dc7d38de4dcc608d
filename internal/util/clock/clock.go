package clock

import (
	"sync"
	"time"
)

// How this clock follows the wall clock.
const (
	// maxCorrection is the largest difference to the wall clock that is corrected. A larger difference is probably an
	// error of the wall clock.
	maxCorrection = 5 * time.Minute
	// slewRatio is how long a correction takes: a difference of one second is corrected within 20 seconds. The
	// intervals between probes vary by the same 5 % anyway.
	slewRatio = 20
	// minStep is the smallest change that counts as a step of the wall clock.
	minStep = time.Second
	// firstValidYear is the first year that a correct wall clock can show. Machines without a battery start in 1970 or
	// at the date of their firmware. There this clock follows the first step forward of the wall clock at once.
	firstValidYear = 2025
)

// Clock is a clock without steps. Its methods may be called from any goroutine.
type Clock struct {
	// Immutable.
	base          time.Time                         // start time, with wall clock and monotonic clock
	read          func() (time.Time, time.Duration) // returns the wall clock without monotonic reading, and the time since base
	suspendedTime func() time.Duration              // returns how long the machine has been suspended since it booted

	mu            sync.Mutex    // guards what follows; held while the time is read, so that Now never goes back
	unset         bool          // the wall clock has not shown a valid time yet
	lastSuspended time.Duration // at the last FollowWallClock
	ahead         time.Duration // wall clock minus (base + time since base), at the last FollowWallClock

	// This clock is at base + time since base + offset. Between from and until a twentieth of the passed time is added,
	// or subtracted if slowingDown.
	offset      time.Duration
	from, until time.Duration
	slowingDown bool
}

// New returns a clock that starts with the present time.
func New() *Clock {
	base := time.Now()
	return newClock(base, func() (time.Time, time.Duration) {
		now := time.Now()
		return now.Round(0), now.Sub(base)
	}, suspendedTime)
}

func newClock(base time.Time, read func() (time.Time, time.Duration), slept func() time.Duration) *Clock {
	return &Clock{base: base, read: read, suspendedTime: slept, unset: base.Year() < firstValidYear, lastSuspended: slept()}
}

// Now returns the time of this clock. The difference between two results does not depend on the wall clock.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, since := c.read()
	return c.base.Add(since + c.offsetAt(since))
}

// offsetAt returns the difference between this clock and base + time since base.
func (c *Clock) offsetAt(since time.Duration) time.Duration {
	d := max(min(since, c.until)-c.from, 0) / slewRatio
	if c.slowingDown {
		d = -d
	}
	return c.offset + d
}

// WallClock is how the wall clock differs from this clock, and what happened since the last call of FollowWallClock.
type WallClock struct {
	Step      time.Duration // how far the wall clock was set forward, or back if negative; 0: it was not set
	Suspended time.Duration // how long the machine was suspended; this clock has advanced by that time
	Ahead     time.Duration // wall clock minus this clock
	Ignored   bool          // the difference is larger than maxCorrection and is not corrected
}

// FollowWallClock compares this clock with the wall clock and starts to correct the difference. Call it about once a
// second.
func (c *Clock) FollowWallClock() WallClock {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, since := c.read()
	suspended := c.suspendedTime()
	var out WallClock
	if d := suspended - c.lastSuspended; d >= minStep {
		out.Suspended = d
	}
	ahead := wall.Sub(c.base.Round(0).Add(since))
	if d := ahead - c.ahead - out.Suspended; d >= minStep || d <= -minStep {
		out.Step = d
	}
	c.offset, c.from, c.until = c.offsetAt(since)+out.Suspended, since, since
	if c.unset && out.Step > 0 {
		c.unset = false
		c.offset += out.Step
	}
	c.ahead, c.lastSuspended = ahead, suspended
	out.Ahead = ahead - c.offset
	if out.Ignored = out.Ahead > maxCorrection || out.Ahead < -maxCorrection; !out.Ignored {
		c.slowingDown = out.Ahead < 0
		c.until += max(out.Ahead, -out.Ahead) * slewRatio
	}
	return out
}
