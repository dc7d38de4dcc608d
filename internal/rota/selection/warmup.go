package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// hasNoAnswerYet reports whether the family has no endpoints, or still waits for their first verdicts.
func (p *FamilyPick) hasNoAnswerYet() bool {
	return p.Mode == ModeAbsent || p.Mode == ModeWarmup || p.Mode == ModeWithdrawn
}

// awaitFirstVerdicts reports whether too few endpoints have a verdict for a first answer. Once any endpoint has a
// verdict, the wait is limited by a timer.
func (f *family) awaitFirstVerdicts() bool {
	if !f.prev.hasNoAnswerYet() || f.count.unknown == 0 {
		return false
	}
	if f.hold.isStrict() {
		// Publishers write nothing during a warm-up, so the barred addresses would stay in the DNS that they update.
		return false
	}
	if f.endedWarmUpEarly() {
		return false
	}
	hasVerdict := f.count.anyUpOrDown() || f.count.draining > 0
	if !hasVerdict {
		return true
	}
	began := f.Now
	if f.prev.Mode == ModeWarmup {
		began = f.prev.Since
	}
	return f.stillAwaitsProbes(began)
}

// warmUp makes the answer that rota's own name server gives until the verdicts arrive.
func (f *family) warmUp() Mode {
	f.dropHeldInWarmUp()
	f.markUnproven()
	return ModeWarmup
}

// Answered returns the pick for rota's own name server. During warm-up this is the best priority. This rule applies when a
// selection is read, so it is not part of the state.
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
