package selection

import (
	"math/bits"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// slowStartStages is the number of equal stages in which a slow start raises the share of an endpoint to 100 %.
const slowStartStages = 10

// noteReturn begins the slow start of candidate i if it returns after a failure, or continues a running slow start.
// Candidate.Back is the time at which the slow start began.
func (f *family) noteReturn(i int) {
	m, old := &f.candidates[i], f.previous(i)
	if f.policy.SlowStart <= 0 || old == nil {
		return
	}
	if old.Serves() {
		m.Back = old.Back
	} else if f.wasOutByFailure(m, old) {
		m.Back = f.Now
	}
}

// wasOutByFailure reports whether a failure of the endpoint or of its priority kept it out of the previous answer.
func (f *family) wasOutByFailure(m, old *Candidate) bool {
	switch old.Cause {
	case CauseDown, CauseAnnounced, CauseNotLastGood, CausePending, CauseDisputed:
		return !m.Left.IsZero() // Left is zero if no delay has begun, or if a failback has ended the delay.
	case CauseDelayed, CauseAwaitsFailback, CausePriorityLost:
		return true
	}
	return false
}

// advanceSlowStart returns the percentage of its weight that a candidate gets now, and schedules the next stage. The
// slow start ends at the last stage, or if the clock was set back.
func (f *family) advanceSlowStart(m *Candidate) (percent uint64) {
	if m.Back.IsZero() {
		return 100
	}
	stageLength := f.policy.SlowStart / slowStartStages
	stage := int64(f.Now.Sub(m.Back)/stageLength) + 1
	if stage >= slowStartStages || f.Now.Before(m.Back) {
		m.Back = time.Time{}
		return 100
	}
	f.decideAgainAt(m.Back.Add(time.Duration(stage) * stageLength))
	return uint64(stage) * 100 / slowStartStages
}

// handBack keeps the standbys in the answer while a better priority is in its slow start. If the main server has reached
// 30 % of its weight, for example, the standbys share the other 70 %.
func (f *family) handBack() {
	if !f.mayHandBack() {
		return
	}
	missing, isStarting := f.missingWeight()
	if !isStarting || missing == 0 {
		return
	}
	var standbys []*Candidate
	var totalWeight uint64
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Cause == CauseLowerPriority && f.servedBeforeAt(i) {
			standbys = append(standbys, m)
			totalWeight += uint64(max(m.Weight, 1))
		}
	}
	// The standbys divide the missing weight in proportion to their own weights, where a weight of 0 counts as 1.
	for _, m := range standbys {
		m.Step, m.Cause = StepKept, CauseHandingBack
		m.Takes = fractionOf(missing, uint64(max(m.Weight, 1)), totalWeight)
	}
}

// mayHandBack reports whether two priorities may serve together during a slow start. A strict failback forbids that,
// because both servers would get writes.
func (f *family) mayHandBack() bool {
	hasSlowStart := f.policy.SlowStart != 0
	usesWeights := f.policy.Pick != rota.PickRotate
	return hasSlowStart && usesWeights && f.plan.priorityKnown && !f.policy.Failback.IsStrict()
}

// missingWeight returns the weight that the serving priority lacks, multiplied by 100. For example, an endpoint with
// the weight 2 that has reached 30 % lacks 140. It also reports whether an endpoint of that priority is in its slow
// start.
func (f *family) missingWeight() (missing uint64, isStarting bool) {
	for i := range f.candidates {
		m := &f.candidates[i]
		if m.Priority != f.plan.choice.priority || f.takenOut(i) {
			continue
		}
		missing += uint64(m.Weight) * 100
		if m.Serves() {
			missing -= m.Counts()
			isStarting = isStarting || !m.Back.IsZero()
		}
	}
	return missing, isStarting
}

// fractionOf returns amount * part / whole, rounded up. The product may be larger than 64 bits.
func fractionOf(amount, part, whole uint64) uint64 {
	high, low := bits.Mul64(amount, part)
	quotient, remainder := bits.Div64(high, low, whole)
	if remainder > 0 {
		quotient++
	}
	return quotient
}
