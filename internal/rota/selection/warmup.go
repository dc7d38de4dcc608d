package selection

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
	if f.policy.ExpectUp > 0 && f.count.up >= f.policy.ExpectUp {
		return false // The remaining endpoints are expected to be down.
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
