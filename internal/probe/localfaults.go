package probe

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// detectPause finds out whether the process was stopped: then it is much later than expected. If so, it spreads the
// probes that became due during the pause over their intervals, and failures of probes in flight will not count. Targets
// that were never probed, or may be about to change, do not wait for an interval that may be a day.
func (s *scheduler) detectPause(expected int64) (now int64) {
	now = s.now()
	if now-max(expected, s.resumedAt) < int64(pauseThreshold) {
		return now
	}
	s.resumedAt = now
	s.p.mu.Lock()
	s.p.stats.pauses++
	n := 0
	c := timeBase{s.base, time.Now()}
	for i, due := range s.queue.due {
		if due < now {
			e := s.list.needEntry(i)
			streak := e.streak(c)
			period := e.interval(streak)
			if s.needsFirstOpinion(e) {
				period = s.pacer.fastInterval(e.plan.check.Timing)
			} else if e.fast && !e.usesSlowInterval(streak) {
				period = min(period, max(s.pacer.fastInterval(e.plan.check.Timing), pauseSpread))
			}
			at := s.within(e, period, now)
			if !e.usesSlowInterval(streak) { // no failover waits for the others
				s.p.lateness.postponed(&e.plan.check.Timing, time.Duration(at-due), now)
			}
			s.schedule(e, at)
			s.list.summarize(i)
			n++
		}
	}
	s.p.mu.Unlock()
	s.p.log.Warn("process was stopped for a while; probes continue at the normal rate",
		"for", time.Duration(now-expected).Round(time.Millisecond), "overdue", n, "in_flight", s.inFlight)
	return now
}

// Recheck starts an early probe of each target that went down after since. Call it when a failure of this machine has
// ended, so that these targets do not stay down for longer than necessary. The probes start within the fast interval,
// or later if there are very many targets. Recheck does not wait for them. It does nothing while Run is not active.
func (p *Prober) Recheck(since time.Time) {
	p.post(func(s *scheduler) { s.recheck(since) })
}

// recheck starts an early probe of each target that went down after since. For a target with a probe in flight, it does
// so only if that probe finds the target down.
func (s *scheduler) recheck(since time.Time) {
	var failed []*entry
	for _, e := range s.list.entries { // a target that is down has one
		switch {
		case e.inFlight:
			e.recheck = true
		case e.opinion.Status == rota.Down && e.opinion.Since.After(since):
			s.pacer.setFast(e, true)
			failed = append(failed, e)
		}
	}
	now := s.now()
	s.shared.discard(now)
	for _, e := range failed {
		s.bringForwardPaced(e, now)
	}
}

// RecheckPending reports whether a target is down, or may soon be down, because of probes between from and to. Such a
// target no longer counts when a probe that began after to has failed, or when the target is up again.
func (p *Prober) RecheckPending(from, to time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	end := timeBase{p.base, time.Now()}.offset(to)
	old := func(e *entry) bool { return e.lastConclusive < end+int64(e.plan.check.Timeout) }
	return slices.ContainsFunc(p.list.entries, func(e *entry) bool { // a target that has failed has one
		return e.opinion.Status != rota.Down && e.status == rota.Down && old(e)
	}) || slices.ContainsFunc(p.report.Load().Opinions, func(o *rota.Opinion) bool {
		if o.Status != rota.Down && !o.IsWithheld() || !o.Since.After(from) {
			return false
		}
		i, ok := p.list.find(o.Target)
		if !ok {
			return false
		}
		if p.list.opinions[i] != o { // the report is older, or withholds the vote until a new probe has failed
			return true
		}
		e := p.list.entry(i) // not nil, since the target is down
		return e.successes > 0 || old(e)
	})
}

// VisibilityLoss says how many targets a prober can no longer see because its own machine fails. Targets that it has
// never seen do not count: perhaps they cannot be reached from there at all.
type VisibilityLoss struct {
	Seen   int        // targets that were ever seen
	Lost   int        // of these not visible now
	Class  rota.Class // most common cause: ClassResource, ClassPermission or ClassUnroutable
	Reason string     // reason of the last loss
}

// VisibilityLoss returns the present state.
func (p *Prober) VisibilityLoss() VisibilityLoss {
	p.mu.Lock()
	defer p.mu.Unlock()
	out, most := VisibilityLoss{Seen: p.visibility.seen, Reason: p.visibility.reason}, 0
	for i, n := range p.visibility.lost {
		out.Lost += n
		if n > most {
			most, out.Class = n, lossClasses[i]
		}
	}
	return out
}

// Values of entry.visibility. Higher ones are lostBy(class).
const (
	neverSeen uint8 = iota // never up, down or draining
	visible
)

// lossClasses are the classes of unknown results after which a target counts as no longer visible: this machine failed.
var lossClasses = [...]rota.Class{rota.ClassResource, rota.ClassPermission, rota.ClassUnroutable}

// lostBy returns the visibility of a target that was seen before, after an unknown result of this class. It is visible
// if the class is not in lossClasses.
func lostBy(c rota.Class) uint8 {
	return visible + uint8(slices.Index(lossClasses[:], c)+1)
}

// visibilityCounts are sums over all targets.
type visibilityCounts struct {
	seen   int                   // were ever up, down or draining
	lost   [len(lossClasses)]int // of these not visible now, by class
	reason string                // of the last loss
}

// add counts t; with n = -1 it removes t from the counts.
func (e *visibilityCounts) add(t *entry, n int) {
	if t.visibility != neverSeen {
		e.seen += n
	}
	if t.visibility > visible {
		e.lost[t.visibility-visible-1] += n
	}
}

// addAll adds all targets of a list.
func (e *visibilityCounts) addAll(l *targetList) {
	for _, t := range l.entries {
		e.add(t, 1)
	}
	for _, t := range l.summaries {
		if t.flags&hasEntry == 0 && t.lastUp != 0 {
			e.seen++
		}
	}
}

// observe updates t and the counts after an observation. An unknown one changes only the visibility.
func (e *visibilityCounts) observe(t *entry, at int64, o rota.Observation) {
	e.add(t, -1)
	if o.Status == rota.Up || o.Status == rota.Draining { // a draining endpoint was reached
		t.lastUp = at
	}
	switch {
	case o.Status != rota.Unknown:
		t.visibility = visible
	case t.visibility != neverSeen && o.Class != rota.ClassCancelled:
		if t.visibility = lostBy(o.Class); t.visibility != visible { // only if the class is a loss
			e.reason = o.Reason
		}
	}
	e.add(t, 1)
}
