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

// newLocalCopy copies the committed state. The node's report counts first, then its earlier verdicts, then the committed ones.
// old is the copy that it replaces, or nil.
func newLocalCopy(in LocalInput, earlier []Verdict, old *State) *State {
	s := new(*in.Committed)
	s.local.committed, s.at = in.Committed, in.EventTime.Round(0).UTC()
	t := &transaction{state: s, before: s.Catalog(), now: s.at}
	t.applyVerdicts(earlier)
	t.applyVerdicts(s.Ballot([]*Report{in.Report}, in.Now).Judge(ChangedOpinions(nil, in.Report)))
	if s.health.freeze != nil {
		clear(t.undecided)
	}
	if old != nil {
		t.continueSelections(old)
	}
	t.decideServices()
	s.serials = in.Committed.serials
	return s
}

// continueSelections takes over the local selections of an older copy: they have the holds, and the last good answer for a
// panic. Where the node has found nothing up, the committed selection is the better one.
func (t *transaction) continueSelections(old *State) {
	s, isUp := t.state, func(m Candidate) bool { return m.Health == Up }
	for n := range old.local.services.all() {
		v, was := s.Service(n), old.Selection(n)
		if v == nil || s.Catalog().sitesOf(v) != old.Catalog().sitesOf(old.Service(n)) ||
			!slices.ContainsFunc(was.V4.Candidates, isUp) && !slices.ContainsFunc(was.V6.Candidates, isUp) {
			continue
		}
		s.selections, s.local.services = s.selections.with(n, old.selections.value(n)), s.local.services.with(n, struct{}{})
		if s.waiting = s.waiting.without(n); !was.Next.IsZero() {
			s.waiting = s.waiting.with(n, was.Next)
		}
		if s.health.freeze != nil { // it keeps what this node answered
			for _, id := range slices.Concat(s.Catalog().asked(n)...) {
				if verdict, ok := old.health.verdictsInForce().get(id); ok {
					s.health.frozenVerdicts = s.health.frozenVerdicts.with(id, verdict)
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
	s.local.services = s.local.services.with(v.Name, struct{}{})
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
