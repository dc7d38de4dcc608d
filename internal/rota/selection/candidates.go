package selection

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/addrlist"
)

// Candidate is an endpoint in a selection, with the reason why it is in the answer or not.
type Candidate struct {
	Address  netip.Addr  `json:"address"`
	Health   rota.Status `json:"health"` // the worst of its required checks, without overrides; if this is unknown, the last known one
	Step     Step        `json:"step"`   // that dropped it, or StepKept
	Cause    Cause       `json:"cause,omitempty"`
	Weight   uint32      `json:"weight"` // as configured; of a cluster or a flattened alias, its part
	Priority uint16      `json:"priority"`
	New      bool        `json:"new,omitempty"`   // it has a verdict and was never up
	Left     time.Time   `json:"left,omitzero"`   // when health took it out of the answer
	Asks     uint8       `json:"asks,omitempty"`  // percent of its weight that the endpoint asks for, 1 to 99; 0: all
	Back     time.Time   `json:"back,omitzero"`   // when it came back into the answer, while its slow start lasts
	Share    uint8       `json:"share,omitempty"` // percent of its weight that counts now, 1 to 99; 0: all
	Shift    uint8       `json:"shift,omitempty"` // percent of the answers that it gets together with the rest of a shift's target
	Takes    uint64      `json:"takes,omitempty"` // with CauseHandingBack: what counts instead of its weight, times 100
	Until    time.Time   `json:"until,omitzero"`  // when it leaves, if only Service.RemovalDelay keeps it

	// These fields describe the endpoint's last failure. They keep their values when the endpoint is up again.
	Fell        time.Time `json:"fell,omitzero"`         // when it became down
	Flaps       uint8     `json:"flaps,omitempty"`       // how often min_hold is doubled for it
	Unreachable bool      `json:"unreachable,omitempty"` // as in Verdict

	SiteLost bool `json:"site_lost,omitempty"` // it is down with its site, and counts on neither side of fail_open_below

	Alias rota.Name `json:"alias,omitempty"` // what clients get instead of the address

	storedCandidate
}

// Counts returns the weight that counts now, times 100.
func (m Candidate) Counts() uint64 { return cmp.Or(m.Takes, uint64(m.Weight)*Percent(m.Share)) }

// Percent returns a percentage for which 0 means 100.
func Percent(p uint8) uint64 {
	if p == 0 {
		return 100
	}
	return uint64(p)
}

// Serves reports whether the endpoint can be in an answer. That includes an endpoint that the limit has dropped,
// because the endpoints take turns.
func (m Candidate) Serves() bool { return m.Step == StepKept || m.Step == StepLimit }

// EffectiveHealth is the health that the steps use.
func (m *Candidate) EffectiveHealth() rota.Status {
	if m.Cause == CauseForcedUp {
		return rota.Up
	}
	return m.Health
}

// add makes an endpoint a candidate of the family. The candidate inherits its history from the previous selection.
func (f *family) add(s *EndpointState) {
	m := newCandidate(s)
	old := f.prev.byAddress.FindAt(len(f.candidates), m.Address)
	if f.prev.Mode == ModeWithdrawn {
		old = nil // An endpoint that was removed and added again has no history.
	}
	if old != nil && f.service.Disabled {
		m.Asks = old.Asks // A disabled service is frozen, so the endpoint keeps the weight that it last asked for.
	}
	s.fillHealth(&m, old)
	f.inheritDelay(&m, old)
	f.noteFailure(&m, old, s)
	f.noteConditions(&m, old, s)
	f.noteDispute(&m, old, s)
	f.hold.noteHeldElsewhere(s)
	m.setFirstCause(s)
	if !s.Override.TakesOut() {
		f.count.add(m.EffectiveHealth(), 1)
	}
	f.candidates = append(f.candidates, m)
	f.endpoints = append(f.endpoints, s)
}

func newCandidate(s *EndpointState) Candidate {
	m := Candidate{Address: s.Address, Weight: s.Endpoint.Weight, Priority: s.Priority}
	if s.Endpoint.Alias {
		m.Alias = s.Endpoint.Name
	}
	if s.Weight < 100 {
		m.Asks = s.Weight
	}
	return m
}

// setFirstCause applies the causes that depend on no other endpoint, such as an override.
func (m *Candidate) setFirstCause(s *EndpointState) {
	switch {
	case s.Override.TakesOut():
		m.drop(StepEligible, CauseOf(s.Override))
	case s.Override != nil:
		m.Cause = CauseOf(s.Override)
	case m.Health == rota.Draining:
		m.drop(StepEligible, CauseAnnounced)
	case s.Trial:
		m.Cause = CauseTrial
	}
}

// CauseOf returns the cause for the action of an override.
func CauseOf(o *rota.Override) Cause {
	switch o.Action {
	case rota.ActionDrain:
		return CauseDrained
	case rota.ActionMaintenance:
		return CauseMaintenance
	case rota.ActionForceUp:
		return CauseForcedUp
	}
	return CauseForcedDown
}

// drop takes the candidate out of the answer, and records which step did so and why.
func (m *Candidate) drop(step Step, cause Cause) { m.Step, m.Cause = step, cause }

func (m *Candidate) isKept() bool { return m.Step == StepKept }

// passesChecks reports whether the endpoint is up according to its checks. It ignores overrides.
func (m Candidate) passesChecks() bool { return m.Health == rota.Up }

func indexOf(candidates []Candidate) addrlist.Index[Candidate] {
	return (&FamilyPick{Candidates: candidates}).Index()
}

// serves reports whether any candidate is in the answer.
func (p *FamilyPick) serves() bool { return slices.ContainsFunc(p.Candidates, Candidate.Serves) }

// has reports whether any candidate has the cause c.
func (p *FamilyPick) has(c Cause) bool {
	return slices.ContainsFunc(p.Candidates, func(m Candidate) bool { return m.Cause == c })
}

// healthCount counts the candidates of a family by their health. It leaves out the candidates that a person took out.
type healthCount struct{ up, down, draining, unknown int }

func (c *healthCount) add(health rota.Status, n int) {
	switch health {
	case rota.Up:
		c.up += n
	case rota.Down:
		c.down += n
	case rota.Draining:
		c.draining += n
	default:
		c.unknown += n
	}
}

func (c *healthCount) remove(health rota.Status) { c.add(health, -1) }

func (c *healthCount) anyUpOrDown() bool { return c.up+c.down > 0 }

// allAreLeaving reports whether every endpoint is draining, or was taken out by a person.
func (c *healthCount) allAreLeaving() bool { return c.up+c.down+c.unknown == 0 }

// kept yields the candidates that no step has dropped yet.
func (f *family) kept(yield func(*Candidate) bool) {
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Step == StepKept && !yield(m) {
			return
		}
	}
}

// anyKept reports whether a candidate that no step has dropped meets a condition.
func (f *family) anyKept(condition func(*Candidate) bool) bool {
	for m := range f.kept {
		if condition(m) {
			return true
		}
	}
	return false
}

// previous returns candidate i as it was in the previous selection, or nil if the candidate has just been added.
func (f *family) previous(i int) *Candidate {
	return f.prev.byAddress.FindAt(i, f.candidates[i].Address)
}

// servedBefore reports whether a candidate was in the previous answer.
func (f *family) servedBefore(m *Candidate) bool {
	old := f.prev.byAddress.Find(m.Address)
	return old != nil && old.Serves()
}

// servedBeforeAt reports whether candidate i was in the previous answer. It is faster than servedBefore.
func (f *family) servedBeforeAt(i int) bool {
	old := f.previous(i)
	return old != nil && old.Serves()
}

// takenOut reports whether an override keeps candidate i out of the answer.
func (f *family) takenOut(i int) bool { return f.endpoints[i].Override.TakesOut() }

// isDrainedAndUp reports whether a person has drained candidate i, and the candidate still passes its checks.
func (f *family) isDrainedAndUp(i int) bool {
	return f.endpoints[i].ServesAsLast && f.candidates[i].Health == rota.Up
}

// hasLastResort reports whether a drained or draining endpoint still works, and could serve if all other endpoints fail.
func (f *family) hasLastResort() bool {
	for i := range f.candidates {
		if f.isDrainedAndUp(i) {
			return true
		}
	}
	return f.count.draining > 0
}

// anyWorks reports whether an endpoint is up, or could serve as a last resort.
func (f *family) anyWorks() bool { return f.count.up > 0 || f.hasLastResort() }

// isDead reports whether endpoints of the family have failed, and no endpoint is known to work. A replaced endpoint
// that still serves counts as working.
func (f *family) isDead() bool {
	return f.count.down > 0 && !f.anyWorks() && len(f.facts.replaced) == 0
}

func (f *family) hasHostNames() bool { return len(f.service.ByName) > 0 }
