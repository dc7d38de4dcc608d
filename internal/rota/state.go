package rota

import (
	"cmp"
	"slices"
	"time"
)

// State is the result of all events. It never changes: Apply returns the next one, which shares all unchanged parts. The zero value is the
// state before the first event.
type State struct {
	index  uint64
	at     time.Time
	lead   Lead
	serial uint32

	zoneSerials pmap[Name, uint32] // of zones whose records changed since all had the same serial
	otherSerial uint32             // of all other zones

	nodes   []Node         // sorted by id
	removed []Removed      // removed nodes, the latest last
	keys    []NodeKey      // of nodes of the cluster, the newest last
	joins   []Join         // of agents, the newest last
	seen    []AppliedEvent // events with an id, oldest first

	recoveries uint64
	authority  *Authority // nil: the CA was never changed

	spec       *compiled
	specIndex  uint64                        // of the event that put the configuration in force, for SpecEdit.Of
	lacksMarks bool                          // see LacksMarks
	verdicts   pmap[TargetID, *Verdict]      // without Target, because many share one
	overrides  pmap[EndpointID, *Override]   // the strictest of each endpoint, which counts
	weaker     pmap[EndpointID, []*Override] // the others of each endpoint, the strictest first; no empty slices
	selections pmap[Name, packedSelection]
	waiting    pmap[Name, time.Time] // services to decide again, and when
	trials     pmap[Name, []string]  // keys of checks that no endpoint of the service has passed yet, sorted; no empty slices
	lazy       pmap[TargetID, struct{}]

	freeze         *Freeze                  // nil: none
	frozenVerdicts pmap[TargetID, *Verdict] // the verdicts at the beginning of the freeze
	instructed     []Instructed             // in force, oldest first
	told           []Told                   // what receivers of notifications know, the latest last
	ended          []EndedByPerson          // in windows that run, oldest first

	hosts       []*registered       // sorted by template and host
	claims      []Claim             // RRsets of hosts, sorted by name and type
	leftovers   []Leftover          // sorted by name, type and publisher
	unmanaged   []Leftover          // of removed services, sorted likewise; publishers do not touch them
	discovered  []DiscoveredService // by sources, sorted by name
	inputs      []SourceInput       // sorted by source and file
	resolved    []ResolvedName      // sorted by name; only names that endpoints have
	leasesSince time.Time           // leases count from this time at the earliest, because hosts could not renew them before
}

func (s *State) compiled() *compiled {
	if s.spec == nil {
		return noSpec
	}
	return s.spec
}

// Recoveries returns how often a single node continued alone because the others were lost. It distinguishes the new cluster from the old one,
// whose nodes may return.
func (s *State) Recoveries() uint64 { return s.recoveries }

// AfterRecovery returns the state with which one node continues alone: all others are removed. Its Recoveries are higher than those of this
// state, and than other: the Recoveries of another cluster with the same id, or 0.
func (s *State) AfterRecovery(node string, other uint64) *State {
	t := transaction{State: *s, now: s.at}
	for _, n := range s.nodes {
		if n.ID != node {
			t.addRemoved(Removed{ID: n.ID, Name: n.Name, At: s.at, GivenUp: true})
		}
	}
	// Their machines may join again as new nodes with the same keys.
	t.keys = slices.DeleteFunc(slices.Clone(s.keys), func(k NodeKey) bool { return k.Node != node })
	t.recoveries = max(s.recoveries, other) + 1
	return t.result()
}

// Index returns the index of the last event.
func (s *State) Index() uint64 { return s.index }

// At returns the time of the last event.
func (s *State) At() time.Time { return s.at }

// Lead returns the latest leader and its term.
func (s *State) Lead() Lead { return s.lead }

// Spec returns the current configuration, without registered hosts. Its slices must not be changed. Each call makes the services anew.
func (s *State) Spec() Spec {
	spec := s.compiled().spec
	if l := s.compiled().configured; l.n > 0 {
		spec.Services = ServiceList{l}.Services()
	}
	return spec
}

// SpecWithoutServices returns the same without the services, which takes no time.
func (s *State) SpecWithoutServices() Spec { return s.compiled().spec }

// AppliedEvent is an event with an id that was applied.
type AppliedEvent struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
}

// Limits for the ids of events.
const (
	MaxSeen    = 256 // how many ids a State remembers, the newest
	MaxEventID = 64  // bytes
)

// AppliedAt returns the index of the event with this id, if the state remembers it (MaxSeen).
func (s *State) AppliedAt(id string) (index uint64, ok bool) {
	for i := len(s.seen) - 1; i >= 0 && id != ""; i-- {
		if s.seen[i].ID == id {
			return s.seen[i].Index, true
		}
	}
	return 0, false
}

// ServiceList returns all services, also those of sources and registered hosts.
func (s *State) ServiceList() ServiceList { return ServiceList{s.compiled().services} }

// CountAllEndpoints returns how many endpoints all services have.
func (s *State) CountAllEndpoints() int { return s.compiled().endpoints }

// SameServices reports whether two states have the same services, vantages and quorum, because nothing of them was changed in between.
func (s *State) SameServices(o *State) bool { return s.compiled() == o.compiled() }

// OnlyServices returns a state that has only what SameServices compares. It keeps no old verdicts and answers in memory.
func (s *State) OnlyServices() *State { return &State{spec: s.spec} }

// Publishes reports whether there is a service with this name that has this publisher.
func (s *State) Publishes(n Name, publisher string) bool {
	p := serviceNamed(s.compiled().services, n)
	return p != nil && slices.Contains(p.kind.like.Publish, publisher)
}

// Service returns a service by name, or nil. It must not be changed.
func (s *State) Service(n Name) *Service { return s.compiled().service(n) }

// Targets returns all targets, sorted by id, or nil before the first configuration. Each call makes them anew.
func (s *State) Targets() []Target { return s.TargetSet().Targets() }

// Target returns a target by id, and false if there is none.
func (s *State) Target(id TargetID) (Target, bool) {
	t := s.compiled().usedTarget(id)
	if t == nil {
		return Target{}, false
	}
	out := t.target()
	_, out.Lazy = s.lazy.get(id)
	return out, true
}

// Verdict returns the verdict on a target. If there is none, it is Unknown and has no votes.
func (s *State) Verdict(t TargetID) Verdict {
	return verdictOn(s.verdicts, t)
}

// verdictInForce returns the verdict on a target that decisions use.
func (s *State) verdictInForce(t TargetID) Verdict {
	return verdictOn(s.verdictsInForce(), t)
}

func verdictOn(verdicts pmap[TargetID, *Verdict], t TargetID) Verdict {
	var out Verdict
	if v, ok := verdicts.get(t); ok {
		out = *v
	}
	out.Target = t
	return out
}

// Selection returns the answer of a service and how it was chosen, or nil if there is no such service.
func (s *State) Selection(n Name) *Selection {
	sel, _ := s.selections.get(n)
	return sel.read(n)
}

// Undecided returns a service without a selection, and false if all have one.
func (s *State) Undecided() (Name, bool) {
	if s.selections.len() == s.compiled().services.n { // only services have selections
		return "", false
	}
	for p := range s.compiled().services.all() {
		if _, ok := s.selections.get(p.name); !ok {
			return p.name, true
		}
	}
	return "", false
}

func compareEndpoints(a, b EndpointID) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), a.Address.Compare(b.Address))
}

// Deadline returns when the next EventTick is necessary, or the zero time. During a freeze, time does not change answers.
func (s *State) Deadline() time.Time {
	var next time.Time
	sooner := func(t time.Time) {
		if next.IsZero() || t.Before(next) {
			next = t
		}
	}
	for _, x := range s.instructed {
		if x.Verb != VerbRelease {
			sooner(x.Until)
		}
	}
	if s.freeze != nil {
		return next
	}
	for _, t := range s.waiting.all() {
		sooner(t)
	}
	for _, o := range s.overrides.all() {
		sooner(o.Expires)
	}
	for _, h := range s.hosts {
		if end := s.Expires(&h.Registration); end.After(s.at) {
			sooner(end)
		}
	}
	return next
}

// Transitions lists the differences between the answers of two states, sorted by service and type: other serving addresses, other published
// addresses, or another mode. The cost depends on the number of changes.
func Transitions(prev, next *State) []Transition {
	var out []Transition
	changedKeys(prev.selections, next.selections, func(n Name) {
		a, b := prev.Selection(n), next.Selection(n)
		if a == nil {
			a = &Selection{}
		}
		if b == nil {
			b = &Selection{}
		}
		for _, t := range []Type{TypeA, TypeAAAA} {
			p, q := a.Family(t), b.Family(t)
			before, after := texts(p.Serving()), texts(q.Serving())
			if slices.Equal(before, after) && slices.Equal(p.Published(), q.Published()) && p.Mode == q.Mode {
				continue
			}
			out = append(out, Transition{
				Service: n, Type: t, Before: before, After: after, Was: p.Mode, Mode: q.Mode, Why: next.describeChanges(next.Service(n), p, q),
			})
		}
	})
	slices.SortFunc(out, func(a, b Transition) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Type, b.Type))
	})
	return out
}
