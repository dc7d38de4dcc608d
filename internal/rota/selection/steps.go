package selection

import (
	"iter"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Step is a step of the selection. Each endpoint is dropped by exactly one step, or stays in the answer.
type Step uint8

// The steps run in this order.
const (
	StepKept Step = iota // No step has dropped the endpoint, so it is in the answer.
	StepEligible
	StepPanic
	StepPlace
	StepPriority
	StepWeight
	StepLimit // An endpoint over the limit still takes turns in the answers of rota's own name server.
	numSteps  // This constant must come last.
)

// steps defines the steps. A new step needs a constant above, a row here and its function.
var steps = [numSteps]struct {
	name string
	drop func(*family) // The function calls Candidate.drop for each candidate that the step removes.
}{
	StepKept:     {name: "kept"},
	StepEligible: {name: "eligible", drop: (*family).dropIneligible},
	StepPanic:    {name: "panic", drop: (*family).dropInPanic},
	StepPlace:    {name: "place", drop: (*family).dropFailedSites}, // markOtherSites also assigns this step.
	StepPriority: {name: "priority", drop: (*family).dropOtherPriorities},
	StepWeight:   {name: "weight", drop: (*family).applyWeights},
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
		for s := StepKept + 1; s < numSteps; s++ {
			if !yield(s) {
				return
			}
		}
	}
}

func (s Step) String() string { return text.EnumName(stepNames[:], int(s)) }

// StandsBy reports whether an endpoint that this step dropped could serve, but other endpoints are preferred.
func (s Step) StandsBy() bool { return s > StepPanic }

// MarshalText writes the step in words.
func (s Step) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a step in words.
func (s *Step) UnmarshalText(b []byte) error {
	i, err := text.EnumValue(stepNames[:], string(b))
	*s = Step(i)
	return err
}

// dropIneligible is the step "eligible". It drops the endpoints that are down. It also drops the endpoints without a
// verdict, as soon as another endpoint has a verdict.
func (f *family) dropIneligible() {
	if !f.plan.mode.usesHealth() {
		return
	}
	if !f.count.anyUpOrDown() {
		f.markUnproven()
		return
	}
	for m := range f.kept {
		switch m.EffectiveHealth() {
		case rota.Down:
			m.drop(StepEligible, CauseDown)
		case rota.Unknown:
			m.drop(StepEligible, CauseWaiting)
		}
	}
}

// markUnproven records why the remaining candidates serve although they are not known to be up.
func (f *family) markUnproven() {
	for m := range f.kept {
		switch m.EffectiveHealth() {
		case rota.Down:
			m.Cause = CauseHealthIgnored
		case rota.Unknown:
			m.Cause = CauseUnproven
		}
	}
}

// dropOtherPriorities is the step "priority". It keeps the endpoints of one priority. Among these, it drops the
// endpoints that min_hold delays, unless the priority cannot serve without them.
func (f *family) dropOtherPriorities() {
	if !f.plan.mode.usesHealth() {
		return
	}
	serving, isStable := f.servingPriority()
	for m := range f.kept {
		switch {
		case m.Priority > serving:
			m.drop(StepPriority, CauseLowerPriority)
		case m.Priority < serving:
			f.dropBetterPriority(m)
		case isStable && f.isDelayed(m):
			f.dropAsDelayed(m)
		case !isStable && f.isDelayed(m):
			m.Cause = CauseDelayIgnored
		}
	}
}

// servingPriority returns the priority that serves, and whether it can serve without its delayed endpoints. If the plan
// has no priority, the best remaining candidate decides, preferably a candidate that is not delayed.
func (f *family) servingPriority() (priority uint16, isStable bool) {
	if f.plan.priorityKnown {
		priority = f.plan.choice.priority
		return priority, findPriority(f.priorities, priority).stable
	}
	isReady := func(m *Candidate) bool { return m.isKept() && !f.isDelayed(m) }
	if best, found := bestPriorityWhere(f.candidates, isReady); found {
		return best, true
	}
	priority, _ = bestPriorityWhere(f.candidates, (*Candidate).isKept)
	return priority, false
}

// dropBetterPriority drops a working candidate whose clients are at a standby, and records why they do not return.
func (f *family) dropBetterPriority(m *Candidate) {
	switch {
	case f.isDelayed(m):
		f.dropAsDelayed(m)
	case f.plan.priorityKnown && m.Priority == f.plan.choice.afterFailback:
		m.drop(StepPriority, CauseAwaitsFailback)
	default:
		m.drop(StepPriority, CausePriorityLost)
	}
}
