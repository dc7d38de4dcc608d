package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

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
