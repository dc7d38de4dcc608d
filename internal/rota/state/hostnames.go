package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Resolved returns the addresses of host names. They must not be changed.
func (s *State) Resolved() rota.ResolvedNames { return s.resolved }

// HostNames returns the host names of endpoints and monitors that are looked up, sorted. The slice must not be changed.
func (c *Catalog) HostNames() []rota.Name { return c.hostNames }

// IsAliasHost reports whether a host name is an alias endpoint, so that clients get the name in a CNAME record.
func (c *Catalog) IsAliasHost(name rota.Name) bool {
	_, found := slices.BinarySearch(c.inCNAMEs, name)
	return found
}

// aliasHosts returns the host names of all alias endpoints, sorted.
func aliasHosts(services immutable.List[packedService]) []rota.Name {
	var out []rota.Name
	for p := range servicesLike(services, (*rota.Service).HasAliases) {
		for _, e := range p.kind.like.ByName {
			if e.Alias && !e.OnlyMonitored() {
				out = append(out, e.Name)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// HostFamilies says in which address families the host names are looked up. The map must not be changed.
func (c *Catalog) HostFamilies() rota.HostFamilies { return c.families }

// HostFamilies is Catalog.HostFamilies for these services alone.
func (l ServiceList) HostFamilies() rota.HostFamilies { return hostFamilies(l.list) }

func hostFamilies(services immutable.List[packedService]) rota.HostFamilies {
	out := rota.HostFamilies{}
	for p := range servicesLike(services, (*rota.Service).HasFamily) {
		for u := range p.kind.like.HostUses() {
			if u.Family != rota.BothFamilies {
				out[u.Host] = nil
			}
		}
	}
	if len(out) == 0 {
		return nil
	}
	for p := range servicesLike(services, (*rota.Service).HasHostNames) {
		for u := range p.kind.like.HostUses() {
			if uses, isLimited := out[u.Host]; isLimited {
				u.Service = p.name
				out[u.Host] = append(uses, u)
			}
		}
	}
	return out
}

// resolve uses new addresses of host names. The services without these names stay as they are.
func (t *transaction) resolve(found []rota.ResolvedName) error {
	if t.state.health.freeze != nil {
		return fmt.Errorf("%w: %v", ErrFrozen, t.state.health.freeze)
	}
	if len(found) == 0 {
		return errors.New("names no host")
	}
	return t.useResolved(found)
}

func (t *transaction) useResolved(found []rota.ResolvedName) error {
	next := slices.Clone(t.state.resolved)
	changed := map[rota.Name]bool{}
	for _, r := range found {
		was := t.state.resolved.Of(r.Name)
		mayBeEmpty := was.Addresses == nil && (r.Failing || was.Failing)
		switch bad := slices.IndexFunc(r.Addresses, func(a netip.Addr) bool { return !a.IsValid() || a.Is4In6() || a.Zone() != "" }); {
		case r.Name == "" || len(r.Addresses) == 0 && !mayBeEmpty || len(r.Addresses) > rota.MaxResolved:
			return fmt.Errorf("names %d addresses for host %q: want 1 to %d", len(r.Addresses), r.Name, rota.MaxResolved)
		case bad >= 0:
			return fmt.Errorf("address %v of %s cannot be used", r.Addresses[bad], r.Name.Short())
		}
		changed[r.Name] = true
		r.Addresses = slices.Compact(slices.SortedFunc(slices.Values(r.Addresses), netip.Addr.Compare))
		i, known := slices.BinarySearchFunc(next, r.Name, func(r rota.ResolvedName, n rota.Name) int { return cmp.Compare(r.Name, n) })
		if known {
			next[i] = r
		} else {
			next = slices.Insert(next, i, r)
		}
	}
	before := t.state.resolved
	t.state.resolved = slices.DeleteFunc(next, func(r rota.ResolvedName) bool { return r.Addresses == nil && !r.Failing })
	services := map[rota.Name]bool{}
	names := func(v *rota.Service) bool {
		return slices.ContainsFunc(v.HostNames(), func(n rota.Name) bool { return changed[n] })
	}
	s, err := t.state.Catalog().edit(names, func(v *rota.Service) {
		services[v.Name] = true
		*v = t.withAddresses(*v, before)
	})
	if err != nil {
		return err
	}
	discovered := slices.Clone(t.state.Catalog().found)
	for i := range discovered {
		if v := &discovered[i].Service; names(v) {
			services[v.Name] = true
			*v = t.withAddresses(*v, before)
		}
	}
	var added []*Added
	for was := range s.added.All() {
		if names(&was.Service) {
			a := &Added{t.withAddedAddresses(was, before), was.Definition}
			a.Former = was.formerAfter(&a.Service)
			added, services[a.Service.Name] = append(added, a), true
		}
	}
	s.added = s.added.with(added)
	if err := t.useServices(s, discovered, services); err != nil {
		return err
	}
	for n := range services {
		if was, v := t.before.service(n), t.state.Service(n); was != nil && v != nil && (v.HasAliases() || v.HasFlattened()) {
			t.state.overrides.followAliases(was, v)
			if slices.ContainsFunc(v.ByName, func(e rota.Endpoint) bool { return before.Of(e.Name).Failing != t.state.resolved.Of(e.Name).Failing }) {
				t.mustDecide(n) // an alias may have no endpoint of its own
			}
		}
	}
	return nil
}

// withAddresses returns a service with an endpoint for each address of its host names. An address that is also configured, or that two names have,
// is one endpoint: the first counts. Until new names are resolved for the first time, they have the endpoints that the service had before and that are not
// configured any more. So nobody loses an endpoint by writing its name in place of its address. resolved has the addresses before this event.
func (t *transaction) withAddresses(v rota.Service, resolved rota.ResolvedNames) rota.Service {
	if !v.HasHostNames() {
		return v
	}
	before := cmp.Or(t.state.Service(v.Name), &rota.Service{})
	if a := t.before.added.Named(v.Name); a != nil && a.OnlyEndpoints() { // the checks of a new name are not for these
		before = new(*before)
		before.Endpoints = immutable.WithoutFunc(before.Endpoints, func(e rota.Endpoint) bool { return a.Endpoint(e.Key()) != nil })
	}
	return t.withAddressesAfter(before, v, resolved, v.Namespace != "") // an annotation must not make vantages probe their own machines
}

func (t *transaction) withAddressesAfter(before *rota.Service, v rota.Service, resolved rota.ResolvedNames, onlyGlobal bool) rota.Service {
	var out, known []rota.Endpoint
	seen := map[netip.Addr]bool{}
	for _, e := range v.Endpoints {
		if e.Name != "" { // of a state, perhaps from a backup
			known = append(known, e)
			continue
		}
		out, seen[e.Address] = append(out, e), true
	}
	for _, e := range before.Endpoints {
		if !before.Shared || len(v.ByName) > 0 && e.Labels[rota.ClusterLabel] == v.ByName[0].Labels[rota.ClusterLabel] { // not those of other clusters
			known = append(known, e)
		}
	}
	usable := func(a netip.Addr) bool { return !onlyGlobal || a.IsGlobalUnicast() }
	add := func(like rota.Endpoint, a netip.Addr) {
		if !seen[a] {
			like.Address, seen[a] = a, true
			out = append(out, like)
		}
	}
	for _, failing := range []bool{false, true} { // an alias that fails must not take down an address that another name has too
		for _, e := range v.ByName {
			e = t.state.resolved.WithLookup(e)
			for _, a := range t.state.resolved.AddressesFor(&e) {
				if e.Conditions.NameFails == failing && usable(a) {
					add(e, a)
				}
			}
		}
	}
	for _, e := range v.ByName {
		if t.state.resolved.AddressesFor(&e) != nil {
			continue
		}
		isNew := !slices.ContainsFunc(before.ByName, func(b rota.Endpoint) bool { return b.Name == e.Name })
		for _, k := range known {
			switch {
			case (e.Alias || k.Alias) && k.Name != e.Name: // other addresses prove nothing about an alias
			case k.OnlyMonitored():
				if e.Alias {
					add(awaitingAddresses(e), k.Address)
				}
			case isNew || k.Name != "" && resolved.AddressesOf(k.Name) == nil:
				add(e, k.Address)
			}
		}
	}
	for i := range out {
		out[i] = t.state.resolved.WithMonitors(out[i], usable)
	}
	if v.Endpoints = out; v.HasFlattened() {
		v.Endpoints = withCommonFamilies(out)
	}
	return v
}

// awaitingAddresses makes an alias that has lost its monitor its own monitor. So its placeholder keeps the overrides until the name is resolved, and is not probed.
func awaitingAddresses(alias rota.Endpoint) rota.Endpoint {
	alias.MonitorName, alias.Checks = alias.Name, slices.Clone(alias.Checks)
	for i, u := range alias.Checks {
		if !u.HasMonitor() {
			alias.Checks[i].MonitorName = alias.Name
		}
	}
	return alias
}

// withCommonFamilies leaves out the IPv6 addresses of flattened aliases if one of them, or all other endpoints, have only IPv4. Otherwise a standby
// would get all clients with IPv6, or these could not leave a dead alias. It may change all.
func withCommonFamilies(all []rota.Endpoint) []rota.Endpoint {
	group := func(e rota.Endpoint) rota.Name {
		if e.Flattened {
			return e.Name
		}
		return ""
	}
	has4, has6 := map[rota.Name]bool{}, map[rota.Name]bool{}
	for _, e := range all {
		g := group(e)
		has4[g], has6[g] = has4[g] || e.Address.Is4(), has6[g] || e.Address.Is6()
	}
	removable := func(e rota.Endpoint) bool { return e.Address.Is6() && e.Flattened && has4[e.Name] }
	someLack := slices.ContainsFunc(all, func(e rota.Endpoint) bool { return !has6[group(e)] })
	if !someLack || slices.ContainsFunc(all, func(e rota.Endpoint) bool { return e.Address.Is6() && !removable(e) }) {
		return all
	}
	return slices.DeleteFunc(all, removable)
}

// withoutResolved returns a configuration without the endpoints that host names have become.
func (c *configuration) withoutResolved() (configuration, error) {
	return c.edit((*rota.Service).HasHostNames, dropResolved)
}

// dropResolved removes the endpoints that host names have become, and the addresses of monitors.
func dropResolved(v *rota.Service) {
	var own []rota.Endpoint
	for _, e := range v.Endpoints {
		if e.Name == "" {
			own = append(own, rota.ResolvedNames{}.WithMonitors(e, nil))
		}
	}
	v.Endpoints = own
}

// ConfiguredSpec returns the spec as it was configured: without the endpoints that host names have become.
func ConfiguredSpec(s rota.Spec) rota.Spec {
	if !slices.ContainsFunc(s.Services, func(v rota.Service) bool { return v.HasHostNames() }) {
		return s
	}
	s.Services = slices.Clone(s.Services)
	for i := range s.Services {
		if v := &s.Services[i]; v.HasHostNames() {
			dropResolved(v)
		}
	}
	return s
}

// A host name keeps the addresses that its last answer lacked for some minutes. With these questions the leader finds those that must go sooner.

// FailedAddresses returns the addresses that are down in a service with host names. Those with an override are left out: it would end with the endpoint.
func (s *State) FailedAddresses() map[netip.Addr]bool {
	failed, overridden := map[netip.Addr]bool{}, []netip.Addr{}
	for p := range immutable.Items(s.Catalog().services) {
		if len(p.kind.like.ByName) == 0 {
			continue
		}
		for _, m := range cmp.Or(s.Selection(p.name), &selection.Selection{}).Candidates() {
			if immutable.Value(s.overrides.strictest, rota.EndpointID{Service: p.name, Address: m.Address}) != nil {
				overridden = append(overridden, m.Address)
			} else if m.Health == rota.Down && m.Cause != selection.CauseRemoved {
				failed[m.Address] = true
			}
		}
	}
	for _, a := range overridden {
		delete(failed, a)
	}
	return failed
}

// OutdatedAddresses returns those former addresses of aliases and monitors that would hide the failure of the present ones. Clients get the addresses of a
// flattened alias, so these also go when a present one is up, but stay while nothing else is.
func (s *State) OutdatedAddresses(former map[rota.Name][]netip.Addr) map[rota.Name][]netip.Addr {
	if len(former) == 0 {
		return nil
	}
	out := map[rota.Name][]netip.Addr{}
	for v := range s.ServiceList().Like((*rota.Service).HasHostNames) {
		for _, x := range s.probedNames(v, former) {
			out[x.name] = append(out[x.name], x.outdated(former[x.name])...)
		}
	}
	return out
}

// probedName is an alias, or the monitor of one check.
type probedName struct {
	name      rota.Name
	health    map[netip.Addr]rota.Status // of the addresses that are probed
	flattened bool
	otherUp   bool // an endpoint of the service is up that is none of the former addresses
}

// probedNames returns those of a service that have former addresses.
func (s *State) probedNames(v *rota.Service, former map[rota.Name][]netip.Addr) (out []probedName) {
	for _, e := range v.ByName {
		if former[e.Name] == nil || !e.WrittenAsAlias() || e.OnlyMonitored() {
			continue
		}
		x := probedName{name: e.Name, health: map[netip.Addr]rota.Status{}, flattened: e.Flattened}
		for _, m := range cmp.Or(s.Selection(v.Name), &selection.Selection{}).Candidates() {
			if m.Cause == selection.CauseRemoved {
				continue
			}
			if slices.Contains(s.resolved.AddressesOf(e.Name), m.Address) {
				x.health[m.Address] = m.Health
			}
			x.otherUp = x.otherUp || m.Health == rota.Up && !slices.Contains(former[e.Name], m.Address)
		}
		out = append(out, x)
	}
	byCheck := map[string]probedName{}
	for _, e := range v.Endpoints {
		for _, u := range e.Checks {
			if former[u.MonitorName] == nil {
				continue
			}
			key := string(u.MonitorName) + u.Check.Key()
			if byCheck[key].health == nil {
				byCheck[key] = probedName{name: u.MonitorName, health: map[netip.Addr]rota.Status{}}
				out = append(out, byCheck[key])
			}
			byCheck[key].health[u.Monitor] = s.Verdict(e.Target(u).ID).Status
		}
	}
	return out
}

// outdated judges each former address by the present ones of its family, or by all if that has none.
func (x probedName) outdated(former []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(former), func(old netip.Addr) bool {
		var family, all rota.StatusCounts
		for a, health := range x.health {
			if slices.Contains(former, a) {
				continue
			}
			if all.Add(health); a.Is4() == old.Is4() {
				family.Add(health)
			}
		}
		present := cmp.Or(family, all)
		return present.Unknown > 0 || x.flattened && !x.otherUp || !x.flattened && present.Up > 0
	})
}
