package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// MaxDiscovered is how many services sources may find, all together.
const MaxDiscovered = 50_000

// DiscoveredService is a service that a source has found.
type DiscoveredService struct {
	Source  string       `json:"source"`
	Service rota.Service `json:"service"`
	Since   uint64       `json:"since,omitempty"` // index of the event with which it first asked for the name, if a Kubernetes namespace asks for that

	Added *Definition `json:"added,omitempty"` // only in a Snapshot: see AddedSource
}

func compareDiscovered(a, b DiscoveredService) int {
	return cmp.Or(cmp.Compare(a.Service.Name, b.Service.Name), cmp.Compare(a.Source, b.Source))
}

// Discovered returns the services that sources have found, sorted by name. Those in TakenNames are not in use. The
// slice must not be changed.
func (c *Catalog) Discovered() []DiscoveredService { return c.found }

// discover adds, changes and removes services of a source.
func (t *transaction) discover(d *rota.Discovered) error {
	switch {
	case t.state.health.freeze != nil:
		return fmt.Errorf("%w: %v", ErrFrozen, t.state.health.freeze)
	case d == nil || d.Source == "":
		return errors.New("names no source")
	}
	changed := make(map[rota.Name]bool, len(d.Services)+len(d.Gone))
	for _, n := range d.Gone {
		changed[n] = true
	}
	var fresh []DiscoveredService
	for _, v := range d.Services {
		if changed[v.Name] {
			return fmt.Errorf("names %s twice", v.Name.Short())
		}
		changed[v.Name] = true
		if v.Safety.MaxChange == (rota.MaxChange{}) {
			v.Safety.MaxChange = rota.DefaultMaxChange()
		}
		fresh = append(fresh, DiscoveredService{Source: d.Source, Service: t.withAddresses(v, t.state.resolved), Since: t.state.Catalog().askedSince(d.Source, &v, t.state.index)})
	}
	if d.Ended {
		for _, x := range t.state.Catalog().found {
			if x.Source == d.Source {
				changed[x.Service.Name] = true
			}
		}
	}
	next := slices.DeleteFunc(slices.Clone(t.state.Catalog().found), func(x DiscoveredService) bool { return x.Source == d.Source && changed[x.Service.Name] })
	next = append(next, fresh...)
	if len(next) > MaxDiscovered {
		return fmt.Errorf("sources have found %d services, and the limit is %d: name fewer namespaces", len(next), MaxDiscovered)
	}
	slices.SortFunc(next, compareDiscovered)
	var left []Leftover
	for n := range changed {
		// An object that does not exist any more has no status, so there is nothing to remove.
		if v := t.state.Service(n); v != nil && !n.In(rota.Name(d.Source+".")) {
			left = append(left, leftoversOfService(v, t.state.Selection(v.Name), "", t.now)...)
		}
	}
	before := *t.state
	if err := t.useServices(t.state.Catalog().configuration, next, changed); err != nil {
		return err
	}
	if feature.SourceInputs.In(t.state.Format()) {
		t.state.inputs.note(d, t.state.index)
	}
	if d.Ended || d.Leave {
		t.rememberRemoved(&before)
		return nil
	}
	t.addLeftovers(slices.DeleteFunc(left, func(l Leftover) bool { return t.state.Service(l.Key.Name) != nil }))
	return nil
}

// useServices puts a configuration and the services of all sources in force. Those in changed are decided again.
func (t *transaction) useServices(s configuration, next []DiscoveredService, changed map[rota.Name]bool) error {
	e, err := t.compile(s, next, resolveClaims(s, next, t.state.hosts.all))
	if err != nil {
		return err
	}
	t.carryVerdictsOver(e.next)
	t.startTrials(e.next)
	t.useSpec(e)
	for n := range changed {
		if v := t.state.Service(n); v != nil {
			t.state.overrides.share(v)
			t.mustDecide(n)
		}
	}
	return nil
}

// NamesOf returns all names of a service: that of the service itself, then those with SameAs. Other services have one name.
func (c *Catalog) NamesOf(n rota.Name) []rota.Name {
	if v := c.service(n); v != nil && v.SameAs != "" {
		n = v.SameAs
	}
	return append([]rota.Name{n}, c.aliases[n]...)
}

// forAllNames repeats overrides for the other names of their services.
func (c *Catalog) forAllNames(overrides []rota.Override) []rota.Override {
	var out []rota.Override
	for _, o := range overrides {
		out = append(out, o)
		for _, n := range c.NamesOf(o.Endpoint.Service) {
			if n != o.Endpoint.Service && c.HasEndpoint(rota.EndpointID{Service: n, Address: o.Endpoint.Address}) {
				other := o
				other.Endpoint.Service = n
				out = append(out, other)
			}
		}
	}
	return out
}

// share gives a new name of a service the overrides of the service.
func (s *overrideSet) share(v *rota.Service) {
	if v.SameAs == "" || s.strictest.Len() == 0 {
		return
	}
	for i := range v.Endpoints {
		id := rota.EndpointID{Service: v.Name, Address: v.Endpoints[i].Address}
		var all []*rota.Override
		for _, o := range s.of(rota.EndpointID{Service: v.SameAs, Address: id.Address}) {
			other := *o
			other.Endpoint = id
			all = append(all, &other)
		}
		s.set(id, all)
	}
}

func (c *Catalog) discoveredNames() map[rota.Name]bool {
	out := make(map[rota.Name]bool, len(c.found))
	for i := range c.found {
		out[c.found[i].Service.Name] = true
	}
	return out
}

// SourceOf returns the name of the source that has found a service, or an empty one.
func (c *Catalog) SourceOf(n rota.Name) string {
	if owners := c.owners(n); len(owners) > 0 {
		return owners[0].Source
	}
	if all := foundAs(c.found, n); len(all) > 0 {
		return all[0].Source
	}
	return ""
}

// Sources returns the names of the sources that have found services, sorted.
func (c *Catalog) Sources() []string { return c.sources }

// NamesFor returns the names that a person may mean. A service that a source has found may be named without the source: web.default for
// web.default.kubernetes.
func (c *Catalog) NamesFor(n rota.Name) []rota.Name {
	var out []rota.Name
	for _, full := range c.fullPatterns(n.Short()) {
		out = append(out, rota.Name(full+"."))
	}
	return out
}

// ServiceNamed returns the service that a person has named, or nil: see NamesFor.
func (c *Catalog) ServiceNamed(n rota.Name) *rota.Service {
	for _, name := range c.NamesFor(n) {
		if v := c.service(name); v != nil {
			return v
		}
	}
	return nil
}
