package selection

import (
	"math/bits"
	"time"

	"github.com/rota-dns/rota/internal/rota"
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
		if old := f.prev.byAddress.FindAt(i, m.Address); old != nil && length > 0 {
			switch {
			case old.Serves():
				m.Back = old.Back
			case f.returns(m, old):
				m.Back = f.Now
			}
		}
		slow := uint64(100)
		if !m.Back.IsZero() {
			slow = f.slowStartPercent(m, length/10)
		}
		if all := Percent(m.Asks) * slow / 100; f.plan.mode.usesHealth() && all < 100 {
			m.Share = uint8(max(all, 1))
		}
	}
}

// returns reports whether an endpoint that serves now was out because of a failure: its own, or that of its priority.
func (f *family) returns(m, old *Candidate) bool {
	switch old.Cause {
	case CauseDown, CauseAnnounced, CauseNotLastGood, CausePending, CauseDisputed:
		return !m.Left.IsZero()
	case CauseHeld, CauseAwaitsFailback:
		return true
	}
	return old.Cause == CausePriorityLost && f.rules.slowStartAfterFailover
}

// slowStartPercent returns the percentage that an endpoint gets during its slow start. step is the duration of one of its ten steps. If the
// clock went back since it began, the slow start is over.
func (f *family) slowStartPercent(m *Candidate, step time.Duration) uint64 {
	steps := f.Now.Sub(m.Back)/step + 1
	if f.Now.Before(m.Back) || steps >= 10 {
		m.Back = time.Time{}
		return 100
	}
	f.decideAgainAt(m.Back.Add(steps * step))
	return 10 * uint64(steps)
}

// handBack keeps the endpoints that served for a better priority while that one is in its slow start. Together they get the weight that it does not
// have yet, also that of its endpoints that are still out. So none of its endpoints gets more clients than when all is well.
func (f *family) handBack() {
	if !f.rules.slowStartAfterFailover || !f.plan.priorityKnown || f.policy.SlowStart == 0 || f.policy.Pick == rota.PickRotate {
		return
	}
	if f.policy.Failback.IsStrict() { // both servers would get writes
		return
	}
	var standby []*Candidate
	var missing, standbyWeight uint64
	starting := false
	for i := range f.candidates {
		switch m, old := &f.candidates[i], f.prev.byAddress.FindAt(i, f.candidates[i].Address); {
		case m.Cause == CauseLowerPriority && old != nil && old.Serves():
			standby, standbyWeight = append(standby, m), standbyWeight+uint64(max(m.Weight, 1))
		case m.Priority != f.plan.choice.priority || f.takenOut(i):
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

// applyLoadShares reduces the shares of the endpoints that serve. It comes after all steps: with dropByHash, each moved share could move all clients of a DNS
// without weights.
func (f *family) applyLoadShares() {
	for i, s := range f.endpoints {
		if m := &f.candidates[i]; s.LoadShare != 0 && m.Serves() {
			m.Share = uint8(max(Percent(m.Share)*uint64(s.LoadShare)/100, 1))
		}
	}
}

// maxWeightScale keeps the largest weight, 65535, within 32 bits when it is scaled.
const maxWeightScale = 1 << 16

// divideWeights divides the weight of each cluster and flattened alias among its endpoints that serve. All weights are multiplied, so that they stay whole numbers.
func (f *family) divideWeights() {
	if !f.service.Shared && !f.hasHostNames() {
		return
	}
	group := func(i int) string {
		switch e := f.endpoints[i].Endpoint; {
		case e.Flattened:
			return string(e.Name)
		case f.service.Shared && f.rules.objectWeights:
			return e.Labels[rota.ClusterLabel] + e.Labels[rota.WeightOfLabel]
		case f.service.Shared:
			return e.Labels[rota.ClusterLabel]
		}
		return ""
	}
	serving := map[string]uint64{}
	for i := range f.candidates {
		if f.candidates[i].Step == StepKept && group(i) != "" {
			serving[group(i)]++
		}
	}
	scale := uint64(1)
	for i := range f.candidates {
		if n := serving[group(i)]; n > 0 && uint64(f.candidates[i].Weight)*scale%n != 0 {
			scale = min(scale*n, maxWeightScale)
		}
	}
	for i := range f.candidates {
		m := &f.candidates[i]
		m.Weight = uint32(uint64(m.Weight) * scale / max(serving[group(i)], 1))
	}
}
