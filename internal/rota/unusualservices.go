package rota

import "slices"

// UnusualServices returns the services on which there may be more to say than that all their endpoints are up. The others have only verdicts that are
// up, and no override, trial or expect_up. It copies no service, so it takes milliseconds for 100,000.
func UnusualServices(s *State) map[Name]bool {
	out, allUp := map[Name]bool{}, map[*selectionKind]bool{}
	for n, p := range s.selections.all() {
		up, known := allUp[p.like]
		if !known {
			up = p.unpack(n).allUp()
			allUp[p.like] = up
		}
		if !up {
			out[n] = true
		}
	}
	for id, v := range s.health.verdicts.all() { // a freeze, or the role observe, keeps a verdict out of the selection
		if v.Status != Up || len(v.UnreachableFrom) > 0 {
			for _, n := range s.Catalog().ServicesWith(id) {
				out[n] = true
			}
		}
	}
	for id := range s.overrides.strictest.all() {
		out[id.Service] = true
	}
	for n := range s.health.trials.all() {
		out[n] = true
	}
	services := s.Catalog().services
	incomplete := s.selections.len() < services.n
	hasConditions := func(e Endpoint) bool { return e.Conditions.Unready || e.Conditions.Draining || e.Conditions.NameFails }
	for p := range services.all() {
		if v := &p.kind.like; incomplete || v.Policy.ExpectUp > 0 || s.health.freeze != nil && slices.ContainsFunc(v.Endpoints, hasConditions) {
			out[p.name] = true
		}
	}
	return out
}

// allUp reports whether there are endpoints, all are up, and only places, priorities, weights and limits choose among them.
func (s *Selection) allUp() bool {
	all := s.Candidates()
	return len(all) > 0 && s.DisabledSince.IsZero() && !s.WarmingUp() && !s.HasPanicMode() && s.FailedOverTo() == 0 && !slices.ContainsFunc(all, func(m Candidate) bool {
		return m.Health != Up || !slices.Contains([]Cause{CauseNone, CauseLowerPriority, CauseNoWeight, CauseOverLimit, CauseFartherSite, CauseNoClients}, m.Cause)
	})
}

// TargetIDs returns the ids of all targets, sorted.
func TargetIDs(s *State) []TargetID {
	targets := s.Catalog().targets
	out := make([]TargetID, 0, targets.n)
	for t := range targets.all() {
		out = append(out, t.id)
	}
	return out
}
