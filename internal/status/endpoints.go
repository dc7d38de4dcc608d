package status

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/text"
)

// EndpointView is the current state of an endpoint.
type EndpointView struct {
	Service   string            `json:"service"`
	Endpoint  netip.Addr        `json:"endpoint"`
	Verdict   rota.Status       `json:"verdict" enum:"up,down,draining,unknown" doc:"What the quorum holds: the worst of the required checks."`
	Trial     bool              `json:"on_trial,omitempty" doc:"No endpoint has passed the check that is down yet, so that this does not count."`
	Expected  bool              `json:"expected_down,omitempty" doc:"It is down as expected: as many others are up as expect_up says."`
	Stopped   bool              `json:"stopped_replica,omitempty" doc:"In a service with expect_up: it is out of the answer, and also fails all its checks with role observe."`
	Unstable  bool              `json:"unstable,omitempty" doc:"It stays up although many probes of this node fail."`
	Votes     VotesView         `json:"votes"`
	Since     time.Time         `json:"since,omitzero" doc:"Since when the verdict holds."`
	Failures  int               `json:"failures,omitempty" doc:"Failures this node counts and has not forgiven."`
	Successes int               `json:"successes,omitempty" doc:"Successes in a row this node counts."`
	Last      rota.Status       `json:"last_status,omitempty" enum:"up,down,draining,unknown" doc:"Outcome of this node's last probe."`
	Class     rota.Class        `json:"last_class,omitempty"`
	Took      time.Duration     `json:"last_took_ns,omitempty" doc:"Duration of this node's last probe."`
	Probed    bool              `json:"probed,omitempty" doc:"The nodes probe some required check. Absent: it has no such check, or only agents probe."`
	Passed    time.Time         `json:"last_passed,omitzero" doc:"When this node's last probes of it began, if all were up; of several checks the one asked longest ago."`
	Confirms  bool              `json:"probes_confirm,omitempty" doc:"last_passed soon shows whether it works after a restart. Absent: this node lacks results, an interval is longer than 30 s, or a probe may see only a redirect."`
	InAnswer  bool              `json:"in_answer" doc:"Whether it may be answered now."`
	InDNS     InDNS             `json:"in_dns" enum:"yes,no,unknown" doc:"Whether clients get it. yes: some DNS has it; no: every DNS lacks it; unknown: this node has not read some DNS, or another node is frozen."`
	Omitted   bool              `json:"omitted,omitempty" doc:"It is in the answer, but no DNS gets it, because of the max_records of the publishers."`
	Published []PublishedIn     `json:"published" nullable:"false"`
	Untouched bool              `json:"untouched,omitempty" doc:"The publishers neither write nor read the records of its address family, so their DNS may have it although published does not say so."`
	State     string            `json:"state" enum:"ready,drain,maintenance,force-up,force-down" doc:"What a person said of it."`
	Step      selection.Step    `json:"step" doc:"Step of the selection that dropped it, or kept."`
	Cause     selection.Cause   `json:"cause,omitempty"`
	Why       string            `json:"why"`
	Brief     string            `json:"brief,omitempty" doc:"The reason for people, with checks and votes only where they matter."`
	Unprobed  string            `json:"unprobed,omitempty" doc:"Why a vantage cannot probe it, or learns nothing of it: the endpoint is not what fails."`
	Override  *rota.Override    `json:"override,omitempty"`
	Weight    uint32            `json:"weight" doc:"As configured."`
	Share     uint8             `json:"share,omitempty" doc:"Percent of the weight that counts now, by what the endpoint asks for and by slow start; absent: all of it."`
	Priority  uint16            `json:"priority"`
	Site      string            `json:"site,omitempty"`
	Name      string            `json:"name,omitempty" doc:"Host name that has the address; absent: the address is configured."`
	Alias     bool              `json:"alias,omitempty" doc:"Clients get a CNAME to that name. The address is only probed."`
	Labels    map[string]string `json:"labels,omitempty"`

	Observed ObservedView `json:"observed,omitzero" doc:"What its checks with role observe say. Absent: it has no such check."`

	Placeholder bool `json:"placeholder,omitempty" doc:"The address is only an id. The endpoint is an alias whose name is not looked up."`
}

// ObservedView is the result of an endpoint's checks with role observe. They show whether a replica works, which
// always fails its required checks.
type ObservedView struct {
	Checks  int       `json:"checks" doc:"How many there are."`
	Failing []string  `json:"failing,omitempty" doc:"The names of those whose verdict is not up."`
	Probed  bool      `json:"probed,omitempty" doc:"This node has a result of its own for some of them."`
	Passed  time.Time `json:"last_passed,omitzero" doc:"As last_passed of the endpoint, for these checks."`
}

// VotesView is the votes on an endpoint.
type VotesView struct {
	For     int      `json:"for" doc:"Votes for the verdict."`
	Need    int      `json:"need" doc:"Votes that a change of verdict needs."`
	Of      int      `json:"of" doc:"The votes of which the quorum is taken. Unless vantage.quorum is written, vantages that cannot vote are left out."`
	Against []string `json:"against,omitempty" doc:"Vantages that hold something else, and what."`
}

// PublishedState compares an endpoint's presence in a publisher's DNS with what rota wants.
//
//rota:enum
type PublishedState string

const (
	// PublishedThere means that the DNS has the endpoint, as rota wants.
	PublishedThere PublishedState = "in"

	// PublishedPending means that rota wants the endpoint in the DNS, which lacks it.
	PublishedPending PublishedState = "pending"

	// PublishedHeld means that a safety limit holds the change of the endpoint back.
	PublishedHeld PublishedState = "held"

	// PublishedLeaving means that the DNS has the endpoint, but rota does not want it there.
	PublishedLeaving PublishedState = "leaving"

	// PublishedUnread means that rota wants the endpoint in the DNS, but has not read the DNS yet.
	PublishedUnread PublishedState = "unread"
)

// PublishedIn says whether a publisher's DNS has an endpoint.
type PublishedIn struct {
	Publisher string         `json:"publisher"`
	State     PublishedState `json:"state"`
}

// Endpoints returns the wanted endpoints of a service.
func (v *View) Endpoints(svc *rota.Service, wanted func(*rota.Endpoint) bool) []EndpointView {
	out := []EndpointView{}
	warming := endpointsInWarmup(v.State.Selection(svc.Name))
	cuts := sync.OnceValue(func() AnswerCuts { return v.cutsOf(svc) }) // a search matches no endpoint of most services
	inDNS := sync.OnceValue(func() func(*rota.Endpoint) InDNS { return v.InDNS(svc) })
	for i := range svc.Endpoints {
		if e := &svc.Endpoints[i]; wanted(e) {
			view := v.endpoint(svc, e, cuts())
			view.InDNS = inDNS()(e)
			view.Untouched = warming[e.Address] && svc.PublishesElsewhere()
			out = append(out, view)
		}
	}
	if len(out) > 0 {
		v.setReasons(svc, out, cuts())
	}
	return out
}

// endpoint returns the view of a service's endpoint.
func (v *View) endpoint(svc *rota.Service, e *rota.Endpoint, cuts AnswerCuts) EndpointView {
	id := rota.EndpointID{Service: svc.Name, Address: e.Address}
	out := EndpointView{
		Service: svc.Name.Short(), Endpoint: e.Address, State: "ready", Weight: e.Weight, Priority: e.Priority, Site: e.Site,
		Labels: e.Labels, Published: []PublishedIn{}, Verdict: rota.Up,
	}
	if e.Name != "" {
		out.Name, out.Alias, out.Placeholder = e.Name.Short(), e.Alias, e.OnlyMonitored()
	}
	if o := v.State.Override(id); v.State.IsActive(o, v.Now) {
		out.Override, out.State = o, string(o.Action)
	}
	v.health(svc.Name, e, &out)
	out.Observed = v.observed(e)
	out.Unprobed = v.notProbedReason(v.votesByCheck(e))
	sel := v.State.Selection(svc.Name)
	if sel == nil {
		return out
	}
	if m := sel.Candidate(e.Address); m != nil {
		out.Step, out.Cause, out.InAnswer, out.Share = m.Step, m.Cause, m.Serves(), m.Share
		expectation := v.State.ExpectationOf(svc, sel)
		out.Expected = out.Verdict == rota.Down && expectation.Down(m)
		out.Stopped = out.Verdict == rota.Down && expectation.Stopped[e.Address] && !m.Serves()
		out.Omitted = cuts.Omits(e.Address.String())
		out.Published = v.published(svc, m, sel, cuts)
	}
	return out
}

// health sets the fields that depend on the decisive verdict.
func (v *View) health(n rota.Name, e *rota.Endpoint, out *EndpointView) {
	worst, trial, ok := v.State.DecidingVerdict(n, e)
	if !ok {
		return
	}
	out.Trial = trial
	out.Verdict, out.Since = worst.Status, worst.Since
	votes := v.votes(worst.Target)
	c := leader.Recount(v.State.Catalog(), worst.Target, votes)
	out.Votes.For, out.Votes.Of = c.Agreeing(c.Votes, worst.Status), c.Voices
	out.Votes.Need, _ = c.Needed(c.Voices)
	for _, vote := range votes {
		if vote.Status != worst.Status && (worst.Status != rota.Down || vote.Status != rota.Draining) {
			what := vote.Status.String()
			if vote.Status == rota.Unknown {
				what = vote.Reason
			}
			out.Votes.Against = append(out.Votes.Against, vote.Vantage+" "+what)
		}
	}
	if p, ok := v.probes(worst.Target); ok {
		out.Failures, out.Successes = p.Streak.Failures, p.Streak.Successes
		out.Last, out.Class, out.Took = p.Streak.Last.Status, p.Streak.Last.Class, p.Streak.Last.Took
	}
	out.Probed, out.Confirms = v.nodesProbe(e), v.probesConfirm(e)
	out.Passed, out.Unstable = v.passed(e, isRequired), out.Verdict == rota.Up && v.failedProbes(e) > 0
}

func isRequired(u rota.Use) bool { return !u.Observe }

func isObserved(u rota.Use) bool { return u.Observe }

// observed returns the result of an endpoint's checks with role observe.
func (v *View) observed(e *rota.Endpoint) ObservedView {
	out := ObservedView{Probed: v.probed(e, isObserved), Passed: v.passed(e, isObserved)}
	for _, u := range v.State.Health().BestChecks(e) {
		if !u.Observe {
			continue
		}
		out.Checks++
		if v.State.Verdict(e.Target(u).ID).Status != rota.Up {
			out.Failing = append(out.Failing, u.Check.ShownName())
		}
	}
	return out
}

// probed reports whether this node has a result of its own for some of the wanted checks.
func (v *View) probed(e *rota.Endpoint, wanted func(rota.Use) bool) bool {
	return slices.ContainsFunc(v.State.Health().BestChecks(e), func(u rota.Use) bool {
		if !wanted(u) {
			return false
		}
		p, ok := v.probes(e.Target(u).ID)
		return ok && p.Streak.Last.Status != rota.Unknown
	})
}

// nodesProbe is EndpointView.Probed.
func (v *View) nodesProbe(e *rota.Endpoint) bool {
	isNode := func(x rota.Vantage) bool { return !x.Agent }
	return slices.ContainsFunc(v.State.Health().BestChecks(e), rota.Use.IsRequiredProbe) &&
		slices.ContainsFunc(v.State.SpecWithoutServices().Vantages, isNode)
}

// longestConfirming is the longest interval for which a deploy waits, instead of asking for a probe.
const longestConfirming = 30 * time.Second

// probesConfirm is EndpointView.Confirms.
func (v *View) probesConfirm(e *rota.Endpoint) bool {
	checks := v.State.Health().BestChecks(e)
	cannotConfirm := func(u rota.Use) bool {
		if !u.IsRequiredProbe() {
			return false
		}
		p, ok := v.probes(e.Target(u).ID)
		hasResult := ok && p.Streak.Last.Status != rota.Unknown
		mayAskOnlyProxy := u.Check.Kind == rota.KindHTTP && p.IsRedirected
		return !hasResult || mayAskOnlyProxy || u.Check.Interval > longestConfirming
	}
	return slices.ContainsFunc(checks, rota.Use.IsRequiredProbe) && !slices.ContainsFunc(checks, cannotConfirm)
}

// passed returns when this node's last probes of the wanted checks began if all were up, else the zero time.
func (v *View) passed(e *rota.Endpoint, wanted func(rota.Use) bool) time.Time {
	var first time.Time
	for _, u := range v.State.Health().BestChecks(e) {
		if !wanted(u) {
			continue
		}
		p, ok := v.probes(e.Target(u).ID)
		if !ok {
			continue
		}
		last := p.Streak.Last
		if last.Status != rota.Up {
			return time.Time{}
		}
		if began := last.At.Add(-last.Took); first.IsZero() || began.Before(first) {
			first = began
		}
	}
	return first
}

// published returns for each publisher whether its DNS has the endpoint.
func (v *View) published(svc *rota.Service, m *selection.Candidate, sel *selection.Selection, cuts AnswerCuts) []PublishedIn {
	out := []PublishedIn{}
	t, data := recordOf(m)
	family := sel.Family(familyOf(m.Address))
	quiet := family.Mode == selection.ModeWarmup || family.Mode == selection.ModeAbsent
	for _, name := range svc.Publish {
		if name == rota.Embedded {
			own := v.ownOutlet(svc)
			if state := publishedState(own.hasEndpoint(sel, m), isAnswered(sel, m)); state != "" {
				out = append(out, PublishedIn{name, state})
			}
			continue
		}
		z := v.Publishers.zoneOf(name, svc)
		wanted := !quiet && v.wantedAt(name, z, sel, m) && !cuts.omitsAt(name, data)
		switch {
		case z == nil || z.Read.IsZero() || !v.ReadsDNS(name):
			if wanted {
				out = append(out, PublishedIn{name, PublishedUnread})
			}
		default:
			there := slices.ContainsFunc(z.recordsOf(svc.Name), func(s rota.RRset) bool { return s.Type == t && slices.Contains(s.Data, data) })
			held := slices.ContainsFunc(z.HeldOf(svc.Name), func(h rota.HeldChange) bool { return h.Change.Key().Type == t })
			state := publishedState(there, wanted || there && quiet)
			if held && wanted != there {
				state = PublishedHeld
			}
			if state != "" {
				out = append(out, PublishedIn{name, state})
			}
		}
	}
	return out
}

// publishedState returns PublishedIn.State for a DNS that was read, or "" if it neither has nor needs the endpoint.
func publishedState(there, wanted bool) PublishedState {
	switch {
	case there && wanted:
		return PublishedThere
	case there:
		return PublishedLeaving
	case wanted:
		return PublishedPending
	}
	return ""
}

// wantedAt reports whether a publisher should have a candidate of all, the selection for all clients. z is its zone, or nil.
func (v *View) wantedAt(publisher string, z *PublishedZone, all *selection.Selection, m *selection.Candidate) bool {
	if answersByClient(z.recordsOf(all.Service)) {
		return m.Step == selection.StepKept || aliasServes(all, m.Alias)
	}
	sel := v.State.SelectionFor(all.Service, v.State.Catalog().SiteMap().OfPublisher(publisher))
	if m.Alias != "" {
		return m.Alias == sel.LastFallback && aliasServes(sel, m.Alias)
	}
	own := sel.Candidate(m.Address)
	return own != nil && own.Step == selection.StepKept
}

func familyOf(a netip.Addr) rota.Type {
	if a.Is4() {
		return rota.TypeA
	}
	return rota.TypeAAAA
}

// setReasons sets the reasons. It explains each address family once for all endpoints.
func (v *View) setReasons(svc *rota.Service, es []EndpointView, cuts AnswerCuts) {
	why, brief := map[netip.Addr]string{}, map[netip.Addr]string{}
	for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		x, ok := v.Explain(svc.Name, t)
		if !ok {
			return
		}
		for _, e := range x.Endpoints {
			why[e.Address], brief[e.Address] = e.Why, e.Brief
		}
	}
	for i := range es {
		e := &es[i]
		complete := func(reason string) string { return cuts.withReason(withCause(reason, e.Unprobed), e.Endpoint.String()) }
		e.Why, e.Brief = complete(why[e.Endpoint]), complete(brief[e.Endpoint])
	}
}

// withCause appends to the reason why the endpoint cannot be probed.
func withCause(why, unprobed string) string {
	why = text.CleanReason("%s", why)
	if unprobed != "" {
		why += "; " + unprobed
	}
	return why
}

// answeredAs returns an endpoint as answerOf has it.
func answeredAs(e *rota.Endpoint) string {
	if e.Alias {
		return e.Name.Short()
	}
	return e.Address.String()
}

// AnsweredAs returns what clients get of the endpoint, and what overrides name: its address, or the name of its alias.
func (e *EndpointView) AnsweredAs() string {
	if e.Alias {
		return e.Name
	}
	return e.Endpoint.String()
}

// AddressText is rota.Endpoint.AddressText.
func (e *EndpointView) AddressText() string {
	if e.Placeholder {
		return e.Name
	}
	return e.Endpoint.String()
}

// RecordData returns the endpoint as rota.RRset has it.
func (e *EndpointView) RecordData() string {
	if e.Alias {
		return e.Name + "."
	}
	return e.Endpoint.String()
}

// recordOf returns the type and the data of the record for a candidate.
func recordOf(m *selection.Candidate) (rota.Type, string) {
	if m.Alias != "" {
		return rota.TypeCNAME, m.Alias.String()
	}
	return familyOf(m.Address), m.Address.String()
}

// aliasServes reports whether clients get an alias. They may do so while some of its addresses are down.
func aliasServes(sel *selection.Selection, alias rota.Name) bool {
	return alias != "" && slices.ContainsFunc(sel.Candidates(), func(m selection.Candidate) bool { return m.Alias == alias && m.Serves() })
}
