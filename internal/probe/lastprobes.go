package probe

import (
	"maps"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// LastProbes is what the prober remembers of a target.
type LastProbes struct {
	// Streak is that after the last probe. If the trace of that probe was removed, a success has no reason and the typical
	// duration, and a failure has no duration.
	Streak rota.Streak
	// Traces has up to maxSuccesses successes and maxFailures failures, oldest first. If there are more targets than
	// Options.History has room for, the oldest traces of all are removed first, and there may be none.
	Traces []Trace
}

// LastProbes returns the last probes of a target, and false if none has ended yet.
func (p *Prober) LastProbes(id rota.TargetID) (LastProbes, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.list.find(id)
	if !ok {
		return LastProbes{}, false
	}
	e := p.list.entry(i)
	if e == nil {
		e = &entry{entryState: p.list.restore(i, p.list.summaries[i])}
	}
	var out LastProbes
	c := timeBase{p.base, time.Now()}
	if e.history != nil {
		out.Traces = e.history.traces()
		if last := &out.Traces[len(out.Traces)-1]; c.offset(last.Observation.At) >= e.lastObserved || e.lastObserved == 0 {
			out.Streak = last.Streak
			return out, true
		}
	}
	out.Streak = e.streak(c)
	switch last := &out.Streak.Last; last.Status {
	case rota.Up:
		last.Class, last.Took = rota.ClassOK, e.took.rounded().Duration()
	case rota.Down, e.opinion.Status: // then the opinion has the reason of this result, see Opinion.Next
		last.Class, last.Reason = e.opinion.Class, e.opinion.Reason
	}
	return out, e.lastObserved != 0
}

// FirstFailure returns the start of the probe with which the present failures began, after the target was up. It is zero if no trace shows that.
func (l LastProbes) FirstFailure() (at time.Time) {
	wasUp := false
	for i := range l.Traces {
		switch t := &l.Traces[i]; {
		case t.Streak.Failures == 0:
			at, wasUp = time.Time{}, t.Streak.Status == rota.Up
		case t.Observation.Status != rota.Down, t.Streak.Failures > 1:
		case t.Streak.Status == rota.Up, wasUp && t.Streak.Since.Equal(t.Observation.At): // with fall: 1 it is down at once
			at = t.Started
		}
	}
	return at
}

// A target is unstable if it stays up although unstableFailures probes have failed within unstableIntervals of its check.
const (
	unstableFailures  = 5
	unstableIntervals = 60
)

// Unstable returns the unstable targets, and how many of their probes have failed in that time, at most maxFailures. It needs the traces of the
// failures, so it may miss some while thousands of targets fail.
func (p *Prober) Unstable() map[rota.TargetID]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, out := time.Now(), map[rota.TargetID]int{}
	for _, r := range p.history.failures.records {
		if r.trace == nil {
			continue
		}
		e, o := r.target.entry, r.trace.Observation
		if o.Status == rota.Down && e.opinion.Status == rota.Up && o.At.After(e.opinion.Since) && now.Sub(o.At) < unstableIntervals*e.plan.check.Interval {
			out[e.id()]++
		}
	}
	maps.DeleteFunc(out, func(_ rota.TargetID, failures int) bool { return failures < unstableFailures })
	return out
}
