package probe

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// LastProbes is what the prober remembers of a target.
type LastProbes struct {
	// Streak is that after the last probe. If the trace of that probe was removed, a success has the typical duration, and
	// its reason only says what was not examined. A failure then has no duration.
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
	var out LastProbes
	if e := p.list.entry(i); e != nil && e.history != nil {
		out.Traces = e.history.traces()
	}
	out.Streak, ok = p.lastStreak(i)
	return out, ok
}

// lastStreak returns LastProbes.Streak of the target at i, and false if no probe has ended yet. The caller holds mu.
func (p *Prober) lastStreak(i int) (rota.Streak, bool) {
	e := p.list.entry(i)
	if e == nil {
		e = &entry{entryState: p.list.restore(i, p.list.summaries[i])}
	}
	c := timeBase{p.base, time.Now()}
	if e.history != nil {
		if last := e.history.newest(); c.offset(last.Observation.At) >= e.lastObserved || e.lastObserved == 0 {
			return last.Streak, true
		}
	}
	streak := e.streak(c)
	switch last := &streak.Last; last.Status {
	case rota.Up:
		last.Class, last.Took = rota.ClassOK, e.took.rounded().Duration()
		if details := p.list.evidence.at(i).details; details != nil && details.unexamined != "" {
			last.Reason = text.CleanReason("%s", details.unexamined)
		}
	case rota.Down, e.opinion.Status: // then the opinion has the reason of this result, see Opinion.Next
		last.Class, last.Reason = e.opinion.Class, e.opinion.Reason
	}
	return streak, e.lastObserved != 0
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

// Traces kept for one target.
const (
	maxSuccesses = 3
	maxFailures  = 10
)

// record holds one trace in a ring. trace is nil after it was removed.
type record struct {
	trace  *Trace
	target *targetHistory // that has this record
}

// traces are reused after history has removed them.
var traces = sync.Pool{New: func() any { return &Trace{Steps: make([]rota.ProbeStep, 0, usualSteps)} }}

// ring holds the last records of all targets. A new record replaces the oldest.
type ring struct {
	records []record // made at once: single ones would lie between garbage, and keep its memory in use
	at      int
	size    int
}

// history keeps the traces of targets, limited for each target and for all. Failures have a ring of their own, so the
// many successes do not replace them.
type history struct {
	successes ring
	failures  ring
	unused    []*targetHistory // for reuse: with many targets each new trace replaces one of another target
	forgotten []*entry         // whose last trace was removed; they may have new ones. The scheduler empties the list
}

// targetHistory has the traces of one target, oldest first.
type targetHistory struct {
	entry               *entry
	successes, failures []*record
}

func newHistory(size int) history {
	return history{successes: ring{size: max(size/2, 1)}, failures: ring{size: max(size-size/2, 1)}}
}

// next returns a free record of r.
func (h *history) next(r *ring) *record {
	if r.records == nil {
		r.records = make([]record, r.size)
	}
	x := &r.records[r.at]
	h.forget(x)
	r.at = (r.at + 1) % r.size
	return x
}

// forget removes a trace. If it was the last one of its target, it also removes the targetHistory.
func (h *history) forget(r *record) {
	if r.trace == nil {
		return
	}
	traces.Put(r.trace)
	p := r.target
	r.trace, r.target = nil, nil
	is := func(x *record) bool { return x == r }
	p.successes, p.failures = slices.DeleteFunc(p.successes, is), slices.DeleteFunc(p.failures, is)
	if len(p.successes)+len(p.failures) == 0 {
		h.forgotten = append(h.forgotten, p.entry)
		p.entry.history, p.entry = nil, nil
		h.unused = append(h.unused, p)
	}
}

// add keeps the trace of a probe of e.
func (h *history) add(e *entry, t *Trace) {
	good := t.Observation.Status == rota.Up || t.Observation.Status == rota.Draining
	all := &h.failures
	if good {
		all = &h.successes
	}
	if p := e.history; p != nil {
		switch {
		case good && len(p.successes) == maxSuccesses:
			h.forget(p.successes[0])
		case !good && len(p.failures) == maxFailures:
			h.forget(p.failures[0])
		}
	}
	x := h.next(all)
	p := e.history // read again: next may have removed it
	if p == nil {
		p = h.newTarget(e)
	}
	x.trace, x.target = t, p
	if good {
		p.successes = append(p.successes, x)
	} else {
		p.failures = append(p.failures, x)
	}
}

// newTarget gives e an empty targetHistory.
func (h *history) newTarget(e *entry) *targetHistory {
	if n := len(h.unused); n > 0 {
		e.history, h.unused = h.unused[n-1], h.unused[:n-1]
	} else {
		e.history = &targetHistory{}
	}
	e.history.entry = e
	return e.history
}

func (h *history) drop(e *entry) {
	if e.history == nil {
		return
	}
	for _, r := range slices.Concat(e.history.successes, e.history.failures) {
		h.forget(r)
	}
}

// transfer moves the traces of old entries to the new entries of the same targets, and removes the others. find returns
// the new entry of a target, or nil.
func (h *history) transfer(from []*entry, find func(rota.TargetID) *entry) {
	for _, e := range from {
		if e.history == nil {
			continue
		}
		if target := find(e.id()); target != nil {
			target.history, e.history = e.history, nil
			target.history.entry = target
			continue
		}
		h.drop(e)
	}
}

// newest returns the trace that started last. It is the original, which will be reused.
func (p *targetHistory) newest() *Trace {
	var newest *Trace
	for _, records := range [...][]*record{p.successes, p.failures} {
		for _, r := range records {
			if newest == nil || !r.trace.Started.Before(newest.Started) {
				newest = r.trace
			}
		}
	}
	return newest
}

// traces returns copies, sorted by start: the originals are reused.
func (p *targetHistory) traces() []Trace {
	var ts []Trace
	for _, r := range slices.Concat(p.successes, p.failures) {
		ts = append(ts, r.trace.expanded())
	}
	slices.SortStableFunc(ts, func(a, b Trace) int { return a.Started.Compare(b.Started) })
	return ts
}
