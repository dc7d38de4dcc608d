package page

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// failover is the part of a service's page that moves clients to a standby, and back. Two things can keep them there, and each has its own end.
type failover struct {
	ByHand  []rota.Override         // one drain of each failover by hand; `rota failover --back` ends it
	Held    string                  // how manual failback holds the clients, until `rota failback`; empty: it does not
	Since   time.Time               // when the main servers recovered; may be zero
	Pending *status.PendingFailback // may be nil
	Targets []failoverTarget

	Premature bool // the main servers are still down, or too many are up, which matters more than the failback
	Surplus   bool // too many endpoints are up, so the page offers no failback
}

// failoverTarget is what a failover can drain.
type failoverTarget struct{ Match, Text string }

func newFailover(d *status.ServiceDetail, overrides []rota.Override) failover {
	x, out := &d.Service, failover{Held: heldText(&d.Service), Pending: d.Service.PendingFailback}
	out.Premature = out.Held != "" && !x.AwaitsFailback
	out.Surplus = len(x.Unexpected) > 0
	begun := func(match string) bool {
		return slices.ContainsFunc(out.ByHand, func(o rota.Override) bool { return o.Match == match })
	}
	for _, o := range overrides {
		if o.Kind != rota.OverrideForFailover || o.Endpoint.Service.Short() != x.Service {
			continue
		}
		if o.Match = failoverMatch(o); !begun(o.Match) {
			out.ByHand = append(out.ByHand, o)
		}
	}
	var priorities []uint16
	var sites []string
	for _, e := range d.Members {
		if e.Override.IsConfigured() { // it has no clients, and can take none
			continue
		}
		priorities, sites = append(priorities, e.Priority), append(sites, e.Site)
	}
	if priorities = slices.Compact(slices.Sorted(slices.Values(priorities))); len(priorities) > 1 && !begun(x.Service) {
		out.Targets = append(out.Targets, failoverTarget{x.Service, fmt.Sprintf("Priority %d of this service", priorities[0])})
	}
	sites = slices.Compact(slices.Sorted(slices.Values(sites)))
	for _, site := range sites {
		if len(sites) > 1 && site != "" && !begun("site:"+site) {
			out.Targets = append(out.Targets, failoverTarget{"site:" + site, "Site " + site + ", in all services"})
		}
	}
	return out
}

func heldText(x *status.ServiceView) string {
	switch better, standby := x.Failover().Words(); {
	case x.FailedOverTo != 0 && len(x.Unexpected) > 0:
		return fmt.Sprintf("The service has failed over to %s. Do not fail back while too many endpoints are up.", standby)
	case x.AwaitsFailback:
		return fmt.Sprintf("The service has failed over to %s. Now %s is up again. The clients will return when you fail back.", standby, better)
	case x.FailedOverTo != 0:
		return fmt.Sprintf("The service has failed over to %s. The clients return only after a failback, and when %s is up.", standby, better)
	}
	return ""
}

// failbackCaution stays on the page until the failback, because it matters most when the main server is up again.
const failbackCaution = "Fail back " + status.FailbackCondition + "."

// undoText says how to undo a failover by hand.
func (f *failover) undoText() string {
	if f.Held == "" {
		return "To undo the drain, end the failover. `rota failback` has no effect on a manual failover."
	}
	return "Two steps undo that: first end the failover, and then fail back. " + failbackCaution
}

// failoverMatch returns what ends the failover to which an override belongs.
func failoverMatch(o rota.Override) string { return cmp.Or(o.Match, o.Endpoint.Service.Short()) }

// failoverSubject names what a failover has drained.
func failoverSubject(match string) string {
	if site, ok := strings.CutPrefix(match, "site:"); ok {
		return "site " + site
	}
	return "the main endpoints of " + match
}

// failoverOf reads the form for a failover.
func failoverOf(r *http.Request) api.FailoverRequest {
	return api.FailoverRequest{
		Match:   r.PostFormValue("match"),
		Reason:  strings.TrimSpace(r.PostFormValue("why")),
		Partial: r.PostFormValue("partial") == "1",
	}
}

func failbackCommand(service string) string { return "rota failback " + text.ShellWord(service) }

// previewFailover returns what would follow from a failover. If only some of its services have a standby, it offers to move those.
func (s *Site) previewFailover(r *http.Request) (*outcome, error) {
	request := failoverOf(r)
	out := &outcome{
		Title: "Fail over from " + failoverSubject(request.Match), Button: "Fail over",
		Command: "rota failover " + text.ShellWord(request.Match) + " --reason " + text.ShellWord(request.Reason),
		Fields:  []field{{"do", "failover"}, {"match", request.Match}, {"why", request.Reason}},
	}
	request.DryRun, request.Partial = true, true
	reply, err := s.api.Writer.Failover(r.Context(), request)
	if err != nil {
		return nil, err
	}
	if request.Partial = len(reply.Skipped) > 0; request.Partial {
		out.Command, out.Consent = out.Command+" --partial", field{"partial", "Move only the other services"}
	}
	out.impact, out.whatIf = impactOfFailover(reply, answersThen), &api.WhatIfRequest{Failover: &request}
	return out, nil
}

func (s *Site) failover(r *http.Request) (impact, error) {
	reply, err := s.api.Writer.Failover(r.Context(), failoverOf(r))
	if err != nil {
		return impact{}, err
	}
	return impactOfFailover(reply, answersNow), nil
}

// impactOfFailover has the services that do not move among its terms.
func impactOfFailover(reply *api.OverrideReply, lead tense) impact {
	out := impactOfSetting(reply, lead)
	if len(reply.Skipped) > 0 {
		const why = ", because some clients would have no working standby. "
		out.Text = "rota will not fail over " + humanize.Names(reply.Skipped, 3) + why + out.Text
		out.terms, out.trouble = append(out.terms, reply.Skipped...), true
	}
	out.Text += "The failover lasts until you end it. If you do not, it expires after one year. "
	return out
}

// previewEndOfFailover returns what would follow from the end of a failover by hand.
func (s *Site) previewEndOfFailover(r *http.Request) (*outcome, error) {
	match := r.PostFormValue("match")
	reply, err := s.api.Writer.EndFailover(r.Context(), api.EndFailoverRequest{Match: match, DryRun: true})
	if err != nil {
		return nil, err
	}
	out := &outcome{
		Title: "End the failover from " + failoverSubject(match), Button: "End the failover",
		Command: status.EndCommand(&rota.Override{Kind: rota.OverrideForFailover, Match: match}), Fields: []field{{"do", "end-failover"}, {"match", match}},
	}
	out.impact, out.whatIf = s.impactOfEnding(reply, "This ends ", answersThen), &api.WhatIfRequest{EndFailover: match}
	out.Text += heldAtStandbyText(reply.Answers)
	return out, nil
}

func (s *Site) endFailover(r *http.Request) (impact, error) {
	reply, err := s.api.Writer.EndFailover(r.Context(), api.EndFailoverRequest{Match: r.PostFormValue("match")})
	if err != nil {
		return impact{}, err
	}
	done := s.impactOfEnding(reply, "You have ended ", answersNow)
	done.Text += heldAtStandbyText(reply.Answers)
	return done, nil
}

func heldAtStandbyText(services []status.ServiceView) string {
	var held []string
	for _, x := range services {
		if x.FailedOverTo != 0 {
			held = append(held, x.Service)
		}
	}
	if len(held) == 0 {
		return ""
	}
	return "rota keeps the clients of " + humanize.Names(held, 3) + " at the standby, so they return only after a failback. "
}

// previewFailback returns what would follow from a failback.
func (s *Site) previewFailback(r *http.Request) (*outcome, error) {
	name := r.PathValue("name")
	request := api.FailbackRequest{Services: []string{name}, DryRun: true}
	reply, err := s.api.Writer.Failback(r.Context(), request)
	if err != nil {
		return nil, err
	}
	out := &outcome{Title: "Fail back " + name, Button: "Fail back", Command: failbackCommand(name), Fields: []field{{"do", "failback"}}}
	out.impact, out.whatIf = impactOfFailback(reply), &api.WhatIfRequest{Failback: &request}
	return out, nil
}

func (s *Site) failback(r *http.Request) (impact, error) {
	reply, err := s.api.Writer.Failback(r.Context(), api.FailbackRequest{Services: []string{r.PathValue("name")}})
	if err != nil {
		return impact{}, err
	}
	return impactOfFailback(reply), nil
}

// impactOfFailback has as its terms whether the clients move now or later.
func impactOfFailback(reply *api.FailbackReply) (out impact) {
	for _, x := range reply.Services {
		out.Text += x.Service + ": " + x.Text + ". "
		out.answers = append(out.answers, answerOf(x.Service, x.Answer))
		if x.Result != "nothing" {
			out.terms = append(out.terms, x.Service+" "+x.Result)
		}
	}
	out.warn(status.FailbackWarnings(reply.Services))
	return out
}
