package scenario

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Live is what an installation that runs knows.
type Live struct {
	State *state.State
	Now   time.Time

	Reports []*rota.Report          // a vantage without one agrees with the verdicts
	Past    []publish.PastWrite     // for the change limit, sorted by time
	Records map[string][]rota.RRset // by publisher: the RRsets that are not in sync

	Failures probe.RecentFailures // of one vantage; the others are taken to have seen the same
}

// resume returns a run in which all vantages have their opinions, and the leader has their reports. It has planned nothing yet.
func resume(o Options, l Live) *Run {
	o.Spec, o.Start = l.State.SpecWithoutServices(), l.Now
	if l.Now.Before(l.State.At()) {
		o.Start = l.State.At()
	}
	r := newRun(o, l.State)
	r.term = &term{node: cmp.Or(r.vantage(l.State.Lead().Node), r.vantages[0]), reports: map[string]*rota.Report{}}
	targets := l.State.Targets()
	for _, v := range r.vantages {
		report := &rota.Report{}
		if i := slices.IndexFunc(l.Reports, func(x *rota.Report) bool { return x.Vantage == v.Name }); i >= 0 {
			report = l.Reports[i]
		}
		var opinions []*rota.Opinion
		for _, t := range targets {
			if v.checks(t) {
				opinions = append(opinions, v.opinionOn(t.ID, report))
			}
		}
		v.startWith(opinions)
		v.uplink.abstention.Text = report.Abstain
		v.deliverReport()
	}
	r.resumeAllowances(targets, l.Failures)
	for _, p := range o.Publishers {
		p.Records = nil
		for _, w := range p.newPlanner().Wants(l.State) {
			p.Records = append(p.Records, w.Set)
		}
		p.Records = append(p.Records, l.Records[p.Name]...)
		r.addPublisher(p, l.Past)
	}
	return r
}

// resumeAllowances lets the vantages forgive only as many failures as the real ones still would.
func (r *Run) resumeAllowances(targets []rota.Target, failures probe.RecentFailures) {
	for _, t := range targets {
		own, ofPort := failures.Of(t)
		if own.Unused(0) && ofPort.Unused(0) {
			continue
		}
		for _, v := range r.vantages {
			v.setAllowance(string(t.ID), own)
			v.setAllowance(portKeyOf(t), ofPort)
		}
	}
}

// opinionOn returns the opinion in a report. If it has none, it returns one that leaves the verdict as it is.
func (v *vantage) opinionOn(id rota.TargetID, report *rota.Report) *rota.Opinion {
	if o := report.Opinion(id); o != nil {
		return o
	}
	verdict, sites := v.state.Verdict(id), v.state.Catalog().SiteMap()
	o := &rota.Opinion{Target: id, Status: verdict.Status, Since: verdict.Since, Weight: verdict.Weight}
	for _, name := range verdict.UnreachableFrom {
		if site := sites.Site(name); site != nil && slices.Contains(site.Vantages, v.Name) {
			o.Status, o.Weight = rota.Down, 0
		}
	}
	for _, vote := range verdict.Votes {
		if vote.Status == o.Status && (o.Class == "" || vote.Class.Unreachable() == verdict.Unreachable) {
			o.Class, o.Cause, o.Reason = vote.Class, vote.Cause, vote.Reason
		}
	}
	return o
}

// fork returns a run that continues independently. It does not change r. Probes and writes that are in progress begin again.
func (r *Run) fork() *Run {
	out := &Run{o: r.o, elapsed: r.elapsed, state: r.state, partitions: r.partitions}
	for _, v := range r.vantages {
		out.vantages = append(out.vantages, forkVantage(*v, out))
	}
	for _, p := range r.publishers {
		out.publishers = append(out.publishers, &publisher{
			Publisher: p.Publisher, run: out, planner: p.planner.Clone(), held: p.held, writes: p.writes, written: maps.Clone(p.written), backoff: p.backoff,
		})
	}
	if t := r.term; t != nil {
		out.term = &term{node: out.vantage(t.node.Name), leader: t.leader.Clone(), confirmations: t.confirmations.Clone(), reports: maps.Clone(t.reports)}
		out.after(0, out.term.node.report)
		out.watchContact()
	} else {
		out.checkLeader()
	}
	return out
}

func forkVantage(v vantage, r *Run) *vantage {
	old := v.process
	v.allowances = maps.Clone(v.allowances)
	if v.run = r; old == nil {
		return &v
	}
	if v.startWith(old.opinions); !old.shared {
		v.opinions = slices.Clone(old.opinions)
		v.reportSoon()
	}
	v.uplink, v.local, v.stalledSince = old.uplink, old.local.Clone(), old.stalledSince
	for name, w := range old.alone {
		v.aloneWriter(name).AlonePlanner = w.Clone()
	}
	v.after(0, v.decideLocally)
	if v.uplink.planned = false; old.uplink.planned {
		v.wakeUplink()
	}
	for _, id := range slices.Sorted(maps.Keys(old.probing)) {
		v.probeSoon(v.beginProbing(old.probing[id].Target, old.probing[id].streak))
	}
	v.forkPorts(old.ports)
	return &v
}
