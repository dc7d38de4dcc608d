package status

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// The status of a service whose standby serves is "degraded", as when one of many servers fails. People must see the
// difference, so the texts say "failed over to the standby". They do so only once the DNS is known to have the standby.

const failedOverText = "failed over to the standby"

// standbyServes reports whether the clients of the service have failed over to a standby.
func (t *serviceTrouble) standbyServes() bool { return t.served.IsOnStandby() }

// onStandby reports whether all services of a group work because their standbys serve.
func (g *troubleGroup) onStandby() bool { return g.count((*serviceTrouble).standbyServes) == g.size() }

// setServed gives a finding the worst that the clients of its services get. The loss of a whole site counts as a
// failover, even if the other sites were serving before.
func (f *Finding) setServed(v *View, g *troubleGroup) {
	f.Gets = problem.GetsPlanned
	for i := range g.services {
		s := &g.services[i].served
		if s.Gets.Compare(f.Gets) < 0 {
			f.Gets = s.Gets
		}
		f.OnStandby = f.OnStandby || s.IsOnStandby()
		f.LastResort = f.LastResort || s.IsLastResort()
	}
	f.StandbyUnread = f.Gets == problem.GetsStandby && !v.areRead(g)
	f.FailedOver = f.Gets == problem.GetsStandby || f.LostSite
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
	case v.Served(svc).Gets == problem.GetsStandby: // each site serves, but not its own clients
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

// lastResortText warns that clients depend on drained endpoints. written is as View.isWritten returns it.
func lastResortText(drained []string, written bool) string {
	rest := ", which is drained but works: "
	if len(drained) > 1 {
		rest = ", which are drained but work: "
	}
	clients := "no other endpoint is left, so clients " + getOrShouldGet(written) + " "
	return clients + humanize.Names(drained, maxNamed) + rest + doNotStop(drained)
}

func doNotStop(drained []string) string {
	if len(drained) > 1 {
		return "do not stop them"
	}
	return "do not stop it"
}

// LastResortWarning is the warning of lastResortText for outputs with little room. It is empty without a last resort.
func (s *Served) LastResortWarning() string {
	if !s.IsLastResort() {
		return ""
	}
	return "only the drained " + humanize.Names(s.Drained, maxNamed) + " can serve: " + doNotStop(s.Drained)
}

// lastResorts returns the drained servers on which the clients of the service depend.
func (t *serviceTrouble) lastResorts() []string {
	if !t.served.IsLastResort() {
		return nil
	}
	return t.served.Drained
}

// isHeldAtStandby reports whether the standby serves although no endpoint fails, and no person is awaited.
func (t *serviceTrouble) isHeldAtStandby() bool {
	return t.standbyServes() && len(t.failing) == 0 && t.sel.FailedOverTo() == 0
}

// heldServices returns the services that stay at their standbys only because min_hold keeps the main server out.
func (in *situation) heldServices(classes []*serviceClass) *troubleGroup {
	g := &troubleGroup{kind: problem.KindDegraded}
	for _, c := range classes {
		sel := in.state.Selection(c.Name)
		if sel == nil || !slices.ContainsFunc(sel.Candidates(), func(m selection.Candidate) bool { return isHeldAfterFailure(&m) }) {
			continue
		}
		if t := in.view.examine(c); t.isHeldAtStandby() {
			g.services = append(g.services, t)
		}
	}
	return g
}

// heldFailovers continues the failover of services while their main server is up but held. A server that fails again
// and again is up most of the time, so receivers would otherwise never learn that its clients are at the standby.
// Nothing fails at the moment, so the status shows this only as a note, unless crashLoopProblems applies.
func (in *situation) heldFailovers(classes []*serviceClass) []Finding {
	g := in.heldServices(classes)
	if len(g.services) == 0 {
		return nil
	}
	names := g.names(in.state)
	p := problem.Problem{Kind: problem.KindDegraded, Subject: names[0], Service: names[0], Next: "rota explain " + text.ShellWord(names[0])}
	p.AddCause(cmp.Or(in.view.repeatedText(g.heldEndpoints()), "The main server is up again, but it has failed recently."))
	p.AddEffect("rota keeps the standby in the answer until min_hold has passed.")
	if len(names) > 1 {
		p.Subject, p.Service, p.Services = humanize.Count(len(names), "service"), "", names
		addServices(&p)
	}
	f := Finding{Problem: p, About: names, patience: new(in.heldPatience(g)), title: func() string { return in.failoverTitle(g) }}
	f.setServed(in.view, g)
	return withDefaults([]Finding{f})
}

// failoverTitle returns the title of a notification about services whose standbys serve, or "" for another problem.
func (in *situation) failoverTitle(g *troubleGroup) string {
	if g == nil || g.kind != problem.KindDegraded {
		return ""
	}
	if first := &g.services[0]; first.served.IsLastResort() {
		drained := humanize.Names(first.served.Drained, maxNamed)
		return "Do not stop " + drained + ": " + humanize.Clause(g.subject(), "is served only by a drained server")
	}
	moved := &troubleGroup{services: immutable.Filter(g.services, func(t serviceTrouble) bool { return t.standbyServes() })}
	switch {
	case moved.size() == 0:
		return ""
	case in.view.areWritten(moved):
		return moved.subject() + " " + failedOverText
	}
	return humanize.Clause(moved.subject(), "is failing over to the standby")
}

// subject names the service of a group, or counts several services.
func (g *troubleGroup) subject() string {
	if g.size() == 1 {
		return g.services[0].Name.Short()
	}
	return humanize.Count(g.size(), "service")
}
