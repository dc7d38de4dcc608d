package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// proven reports whether the endpoint is or was up, or a person forces it up.
func (m *Candidate) proven() bool {
	return m.Health == rota.Up || m.Health != rota.Unknown && !m.New || m.Cause == CauseForcedUp
}

// Basis returns what is known about the endpoints that decide the RRset of the family p in the selection of the service v.
func (s *Selection) Basis(v *rota.Service, p *FamilyPick, format int) Basis {
	deciding, onlyServing := [][]Candidate{p.Candidates}, true
	switch {
	case p.Mode == ModeWarmup:
		return BasisWarmup
	case p.ServesReplaced():
		return BasisNeverUp
	case v.Policy.Failback.IsStrict() && p.FailedOverTo != 0: // the records that another DNS would keep are barred
		return BasisProven
	case !p.Mode.Panic():
		return BasisProven
	case p.Mode == ModeFallback && feature.ProvenFallback.In(format):
		deciding, onlyServing = [][]Candidate{s.V4.Candidates, s.V6.Candidates}, false
	case p.Mode == ModeNone:
		onlyServing = v.Safety.OnAllDown == rota.OnAllDownNone && !feature.ProvenFallback.In(format)
	}
	anyNew := false
	for _, all := range deciding {
		for i := range all {
			switch m := &all[i]; {
			case onlyServing && !m.Serves():
			case m.proven():
				return BasisProven
			case m.New:
				anyNew = true
			}
		}
	}
	if anyNew {
		return BasisNeverUp
	}
	return BasisProven
}

// Answered returns the pick for rota's own name server. During warm-up this is the best priority. This is not a step of choose, because older
// nodes do not have it and must get the same state.
func (s *Selection) Answered(t rota.Type) *FamilyPick {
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
