package scenario

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/rota/state"
)

// vantage is a node or an agent. The one with the name rota.OwnAgent stands for all endpoints that report their own status.
type vantage struct {
	rota.Vantage
	run       *Run
	voter     bool         // in elections
	partition int          // it reaches the vantages that have the same
	state     *state.State // the last one that it got
	diskFull  bool
	stored    leader.LocalDecisions
	*process  // nil: it is stopped

	allowances map[string]patience.Allowance // by target and by port; a node stores them too
}

// process is what a vantage loses when it stops.
type process struct {
	opinions  []*rota.Opinion           // on all targets, sorted
	shared    bool                      // a report has the memory of opinions
	probing   map[rota.TargetID]*probed // with skipRepeats only the targets whose opinion may change
	ports     map[string]*watchedPort
	starting  bool // its name server does not answer yet
	reportDue bool
	reported  time.Time
	retryAt   time.Time // it sends no report before
	uplink    uplink

	contactLost bool // since its last report
	withholds   bool // it has done so once

	local        leader.Local
	alone        map[string]*aloneWriter // by publisher, while it writes without a leader
	stalledSince time.Time               // as in leader.LocalInput
	localWake    time.Time
}

// probed is a target of one vantage.
type probed struct {
	rota.Target
	streak   rota.Streak
	planned  uint64  // only the probe that was planned last runs
	running  int     // probes
	offset   float64 // of its regular probes, as a part of the interval
	ended    bool    // it is no longer in probing
	withheld bool    // until a probe begins that fails

	sharedFailure bool // it is down because of the refused connections of its port

	silentSince time.Time // of an endpoint that reports its own status; zero: it reports
}

func (v *vantage) reaches(o *vantage) bool {
	return v.process != nil && o.process != nil && (v.partition == o.partition || v.Name == rota.OwnAgent)
}

func (v *vantage) reachesLeader() bool { return v.run.term != nil && v.reaches(v.run.term.node) }

func (v *vantage) checks(t rota.Target) bool {
	return (t.Check.Kind == rota.KindAgent) == (v.Name == rota.OwnAgent)
}

func (v *vantage) start() {
	v.startWith(nil)
	v.editTargets(state.TargetEdit{Set: v.run.state.Targets()})
	v.wakeUplink()
	v.local, v.stalledSince = leader.ResumeLocal(v.stored), v.run.Now()
	v.decideLocally()
}

// startWith starts a process that has opinions already, and probes nothing yet.
func (v *vantage) startWith(opinions []*rota.Opinion) {
	p := &process{opinions: opinions, shared: true, probing: map[rota.TargetID]*probed{}, ports: map[string]*watchedPort{}}
	v.process = p
	var regular action
	regular = action{routine: true, do: func() {
		if v.process == p {
			v.report()
			v.run.plan(rota.ReportInterval, regular)
		}
	}}
	v.run.plan(rota.ReportInterval, regular)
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

func (v *vantage) position(id rota.TargetID) (int, bool) {
	return slices.BinarySearchFunc(v.opinions, id, func(o *rota.Opinion, id rota.TargetID) int { return cmp.Compare(o.Target, id) })
}

func (v *vantage) editTargets(edit state.TargetEdit) {
	if v.process == nil {
		return
	}
	next := slices.DeleteFunc(slices.Clone(v.opinions), func(o *rota.Opinion) bool {
		_, gone := slices.BinarySearch(edit.Gone, o.Target)
		if gone {
			v.endProbing(o.Target)
		}
		return gone
	})
	for _, t := range edit.Set {
		if _, known := v.position(t.ID); !known && v.checks(t) {
			next = append(next, rota.BeforeFirstProbe(t.ID))
			v.probeSoon(v.beginProbing(t, rota.Streak{}))
		} else if p := v.probing[t.ID]; p != nil {
			wasLazy := p.Lazy
			if p.Target = t; wasLazy && !t.Lazy {
				v.planProbe(p, v.untilSlot(p, t.Check.Interval))
			}
		}
	}
	slices.SortFunc(next, func(a, b *rota.Opinion) int { return cmp.Compare(a.Target, b.Target) })
	v.opinions, v.shared = next, false
}

func (v *vantage) beginProbing(t rota.Target, s rota.Streak) *probed {
	p := &probed{Target: t, streak: s}
	switch v.run.o.Phase {
	case Spread:
		h := fnv.New64a()
		h.Write([]byte(v.Name + string(t.ID)))
		p.offset = rand.New(rand.NewPCG(v.run.o.Seed, h.Sum64())).Float64()
	case Latest:
		p.offset = 1
	}
	v.probing[t.ID] = p
	return p
}

func (v *vantage) endProbing(id rota.TargetID) {
	if p := v.probing[id]; p != nil {
		p.ended = true
		delete(v.probing, id)
	}
}

// wake probes a target again if its probes were skipped and now have another result.
func (v *vantage) wake(t rota.Target) {
	if v.process == nil {
		return
	}
	if p := v.probing[t.ID]; p != nil {
		if !p.silentSince.IsZero() {
			v.planProbe(p, 0) // a report would count at once
		}
		return
	}
	i, known := v.position(t.ID)
	if !known || v.stillHolds(v.opinions[i], t) {
		return
	}
	o, now := v.opinions[i], v.run.Now()
	s := rota.Streak{Status: o.Status, Since: o.Since, Seen: now, Last: rota.Observation{Status: o.Status, Class: o.Class, At: now}}
	p := v.beginProbing(t, s)
	if v.run.o.Phase == Earliest || v.Name == rota.OwnAgent {
		v.planProbe(p, 0)
	} else {
		v.planRegularProbe(p)
	}
}

// stillHolds reports whether a probe that began now would find what an opinion says.
func (v *vantage) stillHolds(o *rota.Opinion, t rota.Target) bool {
	found := v.run.o.Probe(v.Name, t)
	if found.Class == rota.ClassStale && v.run.isDownIfSilent(t.ID) {
		found.Status = rota.Down
	}
	return found.Status == o.Status && (o.Status != rota.Down || found.Class == o.Class)
}

// untilSlot returns the time until the next regular probe of a target.
func (v *vantage) untilSlot(p *probed, interval time.Duration) time.Duration {
	if v.run.o.Phase != Spread {
		return interval
	}
	since := v.run.elapsed + interval - time.Duration(p.offset*float64(interval))
	return interval - since%interval
}

func (v *vantage) probeSoon(p *probed) {
	v.planProbe(p, time.Duration(p.offset*float64(p.Check.FastInterval)))
}

func (v *vantage) planRegularProbe(p *probed) {
	if p.Lazy || p.streak.Slow() {
		v.planProbe(p, v.untilSlot(p, p.Check.SlowInterval))
	} else {
		v.planProbe(p, v.untilSlot(p, p.Check.Interval))
	}
}

func (v *vantage) planProbe(p *probed, in time.Duration) {
	p.planned++
	planned := p.planned
	v.after(in, func() {
		if p.planned == planned && p.running == 0 && !p.ended {
			v.probe(p)
		}
	})
}

func (v *vantage) probe(p *probed) {
	o := v.run.o.Probe(v.Name, p.Target)
	if v.Name == rota.OwnAgent {
		v.takeSelfReport(p, o)
		return
	}
	if p.withheld && o.Status == rota.Down {
		p.withheld = false
		v.reportSoon()
	}
	if p.running++; o.Took == 0 {
		v.observe(p, o)
		return
	}
	v.after(o.Took, func() { v.observe(p, o) })
	overlaps := func() bool { return !p.Lazy && p.running < p.Check.ProbesAtOnce(p.streak) }
	if planned := p.planned; overlaps() {
		v.after(p.Check.OverlapInterval(), func() {
			if p.planned == planned && p.running > 0 && !p.ended && overlaps() {
				v.probe(p)
			}
		})
	}
}

// takeSelfReport takes what an endpoint says, which counts at once. Its silence may count after max_age.
func (v *vantage) takeSelfReport(p *probed, o rota.Observation) {
	now := v.run.Now()
	if o.Class == rota.ClassStale && v.run.isDownIfSilent(p.ID) {
		p.silentSince = cmp.Or(p.silentSince, now)
		if left := p.Check.MaxAge - now.Sub(p.silentSince); left > 0 {
			v.planProbe(p, left)
			return
		}
		o.Status = rota.Down
	}
	i, _ := v.position(p.ID)
	v.setOpinion(i, &rota.Opinion{Target: p.ID, Since: now, Status: o.Status, Class: o.Class, Reason: o.Reason})
	v.endProbing(p.ID)
}

func (r *Run) isDownIfSilent(id rota.TargetID) bool {
	if catalog := r.state.Catalog(); catalog != r.silenceCatalog {
		r.silenceCatalog, r.downIfSilent = catalog, catalog.DownIfSilent()
	}
	return r.downIfSilent[id]
}

// observe takes the result of a probe that ends now, and plans the next one.
func (v *vantage) observe(p *probed, o rota.Observation) {
	if p.running--; p.ended {
		return
	}
	o.At = v.run.Now()
	was, timing := p.streak, p.Check.Timing
	if p.sharedFailure = p.sharedFailure && o.Class == rota.ClassRefused; p.sharedFailure {
		o = explain.AsShared(o)
	}
	allowance := v.allowances[string(p.ID)]
	p.streak = allowance.Observe(was, o, timing, v.run.elapsed)
	v.setAllowance(string(p.ID), allowance)
	i, _ := v.position(p.ID)
	v.setOpinion(i, v.opinions[i].Next(was, p.streak))
	switch {
	case p.running > 0:
	case !p.Lazy && p.streak.Urgent(timing):
		v.planProbe(p, timing.FastInterval-o.Took)
	case v.run.o.skipRepeats && !p.streak.Pending(timing) && v.stillHolds(v.opinions[i], p.Target):
		v.endProbing(p.ID)
	default:
		v.planRegularProbe(p)
	}
}

func (v *vantage) setAllowance(key string, a patience.Allowance) {
	if v.allowances[key] == a {
		return
	}
	if v.allowances == nil {
		v.allowances = map[string]patience.Allowance{}
	}
	v.allowances[key] = a
}

func (v *vantage) setOpinion(position int, o *rota.Opinion) {
	if o == v.opinions[position] {
		return
	}
	if v.shared {
		v.opinions, v.shared = slices.Clone(v.opinions), false
	}
	v.opinions[position] = o
	v.reportSoon()
}

func (v *vantage) reportSoon() {
	if v.process == nil || v.reportDue {
		return
	}
	v.reportDue = true
	v.after(max(rota.ReportGather, v.reported.Add(rota.MinReportInterval).Sub(v.run.Now())), func() {
		v.reportDue = false
		v.report()
	})
}

func (v *vantage) report() {
	if v.reachesLeader() && !v.run.Now().Before(v.retryAt) {
		if v.reported = v.run.Now(); v.contactLost {
			v.regainContact()
		}
		v.deliverReport()
		v.run.lead()
	}
	v.decideLocally()
}

func (v *vantage) deliverReport() { v.run.term.reports[v.Name] = v.ownReport() }

func (v *vantage) ownReport() *rota.Report {
	v.shared = true
	return v.withhold(&rota.Report{Vantage: v.Name, At: v.run.Now(), Abstain: v.uplink.abstention.Text, Opinions: v.opinions})
}
