package rota

import "slices"

// proven reports whether the endpoint is or was up, or a person forces it up.
func (m *Candidate) proven() bool {
	return m.Health == Up || m.Health != Unknown && !m.New || m.Cause == CauseForcedUp
}

// basis returns what is known about the endpoints that decide the RRset of this family of the service v.
func (p *FamilyPick) basis(v *Service) Basis {
	// If the family leaves the name because the other one serves, all its endpoints count.
	leaves := p.Mode == ModeNone && v.Safety.OnAllDown != OnAllDownNone
	has := func(is func(*Candidate) bool) bool {
		return slices.ContainsFunc(p.Candidates, func(m Candidate) bool { return (leaves || m.Serves()) && is(&m) })
	}
	switch {
	case p.Mode == ModeWarmup:
		return BasisWarmup
	case p.Mode.Panic() && !has((*Candidate).proven) && has(func(m *Candidate) bool { return m.New }):
		return BasisNeverUp
	}
	return BasisProven
}

// answered returns the pick for rota's own name server. During warm-up this is the best priority. This is not a step of choose, because older
// nodes do not have it and must get the same state.
func (s *Selection) answered(t Type) *FamilyPick {
	if p := s.Family(t); p.Mode != ModeWarmup {
		return p
	}
	return s.Family(t).bestPriority()
}

// bestPriority keeps the serving endpoints of the best priority, and of these the ones with a weight, if there are any.
func (p *FamilyPick) bestPriority() *FamilyPick {
	out := *p
	out.Candidates = slices.Clone(p.Candidates)
	keep := func(step Step, cause Cause, better func(a, b *Candidate) bool) {
		var best *Candidate
		for i := range out.Candidates {
			if m := &out.Candidates[i]; m.Serves() && (best == nil || better(m, best)) {
				best = m
			}
		}
		for i := range out.Candidates {
			if m := &out.Candidates[i]; m.Serves() && better(best, m) {
				m.Step, m.Cause = step, cause
			}
		}
	}
	keep(StepPriority, CauseLowerPriority, func(a, b *Candidate) bool { return a.Priority < b.Priority })
	keep(StepWeight, CauseNoWeight, func(a, b *Candidate) bool { return a.Weight > 0 && b.Weight == 0 })
	return &out
}
