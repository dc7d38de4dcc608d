package selection

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Step is a step of the selection. Each endpoint is dropped by exactly one step, or stays in the answer.
type Step uint8

// The steps, in their order.
const (
	StepKept Step = iota // not dropped: it is in the answer
	StepEligible
	StepPanic
	StepPlace
	StepPriority
	StepWeight
	StepLimit // in rota's own name server, endpoints take turns
	numSteps  // must be the last
)

// steps defines the steps. A new step needs a constant above, a row here and its function.
var steps = [numSteps]struct {
	name string
	drop func(*family) // sets step and cause of the candidates that it drops; nil: drops none
}{
	StepKept:     {name: "kept"},
	StepEligible: {name: "eligible", drop: (*family).dropIneligible},
	StepPanic:    {name: "panic", drop: (*family).dropInPanic},
	StepPlace:    {name: "place", drop: (*family).dropFailedSites}, // see also markOtherSites
	StepPriority: {name: "priority", drop: (*family).dropOtherPriorities},
	StepWeight:   {name: "weight", drop: (*family).dropWeightless},
	StepLimit:    {name: "limit", drop: (*family).dropOverLimit},
}

var stepNames = func() (names [numSteps]string) {
	for i, s := range steps {
		names[i] = s.name
	}
	return names
}()

// Steps yields the steps that can drop an endpoint, in their order.
func Steps() iter.Seq[Step] {
	return func(yield func(Step) bool) {
		for s := StepKept + 1; s < numSteps && yield(s); s++ {
		}
	}
}

func (s Step) String() string { return text.EnumName(stepNames[:], int(s)) }

// StandsBy reports whether an endpoint that this step dropped could serve, but others are preferred.
func (s Step) StandsBy() bool { return s > StepPanic }

// MarshalText writes the step in words.
func (s Step) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a step in words.
func (s *Step) UnmarshalText(b []byte) error {
	i, err := text.EnumValue(stepNames[:], string(b))
	*s = Step(i)
	return err
}

// dropIneligible drops endpoints that are down, and those without a verdict, unless none has one.
func (f *family) dropIneligible() {
	if !f.plan.mode.usesHealth() {
		return
	}
	f.eachKept(func(m *Candidate) {
		switch {
		case m.EffectiveHealth() == rota.Down:
			m.Step, m.Cause = StepEligible, CauseDown
		case m.EffectiveHealth() == rota.Unknown && f.count.up+f.count.down == 0:
			m.Cause = CauseUnproven
		case m.EffectiveHealth() == rota.Unknown:
			m.Step, m.Cause = StepEligible, CauseWaiting
		}
	})
}

// dropUnexpected drops the endpoints that are up beyond Policy.ExpectUp. Those stay that a person forces up, then those that served.
func (f *family) dropUnexpected() {
	if f.policy.ExpectUp == 0 || f.count.up <= f.policy.ExpectUp {
		return
	}
	rank := func(m *Candidate) int {
		switch old := f.prev.byAddress.Find(m.Address); {
		case m.Cause == CauseForcedUp:
			return 0
		case f.hold.covers(m.Priority):
			return 3
		case old != nil && old.Serves():
			return 1
		}
		return 2
	}
	var up []*Candidate
	f.eachKept(func(m *Candidate) {
		if m.EffectiveHealth() == rota.Up {
			up = append(up, m)
		}
	})
	slices.SortStableFunc(up, func(a, b *Candidate) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Priority, b.Priority)) })
	for _, m := range up[f.policy.ExpectUp:] {
		m.Step, m.Cause = StepEligible, CauseUnexpected
	}
}

// dropOtherPriorities keeps one priority. It also drops endpoints that min_hold delays, unless the service cannot do without them.
func (f *family) dropOtherPriorities() {
	if !f.plan.mode.usesHealth() {
		return
	}
	best := f.plan.choice.priority
	if !f.plan.priorityKnown {
		best = f.bestKeptPriority()
	}
	f.eachKept(func(m *Candidate) {
		switch {
		case m.Priority > best:
			m.Step, m.Cause = StepPriority, CauseLowerPriority
		case m.Priority < best && f.isDelayed(m):
			f.dropAsDelayed(m)
		case m.Priority < best && f.plan.priorityKnown && m.Priority == f.plan.choice.afterFailback:
			m.Step, m.Cause = StepPriority, CauseAwaitsFailback
		case m.Priority < best:
			m.Step, m.Cause = StepPriority, CausePriorityLost
		}
	})
	holds := false
	f.eachKept(func(m *Candidate) { holds = holds || !f.isDelayed(m) })
	if f.plan.priorityKnown {
		holds = findPriority(f.priorities, best).stable
	}
	f.eachKept(func(m *Candidate) {
		switch {
		case !f.isDelayed(m):
		case holds:
			f.dropAsDelayed(m)
		default:
			m.Cause = CauseHoldIgnored
		}
	})
}

// bestKeptPriority returns the best priority of the remaining candidates, if possible one with an endpoint that min_hold does not delay.
func (f *family) bestKeptPriority() uint16 {
	best, free := uint16(math.MaxUint16), false
	f.eachKept(func(m *Candidate) {
		switch ok := !f.isDelayed(m); {
		case ok && !free:
			best, free = m.Priority, true
		case ok == free:
			best = min(best, m.Priority)
		}
	})
	return best
}

// markUnproven sets the cause of remaining candidates that are not known to be up.
func (f *family) markUnproven() {
	f.eachKept(func(m *Candidate) {
		switch m.EffectiveHealth() {
		case rota.Down:
			m.Cause = CauseHealthIgnored
		case rota.Unknown:
			m.Cause = CauseUnproven
		}
	})
}

// dropWeightless drops endpoints of weight 0 if others have a weight, and computes the shares. In a panic it keeps them if all endpoints with
// a weight are down, except in the answer from before the trouble.
func (f *family) dropWeightless() {
	some := false
	f.eachKept(func(m *Candidate) {
		some = some || m.Weight > 0 && (f.plan.mode.usesHealth() || f.plan.beforeTrouble != nil || m.EffectiveHealth() == rota.Up)
	})
	f.eachKept(func(m *Candidate) {
		if some && m.Weight == 0 {
			m.Step, m.Cause = StepWeight, CauseNoWeight
		}
	})
	f.divideWeights()
	f.computeShares()
	f.handBack()
}

// dropOverLimit keeps as many endpoints as Policy.Answers allows.
func (f *family) dropOverLimit() {
	n := f.policy.Answers
	if n <= 0 {
		return
	}
	var preferred, others []*Candidate
	for i := range f.candidates {
		switch m := &f.candidates[i]; {
		case m.Step != StepKept:
		case i < len(f.endpoints) && f.joint.preferredHosts[f.endpoints[i].Endpoint.Name] && m.EffectiveHealth() != rota.Down: // replaced ones have no endpoint
			preferred = append(preferred, m)
		default:
			others = append(others, m)
		}
	}
	f.keepAtMost(preferred, n)
	f.keepAtMost(others, max(n-len(preferred), 0))
}

func (f *family) keepAtMost(in []*Candidate, n int) {
	if f.rules.leastLoaded && f.service.IsBalanced() && f.service.PublishesElsewhere() && f.plan.priorityKnown && len(in) > n && n > 0 {
		f.dropByLoad(in, n)
	} else {
		dropByHash(f.service.Name, in, n)
	}
}

// swapFactor is how many times the load share of an endpoint in the answer another one needs to replace it. All clients of an address move with it, so that must be rare.
const swapFactor = 2

// dropByLoad keeps n candidates: those of the last answer, then those with the highest load share. It replaces at most one of the former by load.
func (f *family) dropByLoad(in []*Candidate, n int) {
	shares, answered := map[*Candidate]uint64{}, map[*Candidate]int{}
	for i := range f.candidates {
		m := &f.candidates[i]
		old := f.prev.byAddress.FindAt(i, m.Address)
		shares[m], answered[m] = Percent(f.endpoints[i].LoadShare), rota.OneIf(old != nil && old.Step == StepKept)
	}
	byShare := func(a, b *Candidate) int { return cmp.Compare(shares[b], shares[a]) }
	sortByHash(f.service.Name, in)
	slices.SortStableFunc(in, func(a, b *Candidate) int { return cmp.Or(answered[b]-answered[a], byShare(a, b)) })
	slices.SortStableFunc(in[:n], byShare)
	slices.SortStableFunc(in[n:], byShare)
	if shares[in[n]] >= swapFactor*shares[in[n-1]] {
		in[n], in[n-1] = in[n-1], in[n]
	}
	dropAsOverLimit(in[n:])
}

func (f *family) eachKept(visit func(*Candidate)) {
	for m := range f.kept {
		visit(m)
	}
}
