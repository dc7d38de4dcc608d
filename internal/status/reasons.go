package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/text"
)

// checkVotes has the votes on an endpoint by one of its required checks.
type checkVotes struct {
	rota.Use
	target rota.TargetID
	votes  []rota.Vote
}

func (v *evidence) votesByCheck(e *rota.Endpoint) []checkVotes {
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
		text += " (on trial)" // older commands search for these words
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

// voteReason returns the reason of a vote for the verdict's status: a current vote, or else one from the time of the
// verdict.
func (v *evidence) voteReason(d *rota.Verdict) string {
	for _, vote := range slices.Concat(v.votes(d.Target), d.Votes) {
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
			return text.CleanReason("%s, which only observes, says down: %s", u.Check.Name, v.voteReason(&d))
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
				return text.CleanReason("%s gets no usable result from check %s: %s", who, b.Check.Name, vote.Reason)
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
	r.addresses[text] = append(r.addresses[text], rota.AddressText(e.Address, e.Name))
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
	health, overridden := v.State.CountEndpoints(svc, v.Now)
	if selection.ServiceStatus(sel, health, overridden) == "degraded" || health.Up+health.ExpectedDown != health.Total() || overridden > 0 || sel.AwaitsFailback() || svc.Disabled || sel.HasPanicMode() || len(v.State.Health().Trials(svc.Name)) > 0 {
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
