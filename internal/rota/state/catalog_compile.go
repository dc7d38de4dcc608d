package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// compile makes the indexes of a configuration with what sources have found and the registered hosts. It returns an error if parts contradict each other.
func compile(before *Catalog, s configuration, found []DiscoveredService, hosts []*registered) (*edit, error) {
	b, err := defineAll(before, s, found, hosts)
	if err != nil {
		return nil, err
	}
	e := b.index()
	return e, b.indexSRV()
}

// defineAll finds what compile changes, without the indexes.
func defineAll(before *Catalog, s configuration, found []DiscoveredService, hosts []*registered) (*compiler, error) {
	b := &compiler{before: before, c: &Catalog{configuration: s, found: found, hosts: hosts}}
	if err := b.emptyChecks(); err != nil {
		return nil, err
	}
	errs := append(s.spec.VantageErrors(), s.spec.RegisterErrors()...)
	var err error
	if b.c.siteMap, err = before.SiteMap().With(s.spec.Sites); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, b.define(b.candidates())...)
	for i := range s.spec.Maintenance {
		if err := CheckWindow(&s.spec.Maintenance[i]); err != nil {
			errs = append(errs, fmt.Errorf("maintenance %d: %w", i+1, err))
		}
	}
	return b, errors.Join(errs...)
}

// compiler makes the next compiled configuration from the one before.
type compiler struct {
	before *Catalog
	c      *Catalog
	packer servicePacker

	edits []definitionChange // sorted by name
}

// definitionChange is a service that is new, removed or defined otherwise.
type definitionChange struct {
	name     rota.Name
	was, now *packedService // nil: it does not exist
}

// emptyChecks returns an error if an endpoint of a source or of hosts has a nil check. Then nothing else can be checked. Packed services have none.
func (b *compiler) emptyChecks() error {
	if found := b.c.found; !immutable.SameSlice(found, b.before.found) {
		for i := range found {
			if e := emptyCheck(&found[i].Service); e != nil {
				return emptyCheckError(&found[i].Service, e)
			}
		}
	}
	for _, t := range b.c.spec.Registers {
		if slices.ContainsFunc(t.Endpoint.Checks, func(u rota.Use) bool { return u.Check == nil }) {
			return fmt.Errorf("register %q: a check of its endpoints is empty", t.Name)
		}
	}
	return nil
}

// candidates returns the services whose definition may have changed, sorted.
func (b *compiler) candidates() []rota.Name {
	var out []rota.Name
	eachChange(b.before.configured, b.c.configured, func(was, now *packedService) { out = append(out, cmp.Or(now, was).name) })
	sorted := len(out)
	immutable.EachDifference(b.before.added.list, b.c.added.list, func(was, now **Added) {
		if was == nil || now == nil || *was != *now {
			out = append(out, (*cmp.Or(now, was)).Service.Name)
		}
	})
	if was, now := b.before.found, b.c.found; !immutable.SameSlice(was, now) {
		equal := func(x, y *DiscoveredService) bool {
			return x.Since == y.Since && b.packer.same.equal(&x.Service, &y.Service)
		}
		immutable.ChangedItems(was, now, func(a, b *DiscoveredService) int { return compareDiscovered(*a, *b) }, equal, func(x *DiscoveredService) {
			out = append(out, x.Service.Name)
		})
	}
	if len(out) > 0 && len(b.c.found) > 0 { // other names of a service exist only if the service does
		changed := make(map[rota.Name]bool, len(out))
		for _, n := range out {
			changed[n] = true
		}
		for i := range b.c.found {
			if v := &b.c.found[i].Service; v.SameAs != "" && changed[v.SameAs] {
				out = append(out, v.Name)
			}
		}
	}
	if was, now := b.before.hosts, b.c.hosts; !immutable.SameSlice(was, now) {
		equal := func(x, y **registered) bool {
			return *x == *y || (*x).template == (*y).template && (*x).service == (*y).service && slices.Equal((*x).Addresses, (*y).Addresses)
		}
		immutable.ChangedItems(was, now, func(a, b **registered) int { return compareHosts(*a, *b) }, equal, func(h **registered) {
			if (*h).service != "" {
				out = append(out, (*h).service)
			}
		})
	}
	if len(out) > sorted {
		slices.Sort(out)
	}
	return slices.Compact(out)
}

// define finds the new definitions of these services, and returns contradictions in them.
func (b *compiler) define(candidates []rota.Name) (errs []error) {
	if len(candidates) == 0 {
		return nil
	}
	hosts := map[rota.Name][]*registered{}
	for _, h := range b.c.hosts {
		if h.service != "" {
			hosts[h.service] = append(hosts[h.service], h)
		}
	}
	for _, n := range candidates {
		was, now := serviceNamed(b.before.services, n), serviceNamed(b.c.configured, n)
		if now == nil || now.kind.like.Shared || len(hosts[n]) > 0 || b.c.added.Named(n) != nil {
			v := b.c.own(n)
			if v == nil && len(hosts[n]) == 0 {
				if was != nil {
					b.edits = append(b.edits, definitionChange{name: n, was: was})
				}
				continue
			}
			p, err := b.packer.pack(withHosts(n, v, hosts[n]), was)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			now = &p
		}
		if _, twice := slices.BinarySearch(b.c.twice, n); twice {
			errs = append(errs, twiceError(n))
		}
		if was != nil && b.packer.same.equalPacked(was, now) {
			continue
		}
		b.edits = append(b.edits, definitionChange{name: n, was: was, now: now})
		errs = append(errs, allContradictions(now.unpack())...)
	}
	return errs
}

// withHosts returns a service with the endpoints of registered hosts. own is the service without them, or nil if it is only that of the hosts.
func withHosts(n rota.Name, own *rota.Service, hosts []*registered) *rota.Service {
	var v rota.Service
	if own != nil {
		v = *own
	} else {
		v = hosts[0].template.Service
		v.Name = n
	}
	if v.Safety.MaxChange == (rota.MaxChange{}) { // from a version without this field
		v.Safety.MaxChange = rota.DefaultMaxChange()
	}
	if len(hosts) > 0 {
		addHosts(&v, hosts)
	}
	return &v
}

// allContradictions returns the errors in a service and its endpoints with which no decision is possible.
func allContradictions(v *rota.Service) []error {
	errs := v.Contradictions()
	for i := range v.Endpoints {
		a := v.Endpoints[i].Address
		if !a.IsValid() || a.Is4In6() {
			errs = append(errs, fmt.Errorf("service %s: endpoint address %v cannot be used", v.Name.Short(), a))
		}
	}
	if a, twice := duplicateAddress(v.Endpoints); twice {
		errs = append(errs, fmt.Errorf("service %s: endpoint %v is configured twice", v.Name.Short(), a))
	}
	return errs
}

// duplicateAddress returns an address that several endpoints have.
func duplicateAddress(es []rota.Endpoint) (a netip.Addr, found bool) {
	if len(es) <= 16 { // faster than a map
		for i := range es {
			for j := range i {
				if es[i].Address == es[j].Address {
					return es[i].Address, true
				}
			}
		}
		return a, false
	}
	seen := make(map[netip.Addr]bool, len(es))
	for i := range es {
		if seen[es[i].Address] {
			return es[i].Address, true
		}
		seen[es[i].Address] = true
	}
	return a, false
}

// index makes the indexes from those before and the changes.
func (b *compiler) index() *edit {
	c, before := b.c, b.before
	e := &edit{next: c, changed: make([]rota.Name, 0, len(b.edits))}
	c.services, c.targets, c.targetIDs = before.services, before.targets, before.targetIDs
	c.aliases, c.hostNames, c.endpoints = c.findAliases(), before.hostNames, before.endpoints
	c.ownProbes, c.families, c.inCNAMEs = before.ownProbes, before.families, before.inCNAMEs
	c.sources = before.sources
	if !immutable.SameSlice(before.found, c.found) {
		c.sources = nil
		for i := range c.found {
			if at, known := slices.BinarySearch(c.sources, c.found[i].Source); !known {
				c.sources = slices.Insert(c.sources, at, c.found[i].Source)
			}
		}
	}
	if len(b.edits) == 0 {
		return e
	}
	hostNames := false
	services := make([]immutable.Replacement[packedService], 0, len(b.edits))
	for _, x := range b.edits {
		e.changed = append(e.changed, x.name)
		c.endpoints += x.now.countEndpoints() - x.was.countEndpoints()
		if x.now != nil {
			services = append(services, immutable.Replacement[packedService]{Item: *x.now})
		} else {
			services = append(services, immutable.Replacement[packedService]{Item: *x.was, Removed: true})
		}
		for _, p := range []*packedService{x.was, x.now} {
			hostNames = hostNames || p != nil && p.kind.like.HasHostNames()
		}
	}
	if len(c.found)+c.added.Len() == 0 && !slices.ContainsFunc(c.hosts, func(h *registered) bool { return h.service != "" }) {
		c.services = c.configured // these are the same
	} else if before.services.Len() == 0 { // most are configured ones, whose memory can be shared
		c.services = immutable.Replace(c.configured, slices.DeleteFunc(services, func(r immutable.Replacement[packedService]) bool {
			p := serviceNamed(c.configured, r.Item.name)
			return p != nil && *p == r.Item
		}))
	} else {
		c.services = immutable.Replace(c.services, services)
	}
	b.indexTargets(e)
	b.indexOwnProbes()
	if hostNames {
		c.hostNames = nil
		for p := range servicesLike(c.services, (*rota.Service).HasHostNames) {
			c.hostNames = append(c.hostNames, p.kind.like.HostNames()...)
		}
		slices.Sort(c.hostNames)
		c.hostNames = slices.Compact(c.hostNames)
		c.families = hostFamilies(c.services)
		c.inCNAMEs = aliasHosts(c.services)
	}
	return e
}

// indexSRV finds the services of the SRV records with a Domain. It refuses a name that two services need, which the file and a request may each think free.
func (b *compiler) indexSRV() error {
	c := b.c
	c.srvOwners = b.before.srvOwners
	matters := func(p *packedService) bool {
		return p != nil && (p.kind.like.Records.HasSRVDomain() || len(c.srvOwners) > 0 && p.kind.like.Records.HasSRV())
	}
	if !slices.ContainsFunc(b.edits, func(x definitionChange) bool { return matters(x.was) || matters(x.now) }) {
		return nil
	}
	all := map[rota.Name]rota.Name{}
	c.srvOwners = map[rota.Name]rota.Name{}
	for p := range servicesLike(c.services, func(v *rota.Service) bool { return v.Records.HasSRV() }) {
		for _, r := range p.kind.like.Records.SRV {
			n := r.Owner(p.name)
			if other := all[n]; other != "" {
				return fmt.Errorf("%w: services %q and %q both have SRV records at %s: remove them from one", ErrBadService, other.Short(), p.name.Short(), n.Short())
			}
			if all[n] = p.name; r.Domain != "" {
				c.srvOwners[n] = p.name
			}
		}
	}
	return nil
}

// ServiceDeriving returns the service that has a name among its DerivedNames, or "".
func (c *Catalog) ServiceDeriving(n rota.Name) rota.Name {
	for _, above := range []rota.Name{n.Parent(), n.Parent().Parent()} {
		if v := c.service(above); v != nil && slices.Contains(v.DerivedNames(), n) {
			return above
		}
	}
	return c.srvOwners[n]
}

// edit is the way from one compiled configuration to the next.
type edit struct {
	next    *Catalog
	changed []rota.Name     // services that are new, removed or defined otherwise, sorted
	gone    []rota.TargetID // targets that no service has any more
}

// sortedByName returns the services in the order of their names. It sorts only a copy.
func sortedByName(services []rota.Service) []rota.Service {
	byName := func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) }
	if slices.IsSortedFunc(services, byName) {
		return services
	}
	return slices.SortedFunc(slices.Values(services), byName)
}

// pack returns a spec in little memory. What has the same definition as before, or is new and as in known, takes no new memory.
func (c *Catalog) pack(s rota.Spec, known ServiceList) (configuration, error) {
	services := sortedByName(s.Services)
	if len(services) > 0 { // an empty list and none are stored as different texts
		s.Services = nil
	}
	if len(s.Registers) > 0 && reflect.DeepEqual(s.Registers, c.spec.Registers) {
		s.Registers = c.spec.Registers
	}
	out, b := configuration{spec: s, added: c.added}, servicePacker{}
	packed := make([]immutable.Replacement[packedService], len(services))
	before := immutable.First(c.configured)
	for i := range services {
		v := new(storedService(services[i]))
		was := before.Item()
		for was != nil && was.name < v.Name {
			before.Next()
			was = before.Item()
		}
		if was == nil || was.name != v.Name {
			was = serviceNamed(known.list, v.Name)
		}
		var err error
		if packed[i].Item, err = b.pack(v, was); err != nil {
			return configuration{}, err
		}
		if i > 0 && services[i-1].Name == v.Name {
			out.twice = append(out.twice, v.Name)
		}
	}
	out.configured = immutable.Replace(out.configured, packed)
	return out, nil
}

// edit returns a configuration in which change was applied to the services of all kinds for which wanted returns true. wanted gets a service without a name and
// without most addresses.
func (c configuration) edit(wanted func(*rota.Service) bool, change func(*rota.Service)) (configuration, error) {
	var edits []immutable.Replacement[packedService]
	var b servicePacker
	for p := range servicesLike(c.configured, wanted) {
		v := p.unpack()
		change(v)
		next, err := b.pack(v, p)
		if err != nil {
			return c, err
		}
		edits = append(edits, immutable.Replacement[packedService]{Item: next})
	}
	c.configured = immutable.Replace(c.configured, edits)
	return c, nil
}
