package state

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// UnusualServices returns the services on which there may be more to say than that all their endpoints are up. The others have only verdicts that are
// up, and no override, trial or expect_up. It copies no service, so it takes milliseconds for 100,000.
func (s *State) UnusualServices() map[rota.Name]bool {
	out, allUp := map[rota.Name]bool{}, selection.AllUpCache{}
	for n, p := range s.selections.All() {
		if !allUp.AllUp(p) {
			out[n] = true
		}
	}
	for id, v := range s.health.verdicts.All() { // a freeze, or the role observe, keeps a verdict out of the selection
		if v.Status != rota.Up || len(v.UnreachableFrom) > 0 {
			for _, n := range s.Catalog().ServicesWith(id) {
				out[n] = true
			}
		}
	}
	for id := range s.overrides.strictest.All() {
		out[id.Service] = true
	}
	for n := range s.health.trials.All() {
		out[n] = true
	}
	services := s.Catalog().services
	incomplete := s.selections.Len() < services.Len()
	hasConditions := func(e rota.Endpoint) bool {
		return e.Conditions.Unready || e.Conditions.Draining || e.Conditions.NameFails
	}
	for p := range services.All() {
		if v := &p.kind.like; incomplete || v.Policy.ExpectUp > 0 || s.health.freeze != nil && slices.ContainsFunc(v.Endpoints, hasConditions) {
			out[p.name] = true
		}
	}
	return out
}

// CountEndpoints counts the endpoints of a service by their health, and those with an override that is active at a time.
func (s *State) CountEndpoints(v *rota.Service, now time.Time) (health rota.StatusCounts, overridden int) {
	sel := s.Selection(v.Name)
	if sel == nil {
		return health, 0
	}
	endpoints, expected := v.Indexed().ByAddress, selection.ExpectationOf(v, sel)
	health.TooFew = expected.Missing() > 0
	for _, all := range [][]selection.Candidate{sel.V4.Candidates, sel.V6.Candidates, sel.Unpublishable} {
		for i := range all {
			e := endpoints.FindAt(i, all[i].Address)
			if e == nil { // it is no longer configured
				continue
			}
			m := all[i]
			if s.IsLocal() && s.Frozen() == nil && !v.Disabled { // the selection may be the committed one
				if own, onTrial, _ := s.DecidingVerdict(v.Name, e); own.Status != rota.Unknown && !onTrial {
					m.Health = own.Status
				}
			}
			health.Add(m.Health)
			health.ExpectedDown += rota.OneIf(expected.Down(&m))
			if s.overrides.strictest.Len() > 0 && s.Override(rota.EndpointID{Service: v.Name, Address: all[i].Address}).ActiveAt(now) {
				overridden++
			}
		}
	}
	return health, overridden
}
