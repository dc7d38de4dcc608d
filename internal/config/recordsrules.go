package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

func hasSRV(v *rota.Service) bool { return v.Records != nil && len(v.Records.SRV) > 0 }

func namesHosts(v *rota.Service) bool {
	return hasSRV(v) && slices.ContainsFunc(v.Records.SRV, func(r rota.SRVRecord) bool { return r.ToHosts })
}

func hasHTTPS(v *rota.Service) bool { return v.Records != nil && v.Records.HTTPS != nil }

// unpublished warns of records of a service or template that one of its publishers does not have.
func (b *serviceBuilder) unpublished(v *rota.Service, n *syntax.Node, what string) {
	if v.Records == nil {
		return
	}
	for p := range b.publishers.of(v) {
		for _, t := range p.kind.Lacks {
			if t == rota.TypeHTTPS && hasHTTPS(v) || t == rota.TypeSRV && hasSRV(v) {
				b.Warn(n.Get("records").Get(strings.ToLower(t.String())).At, "remove it, or use another publisher",
					"%s: publisher %q does not get the %s record: type %s cannot write it", what, p.Name, t, p.Type)
			}
		}
	}
}

// recordsFit checks the records of a configured service against its name and its endpoints.
func recordsFit(r *syntax.Report, v *rota.Service, records *syntax.Node, what string) {
	if hasHTTPS(v) && len(v.Endpoints) == 0 && !v.Shared && !slices.ContainsFunc(v.ByName, func(e rota.Endpoint) bool { return !e.Alias }) {
		r.Warn(records.Get("https").At, "remove it: clients get the HTTPS record of the alias", "%s: https has no effect, because all endpoints are aliases", what)
	}
	if !hasSRV(v) {
		return
	}
	at := records.Get("srv").At
	switch {
	case v.Name.Label() == "*":
		r.Fail(at, "write srv in a service without a wildcard", "%s cannot have SRV records: * is a wildcard only as the first label of a name", what)
	case hasAlias(v), v.HasFlattened() && namesHosts(v):
		r.Fail(at, "write address instead of alias, or remove srv", "%s cannot have SRV records: their target must not be an alias (RFC 2782)", what)
	case namesHosts(v) && len(v.Endpoints) > 0:
		r.Fail(at, "write its host name instead", "%s: srv has target: host, but endpoint %v is an address", what, v.Endpoints[0].Address)
	}
	for _, name := range longestSRVNames(v) {
		if _, err := rota.ParseName(name); err != nil {
			labels := strings.TrimSuffix(name, "."+v.Name.String())
			r.Fail(at, "shorten the name of the service", "%s: srv needs names such as %s.SERVICE, which would be longer than 253 characters", what, labels)
			return
		}
	}
}

// srvInZone refuses SRV records that may be outside the zone of their service, with which they are written.
func (b *serviceBuilder) srvInZone(v *rota.Service, records *syntax.Node, what string) {
	if !v.Records.HasSRVDomain() {
		return
	}
	var zoneLists [][]rota.Name
	if slices.Contains(v.Publish, rota.Embedded) {
		zoneLists = append(zoneLists, b.zones)
	}
	for p := range b.publishers.of(v) {
		if len(p.Zones) > 0 {
			zoneLists = append(zoneLists, p.Zones)
		} else {
			zoneLists = append(zoneLists, []rota.Name{cmp.Or(v.Zone, v.Name)})
		}
	}
	for _, r := range v.Records.SRV {
		n := r.Owner(v.Name)
		if r.Domain != "" && slices.ContainsFunc(zoneLists, func(zones []rota.Name) bool {
			own, _ := rota.LongestZone(v.Name, zones)
			its, _ := rota.LongestZone(n, zones)
			return own != its
		}) {
			b.Fail(records.Get("srv").At, "choose a name in that zone; if the publisher lists no zones, write zone in the service", "%s: srv: %s must be in the zone of the service", what, n.Short())
		}
	}
}

// longestSRVNames returns the names of the SRV records of a service, and the longest name that a target may have.
func longestSRVNames(v *rota.Service) []string {
	if !hasSRV(v) {
		return nil
	}
	label := "198-151-100-200"
	if len(v.ByName) > 0 || v.Shared || slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address.Is6() }) {
		label = "2001-1111-2222-3333-4444-5555-6666-7777"
	}
	names := []string{label + "." + v.Name.String()}
	for _, srv := range v.Records.SRV {
		names = append(names, srv.Owner(v.Name).String())
	}
	return names
}

// srvNames refuses services and zones that have a name of the SRV records of another service.
func (x *crossChecker) srvNames() {
	owners := map[rota.Name]rota.Name{}
	for v := range x.c.Services.Like(hasSRV) {
		for _, r := range v.Records.SRV {
			n := r.Owner(v.Name)
			if other := owners[n]; other != "" {
				at, _ := x.placeOf(v.Name)
				x.Fail(at, "remove one of them", "service %q has SRV records at %s, and so has service %q", v.Name.Short(), n.Short(), other.Short())
			}
			owners[n] = v.Name
		}
		for _, n := range v.DerivedNames() {
			if at, taken := x.placeOf(n); taken {
				x.Fail(at, "give it another name", "service %q has a name that service %q needs for its SRV records", n.Short(), v.Name.Short())
			}
			if zone, ok := x.zones.holding(n); ok && !v.Name.In(zone) && slices.Contains(v.Publish, rota.Embedded) {
				at, _ := x.placeOf(v.Name)
				x.Fail(at, "remove srv, or that zone", "service %q needs %s for its SRV records, which is in the other zone %s", v.Name.Short(), n.Short(), zone.Short())
			}
		}
	}
}

// collideDerived refuses static records that have the name and type of a derived record, or that would hide it.
func (x *crossChecker) collideDerived(z *zone, v *rota.Service, byName map[rota.Name][]rota.Type) {
	refuse := func(key string, n rota.Name, types ...rota.Type) {
		for _, t := range byName[n] {
			if slices.Contains(types, t) {
				at, _ := x.placeOf(v.Name)
				x.Fail(at, "remove one of them", "service %q: records.%s collides with the static %s record of %s in zone %s", v.Name.Short(), key, t, n.Short(), z.Name.Short())
			}
		}
	}
	if hasHTTPS(v) {
		refuse("https", v.Name, rota.TypeHTTPS)
	}
	if !hasSRV(v) {
		return
	}
	refuse("srv", v.Name, typeDNAME)
	for _, n := range v.DerivedNames() {
		if n.Parent() == v.Name { // a target
			refuse("srv", n, rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeNS)
			continue
		}
		refuse("srv", n, rota.TypeSRV, rota.TypeCNAME, rota.TypeNS)
		for above := n.Parent(); !v.Name.In(above); above = above.Parent() {
			refuse("srv", above, rota.TypeNS, typeDNAME)
		}
	}
}

// staticHints warns of static HTTPS and SVCB records that give addresses for a service.
func (x *crossChecker) staticHints(z *zone) {
	isHint := func(kv dns.SVCBKeyValue) bool { return kv.Key() == dns.SVCB_IPV4HINT || kv.Key() == dns.SVCB_IPV6HINT }
	for _, r := range z.records {
		svcb, _ := r.rr.(*dns.SVCB)
		hint := "remove ipv4hint and ipv6hint"
		if https, ok := r.rr.(*dns.HTTPS); ok {
			svcb, hint = &https.SVCB, hint+", or replace the record by records: {https: {hints: true}} in the service"
		}
		if svcb == nil || !slices.ContainsFunc(svcb.Value, isHint) {
			continue
		}
		for _, name := range []string{svcb.Hdr.Name, svcb.Target} {
			if n, err := rota.ParseName(name); err == nil && x.c.Services.Has(n) {
				x.Warn(r.at, hint, "zone %s: the hints of a static %s record do not change with service %q: clients may connect to an address that is down or drained",
					z.Name.Short(), dns.Type(svcb.Hdr.Rrtype), n.Short())
			}
		}
	}
}
