package rota

import (
	"math"
	"time"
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

// steps defines the steps. A new step needs a constant above, a row here and its function. A new cause needs a constant and a name
// below, and a sentence in State.describeCause.
var steps = [numSteps]struct {
	name string
	drop func(*family)                              // sets step and cause of the candidates that it drops; nil: drops none
	note func(*State, *Service, *FamilyPick) string // what Explain says about the step; nil: nothing
}{
	StepKept:     {name: "kept"},
	StepEligible: {name: "eligible", drop: (*family).dropIneligible},
	StepPanic:    {name: "panic", drop: (*family).dropInPanic, note: (*State).panicNote},
	StepPlace:    {name: "place"}, // reserved for the choice of endpoints near the client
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

func (s Step) String() string { return enumName(stepNames[:], int(s)) }

// StandsBy reports whether an endpoint that this step dropped could serve, but others are preferred.
func (s Step) StandsBy() bool { return s > StepPanic }

// MarshalText writes the step in words.
func (s Step) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a step in words.
func (s *Step) UnmarshalText(b []byte) error {
	i, err := enumValue(stepNames[:], string(b))
	*s = Step(i)
	return err
}

// dropIneligible drops endpoints that are down, and those without a verdict, unless none has one.
func (f *family) dropIneligible() {
	if !f.usesHealth() {
		return
	}
	f.eachKept(func(m *Candidate) {
		switch {
		case m.effectiveHealth() == Down:
			m.Step, m.Cause = StepEligible, CauseDown
		case m.effectiveHealth() == Unknown && f.up+f.down == 0:
			m.Cause = CauseUnproven
		case m.effectiveHealth() == Unknown:
			m.Step, m.Cause = StepEligible, CauseWaiting
		}
	})
}

// dropInPanic drops all endpoints if the fallback answers. With the last good answer, it drops those that were not in it and are neither up
// nor draining.
func (f *family) dropInPanic() {
	f.eachKept(func(m *Candidate) {
		lives := m.effectiveHealth() == Up || m.effectiveHealth() == Draining
		switch {
		case f.mode == ModeFallback:
			m.Step, m.Cause = StepPanic, CauseFallback
		case f.mode == ModeKeep && !lives && !f.lastGood(m):
			m.Step, m.Cause = StepPanic, CauseNotLastGood
		}
	})
	if !f.usesHealth() {
		f.markUnproven()
	}
}

// dropOtherPriorities keeps one priority. It also drops endpoints that min_hold delays, unless no other endpoint can serve.
func (f *family) dropOtherPriorities() {
	if !f.usesHealth() {
		return
	}
	best := f.priority
	if !f.priorityKnown {
		best = f.bestKeptPriority()
	}
	f.eachKept(func(m *Candidate) {
		switch {
		case m.Priority > best:
			m.Step, m.Cause = StepPriority, CauseLowerPriority
		case m.Priority < best && f.held(m):
			f.hold(m)
		case m.Priority < best:
			m.Step, m.Cause = StepPriority, CausePriorityLost
		}
	})
	free := 0
	f.eachKept(func(m *Candidate) {
		if !f.held(m) {
			free++
		}
	})
	f.eachKept(func(m *Candidate) {
		switch {
		case !f.held(m):
		case free == 0:
			m.Cause = CauseHoldIgnored
		default:
			f.hold(m)
		}
	})
}

// bestKeptPriority returns the best priority of the remaining candidates, if possible one with an endpoint that min_hold does not delay.
func (f *family) bestKeptPriority() uint16 {
	best, free := uint16(math.MaxUint16), false
	f.eachKept(func(m *Candidate) {
		switch ok := !f.held(m); {
		case ok && !free:
			best, free = m.Priority, true
		case ok == free:
			best = min(best, m.Priority)
		}
	})
	return best
}

// held reports whether min_hold delays the return of an endpoint. If the clock went back since the endpoint was removed, it does not.
func (f *family) held(m *Candidate) bool {
	return m.Cause != CauseForcedUp && !m.Left.IsZero() && !f.now.Before(m.Left) && f.now.Before(m.Left.Add(f.service.Safety.MinHold))
}

func (f *family) hold(m *Candidate) {
	m.Step, m.Cause = StepEligible, CauseHeld
	f.lookAgainAt(m.Left.Add(f.service.Safety.MinHold))
}

// markUnproven sets the cause of remaining candidates that are not known to be up.
func (f *family) markUnproven() {
	f.eachKept(func(m *Candidate) {
		switch m.effectiveHealth() {
		case Down:
			m.Cause = CauseHealthIgnored
		case Unknown:
			m.Cause = CauseUnproven
		}
	})
}

// dropWeightless drops endpoints of weight 0 if others have a weight, and computes the shares. In a panic it keeps them if all endpoints with
// a weight are down.
func (f *family) dropWeightless() {
	some := false
	f.eachKept(func(m *Candidate) { some = some || m.Weight > 0 && (f.usesHealth() || m.effectiveHealth() == Up) })
	f.eachKept(func(m *Candidate) {
		if some && m.Weight == 0 {
			m.Step, m.Cause = StepWeight, CauseNoWeight
		}
	})
	f.computeShares()
}

// computeShares computes which percentage of their weight the remaining endpoints get: what they ask for, reduced during slow start. In a
// panic, all get their whole weight, but a slow start still begins for endpoints that return.
func (f *family) computeShares() {
	length := f.service.Policy.SlowStart
	for i := range f.candidates {
		m := &f.candidates[i]
		if m.Step != StepKept {
			continue
		}
		if old := f.before.findAt(i, m.Address); old != nil && length > 0 {
			switch {
			case old.Serves():
				m.Back = old.Back
			case m.Left.IsZero():
			case old.Cause == CauseDown, old.Cause == CauseAnnounced, old.Cause == CauseHeld, old.Cause == CauseNotLastGood:
				m.Back = f.now
			}
		}
		slow := uint64(100)
		if !m.Back.IsZero() {
			slow = f.slowStartPercent(m, length/10)
		}
		if all := percent(m.Asks) * slow / 100; f.usesHealth() && all < 100 {
			m.Share = uint8(max(all, 1))
		}
	}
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

// dropOverLimit keeps as many endpoints as Policy.Answers allows.
func (f *family) dropOverLimit() {
	n := f.service.Policy.Answers
	if n <= 0 {
		return
	}
	var in []*Candidate
	f.eachKept(func(m *Candidate) { in = append(in, m) })
	dropByHash(f.service.Name, in, n)
}

// Cause says why a step dropped an endpoint, or why an endpoint was kept although it is not simply up.
type Cause uint8

// The causes.
const (
	CauseNone          Cause = iota
	CauseDown                // it is down
	CauseDrained             // an override
	CauseMaintenance         // an override
	CauseForcedDown          // an override
	CauseWaiting             // it has no verdict yet, and others can serve
	CauseHeld                // it is up again, but min_hold has not passed
	CauseUnpublished         // its address has a zone id, which only this machine knows
	CauseNotLastGood         // panic, and it was not in the last good answer
	CauseLowerPriority       // a better priority serves
	CauseNoWeight            // weight 0, and others have a weight
	CauseOverLimit           // the answer already has enough addresses
	CauseFallback            // the fallback answers instead
	CauseRemoved             // it was removed from the configuration
	CauseHealthIgnored       // kept although it is down: panic
	CauseUnproven            // kept without a verdict
	CauseHoldIgnored         // kept although min_hold has not passed: no other endpoint can serve
	CauseForcedUp            // kept by an override
	CausePriorityLost        // too few of its priority are up, and another priority can serve
	CauseAnnounced           // the endpoint announced draining
	CauseTrial               // kept although a check is down: no endpoint has passed this check yet
	numCauses                // must be the last
)

var causeNames = [numCauses]string{
	CauseNone:          "",
	CauseDown:          "down",
	CauseDrained:       "drained",
	CauseMaintenance:   "maintenance",
	CauseForcedDown:    "forced-down",
	CauseWaiting:       "waiting",
	CauseHeld:          "held",
	CauseUnpublished:   "unpublished",
	CauseNotLastGood:   "not-last-good",
	CauseLowerPriority: "lower-tier",
	CauseNoWeight:      "no-weight",
	CauseOverLimit:     "over-limit",
	CauseFallback:      "fallback",
	CauseRemoved:       "removed",
	CauseHealthIgnored: "disbelieved",
	CauseUnproven:      "unproven",
	CauseHoldIgnored:   "hold-ignored",
	CauseForcedUp:      "forced-up",
	CausePriorityLost:  "tier-lost",
	CauseAnnounced:     "announced",
	CauseTrial:         "on-trial",
}

func (c Cause) String() string { return enumName(causeNames[:], int(c)) }

// MarshalText writes the cause in words.
func (c Cause) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText reads a cause in words.
func (c *Cause) UnmarshalText(b []byte) error {
	i, err := enumValue(causeNames[:], string(b))
	*c = Cause(i)
	return err
}
