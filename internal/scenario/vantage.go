package scenario

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// vantage is the process of a node or an agent.
type vantage struct {
	rota.Vantage
	run *Run
	cut bool // from all nodes
	*process
}

// process is what a vantage loses when it stops.
type process struct {
	targets   []*probed // sorted by id
	opinions  []*rota.Opinion
	shared    bool // a report has the memory of opinions
	reportDue bool
	reported  time.Time

	uplink     rota.Streak
	recheck    rota.Recheck
	abstention rota.Abstention
}

// probed is a target of one vantage.
type probed struct {
	rota.Target
	streak   rota.Streak
	position int     // in targets and opinions; -1: it is no target any more
	planned  uint64  // only the probe that was planned last runs
	running  int     // probes
	offset   float64 // of its regular probes, as a part of the interval
}

func (v *vantage) connected() bool { return v.process != nil && !v.cut }

func (v *vantage) stop() { v.process = nil }

func (v *vantage) start() {
	v.process = &process{}
	v.every(rota.ReportInterval, v.report)
	if v.run.o.Uplink != nil {
		v.every(rota.UplinkTiming().Interval, v.checkUplink)
	}
}

// after plans an action of the present process.
func (v *vantage) after(d time.Duration, do func()) {
	p := v.process
	v.run.after(d, func() {
		if v.process == p {
			do()
		}
	})
}

func (v *vantage) every(d time.Duration, do func()) {
	v.after(d, func() {
		do()
		v.every(d, do)
	})
}

func (v *vantage) setTargets(targets []rota.Target) {
	if v.process == nil {
		return
	}
	old, opinions := map[rota.TargetID]*probed{}, v.opinions
	for _, p := range v.targets {
		old[p.ID] = p
	}
	v.targets, v.opinions, v.shared = make([]*probed, len(targets)), make([]*rota.Opinion, len(targets)), false
	for i, t := range targets {
		p := old[t.ID]
		delete(old, t.ID)
		if p == nil {
			p, v.opinions[i] = &probed{offset: v.run.random.Float64()}, &rota.Opinion{Target: t.ID}
		} else {
			v.opinions[i] = opinions[p.position]
		}
		isNew, wakes := p.ID == "", p.Lazy && !t.Lazy
		p.Target, p.position, v.targets[i] = t, i, p
		if isNew {
			v.planProbe(p, time.Duration(p.offset*float64(t.Check.FastInterval)))
		} else if wakes {
			v.planProbe(p, v.untilSlot(p, t.Check.Interval))
		}
	}
	for _, p := range old {
		p.position = -1
	}
}

// untilSlot returns the time until the next regular probe of a target.
func (v *vantage) untilSlot(p *probed, interval time.Duration) time.Duration {
	since := v.run.now.Sub(Start) + interval - time.Duration(p.offset*float64(interval))
	return interval - since%interval
}

func (v *vantage) planProbe(p *probed, in time.Duration) {
	p.planned++
	planned := p.planned
	v.after(in, func() {
		if p.planned == planned && p.running == 0 && p.position >= 0 {
			v.probe(p)
		}
	})
}

func (v *vantage) probe(p *probed) {
	o := v.run.o.Probe(v.Name, p.Target)
	if p.running++; o.Took == 0 {
		v.observe(p, o)
		return
	}
	v.after(o.Took, func() { v.observe(p, o) })
	overlaps := func() bool { return !p.Lazy && p.running < p.Check.ProbesAtOnce(p.streak) }
	if planned := p.planned; overlaps() {
		v.after(p.Check.OverlapInterval(), func() {
			if p.planned == planned && p.running > 0 && p.position >= 0 && overlaps() {
				v.probe(p)
			}
		})
	}
}

// observe takes the result of a probe that ends now, and plans the next one.
func (v *vantage) observe(p *probed, o rota.Observation) {
	if p.running--; p.position < 0 {
		return
	}
	o.At = v.run.now
	was, timing := p.streak, p.Check.Timing
	p.streak = was.Observe(o, timing)
	if next := v.opinions[p.position].Next(was, p.streak); next != v.opinions[p.position] {
		if v.shared {
			v.opinions, v.shared = slices.Clone(v.opinions), false
		}
		v.opinions[p.position] = next
		v.reportSoon()
	}
	switch {
	case p.running > 0:
	case !p.Lazy && p.streak.Urgent(timing):
		v.planProbe(p, timing.FastInterval-o.Took)
	case p.Lazy || p.streak.Slow():
		v.planProbe(p, v.untilSlot(p, timing.SlowInterval))
	default:
		v.planProbe(p, v.untilSlot(p, timing.Interval))
	}
}

// checkUplink probes the uplink once, and finds out whether the vantage abstains.
func (v *vantage) checkUplink() {
	o, timing := rota.Observation{Status: rota.Up}, rota.UplinkTiming()
	if !v.run.o.Uplink(v.Name) {
		o = rota.Observation{Status: rota.Down, Took: timing.Timeout}
	}
	v.after(o.Took, func() {
		o.At = v.run.now
		v.uplink = v.uplink.Observe(o, timing)
		down := 0
		if v.uplink.Status == rota.Down {
			down = 1
		}
		next, since := v.recheck.Next(v.run.now, rota.CutOff(down, 1, 1, "uplink"), v.failedBetween)
		for _, p := range v.targets {
			if !since.IsZero() && p.streak.Status == rota.Down && p.streak.Since.After(since) {
				v.planProbe(p, time.Duration(p.offset*float64(p.Check.FastInterval)))
			}
		}
		if next != v.abstention {
			v.abstention = next
			v.reportSoon()
		}
	})
}

// failedBetween reports whether a target is down, or may soon be, because of probes between two times.
func (v *vantage) failedBetween(from, to time.Time) bool {
	return slices.ContainsFunc(v.targets, func(p *probed) bool {
		s := &p.streak
		old := s.Seen.Before(to.Add(p.Check.Timeout))
		if s.Status != rota.Down {
			return s.Last.Status == rota.Down && old
		}
		return s.Since.After(from) && (s.Successes > 0 || old)
	})
}

func (v *vantage) reportSoon() {
	if v.process == nil || v.reportDue {
		return
	}
	v.reportDue = true
	v.after(max(rota.ReportGather, v.reported.Add(rota.MinReportInterval).Sub(v.run.now)), func() {
		v.reportDue = false
		v.report()
	})
}

func (v *vantage) report() {
	r := v.run
	if r.term == nil || v.cut {
		return
	}
	v.shared, v.reported = true, r.now
	r.term.reports[v.Name] = &rota.Report{Vantage: v.Name, At: r.now, Abstain: v.abstention.Text, Opinions: v.opinions}
	r.lead()
}
