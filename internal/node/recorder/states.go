package recorder

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// historyRecorder observes the state and the reports, and records what has changed.
type historyRecorder struct {
	node    string // name of this node
	store   *history.Store
	state   *state.State            // that was recorded last
	reports map[string]*rota.Report // by vantage, that were recorded last
	leads   time.Time               // since when this node leads; zero: it does not
	served  servedAnswers           // that were recorded last
	looked  time.Time               // when that was

	outages    map[rota.Name]bool // services whose clients fail, or that have a failed endpoint
	unsettled  map[rota.Name]bool // services whose state may change without an event; true: their answer is recorded again too
	incomplete map[rota.Name]bool // new services that are not recorded yet, because an endpoint has no verdict
	since      time.Time          // when the first of them was found
}

// record records what differs from the last call. leading says whether reports has those of all vantages; otherwise it has only this node's own.
// events has the events since the last call, for the writes of the leader.
func (r *historyRecorder) record(served servedAnswers, events []explain.Record, reports []*rota.Report, leading bool) {
	st, now := served.view.State, served.view.Now
	changed := map[rota.Name]bool{} // false: only votes or probe times have changed
	maps.Copy(changed, r.unsettled)
	r.unsettled = map[rota.Name]bool{}
	for _, name := range served.changedSince(r.served) {
		changed[name] = true
	}
	undone := served.undoneSince(r.served)
	for name := range undone {
		if st.ServiceList().Has(name) {
			changed[name] = true
		}
	}
	if st != r.state {
		for _, name := range state.AffectedServices(r.state, st) {
			changed[name] = true
		}
		r.state = st
	}
	late := len(r.incomplete) > 0 && now.Sub(r.since) >= historyPatience
	if late {
		maps.Copy(changed, r.incomplete)
	}
	if served.writes = r.served.writes; served.writes == nil {
		served.writes = leaderWrites{}
	}
	served.writes.follow(served, r.served, events, changed)
	looked := cmp.Or(r.looked, now)
	r.served, r.looked = served, now
	switch {
	case !leading:
		r.leads = time.Time{}
		maps.DeleteFunc(r.reports, func(vantage string, _ *rota.Report) bool { return vantage != r.node })
	case r.leads.IsZero():
		r.leads = now
	}
	spec := st.SpecWithoutServices()
	maxAge := cmp.Or(spec.Quorum.MaxAge, rota.DefaultMaxAge)
	heard := map[string]*rota.Report{} // by vantage; nil: it abstains
	for _, x := range reports {
		switch {
		case x.Vantage == rota.OwnAgent:
		case now.Sub(x.At) > maxAge:
			continue
		case x.Abstain != "":
			heard[x.Vantage] = nil
			continue
		}
		heard[x.Vantage] = x
		was := r.reports[x.Vantage]
		for _, target := range slices.Concat(rota.ChangedOpinions(was, x), rota.ChangedTimes(was, x)) {
			for _, name := range st.Catalog().ServicesWith(target) {
				changed[name] = changed[name] || r.incomplete[name]
			}
		}
		r.reports[x.Vantage] = x
	}
	silent := leading && now.Sub(r.leads) > maxAge // before, a vantage may not have reported to this leader yet
	vantages := r.vantages(spec.Vantages, heard, silent)
	someoneVotes := slices.ContainsFunc(spec.Vantages, func(v rota.Vantage) bool { return heard[v.Name] != nil })
	r.store.SetBlind(silent && !someoneVotes)
	before := len(r.incomplete)
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		if !late && r.isIncomplete(st, name, now) {
			if len(r.incomplete) == 0 {
				r.incomplete, r.since = map[rota.Name]bool{}, now
			}
			r.incomplete[name] = true
			continue
		}
		delete(r.incomplete, name)
		svc := st.Service(name)
		if svc == nil {
			r.removed(name)
			continue
		}
		r.service(st, svc, vantages, heard)
		if c, found := undone[name]; found {
			foreign, restored := served.aroundUndone(svc, c)
			r.store.SetAnswer(name, foreign)
			r.store.SetAnswer(name, restored)
		} else if changed[name] {
			r.store.SetAnswer(svc.Name, served.answer(svc, looked))
		}
	}
	if n := len(r.incomplete); n == 0 {
		r.incomplete = nil
	} else if before-n > n/8 {
		r.incomplete = maps.Collect(maps.All(r.incomplete)) // a map keeps the memory of what was removed
	}
}

// isIncomplete reports whether a service is new, an endpoint has no verdict yet, and none has failed. At the first start of very many services this saves two of three
// records, and each would take much longer than this function.
func (r *historyRecorder) isIncomplete(st *state.State, name rota.Name, now time.Time) bool {
	if r.store.Has(name) {
		return false
	}
	svc := st.Service(name)
	if svc == nil {
		return false
	}
	health, _ := st.CountEndpoints(svc, now)
	return health.Unknown > 0 && health.Down+health.Draining == 0
}

// vantages records who has a vote, and returns the names. silent says whether vantages that were not heard have none.
func (r *historyRecorder) vantages(configured []rota.Vantage, heard map[string]*rota.Report, silent bool) []string {
	names := []string{rota.OwnAgent}
	for _, v := range configured {
		names = append(names, v.Name)
	}
	for _, name := range r.store.Vantages() {
		if !slices.Contains(names, name) {
			r.store.SetVantage(name, history.None, false)
		}
	}
	for _, name := range names {
		state := history.Up
		report, known := heard[name]
		if name != rota.OwnAgent && report == nil && (known || silent) {
			state = history.Unknown
		}
		r.store.SetVantage(name, state, report != nil)
	}
	return names
}

// removed records that a service no longer exists.
func (r *historyRecorder) removed(name rota.Name) {
	r.store.SetService(name, history.None, false, nil)
	r.store.SetAnswer(name, history.Answer{})
	delete(r.outages, name)
}

// service records a service with its endpoints and the votes on them. Votes that are not in a report are those of the time of the verdict.
func (r *historyRecorder) service(st *state.State, svc *rota.Service, vantages []string, heard map[string]*rota.Report) {
	name := svc.Name
	required, endpoints := st.RequiredTargets(name), make([]history.Endpoint, len(svc.Endpoints))
	for i, e := range svc.Endpoints {
		status, checked := required.WorstStatus(i, func(id rota.TargetID) (rota.Status, bool) { return st.Verdict(id).Status, true })
		if !checked {
			status = rota.Up
		}
		endpoints[i] = history.Endpoint{Address: e.Address, State: pastStatus[status]}
	}
	outcome := r.served.view.Outcome(svc)
	past := pastServiceState(svc, outcome)
	switch {
	case past == history.Down && waitsForFirstLookup(st, svc, r.served.view.Now):
		past, r.unsettled[name] = history.Unknown, true
	case !outcome.Settled: // the DNS may turn out to keep a dead address
		r.unsettled[name] = false
	}
	r.store.SetService(name, past, outcome.AnyUp, endpoints)
	r.setOutage(name, past == history.Down || hasFailedEndpoint(st, svc, endpoints))
	for i, e := range svc.Endpoints {
		for _, v := range vantages {
			report := heard[v]
			if report != nil && len(report.Opinions) == 0 || v == rota.OwnAgent && !reportsItself(&e) {
				continue
			}
			longest := rota.ProbeTime(0)
			status, known := required.WorstStatus(i, func(id rota.TargetID) (rota.Status, bool) {
				if report == nil {
					votes := st.Verdict(id).Votes
					j := slices.IndexFunc(votes, func(x rota.Vote) bool { return x.Vantage == v })
					if j < 0 {
						return rota.Unknown, false
					}
					return votes[j].Status, true
				}
				o, took := report.Find(id)
				if o == nil || o.NotProbed() {
					return rota.Unknown, false
				}
				longest = max(longest, took)
				return o.Status, true
			})
			if known {
				r.store.SetVote(name, e.Address, v, pastStatus[status], longest)
			}
		}
	}
}

func (r *historyRecorder) setOutage(name rota.Name, runs bool) {
	switch {
	case !runs:
		delete(r.outages, name)
	case r.outages == nil:
		r.outages = map[rota.Name]bool{name: true}
	default:
		r.outages[name] = true
	}
}

// hasFailedEndpoint reports whether an endpoint is down, unless that is normal: for a replica, or during planned work.
func hasFailedEndpoint(st *state.State, svc *rota.Service, endpoints []history.Endpoint) bool {
	for i, e := range endpoints {
		if e.State != history.Down || isAbsent(st, svc.Name, &svc.Endpoints[i]) {
			continue
		}
		if sel := st.Selection(svc.Name); sel != nil && !selection.ExpectationOf(svc, sel).Down(sel.Candidate(e.Address)) {
			return true
		}
	}
	return false
}

// firstLookup is how long a service may wait for the first addresses of its host names before it counts as down. The
// state does not say whether a lookup has failed or has not ended yet.
const firstLookup = 15 * time.Second

func waitsForFirstLookup(st *state.State, svc *rota.Service, now time.Time) bool {
	sel := st.Selection(svc.Name)
	return svc.Unresolved() && sel != nil && now.Sub(sel.At) < firstLookup
}

// reportsItself reports whether an endpoint has a check that waits for what the endpoint reports.
func reportsItself(e *rota.Endpoint) bool {
	return slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return u.Check.Kind == rota.KindAgent })
}

var pastStatus = [...]history.State{rota.Unknown: history.Unknown, rota.Up: history.Up, rota.Down: history.Down, rota.Draining: history.Draining}

// pastStates has the state for each status of a service. A disabled service has none.
var pastStates = map[selection.ServiceState]history.State{
	selection.ServiceUp: history.Up, selection.ServiceDegraded: history.Degraded, selection.ServiceDown: history.Down, selection.ServiceEmpty: history.Down,
	selection.ServicePanic: history.Panic, selection.ServiceWarmup: history.Unknown,
}

// pastServiceState returns the state of a service. It is down while clients fail, even if another endpoint is up.
func pastServiceState(svc *rota.Service, o status.Outcome) history.State {
	switch {
	case svc.Disabled:
		return history.None
	case o.Fails && (o.Status == selection.ServiceUp || o.Status == selection.ServiceDegraded):
		return history.Down
	}
	return pastStates[o.Status]
}
