package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// CheckView is a target with its verdict.
type CheckView struct {
	Target   rota.TargetID `json:"target"`
	Check    string        `json:"check"`
	Kind     rota.Kind     `json:"kind"`
	Address  netip.Addr    `json:"address"`
	Services []string      `json:"services" nullable:"false"`
	Interval time.Duration `json:"interval_ns"`
	Timeout  time.Duration `json:"timeout_ns"`
	Verdict  rota.Status   `json:"verdict" enum:"up,down,draining,unknown"`
	Since    time.Time     `json:"since,omitzero"`
	Trials   []string      `json:"on_trial,omitempty" doc:"Those of the services in which no endpoint has passed the check since it is new or asks something else: that it says down does not count there."`
	Lazy     bool          `json:"lazy,omitempty" doc:"Nothing depends on it now, so that it is probed at its slow interval."`
	Votes    []VoteView    `json:"votes" nullable:"false" doc:"What each vantage holds now; on a node that does not lead, what the others held when the verdict was taken."`
	Need     int           `json:"need" doc:"Votes that a change of its verdict needs."`
	Voices   int           `json:"voices" doc:"The votes of which its quorum is taken."`
	Probes   *TargetProbes `json:"probes,omitempty" doc:"What this node remembers of it."`

	Variant int `json:"variant,omitempty" doc:"Only in an explanation: the variant of the endpoint's check with this target."`
}

// VoteView is the vote of a vantage on a target.
type VoteView struct {
	rota.Vote
	Took float64 `json:"took_ms,omitempty" doc:"About how long the vantage's successful probes take, in milliseconds. Absent: none succeeds, or it is not known here."`
}

// TargetProbes is the last probes of a target by one node.
type TargetProbes struct {
	Streak rota.Streak `json:"streak"`
	Recent []Probe     `json:"recent" nullable:"false" doc:"Newest last: some that were up and, kept longer, some that were not. With thousands of targets the newest ones or all may be missing."`

	Unexamined string `json:"unexamined,omitempty" doc:"The part of the check that the last successful probe could not apply, and what helps."`

	// IsRedirected says that the last successful probes have met a redirect. It is not part of the API.
	IsRedirected bool `json:"-"`
}

// Probe is the result of one probe. Text from the network is escaped, and secrets are masked.
type Probe struct {
	rota.Observation
	Started      time.Time        `json:"started,omitzero"`
	Steps        []rota.ProbeStep `json:"steps" nullable:"false" doc:"Its phases, in order."`
	Sent         string           `json:"sent,omitempty" doc:"Head of what was sent, in traces only."`
	Received     string           `json:"received,omitempty" doc:"Head of what came back, in traces only."`
	ReceivedSize int              `json:"received_size,omitempty" doc:"Bytes of the body, the banner or the replies that were read."`
	TLS          *rota.ProbeTLS   `json:"tls,omitempty" doc:"What the handshake showed, before any judgement of it; in traces only."`

	// Evidence is what this one probe tells the judge of readiness. It is not part of the API.
	Evidence readiness.Probe `json:"-"`
	// Page is the body that a single HTTP probe has read. It is not part of the API either.
	Page string `json:"-"`
}

// Check returns a target and the services that use it.
func (v *View) Check(t rota.Target, traces bool) CheckView {
	d := v.State.Verdict(t.ID)
	votes := v.votes(t.ID)
	count := leader.Recount(v.State.Catalog(), t.ID, votes)
	out := CheckView{
		Target: t.ID, Check: t.Check.ShownName(), Kind: t.Check.Kind, Address: t.Address, Services: []string{},
		Interval: t.Check.Interval, Timeout: t.Check.Timeout, Verdict: d.Status, Since: d.Since,
		Votes: v.voteViews(t.ID, votes), Voices: count.Voices, Lazy: t.Lazy,
	}
	out.Need, _ = count.Needed(count.Voices)
	for _, n := range v.State.Catalog().ServicesWith(t.ID) {
		out.Services = append(out.Services, n.Short())
		if v.State.Health().OnTrial(n, t.Check) {
			out.Trials = append(out.Trials, n.Short())
		}
	}
	if p, ok := v.probes(t.ID); ok {
		if !traces {
			p.Recent = withoutTraces(p.Recent)
		}
		out.Probes = &p
	}
	return out
}

// voteViews returns the votes on a target, and how long the probes take of the vantages whose reports this node has.
func (v *evidence) voteViews(id rota.TargetID, votes []rota.Vote) []VoteView {
	out := make([]VoteView, len(votes))
	for i, vote := range votes {
		vote.Reason = text.CleanReason("%s", vote.Reason)
		out[i].Vote = vote
		if r := v.reportOf(vote.Vantage); r != nil && vote.Status == rota.Up {
			_, took := r.Find(id)
			out[i].Took = took.Milliseconds()
		}
	}
	return out
}

// withoutTraces returns probes without sent and received data and certificates: these are most of the size of a probe.
func withoutTraces(probes []Probe) []Probe {
	out := slices.Clone(probes)
	for i := range out {
		out[i].Sent, out[i].Received, out[i].TLS = "", "", nil
	}
	return out
}

// checkVotes has the votes on an endpoint by one of its required checks.
type checkVotes struct {
	rota.Use
	target rota.TargetID
	votes  []rota.Vote
}

func (v *evidence) votesByCheck(e *rota.Endpoint) []checkVotes {
	if e.FollowsTarget { // Nobody probes or reports its check, which only carries conditions.
		return nil
	}
	var out []checkVotes
	for _, u := range v.State.Health().BestChecks(e) {
		if !u.Observe {
			id := e.Target(u).ID
			out = append(out, checkVotes{u, id, v.votes(id)})
		}
	}
	return out
}

// downReason returns why an endpoint is down or draining, by the current votes or else by those of the verdict. It
// returns "" if it is neither, or if it has an override. onTrial means that the check which says so is on trial.
func (v *evidence) downReason(n rota.Name, e *rota.Endpoint) (reason string, onTrial bool) {
	if v.OverrideAction(n, e.Address) != "" {
		return "", false
	}
	worst, trial, _ := v.State.DecidingVerdict(n, e)
	if worst.Status != rota.Down && worst.Status != rota.Draining {
		return "", false
	}
	text := worst.Status.String()
	if trial {
		text += " (on trial)"
	}
	if at := worst.Since.UTC(); !worst.Since.IsZero() { // to the minute, so that endpoints that failed together get the same text
		layout := "15:04Z"
		if v.Now.Sub(at) >= 24*time.Hour {
			layout = "2006-01-02 15:04Z"
		}
		text += " since " + at.Format(layout)
	}
	if r := v.voteReason(&worst); r != "" {
		text += ", " + r
	}
	if at := askedAt(e, worst.Target); at != e.Address.String() {
		text += " (at its monitor " + at + ")"
	}
	return text, trial
}

// askedAt returns the host that a target of an endpoint probes, as it is configured.
func askedAt(e *rota.Endpoint, id rota.TargetID) string {
	for _, u := range e.Checks {
		switch {
		case !u.HasMonitor() || e.Target(u).ID != id:
		case u.MonitorName != "":
			return u.MonitorName.Short()
		default:
			return u.Monitor.String()
		}
	}
	return cmp.Or(e.Monitor, e.Address).String()
}

// LatestVotes returns the newest votes for the status of a verdict. The verdict itself keeps the reasons from the
// beginning of a failure, because a new reason is no event. A node with only its own report returns the
// votes of the verdict until its own probes find another reason.
func (v *evidence) LatestVotes(d rota.Verdict) []rota.Vote {
	agrees := func(vote rota.Vote) bool { return vote.Status == d.Status && vote.Reason != "" }
	current := immutable.Filter(leader.NewBallot(v.State, v.reports, v.Now).Votes(d.Target), agrees)
	for i := range current {
		current[i].Reason = text.CleanReason("%s", current[i].Reason)
	}
	hasNewReason := func(vote rota.Vote) bool {
		return !slices.ContainsFunc(d.Votes, func(then rota.Vote) bool { return explain.FailureOf(then) == explain.FailureOf(vote) })
	}
	isComplete := v.HasAllReports && len(current) > 0
	if isComplete || slices.ContainsFunc(current, hasNewReason) {
		return current
	}
	return d.Votes
}

// voteReason returns the latest reason of a vote for the verdict's status.
func (v *evidence) voteReason(d *rota.Verdict) string {
	for _, vote := range v.LatestVotes(*d) {
		if vote.Status == d.Status && vote.Reason != "" {
			return vote.Reason
		}
	}
	return ""
}

// ObservedReason returns why the endpoint is down by a check with the role observe, which does not affect the answer,
// or "".
func (v *evidence) ObservedReason(e *rota.Endpoint) string {
	for _, u := range v.State.Health().BestChecks(e) {
		if !u.Observe {
			continue
		}
		if d := v.State.Verdict(e.Target(u).ID); d.Status == rota.Down {
			return text.CleanReason("%s, which only observes, says down: %s", u.Check.ShownName(), v.voteReason(&d))
		}
	}
	return ""
}

// failedProbes returns how many probes of an endpoint have failed lately on this node, if they are many and the check has stayed up.
func (v *evidence) failedProbes(e *rota.Endpoint) (most int) {
	if unstable := v.unstable(); len(unstable) > 0 {
		for _, u := range v.State.Health().BestChecks(e) {
			if id := e.Target(u).ID; !u.Observe && v.State.Verdict(id).Status == rota.Up {
				most = max(most, unstable[id])
			}
		}
	}
	return most
}

// unstableReason is failedProbes in words, or "".
func (v *evidence) unstableReason(e *rota.Endpoint) string {
	if n := v.failedProbes(e); n > 0 {
		return fmt.Sprintf("unstable: at least %d recent probes of this node failed, but too few in a row to mark the endpoint as down", n)
	}
	return ""
}

// notProbedReason returns why a vantage cannot probe an endpoint or cannot read its exporter. It returns "" if all can,
// or if none has tried.
func (v *evidence) notProbedReason(votes []checkVotes) string {
	for _, b := range votes {
		if b.Unresolved() {
			return "no address is known for the monitor " + b.MonitorName.Short()
		}
		for _, vote := range b.votes {
			who := vote.Vantage
			if who == v.node {
				who = "this node"
			}
			switch {
			case vote.Status != rota.Unknown:
			case vote.Class.OwnFailure():
				return text.CleanReason("%s cannot probe it: %s", who, vote.Reason)
			case vote.Class == rota.ClassExporter:
				return text.CleanReason("%s gets no usable result from check %s: %s", who, b.Check.ShownName(), vote.Reason)
			}
		}
	}
	return ""
}

// noReportReason returns why the status of an endpoint with a check of type agent is unknown. It returns "" if it is
// known, or if this node does not have all reports.
func (v *evidence) noReportReason(votes []checkVotes) string {
	if !v.HasAllReports {
		return ""
	}
	for _, b := range votes {
		if b.Check.Kind != rota.KindAgent {
			continue
		}
		for _, vote := range b.votes {
			switch {
			case vote.Status != rota.Unknown:
			case vote.Since.IsZero():
				return "nobody has reported its health since this node became the leader"
			default:
				return fmt.Sprintf("nobody has reported its health for %v", cmp.Or(b.Check.MaxAge, rota.DefaultMaxAge))
			}
		}
	}
	return ""
}

// endpointNotes groups the endpoints of a service by a text about them. The zero value is empty.
type endpointNotes struct {
	order     []string
	addresses map[string][]string // by text
}

// add adds a text about an endpoint, unless it is empty.
func (r *endpointNotes) add(e *rota.Endpoint, text string) {
	if text == "" {
		return
	}
	if r.addresses == nil {
		r.addresses = map[string][]string{}
	}
	if r.addresses[text] == nil {
		r.order = append(r.order, text)
	}
	r.addresses[text] = append(r.addresses[text], e.AddressText())
}

func (r *endpointNotes) list() []string {
	var out []string
	for _, text := range r.order {
		who := r.addresses[text][0]
		if n := len(r.addresses[text]); n > 1 {
			who += fmt.Sprintf(" and %d more", n-1)
		}
		out = append(out, who+": "+text)
	}
	return out
}

// NeedsAllMetrics reports whether a service is not wholly up, or a person or a check says something about it. That need not be a problem.
func (v *evidence) NeedsAllMetrics(svc *rota.Service, sel *selection.Selection, unreadable map[rota.TargetID]bool) bool {
	if sel == nil {
		return false
	}
	health, overridden := countByHealth(v.State, svc, sel, v.Now)
	isDegraded := selection.ServiceStatus(sel, health, overridden) == selection.ServiceDegraded
	lacksEndpoints := health.Up+health.ExpectedDown != health.Total() || overridden > 0
	if isDegraded || lacksEndpoints || sel.AwaitsFailback() || svc.Disabled || sel.HasPanicMode() || len(v.State.Health().Trials(svc.Name)) > 0 {
		return true
	}
	for i := range svc.Endpoints {
		for _, u := range svc.Endpoints[i].Checks {
			if (u.Observe || len(unreadable) > 0) && (v.ObservedReason(&svc.Endpoints[i]) != "" || unreadable[svc.Endpoints[i].Target(u).ID]) {
				return true
			}
		}
	}
	return len(v.brokenPaths(svc)) > 0
}

// OverrideAction returns the action of the override that is in effect for an endpoint, or "".
func (v *evidence) OverrideAction(service rota.Name, address netip.Addr) rota.Action {
	if o := v.State.Override(rota.EndpointID{Service: service, Address: address}); v.State.IsActive(o, v.Now) {
		return o.Action
	}
	return ""
}

// UnreadableTargets returns the targets whose exporter a vantage cannot read.
func (v *evidence) UnreadableTargets() map[rota.TargetID]bool {
	out := map[rota.TargetID]bool{}
	for _, r := range v.reports {
		for _, o := range r.Opinions {
			if o.Status == rota.Unknown && o.Class == rota.ClassExporter {
				out[o.Target] = true
			}
		}
	}
	return out
}

// IsSplit reports whether an endpoint is up for some vantages and down for others, by the same check.
func (v *evidence) IsSplit(e *rota.Endpoint) bool {
	for _, u := range v.State.Health().BestChecks(e) {
		if u.Observe {
			continue
		}
		up, down := false, false
		for _, vote := range leader.NewBallot(v.State, v.reports, v.Now).Votes(e.Target(u).ID) {
			up, down = up || vote.Status == rota.Up, down || vote.Status == rota.Down || vote.Status == rota.Draining
		}
		if up && down {
			return true
		}
	}
	return false
}
