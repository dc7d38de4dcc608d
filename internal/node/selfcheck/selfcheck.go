// Package selfcheck notices when a node or an agent must abstain: it was suspended, its clock was set, or it can no longer probe.
package selfcheck

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

const (
	// Every is how often a vantage checks itself. It must be shorter than the time in which a target can be
	// found to be down.
	Every = 500 * time.Millisecond
	// minElectionTime is the shortest pause of this process in which another node can be elected.
	minElectionTime = time.Second
)

// failureRechecker is the part of probe.Prober that a Check needs.
type failureRechecker interface {
	RecheckPending(from, to time.Time) bool // reports whether a target is still down because of a probe between two times
	Recheck(since time.Time)                // starts early probes of the targets that went down after since
}

// Check finds out when a vantage cannot rely on its own results. Then it abstains. Its methods may be called from
// any goroutine.
type Check struct {
	// Never changed.
	Clocks  func() clock.WallClock
	Log     *slog.Logger
	Targets func() []rota.Target // that it probes
	Changed lifecycle.Signal     // fired when the reason to abstain changed
	Prober  failureRechecker

	mu       sync.Mutex // guards the fields below
	current  rota.Abstention
	since    time.Time // when current began
	lastRead time.Time // when the clocks were read last; zero: never
	recheck  rota.Recheck

	afterStop, afterStep           rota.Abstention // reasons to abstain for some time
	afterStopUntil, afterStepUntil time.Time       // end of that time
	lastClock                      clock.WallClock
	stops, steps, longStops        uint64
}

// CountLongStops returns how often the process was stopped for so long that another node may lead now.
func (d *Check) CountLongStops() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readClocks(time.Now())
	return d.longStops
}

// Abstention returns why the vantage abstains. It notices at once if the process was stopped before the call.
func (d *Check) Abstention() rota.Abstention {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	d.readClocks(now)
	if w := d.temporaryAbstention(now); w.Cause != "" {
		return w
	}
	return d.current
}

// readClocks finds out whether the process was stopped or the clock was set since the last call.
func (d *Check) readClocks(now time.Time) {
	was := d.lastRead
	d.lastRead = now
	d.lastClock = d.Clocks()
	if s := d.lastClock.Step; s != 0 {
		d.steps++
		d.Log.Warn("the wall clock was set", "by", s, "what_follows", describeClock(d.lastClock))
		if a, long := rota.AfterClockStep(s); d.lastClock.Ignored && long > 0 {
			d.afterStep, d.afterStepUntil = a, now.Add(long)
		}
	}
	if !d.lastClock.Ignored {
		d.afterStepUntil = time.Time{}
	}
	stop := d.lastClock.Suspended
	if late := now.Sub(was) - Every; !was.IsZero() && late >= minElectionTime {
		stop += late
	}
	if stop <= 0 {
		return
	}
	d.longStops++
	a, long := rota.AfterStop(stop, d.Targets())
	if long == 0 {
		return
	}
	d.stops++
	d.Log.Warn("this process or its machine was suspended: earlier results of checks no longer count", "for", stop.Round(time.Millisecond), "looking_again_takes", long)
	d.afterStop, d.afterStopUntil = a, now.Add(long)
}

// temporaryAbstention returns why the vantage abstains for some time, if it does.
func (d *Check) temporaryAbstention(now time.Time) rota.Abstention {
	switch {
	case now.Before(d.afterStopUntil):
		return d.afterStop
	case now.Before(d.afterStepUntil):
		return d.afterStep
	}
	return rota.Abstention{}
}

// Update takes over the reason to abstain, unless the clocks give another, and fires Changed if it differs.
func (d *Check) Update(other rota.Abstention) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	d.readClocks(now)
	next := d.temporaryAbstention(now)
	if next.Cause == "" {
		next = other
	}
	next, since := d.recheck.Next(now, next, d.Prober.RecheckPending)
	if !since.IsZero() {
		d.Prober.Recheck(since)
	}
	switch {
	case next == d.current, next.Cause == "" && now.Sub(d.since) < rota.AbstainLeast:
		return
	case next.Cause == "":
		d.Log.Info("this vantage no longer abstains")
	default:
		d.Log.Warn("this vantage abstains: its votes do not count for now", "why", next.Text)
	}
	d.current, d.since = next, now
	d.Changed.Fire()
}

// VisibilityAbstention returns a reason to abstain if this vantage can no longer probe what it could probe before.
func (d *Check) VisibilityAbstention(b probe.VisibilityLoss) rota.Abstention {
	d.mu.Lock()
	defer d.mu.Unlock()
	return rota.CannotProbe(d.current, b.Class, b.Lost, b.Seen, b.Reason)
}

// ClockState compares the wall clock with the time that decisions use.
type ClockState struct {
	clock.WallClock
	Stops, Steps uint64
}

// ClockState returns what the last reading of the clocks has shown.
func (d *Check) ClockState() ClockState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return ClockState{d.lastClock, d.stops, d.steps}
}

// Troubles says whether decisions ignore the wall clock, and whether the vantage abstains.
func (d *Check) Troubles() (out []rota.Trouble) {
	if c := d.ClockState(); c.Ignored {
		out = append(out, ignoredClock(c.WallClock))
	}
	if w := d.Abstention(); w.Cause != "" {
		out = append(out, rota.Troublef(rota.TroubleAbstains, "this node abstains, so its votes do not count: %s", w.Text))
	}
	return out
}

func ignoredClock(s clock.WallClock) rota.Trouble {
	return rota.Trouble{
		Kind:   rota.TroubleWallClock,
		Cause:  fmt.Sprintf("the wall clock differs by %v from the clock for decisions, which does not follow it", s.Ahead.Round(time.Second)),
		Advice: "correct the wall clock, or restart rota if the wall clock is right now",
	}
}

// describeClock returns what a step of the wall clock means for decisions.
func describeClock(s clock.WallClock) string {
	if !s.Ignored {
		return "the clock for decisions follows slowly"
	}
	return ignoredClock(s).Text()
}
