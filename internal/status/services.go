package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// ServiceView is the current state of a service.
type ServiceView struct {
	Service   string                 `json:"service" doc:"Domain name, without the trailing dot."`
	Status    selection.ServiceState `json:"status" doc:"The health of the service. mode_a and mode_aaaa say what is answered in a panic."`
	Level     problem.Level          `json:"level,omitempty" enum:"outage,warning,unknown,note,ok" doc:"The worst level of the problems that affect it. With a check on trial, or without a publisher, it is at least warning."`
	Endpoints int                    `json:"endpoints"`
	Up        int                    `json:"up"`
	Down      int                    `json:"down"`
	Draining  int                    `json:"draining" doc:"Endpoints that say themselves that they drain."`
	Unknown   int                    `json:"unknown"`
	Servers   int                    `json:"servers,omitempty" doc:"Name servers that were asked for it; absent: none yet, or this node does not ask them."`
	Agreeing  int                    `json:"agreeing,omitempty" doc:"Of these, those whose last answer was the wanted one."`
	Held      int                    `json:"overridden" doc:"Endpoints under an override."`
	Answer    []string               `json:"answer" nullable:"false" doc:"Addresses, and names of aliases or the fallback, that may be answered now; with place, to any client."`
	Clients   []string               `json:"clients" nullable:"false" doc:"Addresses or names that clients get: the answer of rota's own name server, and what the DNS of each publisher had when rota read it last, and what name servers that lag were last seen to answer. Empty: nothing, or blocked says that it is not known."`
	Untouched []string               `json:"untouched,omitempty" doc:"Record types that the publishers neither write nor read, because the endpoints lack verdicts. Clients also get any existing records of these types."`
	Blocked   ZoneState              `json:"blocked,omitempty" except:"in-step" doc:"Why clients may get something else than the answer: the state of the publisher. Absent: they get the answer."`
	Obstacle  string                 `json:"obstacle,omitempty" doc:"The same in words for people."`
	Dead      []string               `json:"dead,omitempty" doc:"Addresses or aliases that clients get although they fail their checks. The first of the notes says why."`
	Replaced  []string               `json:"replaced,omitempty" doc:"Addresses that were removed from the configuration, and serve until a configured endpoint is up."`
	Lost      string                 `json:"lost_family,omitempty" enum:"IPv4,IPv6" doc:"The address family that has left the answer because all its endpoints are down, while the other one has some that are up."`
	Notes     []string               `json:"notes,omitempty" doc:"What is unusual about the answer, and what ends it, in words for people."`
	TTL       uint32                 `json:"ttl" doc:"Seconds."`
	ModeA     selection.Mode         `json:"mode_a"`
	ModeAAAA  selection.Mode         `json:"mode_aaaa"`
	OnAllDown rota.OnAllDown         `json:"on_all_down"`
	Zone      string                 `json:"zone,omitempty"`
	Publish   []string               `json:"publish" nullable:"false" doc:"Publishers by name; dns is rota's own name server."`
	Labels    map[string]string      `json:"labels,omitempty"`
	Failing   []string               `json:"failing,omitempty" doc:"Endpoints that are down, drain by their own word, or are up again and held by min_hold, and why; not those of which a person has spoken."`
	Unprobed  []string               `json:"unprobed,omitempty" doc:"Endpoints that a vantage cannot probe, or learns nothing of, and why: they are not what fails."`
	Unsaid    []string               `json:"unsaid,omitempty" doc:"Endpoints with a check of type agent of which nobody says how they are; only who leads knows."`
	Undecided []string               `json:"undecided,omitempty" doc:"Endpoints that some vantages find down, while neither down nor up has enough votes for a verdict, so that the last one stands; and why."`
	Observed  []string               `json:"observed,omitempty" doc:"Endpoints that a check with role observe finds down, and why: it decides nothing."`
	Unstable  []string               `json:"unstable,omitempty" doc:"Endpoints that stay up although many probes of this node fail."`
	Trials    []string               `json:"on_trial,omitempty" doc:"Checks that no endpoint has passed since they are new or ask something else: that they say down does not count."`
	Disabled  time.Time              `json:"disabled,omitzero" doc:"While it is disabled: since when."`
	Changed   time.Time              `json:"changed,omitzero" doc:"When the answer last changed."`
	Event     uint64                 `json:"event,omitempty" doc:"Index of the event that last changed the answer."`
	Similar   int                    `json:"similar,omitempty" doc:"With brief, and in the overview: so many more services are not listed. They are wholly up, with as many endpoints and the same publishers; in the overview they may also have the same problem and the same counts."`

	Served Served `json:"served,omitzero" doc:"What its clients get."`

	Shift *ShiftView `json:"shift,omitempty" doc:"The running shift, or else the last one."`

	Rewritten time.Time `json:"rewritten,omitzero" doc:"When rota last changed the addresses in a DNS, if that was after changed, as far as history reaches back. For example, a node has failed over without a leader, and the leader has written the old answer again."`

	FailedOver   bool `json:"failed_over,omitempty" doc:"The standby serves in place of the preferred endpoints, and the DNS is known to have it. Absent while awaits_failback is set."`
	FailsOnTrial bool `json:"fails_on_trial,omitempty" doc:"The status is up only because a check that fails is on trial."`

	Unconfirmed bool `json:"unconfirmed,omitempty" doc:"The DNS had the answer when rota last read it, but rota receives no records from that DNS now."`

	FailedOverTo   uint16   `json:"failed_over_to,omitempty" doc:"With manual failback: the priority at which it stays until a failback."`
	AwaitsFailback bool     `json:"awaits_failback,omitempty" doc:"A better priority is up again, and would serve at once after a failback."`
	ExpectUp       int      `json:"expect_up,omitempty" doc:"As configured: so many endpoints of each address family are up when all is well."`
	ExpectedDown   int      `json:"expected_down,omitempty" doc:"Of those that are down, the ones that expect_up expects to be, such as replicas."`
	Unexpected     []string `json:"unexpected,omitempty" doc:"Addresses that are up beyond expect_up, and so are not answered."`

	PendingFailback *PendingFailback `json:"pending_failback,omitempty" doc:"With manual failback: the clients return as soon as the main server is up."`

	Place           rota.Placement `json:"place,omitempty" enum:"nearest" doc:"Each client gets only the part of the answer that its site has."`
	Sticky          bool           `json:"sticky,omitempty" doc:"Each network of clients gets one endpoint of the answer, and always the same."`
	Wanted          []string       `json:"wanted,omitempty" doc:"With blocked: what that publisher should have, if it is only a part of the answer."`
	PanicFor        string         `json:"panic_for,omitempty" doc:"If only some places are in panic: their clients, in words for people."`
	Unreachable     []string       `json:"unreachable,omitempty" doc:"Sites that are up, but that the vantages of a site cannot reach, in words for people."`
	FailedOverSites []string       `json:"failed_over_sites,omitempty" doc:"With manual failback: the sites at which clients of other sites stay until a failback."`

	AnswerCuts
}

// Severity orders services by their status: the worst has the lowest number.
func (s *ServiceView) Severity() int {
	worstFirst := []selection.ServiceState{
		selection.ServiceDown, selection.ServicePanic, selection.ServiceEmpty, selection.ServiceDegraded,
		selection.ServiceWarmup, selection.ServiceDisabled, selection.ServiceUp,
	}
	return slices.Index(worstFirst, s.Status)
}

// ServiceDetail is a service with its endpoints.
type ServiceDetail struct {
	Index   uint64         `json:"index"`
	At      time.Time      `json:"at"`
	Service ServiceView    `json:"service"`
	Members []EndpointView `json:"endpoints" nullable:"false"`
	Routes  []RouteView    `json:"routes,omitempty" doc:"With policy.place: which site serves whom."`
	Derived []rota.RRset   `json:"derived,omitempty" doc:"Its HTTPS and SRV records, and the targets of SRV; with policy.place, those of the first route."`

	Balancing *Balancing `json:"balancing,omitempty" doc:"Which endpoint has how many of the answers, and why."`

	Failover *ServiceFailover `json:"failover,omitempty" doc:"Whether the next failover would work."`
}

// Detail returns a service with its endpoints.
func (v *View) Detail(svc *rota.Service) *ServiceDetail {
	in := v.situationOf(svc)
	return &ServiceDetail{
		Index: v.State.Index(), At: v.State.At(), Service: in.serviceViews()(svc), Members: v.Endpoints(svc, func(*rota.Endpoint) bool { return true }),
		Routes: routeViews(v.State, svc), Derived: derivedRecords(v.State, svc, rota.DefaultPlace), Balancing: v.balancing(svc),
		Failover: in.subjectFailover,
	}
}

// Services returns the states of these services. It looks at no others.
func (v *View) Services(services ...*rota.Service) []ServiceView {
	viewOf, out := v.situation().serviceViews(), make([]ServiceView, len(services))
	for i, svc := range services {
		out[i] = viewOf(svc)
	}
	return out
}

// Service returns the state of a service in a long list. Only the first call looks for the problems that services share.
func (v *View) Service(svc *rota.Service) ServiceView {
	if v.serviceView == nil {
		v.serviceView = v.situation().serviceViews()
	}
	return v.serviceView(svc)
}

// describe is Service without the level.
func (v *View) describe(svc *rota.Service) ServiceView {
	out := ServiceView{
		Service: svc.Name.Short(), Status: selection.ServiceEmpty, TTL: svc.TTL, OnAllDown: svc.Safety.OnAllDown.Word(), Zone: shortName(svc.Zone),
		Publish: slices.Clone(svc.Publish), Labels: svc.Labels, Answer: []string{}, Clients: []string{},
		Place: svc.Policy.Place, Sticky: svc.Policy.Pick == rota.PickSticky,
	}
	if v.sources.Agreement != nil {
		a := v.sources.Agreement(svc.Name)
		out.Servers, out.Agreeing = a.Servers, a.Agreeing
	}
	t := v.examine(&serviceClass{Service: svc})
	sel := t.sel
	if sel == nil {
		out.Served = v.withReading(&t, false)
		return out
	}
	out.ModeA, out.ModeAAAA, out.Changed, out.Event = sel.Family(rota.TypeA).Mode, sel.Family(rota.TypeAAAA).Mode, sel.At, sel.Index
	if at := v.rewrites()[svc.Name]; at.After(sel.At) {
		out.Rewritten = at
	}
	word, health, held := countService(v.State, svc, sel, v.Now)
	out.Held = held
	waits := func(m selection.Candidate) bool {
		return m.Cause == selection.CauseDelayed || m.Cause == selection.CauseDisputed
	} // up, but not answered
	out.Endpoints, out.Up, out.Down, out.Draining, out.Unknown = health.Total(), health.Up, health.Down, health.Draining, health.Unknown
	records := v.State.Records(svc.Name)
	out.Answer, out.Untouched = answerOf(records), untouchedTypes(svc, records)
	v.setClients(svc, &out)
	written := v.isWrittenUnless(svc, out.Blocked)
	out.Served = v.withReading(&t, written)
	out.FailedOver = out.Served.IsOnStandby() && out.Served.Read && !sel.AwaitsFailback()
	out.PendingFailback = v.pendingFailback(&t)
	v.setNotes(&t, written, &out)
	v.setPolicy(svc, sel, health, &out)
	isReplica := replicas(v.State, svc, sel)
	out.Status, out.Disabled, out.Trials = v.statusWord(&t, &out.Served, word, health), sel.DisabledSince, checksOnTrial(v.State, svc)
	var unprobed, unsaid, undecided, observed, unstable, failing endpointNotes
	trouble := out.Down+out.Draining+len(out.Trials) > 0 || slices.ContainsFunc(sel.Candidates(), waits)
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		votes := v.votesByCheck(e)
		unprobed.add(e, v.notProbedReason(votes))
		unsaid.add(e, v.noReportReason(votes))
		if m := sel.Candidate(e.Address); m == nil || m.Cause != selection.CauseDisputed {
			undecided.add(e, v.undecidedReason(votes))
		}
		observed.add(e, v.ObservedReason(e))
		unstable.add(e, v.unstableReason(e))
		switch m := sel.Candidate(e.Address); {
		case !trouble, isReplica(m):
		case m != nil && waits(*m):
			failing.add(e, explain.Why(v.State, rota.EndpointID{Service: svc.Name, Address: e.Address}))
		default:
			reason, onTrial := v.downReason(svc.Name, e)
			failing.add(e, reason)
			if onTrial && out.Status == selection.ServiceUp {
				out.FailsOnTrial = true
			}
		}
	}
	out.Unprobed, out.Unsaid, out.Undecided, out.Observed, out.Failing = unprobed.list(), unsaid.list(), undecided.list(), observed.list(), failing.list()
	out.Unstable = unstable.list()
	return out
}

// setNotes sets what is unusual about the answer of a service. written is as isWritten returns it.
func (v *View) setNotes(t *serviceTrouble, written bool, out *ServiceView) {
	svc, sel := t.Service, t.sel
	note := func(text string) {
		if text != "" {
			out.Notes = append(out.Notes, text)
		}
	}
	if d := t.dead; d != nil {
		out.Dead = d.addresses()
		note("clients " + d.text() + "; " + NextText(d.command(out.Service), d.ends))
	}
	note(v.aloneNote(svc))
	switch s := &out.Served; {
	case s.IsLastResort():
		note(lastResortText(s.Drained, s.Read))
	case t.standbyServes() && sel.FailedOverTo() == 0: // otherwise failbackNote says it
		note(standbyText("the service", t.isRead(written)))
	}
	if out.PendingFailback != nil {
		note(out.PendingFailback.Text(out.Service))
	}
	if t.awaitsThaw() {
		note("an endpoint is up again, but it cannot return to the answer until you run `rota thaw`")
	}
	if v.givesOldAnswer(svc.Name, out.Served.Gets) {
		note(oldAnswerText)
	}
	note(v.crashLoopNote(t))
	if out.Shift = v.ShiftOf(svc); out.Shift != nil && out.Shift.Runs() {
		note(out.Shift.Text)
	}
	if !t.hasRecovered {
		out.PanicFor = t.panicked.who
		note(selection.PanicKey(svc, t.panicked.sel))
	}
	for _, b := range v.brokenPaths(svc) {
		if text := b.String(); !slices.Contains(out.Unreachable, text) {
			out.Unreachable = append(out.Unreachable, text)
			note(text)
		}
	}
	if replaced := sel.Replaced(); len(replaced) > 0 {
		out.Replaced = humanize.Strings(replaced)
		if svc.Policy.Failback.IsStrict() && sel.FailedOverTo() != 0 {
			note("clients still get " + humanize.Names(out.Replaced, maxNamed) + " (no longer configured or checked), because no configured standby is up")
		} else if v.newEndpointsAreOverdue(svc.Name) {
			note(replacedText(out.Replaced) + "; " + useAnywayText(forceUpCommand(out.Service)))
		} else {
			note(replacedText(out.Replaced))
		}
	}
	if out.Lost = sel.LostFamily(); out.Lost != "" && !t.hasRecovered {
		note(lostFamilyText(sel))
	}
	if sites := selection.LostSitesOf(svc, sel); len(sites) > 0 && !t.hasRecovered {
		note("the service is down in " + sitesText(sites)) // other services may work there
	}
	var standby []string
	for _, m := range sel.Candidates() {
		if m.Cause == selection.CauseHandingBack {
			standby = append(standby, m.Address.String())
		}
	}
	if len(standby) > 0 {
		note("some clients stay with the standby " + humanize.Names(standby, maxNamed) + " during the slow start of the main servers")
	}
	out.Notes = append(out.Notes, switchedOffNotes(svc)...)
	out.AnswerCuts = v.cutsOf(svc)
	out.Notes = append(out.Notes, humanize.Strings(out.Cuts)...)
}

// checksOnTrial returns the names of the service's checks that no endpoint has passed yet.
func checksOnTrial(st *state.State, svc *rota.Service) []string {
	if len(st.Health().Trials(svc.Name)) == 0 {
		return nil
	}
	var out []string
	for _, e := range svc.Endpoints {
		if e.FollowsTarget { // Its check only carries conditions, which count at once.
			continue
		}
		for _, u := range e.Checks {
			if !u.Observe && !slices.Contains(out, u.Check.ShownName()) && st.Health().OnTrial(svc.Name, u.Check) {
				out = append(out, u.Check.ShownName())
			}
		}
	}
	return out
}

// setPolicy sets what manual failback and expect_up mean for a service now.
func (v *View) setPolicy(svc *rota.Service, sel *selection.Selection, health rota.StatusCounts, out *ServiceView) {
	if f := failoverOf(v.State, svc, sel); f.Priority != 0 {
		out.FailedOverTo, out.FailedOverSites, out.AwaitsFailback = f.Priority, f.Sites, IsFailbackDue(svc, sel)
	}
	out.ExpectUp, out.ExpectedDown, out.Unexpected = svc.Policy.ExpectUp, health.ExpectedDown, humanize.Strings(Surplus(svc, sel))
	for _, note := range []string{failbackNote(out, svc.Policy.Failback.IsStrict()), unexpectedNote(svc, sel)} {
		if note != "" {
			out.Notes = append(out.Notes, note)
		}
	}
}

// countService returns the status that follows from the endpoints of a service, and the results of countByHealth. sel
// is the service's selection.
//
// An endpoint that its definition switches off does not degrade the service unless clients get it. Unlike an override,
// the key `state` is meant to stay, and a service that is always degraded would hide its real failures.
func countService(
	st *state.State, svc *rota.Service, sel *selection.Selection, now time.Time,
) (word selection.ServiceState, health rota.StatusCounts, overridden int) {
	health, overridden = countByHealth(st, svc, sel, now)
	word = selection.ServiceStatus(sel, health, overridden)
	if word != selection.ServiceDegraded || !slices.ContainsFunc(svc.Endpoints, rota.HasState) {
		return word, health, overridden
	}
	healthInUse, overriddenInUse := countByHealth(st, withoutSwitchedOff(svc, sel), sel, now)
	if selection.ServiceStatus(sel, healthInUse, overriddenInUse) == selection.ServiceUp {
		word = selection.ServiceUp
	}
	return word, health, overridden
}

// countByHealth is State.CountEndpoints with the health that the checks find now.
func countByHealth(
	st *state.State, svc *rota.Service, sel *selection.Selection, now time.Time,
) (health rota.StatusCounts, overridden int) {
	health, overridden = st.CountEndpoints(svc, now)
	if st.Frozen() != nil && !svc.Disabled {
		health = countDuringFreeze(st, svc, sel)
	}
	return health, overridden
}

// statusWord returns ServiceView.Status. counted and health are from countService. The endpoints alone do not tell the
// status while rota itself keeps the answer from following them.
func (v *View) statusWord(
	t *serviceTrouble, served *Served, counted selection.ServiceState, health rota.StatusCounts,
) selection.ServiceState {
	isKept := v.State.Frozen() != nil || v.nodeFreeze != nil || v.withheld[t.Name]
	switch {
	case !isKept, counted == selection.ServiceDisabled, counted == selection.ServiceEmpty:
		return counted
	case served.failsForAll() && (counted == selection.ServiceUp || counted == selection.ServiceDegraded || t.hasRecovered):
		return selection.ServiceDown
	case counted == selection.ServiceUp && t.awaitsThaw():
		return selection.ServiceDegraded
	case !t.hasRecovered:
		return counted
	case served.Gets.IsOutage() || health.Up+health.ExpectedDown < health.Total() || len(t.taken) > 0:
		return selection.ServiceDegraded
	}
	return selection.ServiceUp
}

// withoutSwitchedOff returns a copy of a service without the endpoints that the key `state` keeps out of the answer.
func withoutSwitchedOff(svc *rota.Service, sel *selection.Selection) *rota.Service {
	inUse := *svc
	inUse.Endpoints = immutable.Filter(svc.Endpoints, func(e rota.Endpoint) bool {
		if !rota.HasState(e) {
			return true
		}
		m := sel.Candidate(e.Address)
		return m != nil && m.Serves()
	})
	return &inUse
}

// switchedOffNotes names the endpoints that have the key `state`, because the list of overrides does not.
func switchedOffNotes(svc *rota.Service) []string {
	var notes endpointNotes
	for i := range svc.Endpoints {
		if e := &svc.Endpoints[i]; rota.HasState(*e) {
			notes.add(e, "switched off by `state: "+string(e.State)+"` in the definition")
		}
	}
	return notes.list()
}
