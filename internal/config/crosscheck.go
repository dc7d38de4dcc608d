package config

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// crossChecker finds the problems that show only when all services are known.
type crossChecker struct {
	*syntax.Report
	c       *Config
	zones   ownZones
	kinds   []settings.PublisherKind
	placeOf func(service rota.Name) (syntax.Place, bool)
}

// loops refuses endpoints whose host name is that of a service: their addresses would be what rota has published before.
func (x *crossChecker) loops(hosts []endpointHost) {
	for _, e := range hosts {
		_, direct := x.placeOf(e.host)
		wild := e.host.Parent().Wildcard()
		_, below := x.placeOf(wild)
		switch {
		case direct && x.isOnlyMonitor(e):
			x.Fail(e.at, "name one of its hosts", "service %q: monitor %s is a service itself, whose addresses rota chooses", e.service.Short(), e.host.Short())
		case direct:
			x.Fail(e.at, "write the endpoints of that service here, or names that rota does not publish",
				"service %q: endpoint %s is a service itself, whose addresses rota chooses", e.service.Short(), e.host.Short())
		case below:
			x.Warn(e.at, "", "service %q: endpoint %s gets the addresses of service %s, unless the zone has records of that name", e.service.Short(), e.host.Short(), wild.Short())
		}
	}
}

func (x *crossChecker) isOnlyMonitor(h endpointHost) bool {
	v := x.c.Services.Service(h.service)
	return v != nil && !slices.ContainsFunc(v.ByName, func(e rota.Endpoint) bool { return e.Name == h.host })
}

// fallbacks refuses services whose fallback leads back to them: when all are down, nobody could follow it to an address.
func (x *crossChecker) fallbacks() {
	next := map[rota.Name]rota.Name{}
	var names []rota.Name
	for v := range x.c.Services.Like(hasFallback) {
		names, next[v.Name] = append(names, v.Name), v.Safety.Fallback
	}
	done := map[rota.Name]bool{}
	for _, n := range names {
		var path []rota.Name
		for next[n] != "" && !done[n] {
			done[n] = true
			path = append(path, n)
			n = next[n]
		}
		// Only a walk that met itself ends on its own path; one that met an earlier walk was spoken of then.
		if i := slices.Index(path, n); i >= 0 {
			loop := make([]string, 0, len(path)-i+1)
			for _, name := range append(path[i:], n) {
				loop = append(loop, name.Short())
			}
			at, _ := x.placeOf(n)
			x.Fail(at, "name something else to fall back to", "service %q falls back to itself: %s", n.Short(), strings.Join(loop, " → "))
		}
	}
}

func hasFallback(v *rota.Service) bool { return v.Safety.Fallback != "" }

// registryNames refuses services whose names leave no room for those of the registry's records.
func (x *crossChecker) registryNames() {
	for v := range x.c.Services.Like(nil) {
		kind := "aaaa"
		if cnameKey(v) != "" {
			kind = "cname"
		} else if hasHTTPS(v) {
			kind = "https"
		}
		_, err := rota.ParseName(x.c.Ownership.Prefix + kind + "-" + v.Name.String())
		for _, name := range longestSRVNames(v) {
			_, below := rota.ParseName(x.c.Ownership.Prefix + "aaaa-" + name)
			err = cmp.Or(err, below)
		}
		if err != nil && slices.ContainsFunc(v.Publish, func(p string) bool { return p != rota.Embedded }) {
			at, _ := x.placeOf(v.Name)
			x.Fail(at, "shorten the name or ownership.prefix, or leave the registry out", "service %q: the registry's record of it would have no valid name: %v", v.Name.Short(), err)
		}
	}
}

// typesByName returns the types of static records by zone and name.
func typesByName(zones []*zone) map[rota.Name]map[rota.Name][]rota.Type {
	records := make(map[rota.Name]map[rota.Name][]rota.Type, len(zones))
	for _, z := range zones {
		records[z.Name] = map[rota.Name][]rota.Type{}
		for _, s := range z.Records {
			records[z.Name][s.Name] = append(records[z.Name][s.Name], s.Type)
		}
	}
	return records
}

// crossZones checks zones and services against each other and finishes the zones.
func (x *crossChecker) crossZones(zones []*zone) {
	records := typesByName(zones)
	own := make(map[rota.Name]*zone, len(zones))
	for _, z := range zones {
		own[z.Name] = z
	}
	answered := func(v *rota.Service) bool { return own[v.Zone] != nil && slices.Contains(v.Publish, rota.Embedded) }
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return answered(v) && (len(records[v.Zone]) > 0 || cnameKey(v) != "") }) {
		x.collide(own[v.Zone], v, records[v.Zone])
		x.collideDerived(own[v.Zone], v, records[v.Zone])
		x.leadsOn(own[v.Zone], v, records[v.Zone])
	}
	type serviceTTL struct {
		service rota.Name
		ttl     uint32
	}
	shortest := map[rota.Name]serviceTTL{} // by zone, if it is below its minimum
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return answered(v) && v.TTL < own[v.Zone].Minimum }) {
		if was, ok := shortest[v.Zone]; !ok || v.TTL < was.ttl {
			shortest[v.Zone] = serviceTTL{v.Name, v.TTL}
		}
	}
	for _, z := range zones {
		if least, ok := shortest[z.Name]; ok {
			if z.minimum != nil {
				x.Fail(z.minimum.At, fmt.Sprintf("write minimum: %ds", least.ttl),
					"zone %s: minimum %s is above the TTL %ds of service %s: \"no such name\" would outlive its answers",
					z.Name.Short(), z.minimum.Text, least.ttl, least.service.Short())
			}
			z.Minimum = least.ttl
		}
		for _, v := range x.c.templates() {
			if answeredIn(v, z.Name) { // resolvers may ask for its names before they exist
				z.Minimum = min(z.Minimum, v.TTL)
			}
		}
		x.staticHints(z)
		x.glue(z, records[z.Name])
		x.c.DNS.Zones = append(x.c.DNS.Zones, z.Zone)
		if z.DNSSEC != nil {
			x.signed(z, records[z.Name])
		}
		if z.Transfer != nil {
			x.transferred(z)
		}
	}
	if len(zones) > 0 {
		x.c.DNS.Packed = x.packZones(zones, maxPackedZones)
		x.c.DNS.Earlier = packEarlier(zones, x.c.DNS.Packed)
	}
	x.aliasTargets(zones, records)
}

// aliasTargets warns of NS, MX and SRV records whose target may become a CNAME, which would show only during an outage. records are by zone and name.
func (x *crossChecker) aliasTargets(zones []*zone, records map[rota.Name]map[rota.Name][]rota.Type) {
	if len(zones) == 0 {
		return
	}
	keys := map[rota.Name]string{}
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return cnameKey(v) != "" }) {
		keys[v.Name] = cnameKey(v)
	}
	if len(keys) == 0 {
		return
	}
	for _, z := range zones {
		check := func(at syntax.Place, t string, target rota.Name, rfc string) {
			zone, _ := x.zones.holding(target)
			exists := func(n rota.Name) bool { return n == zone || x.c.Services.Has(n) || records[zone][n] != nil }
			service := target
			for n := target; !exists(service) && !exists(n); n = n.Parent() {
				service = n.Parent().Wildcard()
			}
			if key := keys[service]; key != "" {
				x.Warn(at, "in the service, "+noCNAME, "zone %s: the target of an %s record must not be an alias (RFC %s), but service %q may become a CNAME (%s)",
					z.Name.Short(), t, rfc, service.Short(), key)
			}
		}
		for i, ns := range z.NS {
			check(z.nsAt[i], "NS", ns, "2181 §10.3")
		}
		for _, r := range z.records {
			switch rr := r.rr.(type) {
			case *dns.NS:
				check(r.at, "NS", rota.Name(rr.Ns), "2181 §10.3")
			case *dns.MX:
				check(r.at, "MX", rota.Name(rr.Mx), "2181 §10.3")
			case *dns.SRV:
				check(r.at, "SRV", rota.Name(rr.Target), "2782")
			}
		}
	}
}

// templates returns the settings of the names that hosts, files and Kubernetes clusters may add, by discover block. Without a Zone they may be in any.
func (c *Config) templates() iter.Seq2[string, *rota.Service] {
	return func(yield func(string, *rota.Service) bool) {
		more := true
		for _, t := range c.Spec.Registers {
			v := t.Service
			v.Zone, v.Publish = cmp.Or(t.HostZone, v.Zone), slices.Concat(t.HostPublish, v.Publish)
			more = more && yield(t.Name, &v)
		}
		for _, f := range c.TargetFiles {
			more = more && yield(f.Name, &f.Service)
		}
		for _, k := range c.Kubernetes {
			more = more && yield(k.Name, &k.Service)
		}
	}
}

// answeredIn reports whether a service or template may have names in a zone of rota's own name server.
func answeredIn(v *rota.Service, zone rota.Name) bool {
	return cmp.Or(v.Zone, zone) == zone && slices.Contains(v.Publish, rota.Embedded)
}

// leadsOn warns of a fallback that ends nowhere in the service's own zone, which would show only when all endpoints are down.
func (x *crossChecker) leadsOn(z *zone, v *rota.Service, byName map[rota.Name][]rota.Type) {
	n := v.Safety.Fallback
	if n == "" {
		return
	}
	at, _ := x.placeOf(v.Name)
	for range maxAliases {
		switch {
		case n == v.Name:
			x.Warn(at, "name something else to fall back to", "service %q: its fallback %s leads back to it by an alias",
				v.Name.Short(), v.Safety.Fallback.Short())
			return
		case n == "" || !n.In(z.Name):
			return
		}
		if own, _ := x.zones.holding(n); own != z.Name {
			return
		}
		if _, service := x.placeOf(n); service {
			return
		}
		if !slices.Contains(byName[n], rota.TypeCNAME) {
			delegated := false
			for up := n; up != z.Name && up != "."; up = up.Parent() {
				delegated = delegated || slices.Contains(byName[up], rota.TypeNS) || len(byName["*."+up.Parent()]) > 0
			}
			if len(byName[n]) == 0 && !delegated {
				x.Warn(at, "add its record to the zone", "service %q: zone %s has no %s, which is its fallback", v.Name.Short(), z.Name.Short(), n.Short())
			}
			return
		}
		i := slices.IndexFunc(z.Records, func(s rota.RRset) bool { return s.Name == n && s.Type == rota.TypeCNAME })
		n = rota.Name(z.Records[i].Data[0])
	}
}

// maxAliases bounds how far a fallback is followed.
const maxAliases = 16

// collide refuses static records that stand where a service answers.
func (x *crossChecker) collide(z *zone, v *rota.Service, byName map[rota.Name][]rota.Type) {
	fail := func(hint, format string, args ...any) {
		at, _ := x.placeOf(v.Name)
		x.Fail(at, hint, format, args...)
	}
	for _, t := range byName[v.Name] {
		if t == rota.TypeA || t == rota.TypeAAAA || t == rota.TypeCNAME {
			fail("remove one of them", "service %q collides with a static %s record of zone %s", v.Name.Short(), t, z.Name.Short())
		} else if cnameKey(v) != "" {
			fail(noCNAME, "service %q may become a CNAME (%s) and has a static %s record: a CNAME has no other data beside it", v.Name.Short(), cnameKey(v), t)
		}
	}
	if v.Name == z.Name && cnameKey(v) != "" {
		fail(noCNAME, "service %q is the zone's own name, which has SOA and NS and can be no CNAME (%s)", v.Name.Short(), cnameKey(v))
	}
	for n := v.Name; n != z.Name && n != "."; n = n.Parent() {
		if slices.Contains(byName[n], rota.TypeNS) {
			fail("", "service %q lies in %s, which zone %s delegates to others", v.Name.Short(), n.Short(), z.Name.Short())
			return
		}
		if up := n.Parent(); slices.Contains(byName[up], typeDNAME) {
			fail("", "service %q lies below %s, whose DNAME in zone %s leads to other names", v.Name.Short(), up.Short(), z.Name.Short())
			return
		}
	}
}

// kubernetesMayAnswer reports whether a name template can give a Service this name in one of rota's own zones.
func (x *crossChecker) kubernetesMayAnswer(n, zone rota.Name) bool {
	return slices.ContainsFunc(x.c.Kubernetes, func(k rota.KubernetesSource) bool {
		fits := func(t rota.NameTemplate) bool { return templateFits(t, n) }
		return answeredIn(&k.Service, zone) && slices.ContainsFunc(k.Names, fits)
	})
}

// glue warns of name servers inside the zone that have no address.
func (x *crossChecker) glue(z *zone, byName map[rota.Name][]rota.Type) {
	for _, ns := range z.NS {
		if !ns.In(z.Name) {
			continue
		}
		has := slices.ContainsFunc(byName[ns], func(t rota.Type) bool { return t == rota.TypeA || t == rota.TypeAAAA }) ||
			x.c.Services.Has(ns)
		switch {
		case has:
		case x.kubernetesMayAnswer(ns, z.Name): // the file cannot show whether that Service exists
			x.Note(z.at, "if the cluster has no such Service, add the name server to records", fmt.Sprintf(
				"zone %s: name server %s gets its address from a Kubernetes Service of type LoadBalancer",
				z.Name.Short(), ns.Short()))
		default:
			x.Warn(z.at, "add it to records", "zone %s: name server %s lies in the zone and has no address there", z.Name.Short(), ns.Short())
		}
	}
}
