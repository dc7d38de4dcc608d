package status

import (
	"fmt"
	"iter"
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// policyProblems returns the problems that only services with manual failback or expect_up have. A service may have others beside them.
func (in *situation) policyProblems(services iter.Seq[*rota.Service]) []Finding {
	var out []Finding
	var waiting []rota.Name
	var since time.Time
	for svc := range services {
		if !svc.Policy.Failback.TakesPerson() && svc.Policy.ExpectUp == 0 {
			continue
		}
		sel := in.state.Selection(svc.Name)
		if sel == nil || !sel.DisabledSince.IsZero() {
			continue
		}
		if IsFailbackDue(svc, sel) {
			waiting, since = append(waiting, svc.Name), rota.Later(waitsSince(in.state, svc), since)
		}
		if at := in.state.YieldedAt(svc.Name); !at.IsZero() && in.now.Sub(at) < PastShownFor {
			out = append(out, returnedProblem(in.view, svc, at))
		}
		name := svc.Name.Short()
		p := problem.Problem{Subject: name, Service: name, Next: "rota explain " + text.ShellWord(name)}
		switch health, _ := in.state.CountEndpoints(svc, in.now); {
		case len(explain.HeldSurplus(svc, sel)) > 0:
			p.Kind, p.Since = problem.KindUnexpected, waitsSince(in.state, svc)
			p.AddCause("Both the former main server and the standby pass the checks as the primary.")
			p.AddCause(sentence(unexpectedNote(svc, sel)))
			p.AddEffect(sentence(clientsGetText(in.view, svc.Name)))
			p.AddAdvice(heldSurplusAdvice)
		case len(sel.Unexpected()) > 0:
			p.Kind, p.Since = problem.KindUnexpected, upSince(in.state, svc, sel, selection.CauseUnexpected)
			p.AddCause(sentence(unexpectedNote(svc, sel)))
			p.AddEffect(sentence(clientsGetText(in.view, svc.Name)))
			p.AddAdvice("If only one of these servers should accept writes, check all of them now.")
			if svc.Policy.HasOnePrimary() {
				p.AddAdvice(secondPrimaryAdvice)
			}
		case health.TooFew && health.Up == health.Total(): // otherwise the problem is that of the endpoints that are not up
			p.Kind, p.Since = problem.KindDegraded, sel.At
			p.AddCause(fmt.Sprintf("It has too few endpoints for expect_up: %d.", svc.Policy.ExpectUp))
			p.AddEffect(sentence(clientsGetText(in.view, svc.Name)))
		default:
			continue
		}
		out = append(out, Finding{Problem: p})
	}
	if len(waiting) > 0 {
		out = append(out, failbackProblem(in.view, waiting, since))
	}
	return out
}

// heldSurplusAdvice says what to do if an old primary has returned. It leaves the choice of the server to the reader,
// because the former main server may also have been promoted on purpose.
const heldSurplusAdvice = "Do not fail back now, because the former main server may lack what clients have written to " +
	"the standby. First stop the server that has the old data, or make it a replica."

// Surplus returns the endpoints that are up beyond expect_up, including those that a strict failback holds.
func Surplus(svc *rota.Service, sel *selection.Selection) []netip.Addr {
	return append(sel.Unexpected(), explain.HeldSurplus(svc, sel)...)
}

// IsFailbackDue reports whether a service waits for a failback that rota may advise.
func IsFailbackDue(svc *rota.Service, sel *selection.Selection) bool {
	return sel.AwaitsFailback() && len(explain.HeldSurplus(svc, sel)) == 0
}

// upSince returns when the last of the endpoints with this cause came up.
func upSince(st *state.State, svc *rota.Service, sel *selection.Selection, cause selection.Cause) (since time.Time) {
	for i := range svc.Endpoints {
		if m := sel.Candidate(svc.Endpoints[i].Address); m != nil && m.Cause == cause {
			d, _, _ := st.DecidingVerdict(svc.Name, &svc.Endpoints[i])
			since = rota.Later(d.Since, since)
		}
	}
	return since
}

// clientsGetText says what clients of a service get, or what rota wants them to get.
func clientsGetText(v *View, n rota.Name) string {
	svc := v.State.Service(n)
	records := v.afterCuts(svc, v.givenRecords(svc))
	text := getOrWant(v.isWritten(svc), recordsText(svc, records))
	if v.dependsOnSite(svc) {
		text += ByPlace(svc.Policy.Place, answerOf(records))
	}
	return text
}

// unexpectedNote says which endpoints are up beyond expect_up, or is empty.
func unexpectedNote(svc *rota.Service, sel *selection.Selection) string {
	extra := humanize.Strings(Surplus(svc, sel))
	if len(extra) == 0 {
		return ""
	}
	return fmt.Sprintf("more endpoints are up than expect_up (%d) allows, so the answer leaves out %s", svc.Policy.ExpectUp, humanize.Names(extra, maxNamed))
}
