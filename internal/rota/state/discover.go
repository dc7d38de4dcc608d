package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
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
		v = storedService(v)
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
	t.state.inputs.note(d, t.state.index)
	if d.Ended || d.Leave {
		t.rememberRemoved(&before)
		return nil
	}
	t.addLeftovers(slices.DeleteFunc(left, func(l Leftover) bool { return t.state.Service(l.Key.Name) != nil }))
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

// foundAs returns what sources have found with this name, the first source first.
func foundAs(found []DiscoveredService, n rota.Name) []DiscoveredService {
	from, _ := slices.BinarySearchFunc(found, n, func(x DiscoveredService, n rota.Name) int { return cmp.Compare(x.Service.Name, n) })
	to := from
	for to < len(found) && found[to].Service.Name == n {
		to++
	}
	return found[from:to]
}

// maxEndpoints limits the size of one Discovered, which is one event of the log.
const maxEndpoints = 5000

// Differences returns what has to be applied so that the services of a source become others. It is one Discovered, unless that would be too large.
func Differences(source string, before, now []rota.Service) []rota.Discovered {
	before = ConfiguredSpec(rota.Spec{Services: before}).Services
	old := make(map[rota.Name]*rota.Service, len(before))
	for i := range before {
		old[before[i].Name] = &before[i]
	}
	var out []rota.Discovered
	d, endpoints := rota.Discovered{Source: source}, 0
	for i := range now {
		v := &now[i]
		if o := old[v.Name]; o == nil || !sameService(o, v) {
			size := len(v.Endpoints) + len(v.ByName)
			if endpoints += size; endpoints > maxEndpoints && len(d.Services) > 0 {
				out = append(out, d)
				d, endpoints = rota.Discovered{Source: source}, size
			}
			d.Services = append(d.Services, *v)
		}
		delete(old, v.Name)
	}
	for i := range before {
		if old[before[i].Name] != nil {
			d.Gone = append(d.Gone, before[i].Name)
		}
	}
	if len(d.Services)+len(d.Gone) > 0 {
		out = append(out, d)
	}
	return out
}

// sameService reports whether two services are equal. One that was stored has other pointers, and nil where it had an empty list.
func sameService(a, b *rota.Service) bool {
	if reflect.DeepEqual(a, b) {
		return true
	}
	x, err1 := json.Marshal(a)
	y, err2 := json.Marshal(b)
	return err1 == nil && err2 == nil && string(x) == string(y)
}

func compareInputs(a, b rota.SourceInput) int {
	return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.File, b.File))
}

// SourceInputs are the versions in force, sorted by source and file.
type SourceInputs []rota.SourceInput

// SourceInputs returns the versions in force. They must not be changed.
func (s *State) SourceInputs() SourceInputs { return s.inputs }

// InForce returns the version in force of the same block or file, or the zero value.
func (all SourceInputs) InForce(of rota.SourceInput) rota.SourceInput {
	if i, ok := slices.BinarySearchFunc(all, of, compareInputs); ok {
		return all[i]
	}
	return rota.SourceInput{}
}

// HasNewer reports whether another version came into force after a node's own was edited. A file that was never in force is compared with its block:
// it may be one that the block has got a new name to forget.
func (all SourceInputs) HasNewer(own rota.SourceInput) bool {
	in := all.InForce(own)
	if block := all.InForce(rota.SourceInput{Source: own.Source}); in.Index == 0 && block.Hash != "" {
		in.Index = block.Index
	}
	return in.Hash != own.Hash && in.Index > own.Index
}

// note stores the versions that an event puts in force. That a block was removed is remembered, so that no older configuration brings it back.
func (all *SourceInputs) note(d *rota.Discovered, index uint64) {
	var next []rota.SourceInput
	stay := *all
	if block := (rota.SourceInput{Source: d.Source}); d.Ended && all.InForce(block).Hash != "" {
		block.Index = index
		next, stay = append(next, block), slices.DeleteFunc(slices.Clone(stay), func(x rota.SourceInput) bool { return x.Source == d.Source })
	}
	for _, x := range d.Inputs {
		x.Source, x.Index = d.Source, index
		if in := all.InForce(x); in.Index != 0 && in.Hash == x.Hash { // only the path is another
			x.Index = in.Index
		}
		next = append(next, x)
	}
	if len(next) > 0 {
		next = append(next, stay...)
		slices.SortStableFunc(next, compareInputs)
		*all = slices.CompactFunc(next, func(a, b rota.SourceInput) bool { return compareInputs(a, b) == 0 })
	}
}

// askedSince returns DiscoveredService.Since for a service that a source has found. Those that share a name count as equally old, so that the
// name stays with them when the first one goes.
func (c *Catalog) askedSince(source string, v *rota.Service, index uint64) uint64 {
	all := foundAs(c.found, v.Name)
	if v.Namespace == "" && !slices.ContainsFunc(all, func(x DiscoveredService) bool { return x.Service.Namespace != "" }) {
		return 0 // of files, the first source in the alphabet has the name
	}
	since := index
	for _, x := range all {
		if x.Source == source && cmp.Or(x.Service.Namespace, v.Namespace) == v.Namespace || x.Service.SharesWith(v) {
			since = min(since, x.Since)
		}
	}
	return since
}

// owners returns what is in use of all that sources have found with a name, sorted by source.
func (c *Catalog) owners(n rota.Name) []*DiscoveredService {
	configured := serviceNamed(c.configured, n)
	if configured == nil && c.added.hasService(n) {
		return nil
	}
	var out []*DiscoveredService
	all := foundAs(c.found, n)
	for i := range all {
		if v := &all[i].Service; c.hasOriginal(v) && (configured == nil || configured.kind.like.Shared && v.Shared) {
			out = append(out, &all[i])
		}
	}
	if len(out) < 2 {
		return out
	}
	first := slices.MinFunc(out, func(a, b *DiscoveredService) int { return cmp.Compare(a.Since, b.Since) })
	return slices.DeleteFunc(out, func(x *DiscoveredService) bool { return x != first && !x.Service.SharesWith(&first.Service) })
}

// findAliases returns for each service the other names that have its endpoints, sorted.
func (c *Catalog) findAliases() (out map[rota.Name][]rota.Name) {
	for i := range c.found {
		if x := &c.found[i]; x.Service.SameAs != "" && slices.Contains(c.owners(x.Service.Name), x) {
			if out == nil {
				out = map[rota.Name][]rota.Name{}
			}
			out[x.Service.SameAs] = append(out[x.Service.SameAs], x.Service.Name)
		}
	}
	return out
}

// hasOriginal reports whether a source has found the service that v.SameAs names, if it names one.
func (c *Catalog) hasOriginal(v *rota.Service) bool {
	return v.SameAs == "" || serviceNamed(c.configured, v.SameAs) == nil && !c.added.hasService(v.SameAs) &&
		slices.ContainsFunc(foundAs(c.found, v.SameAs), func(x DiscoveredService) bool { return x.Service.SameAs == "" })
}

// own returns the service with this name without the endpoints of registered hosts, or nil.
func (c *Catalog) own(n rota.Name) *rota.Service {
	var parts []*rota.Service
	if v := c.added.Named(n).With(serviceNamed(c.configured, n).unpack()); v != nil {
		parts = append(parts, v)
	}
	for _, x := range c.owners(n) {
		parts = append(parts, &x.Service)
	}
	switch {
	case len(parts) == 0:
		return nil
	case !parts[0].Shared:
		return parts[0]
	}
	return new(JoinServices(parts...))
}

// JoinServices returns one service with the endpoints and publishers of all, the lowest TTL, and the other settings of the first. Of endpoints with the
// same address, the one counts that is more likely to serve.
func JoinServices(parts ...*rota.Service) rota.Service {
	v := *parts[0]
	v.SameAs, v.Endpoints, v.ByName, v.Publish = "", []rota.Endpoint{}, nil, nil
	rank := func(c rota.Conditions) int { return 2*rota.OneIf(c.Unready) + rota.OneIf(c.Draining || c.Pending) }
	at := map[netip.Addr]int{}
	for _, p := range parts {
		v.TTL, v.Zone, v.ByName = min(v.TTL, p.TTL), cmp.Or(v.Zone, p.Zone), append(v.ByName, p.ByName...)
		for _, publisher := range p.Publish {
			if !slices.Contains(v.Publish, publisher) {
				v.Publish = append(v.Publish, publisher)
			}
		}
		for _, e := range p.Endpoints {
			if i, twice := at[e.Address]; !twice {
				at[e.Address], v.Endpoints = len(v.Endpoints), append(v.Endpoints, e)
			} else if old := &v.Endpoints[i]; cmp.Or(rank(e.Conditions)-rank(old.Conditions), cmp.Compare(e.Priority, old.Priority)) < 0 {
				*old = e
			}
		}
	}
	return v
}

// NameOwner is who has a name that another source asks for, too.
type NameOwner struct {
	Source    string // empty: the configuration
	Namespace string // as in Service
}

func (o NameOwner) String() string {
	switch {
	case o.Source == "":
		return "a service of the configuration"
	case o.Source == AddedSource:
		return "a service that the API has added"
	case o.Namespace == "":
		return fmt.Sprintf("discover %q", o.Source)
	}
	return fmt.Sprintf("namespace %s of cluster %s", o.Namespace, o.Source)
}

// TakenNames returns the names that a source asks for and others have.
func (c *Catalog) TakenNames(source string) map[rota.Name]NameOwner {
	out := map[rota.Name]NameOwner{}
	for i := range c.found {
		x := &c.found[i]
		if x.Source != source {
			continue
		}
		switch owners := c.owners(x.Service.Name); {
		case slices.ContainsFunc(owners, func(o *DiscoveredService) bool { return o.Source == source }):
		case len(owners) > 0:
			out[x.Service.Name] = NameOwner{owners[0].Source, owners[0].Service.Namespace}
		case c.ConfiguredServices().Has(x.Service.Name):
			out[x.Service.Name] = NameOwner{}
		case c.added.hasService(x.Service.Name):
			out[x.Service.Name] = NameOwner{Source: AddedSource}
		}
	}
	return out
}
