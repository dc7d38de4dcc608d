package rota

import "slices"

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
	services  pmap[Name, struct{}] // whose selection is not the committed one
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
	_, ok := s.local.services.get(n)
	return ok
}

// LocalServices returns the services that are DecidedLocally, sorted.
func (s *State) LocalServices() (out []Name) {
	for n := range s.local.services.all() {
		out = append(out, n)
	}
	slices.Sort(out)
	return out
}

// applyLocally returns a local copy with an event applied.
func (s *State) applyLocally(e Event) (*State, error) {
	before := *s
	before.local.committed, e.Index = s.Committed(), s.index+1
	next, err := before.Apply(e)
	if err != nil {
		return s, err
	}
	next.index, next.serials, next.seen = s.index, s.serials, s.seen
	return next, nil
}

// decidesLocally reports whether a local copy decides a service now, and returns the endpoints to choose from. It may change v.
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
	s.local.services = s.local.services.with(v.Name, struct{}{})
	// A node that finds nothing up may have lost its own network, so on_all_down counts only where the cluster has applied it.
	if c := s.Committed().Selection(v.Name); c == nil || !c.V4.Mode.withholdsAddresses() && !c.V6.Mode.withholdsAddresses() {
		v.Safety.OnAllDown = OnAllDownKeep
	}
	return endpoints, true
}

func (m Mode) withholdsAddresses() bool { return m == ModeFallback || m == ModeNone }

// canFailOver reports whether in one address family clients get an endpoint that fails, or none at all, while another one is up.
func (s *Selection) canFailOver(endpoints []endpointState) bool {
	if s == nil {
		return false
	}
	for _, t := range addressTypes {
		fails, up := s.Family(t).Mode.withholdsAddresses(), false
		for i := range endpoints {
			switch e := &endpoints[i]; {
			case e.family != t && !e.endpoint.Alias:
			case e.health == Up:
				up = up || !e.override.out() || e.servesAsLast
			case e.health != Unknown:
				m := s.Candidate(e.address)
				fails = fails || m != nil && m.Serves() && m.Cause != CauseForcedUp
			}
		}
		if fails && up {
			return true
		}
	}
	return false
}
