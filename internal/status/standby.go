package status

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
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

// standbyText says that some services, such as "the service", use their standby. written is as View.isWritten returns it.
func standbyText(services string, written bool) string {
	if written {
		return services + " " + failedOverText
	}
	return "rota has chosen the standby for " + services
}

// usesStandby reports whether the standby of a service serves because other endpoints are down. It leaves the hold of
// a manual failback to View.setPolicy.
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
	return servesInPlaceOf(svc, sel, down)
}

// failoverTitle returns the title of a notification about services whose standbys serve, or "" for another problem.
func (in *situation) failoverTitle(g *troubleGroup) string {
	if g == nil || !g.onStandby() {
		return ""
	}
	services := humanize.Count(g.size(), "service")
	if g.size() == 1 {
		services = g.services[0].Name.Short()
	}
	if in.view.areWritten(g) {
		return services + " " + failedOverText
	}
	return humanize.Clause(services, "is failing over to the standby")
}
