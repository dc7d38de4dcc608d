package status

import (
	"fmt"
	"iter"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Package kube drains an address of a shared name if the route is rejected or the listener is broken there. Unlike
// other drains, this is no planned work, so people must learn that clients have moved.

// The label with which package kube marks such an address.
const (
	pathsLabel = "paths"
	noPaths    = "none"
)

// warningEventsCommand shows the Events in which package kube names the broken object.
const warningEventsCommand = "`kubectl get events -A --field-selector type=Warning`"

// unroutedGroup is the services that lack a route at the same addresses.
type unroutedGroup struct {
	troubleGroup
	addresses []string
}

// routeProblems returns a problem for each set of addresses that clients avoid because no route works there.
func (in *situation) routeProblems(services iter.Seq[*rota.Service]) []Finding {
	var groups []*unroutedGroup
	byCause := map[string]*unroutedGroup{}
	for svc := range services {
		unrouted := in.unroutedEndpoints(svc)
		if len(unrouted) == 0 {
			continue
		}
		t, addresses := in.view.examine(&serviceClass{Service: svc}), addressesOf(unrouted)
		cause := fmt.Sprint(addresses, t.standbyServes())
		g := byCause[cause]
		if g == nil {
			g = &unroutedGroup{troubleGroup{kind: problem.KindDegraded}, addresses}
			groups, byCause[cause] = append(groups, g), g
		}
		g.services = append(g.services, t)
		for _, e := range unrouted {
			g.since = rota.Later(t.sel.Candidate(e.Address).Left, g.since)
		}
	}
	var out []Finding
	for _, g := range groups {
		out = append(out, in.routeProblem(g))
	}
	return out
}

// unroutedEndpoints returns the endpoints that are out of the answer because no route works there. It leaves out those
// that another problem reports, and those that a person has taken out.
func (in *situation) unroutedEndpoints(svc *rota.Service) (out []*rota.Endpoint) {
	sel := in.state.Selection(svc.Name)
	if sel == nil || !sel.DisabledSince.IsZero() {
		return nil
	}
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if isUnrouted(e, sel.Candidate(e.Address)) && !in.view.isTakenOut(svc.Name, e) {
			out = append(out, e)
		}
	}
	return out
}

// isUnrouted reports whether an endpoint is out of the answer because no route works there. m may be nil.
func isUnrouted(e *rota.Endpoint, m *selection.Candidate) bool {
	return e.Conditions.Draining && e.Labels[pathsLabel] == noPaths && m != nil && m.Health == rota.Draining && !m.Serves()
}

func (in *situation) routeProblem(g *unroutedGroup) Finding {
	names := g.names(in.state)
	p := problem.Problem{Kind: g.kind, Subject: g.subject(), Services: names, Since: g.since, Next: "rota explain " + text.ShellWord(names[0])}
	if len(names) == 1 {
		p.Service, p.Services = names[0], nil
	}
	p.AddCause("No working route serves " + humanize.Names(names, maxNamed) + " at " + humanize.Names(g.addresses, maxNamed) + ".")
	p.AddEffect(sentence(in.othersText(&g.troubleGroup)))
	p.AddAdvice("Repair the route or its listener; " + warningEventsCommand + " shows the cause.")
	// A new route needs some seconds to be accepted, so a short gap is told to nobody.
	f := Finding{Problem: p, About: names, patience: new(FailoverAfter)}
	f.title = func() string { return in.failoverTitle(&g.troubleGroup) }
	f.setServed(in.view, &g.troubleGroup)
	return f
}

// missingRootProblems returns a problem for each set of addresses that may lack the front page. Package kube does not
// drain them, because their cluster may serve only /auth/ on purpose, so View.Unusual does not return their services.
func (in *situation) missingRootProblems() []Finding {
	type cause struct {
		addresses string
		isServed  bool
	}
	var causes []cause
	names := map[cause][]string{}
	isInDoubt := func(svc *rota.Service) bool { return slices.ContainsFunc(svc.Endpoints, readiness.MayLackRoot) }
	for svc := range in.state.ServiceList().Like(isInDoubt) {
		var doubted []*rota.Endpoint
		for i := range svc.Endpoints {
			if readiness.MayLackRoot(svc.Endpoints[i]) {
				doubted = append(doubted, &svc.Endpoints[i])
			}
		}
		served := immutable.Filter(doubted, func(e *rota.Endpoint) bool { return in.servesAnyPlace(svc, e) })
		if len(served) > 0 {
			doubted = served
		}
		c := cause{humanize.Names(addressesOf(doubted), maxNamed), len(served) > 0}
		if names[c] == nil {
			causes = append(causes, c)
		}
		names[c] = append(names[c], svc.Name.Short())
	}
	var out []Finding
	for _, c := range causes {
		out = append(out, missingRootProblem(names[c], c.addresses, c.isServed))
	}
	return out
}

// servesAnyPlace reports whether an endpoint is in the answer for the clients of some place.
func (in *situation) servesAnyPlace(svc *rota.Service, e *rota.Endpoint) bool {
	serves := func(sel *selection.Selection) bool {
		return sel != nil && sel.Candidate(e.Address) != nil && sel.Candidate(e.Address).Serves()
	}
	if isPlaced(svc) {
		for p := range in.state.Catalog().SiteMap().Places() {
			if serves(in.state.SelectionFor(svc.Name, p)) {
				return true
			}
		}
	}
	return serves(in.state.Selection(svc.Name))
}

func missingRootProblem(names []string, addresses string, isServed bool) Finding {
	p := problem.Problem{Kind: problem.KindUnrouted, Subject: someOf(names, len(names)), Services: names}
	p.Next = "rota explain " + text.ShellWord(names[0])
	if len(names) == 1 {
		p.Service, p.Services = names[0], nil
	}
	p.AddCause("No route serves / of " + humanize.Names(names, maxNamed) + " at " + addresses + ", although another address has such a route.")
	if isServed {
		p.AddEffect("Clients are sent there and may get errors, which no check would notice.")
	} else {
		p.Level = problem.LevelNote
		p.AddEffect("rota sends no clients there now.")
	}
	p.AddAdvice(sentence(readiness.CureForRoot) + " If the cluster must serve /, restore that route too.")
	return Finding{Problem: p, About: names, OnlyContinues: !isServed}
}
