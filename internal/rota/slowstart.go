package rota

import (
	"math/bits"
	"time"
)

// computeShares computes which percentage of their weight the remaining endpoints get: what they ask for, reduced during slow start. In a
// panic, all get their whole weight, but a slow start still begins for endpoints that return.
func (f *family) computeShares() {
	length := f.policy.SlowStart
	for i := range f.candidates {
		m := &f.candidates[i]
		if m.Step != StepKept {
			continue
		}
		if old := f.before.findAt(i, m.Address); old != nil && length > 0 {
			switch {
			case old.Serves():
				m.Back = old.Back
			case f.returns(m, old):
				m.Back = f.now
			}
		}
		slow := uint64(100)
		if !m.Back.IsZero() {
			slow = f.slowStartPercent(m, length/10)
		}
		if all := percent(m.Asks) * slow / 100; f.mode.usesHealth() && all < 100 {
			m.Share = uint8(max(all, 1))
		}
	}
}

// returns reports whether an endpoint that serves now was out because of a failure: its own, or that of its priority.
func (f *family) returns(m, old *Candidate) bool {
	switch old.Cause {
	case CauseDown, CauseAnnounced, CauseNotLastGood, CausePending:
		return !m.Left.IsZero()
	case CauseHeld, CauseAwaitsFailback:
		return true
	}
	return old.Cause == CausePriorityLost && f.format >= 7
}

// slowStartPercent returns the percentage that an endpoint gets during its slow start. step is the duration of one of its ten steps. If the
// clock went back since it began, the slow start is over.
func (f *family) slowStartPercent(m *Candidate, step time.Duration) uint64 {
	steps := f.now.Sub(m.Back)/step + 1
	if f.now.Before(m.Back) || steps >= 10 {
		m.Back = time.Time{}
		return 100
	}
	f.lookAgainAt(m.Back.Add(steps * step))
	return 10 * uint64(steps)
}

// handBack keeps the endpoints that served for a better priority while that one is in its slow start. Together they get the weight that it does not
// have yet, also that of its endpoints that are still out. So none of its endpoints gets more clients than when all is well.
func (f *family) handBack() {
	if f.format < 7 || !f.priorityKnown || f.policy.SlowStart == 0 || f.policy.Pick == PickRotate {
		return
	}
	var standby []*Candidate
	var missing, standbyWeight uint64
	starting := false
	for i := range f.candidates {
		switch m, old := &f.candidates[i], f.before.findAt(i, f.candidates[i].Address); {
		case m.Cause == CauseLowerPriority && old != nil && old.Serves():
			standby, standbyWeight = append(standby, m), standbyWeight+uint64(max(m.Weight, 1))
		case m.Priority != f.choice.priority || f.takenOut(i):
		case m.Serves():
			missing, starting = missing+uint64(m.Weight)*100-m.Counts(), starting || !m.Back.IsZero()
		default:
			missing += uint64(m.Weight) * 100
		}
	}
	if !starting || missing == 0 {
		return
	}
	for _, m := range standby {
		high, low := bits.Mul64(missing, uint64(max(m.Weight, 1)))
		takes, rest := bits.Div64(high, low, standbyWeight)
		m.Step, m.Cause, m.Takes = StepKept, CauseHandingBack, takes+min(rest, 1)
	}
}
