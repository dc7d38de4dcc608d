package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// keepLastGoodAnswer prepares a panic with the last good answer. If that answer would be empty, all endpoints serve.
func (f *family) keepLastGoodAnswer() Mode {
	f.readmitLastResort()
	f.plan.beforeTrouble = f.answerBeforeTrouble()
	for m := range f.kept {
		if m.EffectiveHealth() == rota.Up || f.isLastGood(m) {
			return ModeKeep
		}
	}
	return ModeAll
}

// readmitLastResort lets drained and draining endpoints serve if no other endpoint is up, because they still work.
func (f *family) readmitLastResort() {
	if f.count.up > 0 {
		return
	}
	for i := range f.candidates {
		m := &f.candidates[i]
		isDraining := m.Cause == CauseAnnounced && !f.hold.bars(m)
		if !isDraining && !f.isDrainedAndUp(i) {
			continue
		}
		m.Step = StepKept
		if f.endpoints[i].Override.IsFailover() {
			f.plan.standbyFailed = true
		}
	}
}

// isLastGood reports whether a candidate belongs to the last good answer.
func (f *family) isLastGood(m *Candidate) bool {
	if f.plan.beforeTrouble != nil {
		return f.plan.beforeTrouble(m)
	}
	return f.servedBefore(m) && !f.isFailureCredible(m)
}

// isFailureCredible reports whether rota believes that a candidate has failed, although a panic distrusts the checks.
func (f *family) isFailureCredible(m *Candidate) bool {
	if f.plan.standbyFailed || f.facts.fullShift.failedWithoutClients(m) {
		return true
	}
	// SiteLost and checkWorks both mean that other endpoints pass the check. If count.up is 0, those endpoints are
	// drained or draining. They still work, so they are a better answer than this candidate.
	checkPassesElsewhere := m.SiteLost || f.facts.checkWorks
	if checkPassesElsewhere && f.count.up == 0 {
		return true
	}
	// This test comes last, because anyWorks may scan all candidates.
	return f.facts.unready[m.Address] && f.anyWorks()
}

// dropInPanic is the step "panic". It reduces the candidates to the answer that the mode asks for.
func (f *family) dropInPanic() {
	switch f.plan.mode {
	case ModeFallback:
		for m := range f.kept {
			m.drop(StepPanic, CauseFallback)
		}
	case ModeKeep:
		f.dropNotLastGood()
		f.dropHeldInPanic()
	case ModeNormal:
		f.dropHeldInPanic() // With `on_all_down: none`, the mode stays normal although too few endpoints are up.
	}
	if !f.plan.mode.usesHealth() {
		f.markUnproven()
	}
}

// dropNotLastGood keeps only the last good answer and the endpoints that work.
func (f *family) dropNotLastGood() {
	// If the failback takes a person, a standby must not get clients just because it was the first to recover.
	onlyLastGood := f.plan.recovering && f.policy.Failback.TakesPerson()
	for m := range f.kept {
		works := m.EffectiveHealth() == rota.Up || m.EffectiveHealth() == rota.Draining
		if works && !onlyLastGood {
			continue
		}
		if !f.isLastGood(m) {
			m.drop(StepPanic, CauseNotLastGood)
		}
	}
}

// serveLeaving decides the answer if every endpoint is draining, or was taken out by a person. The answer becomes empty
// only if on_all_down is none.
func (f *family) serveLeaving() Mode {
	if f.safety.OnAllDown == rota.OnAllDownNone {
		return ModeNone
	}
	if f.prev.Mode == ModeFallback && f.joint.fallbackAllowed {
		return ModeFallback
	}
	mode := f.readmitLeaving()
	// A new family still warms up, even if a person has taken out all its endpoints.
	hasVerdict := func(m Candidate) bool { return m.Health != rota.Unknown }
	if f.prev.hasNoAnswerYet() && !slices.ContainsFunc(f.candidates, hasVerdict) {
		return ModeWarmup
	}
	return mode
}

// readmitLeaving lets the leaving endpoints serve that were in the previous answer. If none of them was in that answer,
// all leaving endpoints serve.
func (f *family) readmitLeaving() Mode {
	usable := f.usableLeaving()
	mode := ModeAll
	if slices.ContainsFunc(usable, f.servedBefore) {
		mode = ModeKeep
	}
	for _, m := range usable {
		if mode == ModeAll || f.servedBefore(m) {
			m.Step = StepKept
		}
	}
	return mode
}

// usableLeaving returns the draining endpoints. If there are none, it returns the endpoints that a person took out.
func (f *family) usableLeaving() (usable []*Candidate) {
	for i := range f.candidates {
		if f.count.draining > 0 && f.takenOut(i) {
			continue
		}
		if m := &f.candidates[i]; !f.hold.bars(m) {
			usable = append(usable, m)
		}
	}
	return usable
}
