package state

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// DownIfSilent returns the targets of rota.KindAgent that count as down when their reports have stopped. State.Apply
// does not depend on the result, because the leader turns that silence into a vote.
//
// Services with the same check and address share one verdict. So a target is left out if silence must not remove it
// from any one of them.
func (c *Catalog) DownIfSilent() map[rota.TargetID]bool {
	out, kept := map[rota.TargetID]bool{}, map[rota.TargetID]bool{}
	for p := range servicesLike(c.services, requiresReports) {
		v := p.unpack()
		for _, e := range v.Endpoints {
			isDown := rota.SilenceMeansDown(e.Checks, v.Policy.Failback)
			for _, u := range e.Checks {
				if !isRequiredReport(u) {
					continue
				}
				if id := e.Target(u).ID; isDown {
					out[id] = true
				} else {
					kept[id] = true
				}
			}
		}
	}
	for id := range kept {
		delete(out, id)
	}
	return out
}

func isRequiredReport(u rota.Use) bool { return !u.Observe && u.Check.Kind == rota.KindAgent }

func requiresReports(v *rota.Service) bool {
	return slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return slices.ContainsFunc(e.Checks, isRequiredReport) })
}
