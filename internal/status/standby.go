package status

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// The status of a service whose standby serves is "degraded", as when one of many servers fails. People must see the
// difference, so the texts say "failed over to the standby". They do so only once the DNS is known to have the standby.

const failedOverText = "failed over to the standby"

// standbyServes reports whether an endpoint serves whose priority is worse than that of a failing one.
func (t *serviceTrouble) standbyServes() bool { return servesInPlaceOf(t.Service, t.sel, t.failing) }

func servesInPlaceOf(svc *rota.Service, sel *selection.Selection, failing []*rota.Endpoint) bool {
	if len(failing) == 0 {
		return false
	}
	best := slices.MinFunc(failing, func(a, b *rota.Endpoint) int { return cmp.Compare(a.Priority, b.Priority) }).Priority
	return slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool {
		m := sel.Candidate(e.Address)
		return e.Priority > best && m != nil && m.Serves() && m.Shift == 0
	})
}

// onStandby reports whether all services of a group work because their standbys serve.
func (g *troubleGroup) onStandby() bool {
	return g.kind == problemDegraded && g.count((*serviceTrouble).standbyServes) == g.size()
}

// anyOnStandby is onStandby for at least one service.
func (g *troubleGroup) anyOnStandby() bool {
	return g.kind == problemDegraded && g.count((*serviceTrouble).standbyServes) > 0
}

// Return says what is known about the clients of a service whose failover is over.
type Return int

// The values of Return.
const (
	ReturnUnknown Return = iota // clients may be elsewhere, for example because somebody has drained the main server
	ReturnChosen                // rota wants the preferred endpoints, but this node has not read them in every DNS
	ReturnWritten               // every DNS has them
)

// ReturnOf says whether all preferred endpoints of a service, and no others, serve. With a limit on the answer they
// take turns, which counts as serving. A spare endpoint with weight 0 does not have to serve.
func (v *View) ReturnOf(service string) Return {
	name := rota.Name(service + ".")
	svc, sel := v.State.Service(name), v.State.Selection(name)
	if svc == nil || sel == nil || len(svc.Endpoints) == 0 {
		return ReturnUnknown
	}
	best := slices.MinFunc(svc.Endpoints, func(a, b rota.Endpoint) int { return cmp.Compare(a.Priority, b.Priority) }).Priority
	for _, e := range svc.Endpoints {
		m := sel.Candidate(e.Address)
		isSpare := m != nil && m.Cause == selection.CauseNoWeight
		serves, isPreferred := m != nil && m.Serves(), e.Priority == best && !isSpare
		if serves != isPreferred {
			return ReturnUnknown
		}
	}
	switch {
	case len(v.describe(svc).FailedOverSites) > 0: // each site serves, but not its own clients
		return ReturnUnknown
	case v.isWritten(svc):
		return ReturnWritten
	}
	return ReturnChosen
}

// standbyText says that some services, such as "the service", use their standby. written is as View.isWritten returns it.
func standbyText(services string, written bool) string {
	if written {
		return services + " " + failedOverText
	}
	return "rota has chosen the standby for " + services
}

// usesStandby reports whether the standby of a service serves because other endpoints are down, or are held after a
// failure. It leaves the hold of a manual failback to View.setPolicy.
func usesStandby(svc *rota.Service, sel *selection.Selection) bool {
	if sel.Panic() != nil || sel.FailedOverTo() != 0 {
		return false
	}
	var down []*rota.Endpoint
	for i := range svc.Endpoints {
		if m := sel.Candidate(svc.Endpoints[i].Address); m != nil && m.Health == rota.Down && !m.Serves() {
			down = append(down, &svc.Endpoints[i])
		}
	}
	expected := selection.ExpectationOf(svc, sel)
	down = slices.DeleteFunc(down, func(e *rota.Endpoint) bool { return expected.Down(sel.Candidate(e.Address)) })
	return servesInPlaceOf(svc, sel, append(down, heldAfterFailure(svc, sel)...))
}

// heldAfterFailure returns the endpoints that are up again, but that min_hold still keeps out of the answer.
func heldAfterFailure(svc *rota.Service, sel *selection.Selection) (held []*rota.Endpoint) {
	for i := range svc.Endpoints {
		m := sel.Candidate(svc.Endpoints[i].Address)
		if m == nil || m.Cause != selection.CauseHeld {
			continue
		}
		if leftByFailing := m.Left.Sub(m.Fell) < FailoverAfter; leftByFailing { // otherwise it has announced a drain
			held = append(held, &svc.Endpoints[i])
		}
	}
	return held
}

// heldFailovers continues the failover of services while their main server is up but held. A server that fails again
// and again is up most of the time, so receivers would otherwise never learn that its clients are at the standby.
// Nothing fails at the moment, so the status shows this only as a note of each service.
func (in *situation) heldFailovers(classes []*serviceClass) []Finding {
	g := &troubleGroup{kind: problemDegraded}
	for _, c := range classes {
		sel := in.state.Selection(c.Name)
		if sel == nil || !servesInPlaceOf(c.Service, sel, heldAfterFailure(c.Service, sel)) || !usesStandby(c.Service, sel) {
			continue
		}
		if t := in.serviceTrouble(c); !t.standbyServes() {
			g.services = append(g.services, t)
		}
	}
	if len(g.services) == 0 {
		return nil
	}
	names := g.names(in.state)
	p := Problem{Kind: problemDegraded, Subject: names[0], Service: names[0], Next: "rota explain " + text.ShellWord(names[0])}
	p.addCause(cmp.Or(in.repeatedText(g.heldEndpoints()), "The main server is up again, but it has failed recently."))
	p.addEffect("rota keeps the standby in the answer until min_hold has passed.")
	if len(names) > 1 {
		p.Subject, p.Service, p.Services = humanize.Count(len(names), "service"), "", names
		p.addServices()
	}
	title := func() string { return movedTitle(p.Subject, in.view.areWritten(g)) }
	return withDefaults([]Finding{{Problem: p, About: names, FailedOver: true, patience: new(in.heldPatience(g)), title: title}})
}

// failoverTitle returns the title of a notification about services whose standbys serve, or "" for another problem.
func (in *situation) failoverTitle(g *troubleGroup) string {
	if g == nil || g.kind != problemDegraded {
		return ""
	}
	moved := &troubleGroup{services: where(g.services, func(t serviceTrouble) bool { return t.standbyServes() })}
	switch moved.size() {
	case 0:
		return ""
	case 1:
		return movedTitle(moved.services[0].Name.Short(), in.view.areWritten(moved))
	}
	return movedTitle(humanize.Count(moved.size(), "service"), in.view.areWritten(moved))
}

// movedTitle says that services use their standby. written is as View.isWritten returns it.
func movedTitle(services string, written bool) string {
	if written {
		return services + " " + failedOverText
	}
	return humanize.Clause(services, "is failing over to the standby")
}
