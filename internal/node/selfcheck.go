package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const (
	// selfCheckEvery is how often a vantage checks itself. It must be shorter than the time in which a target can be
	// found to be down.
	selfCheckEvery = 500 * time.Millisecond
	// minElectionTime is the shortest pause of this process in which another node can be elected.
	minElectionTime = time.Second
)

// failureRechecker is the part of probe.Prober that a selfCheck needs.
type failureRechecker interface {
	RecheckPending(from, to time.Time) bool // reports whether a target is still down because of a probe between two times
	Recheck(since time.Time)                // starts early probes of the targets that went down after since
}

// selfCheck finds out when a vantage cannot rely on its own results. Then it abstains. Its methods may be called from
// any goroutine.
type selfCheck struct {
	// Never changed.
	clocks  func() clock.WallClock
	log     *slog.Logger
	targets func() []rota.Target // that it probes
	changed notifier             // fired when the reason to abstain changed
	prober  failureRechecker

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

// countLongStops returns how often the process was stopped for so long that another node may lead now.
func (d *selfCheck) countLongStops() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readClocks(time.Now())
	return d.longStops
}

// abstention returns why the vantage abstains. It notices at once if the process was stopped before the call.
func (d *selfCheck) abstention() rota.Abstention {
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
func (d *selfCheck) readClocks(now time.Time) {
	was := d.lastRead
	d.lastRead = now
	d.lastClock = d.clocks()
	if s := d.lastClock.Step; s != 0 {
		d.steps++
		d.log.Warn("the wall clock was set", "by", s, "what_follows", describeClock(d.lastClock))
		if a, long := rota.AfterClockStep(s); d.lastClock.Ignored && long > 0 {
			d.afterStep, d.afterStepUntil = a, now.Add(long)
		}
	}
	if !d.lastClock.Ignored {
		d.afterStepUntil = time.Time{}
	}
	stop := d.lastClock.Suspended
	if late := now.Sub(was) - selfCheckEvery; !was.IsZero() && late >= minElectionTime {
		stop += late
	}
	if stop <= 0 {
		return
	}
	d.longStops++
	a, long := rota.AfterStop(stop, d.targets())
	if long == 0 {
		return
	}
	d.stops++
	d.log.Warn("this process or its machine was suspended: earlier results of checks no longer count", "for", stop.Round(time.Millisecond), "looking_again_takes", long)
	d.afterStop, d.afterStopUntil = a, now.Add(long)
}

// temporaryAbstention returns why the vantage abstains for some time, if it does.
func (d *selfCheck) temporaryAbstention(now time.Time) rota.Abstention {
	switch {
	case now.Before(d.afterStopUntil):
		return d.afterStop
	case now.Before(d.afterStepUntil):
		return d.afterStep
	}
	return rota.Abstention{}
}

// update takes over the reason to abstain, unless the clocks give another, and fires changed if it differs.
func (d *selfCheck) update(other rota.Abstention) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	d.readClocks(now)
	next := d.temporaryAbstention(now)
	if next.Cause == "" {
		next = other
	}
	next, since := d.recheck.Next(now, next, d.prober.RecheckPending)
	if !since.IsZero() {
		d.prober.Recheck(since)
	}
	switch {
	case next == d.current, next.Cause == "" && now.Sub(d.since) < rota.AbstainLeast:
		return
	case next.Cause == "":
		d.log.Info("this vantage no longer abstains")
	default:
		d.log.Warn("this vantage abstains: its votes do not count for now", "why", next.Text)
	}
	d.current, d.since = next, now
	d.changed.fire()
}

// visibilityAbstention returns a reason to abstain if this vantage can no longer probe what it could probe before.
func (d *selfCheck) visibilityAbstention(b probe.VisibilityLoss) rota.Abstention {
	d.mu.Lock()
	defer d.mu.Unlock()
	return rota.CannotProbe(d.current, b.Class, b.Lost, b.Seen, b.Reason)
}

// clockState compares the wall clock with the time that decisions use.
type clockState struct {
	clock.WallClock
	stops, steps uint64
}

func (d *selfCheck) clockState() clockState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return clockState{d.lastClock, d.stops, d.steps}
}

// describeClock returns what a step of the wall clock means for decisions.
func describeClock(s clock.WallClock) string {
	if !s.Ignored {
		return "the clock for decisions follows slowly"
	}
	return fmt.Sprintf("the wall clock differs by %v from the clock for decisions, which does not follow it: correct the wall clock, "+
		"or restart rota if the wall clock is right now", s.Ahead.Round(time.Second))
}

// runSelfCheck checks this node until ctx ends: its uplink, and what it can no longer probe.
// While it abstains its report says why, and the log has the begin and the end.
func (n *Node) runSelfCheck(ctx context.Context) error {
	uplink := probe.New(probe.Options{Vantage: n.name, Log: n.log.With("component", "uplink")})
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		_ = uplink.Run(ctx) // returns only when ctx ends
		return nil
	})
	g.Go(func() error {
		tick := time.NewTicker(selfCheckEvery)
		defer tick.Stop()
		var given *config.Uplink
		for {
			if now := n.current.Load().cfg.Uplink; now != given {
				given = now
				uplink.Set(uplinkTargets(now))
			}
			other := uplinkAbstention(given, uplink.Report())
			if other.Cause == "" {
				other = n.selfCheck.visibilityAbstention(n.prober.VisibilityLoss())
			}
			n.selfCheck.update(other)
			select {
			case <-ctx.Done():
				return nil
			case <-tick.C:
			}
		}
	})
	return g.Wait()
}

func uplinkTargets(u *config.Uplink) []rota.Target {
	if u == nil {
		return nil
	}
	return u.Checks
}

// uplinkAbstention returns a reason to abstain if too many uplink checks fail.
func uplinkAbstention(u *config.Uplink, r *rota.Report) rota.Abstention {
	if u == nil {
		return rota.Abstention{}
	}
	var down []string
	for _, o := range r.Opinions {
		if o.Status == rota.Down {
			down = append(down, o.Target.Question())
		}
	}
	return rota.CutOff(len(down), len(u.Checks), u.Need, humanize.Few(down, ", "))
}
