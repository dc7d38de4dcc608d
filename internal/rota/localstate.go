package rota

import (
	"slices"
	"time"
)

// WithoutLeader says what a node that cannot commit does with a service. Empty: WithoutLeaderKeep with FailbackManual, because
// such a service must not run at two sites; otherwise WithoutLeaderFailover.
type WithoutLeader string

// The values of Policy.WithoutLeader.
const (
	WithoutLeaderFailover WithoutLeader = "failover" // its own answers leave out what it finds down
	WithoutLeaderKeep     WithoutLeader = "keep"     // only a person changes them
)

// FailsOverLocally reports whether a node that cannot commit may change its answer without a person.
func (p Policy) FailsOverLocally() bool {
	return p.WithoutLeader == WithoutLeaderFailover || p.WithoutLeader == "" && p.Failback != FailbackManual
}

// localCopy marks a state as the private copy of one node: see Local. It is zero in a committed state.
type localCopy struct {
	committed *State
	services  Map[Name, struct{}] // whose selection is not the committed one
}

// IsLocal reports whether the state is the private copy of a node that decides alone. It has the index and the serials of
// the committed state, and must not be stored, published or transferred.
func (s *State) IsLocal() bool { return s.local.committed != nil }

// Committed returns the state of which s is a local copy, or else s.
func (s *State) Committed() *State {
	if s.IsLocal() {
		return s.local.committed
	}
	return s
}

// DecidedLocally reports whether this node alone has chosen the answer of a service.
func (s *State) DecidedLocally(n Name) bool {
	_, ok := s.local.services.Get(n)
	return ok
}

// LocalServices returns the services that are DecidedLocally, sorted.
func (s *State) LocalServices() (out []Name) {
	for n := range s.local.services.All() {
		out = append(out, n)
	}
	slices.Sort(out)
	return out
}

// LocalCopy copies a committed state. The verdicts that judge finds for the copy count first, then the node's earlier
// ones, then the committed ones. old is the copy that it replaces, or nil.
func (s *State) LocalCopy(at time.Time, earlier []Verdict, judge func(*State) []Verdict, old *State) *State {
	local := new(*s)
	local.local.committed, local.at = s, at.Round(0).UTC()
	t := &transaction{state: local, before: s.Catalog(), now: local.at}
	t.applyVerdicts(earlier)
	t.applyVerdicts(judge(local))
	if s.health.freeze != nil {
		clear(t.undecided)
	}
	if old != nil {
		t.continueSelections(old)
	}
	t.decideServices()
	local.serials = s.serials
	return local
}

// continueSelections takes over the local selections of an older copy: they have the holds, and the last good answer for a
// panic. Where the node has found nothing up, the committed selection is the better one.
func (t *transaction) continueSelections(old *State) {
	s, isUp := t.state, func(m Candidate) bool { return m.Health == Up }
	for n := range old.local.services.All() {
		v, was := s.Service(n), old.Selection(n)
		if v == nil || s.Catalog().sitesOf(v) != old.Catalog().sitesOf(old.Service(n)) ||
			!slices.ContainsFunc(was.V4.Candidates, isUp) && !slices.ContainsFunc(was.V6.Candidates, isUp) {
			continue
		}
		s.selections, s.local.services = s.selections.With(n, old.selections.Value(n)), s.local.services.With(n, struct{}{})
		if s.waiting = s.waiting.Without(n); !was.Next.IsZero() {
			s.waiting = s.waiting.With(n, was.Next)
		}
		if s.health.freeze != nil { // it keeps what this node answered
			for _, id := range slices.Concat(s.Catalog().asked(n)...) {
				if verdict, ok := old.health.verdictsInForce().Get(id); ok {
					s.health.frozenVerdicts = s.health.frozenVerdicts.With(id, verdict)
				}
			}
		}
		t.mustDecide(n)
	}
}

// applyLocally returns a local copy with an event applied.
func (s *State) applyLocally(e Event) (*State, error) {
	e.Index = s.index + 1
	next, err := s.Apply(e)
	if err != nil {
		return s, err
	}
	next.index, next.serials, next.seen = s.index, s.serials, s.seen
	return next, nil
}

// decidesLocally reports whether a local copy decides a service now, and returns the endpoints to choose from.
func (t *transaction) decidesLocally(v *Service, p *packedService, prev *Selection) ([]endpointState, bool) {
	s, automatic := t.state, v.Policy.FailsOverLocally()
	health := &s.health
	if !automatic {
		health = &s.Committed().health
	}
	endpoints := t.endpointStates(p, health)
	if !t.byPerson && !s.DecidedLocally(v.Name) && !(automatic && prev.canFailOver(endpoints)) {
		return nil, false
	}
	s.local.services = s.local.services.With(v.Name, struct{}{})
	return endpoints, true
}

func (m Mode) withholdsAddresses() bool { return m == ModeFallback || m == ModeNone }

// canFailOver reports whether in one address family clients get an endpoint that fails, or none at all, while another one is
// up; or one that a person took out, while another one can serve.
func (s *Selection) canFailOver(endpoints []endpointState) bool {
	if s == nil {
		return false
	}
	for _, t := range addressTypes {
		fails := s.Family(t).Mode.withholdsAddresses()
		var up, drainedUp, servesTakenOut bool
		for i := range endpoints {
			e := &endpoints[i]
			if e.family != t && !e.endpoint.Alias {
				continue
			}
			m := s.Candidate(e.address)
			switch serves := m != nil && m.Serves(); {
			case e.health == Up && e.override.out():
				drainedUp, servesTakenOut = drainedUp || e.servesAsLast, servesTakenOut || serves
			case e.health == Up:
				up = true
			case e.health != Unknown:
				fails = fails || serves && m.Cause != CauseForcedUp
			}
		}
		if fails && (up || drainedUp) || servesTakenOut && up {
			return true
		}
	}
	return false
}

// awaitsRecovery reports whether the leader keeps dead addresses of a locally decided service for a moment longer: see
// family.awaitRecovery. It does so if it found nothing up while it was cut off.
func (s *State) awaitsRecovery() bool {
	for n := range s.Committed().waiting.All() {
		if !s.DecidedLocally(n) {
			continue
		}
		for _, t := range addressTypes {
			if s.Committed().Selection(n).Family(t).Mode == ModeKeep && s.Selection(n).Family(t).Mode == ModeNormal {
				return true
			}
		}
	}
	return false
}

// awaitsThaw reports whether the end of the copy would change an answer during a freeze.
func (s *State) awaitsThaw() bool {
	return s.Frozen() != nil && slices.ContainsFunc(s.LocalServices(), func(n Name) bool {
		return !slices.Equal(s.Records(n).Addresses(), s.Committed().Records(n).Addresses())
	})
}

// timeToProbeAgain returns how long a vantage may need to notice a change in the services that this node has failed over.
func (s *State) timeToProbeAgain() (longest time.Duration) {
	for n := range s.local.services.All() {
		v := s.Service(n)
		if !v.Policy.FailsOverLocally() {
			continue
		}
		for _, e := range v.Endpoints {
			for _, u := range e.Checks {
				if t := u.Check.Timing; !u.Observe {
					longest = max(longest, max(t.Interval, t.SlowInterval)+time.Duration(max(t.Fall, t.Rise))*(t.FastInterval+t.Timeout))
				}
			}
		}
	}
	return longest
}
