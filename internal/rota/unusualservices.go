package rota

import "slices"

// UnusualServices returns the services on which there may be more to say than that all their endpoints are up. The others have only verdicts that are
// up, and no override, trial or expect_up. It copies no service, so it takes milliseconds for 100,000.
func UnusualServices(s *State) map[Name]bool {
	out, allUp := map[Name]bool{}, AllUpCache{}
	for n, p := range s.selections.All() {
		if !allUp.AllUp(p) {
			out[n] = true
		}
	}
	for id, v := range s.health.verdicts.All() { // a freeze, or the role observe, keeps a verdict out of the selection
		if v.Status != Up || len(v.UnreachableFrom) > 0 {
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
	hasConditions := func(e Endpoint) bool { return e.Conditions.Unready || e.Conditions.Draining || e.Conditions.NameFails }
	for p := range services.all() {
		if v := &p.kind.like; incomplete || v.Policy.ExpectUp > 0 || s.health.freeze != nil && slices.ContainsFunc(v.Endpoints, hasConditions) {
			out[p.name] = true
		}
	}
	return out
}
