package rota

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// MaxDiscovered is how many services sources may find, all together.
const MaxDiscovered = 50_000

// DiscoveredService is a service that a source has found.
type DiscoveredService struct {
	Source  string  `json:"source"`
	Service Service `json:"service"`
	Since   uint64  `json:"since,omitempty"` // index of the event with which it first asked for the name, if a Kubernetes namespace asks for that
}

func compareDiscovered(a, b DiscoveredService) int {
	return cmp.Or(cmp.Compare(a.Service.Name, b.Service.Name), cmp.Compare(a.Source, b.Source))
}

// Discovered returns the services that sources have found, sorted by name. Those in TakenNames are not in use. The
// slice must not be changed.
func (s *State) Discovered() []DiscoveredService { return s.discovered }

// discover adds, changes and removes services of a source.
func (t *transaction) discover(d *Discovered) error {
	switch {
	case t.freeze != nil:
		return fmt.Errorf("%w: %v", ErrFrozen, t.freeze)
	case d == nil || d.Source == "":
		return errors.New("names no source")
	}
	changed := make(map[Name]bool, len(d.Services)+len(d.Gone))
	for _, n := range d.Gone {
		changed[n] = true
	}
	var fresh []DiscoveredService
	for _, v := range d.Services {
		if changed[v.Name] {
			return fmt.Errorf("names %s twice", v.Name.Short())
		}
		changed[v.Name] = true
		if v.Safety.MaxChange == (MaxChange{}) {
			v.Safety.MaxChange = DefaultMaxChange()
		}
		fresh = append(fresh, DiscoveredService{Source: d.Source, Service: t.withAddresses(v, t.resolved), Since: t.askedSince(d.Source, &v)})
	}
	if d.Ended {
		for _, x := range t.discovered {
			if x.Source == d.Source {
				changed[x.Service.Name] = true
			}
		}
	}
	next := slices.DeleteFunc(slices.Clone(t.discovered), func(x DiscoveredService) bool { return x.Source == d.Source && changed[x.Service.Name] })
	next = append(next, fresh...)
	if len(next) > MaxDiscovered {
		return fmt.Errorf("sources have found %d services, and the limit is %d: name fewer namespaces", len(next), MaxDiscovered)
	}
	slices.SortFunc(next, compareDiscovered)
	var left []Leftover
	for n := range changed {
		// An object that does not exist any more has no status, so there is nothing to remove.
		if v := t.Service(n); v != nil && !n.In(Name(d.Source+".")) {
			left = append(left, t.leftoversOfService(v, "")...)
		}
	}
	before := t.State
	if err := t.useDiscovered(next, changed); err != nil {
		return err
	}
	t.noteInputs(d)
	if d.Ended || d.Leave {
		t.rememberRemoved(&before)
		return nil
	}
	t.addLeftovers(slices.DeleteFunc(left, func(l Leftover) bool { return t.Service(l.Key.Name) != nil }))
	return nil
}

// useDiscovered puts the services of all sources in force. Those in changed are decided again.
func (t *transaction) useDiscovered(next []DiscoveredService, changed map[Name]bool) error {
	return t.useServices(t.compiled().configuration, next, changed)
}

// useServices puts a configuration and the services of all sources in force. Those in changed are decided again.
func (t *transaction) useServices(s configuration, next []DiscoveredService, changed map[Name]bool) error {
	e, err := t.compile(s, next, resolveClaims(s, next, t.hosts))
	if err != nil {
		return err
	}
	t.carryVerdictsOver(e.next)
	t.startTrials(e.next)
	t.discovered = next
	t.useSpec(e)
	for n := range changed {
		if v := t.Service(n); v != nil {
			t.shareOverrides(v)
			t.mustDecide(n)
		}
	}
	return nil
}

// NamesOf returns all names of a service: that of the service itself, then those with SameAs. Other services have one name.
func (s *State) NamesOf(n Name) []Name {
	if v := s.Service(n); v != nil && v.SameAs != "" {
		n = v.SameAs
	}
	return append([]Name{n}, s.compiled().aliases[n]...)
}

// forAllNames repeats overrides for the other names of their services.
func (s *State) forAllNames(overrides []Override) []Override {
	var out []Override
	for _, o := range overrides {
		out = append(out, o)
		for _, n := range s.NamesOf(o.Endpoint.Service) {
			if n != o.Endpoint.Service && s.hasEndpoint(EndpointID{n, o.Endpoint.Address}) {
				other := o
				other.Endpoint.Service = n
				out = append(out, other)
			}
		}
	}
	return out
}

// shareOverrides gives a new name of a service the overrides of the service.
func (t *transaction) shareOverrides(v *Service) {
	if v.SameAs == "" || t.overrides.len() == 0 {
		return
	}
	for i := range v.Endpoints {
		id := EndpointID{v.Name, v.Endpoints[i].Address}
		var all []*Override
		for _, o := range t.overridesOf(EndpointID{v.SameAs, id.Address}) {
			other := *o
			other.Endpoint = id
			all = append(all, &other)
		}
		t.setOverrides(id, all)
	}
}

func (s *State) discoveredNames() map[Name]bool {
	out := make(map[Name]bool, len(s.discovered))
	for i := range s.discovered {
		out[s.discovered[i].Service.Name] = true
	}
	return out
}

// SourceOf returns the name of the source that has found a service, or an empty one.
func (s *State) SourceOf(n Name) string {
	if owners := s.compiled().owners(n); len(owners) > 0 {
		return owners[0].Source
	}
	if all := foundAs(s.discovered, n); len(all) > 0 {
		return all[0].Source
	}
	return ""
}

// Sources returns the names of the sources that have found services, sorted.
func (s *State) Sources() []string { return s.compiled().sources }

// NamesFor returns the names that a person may mean. A service that a source has found may be named without the source: web.default for
// web.default.kubernetes.
func (s *State) NamesFor(n Name) []Name {
	var out []Name
	for _, full := range s.fullPatterns(n.Short()) {
		out = append(out, Name(full+"."))
	}
	return out
}

// ServiceNamed returns the service that a person has named, or nil: see NamesFor.
func (s *State) ServiceNamed(n Name) *Service {
	for _, name := range s.NamesFor(n) {
		if v := s.Service(name); v != nil {
			return v
		}
	}
	return nil
}
