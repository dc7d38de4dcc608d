package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// recordsKeys are the records that a service has beside its addresses.
var recordsKeys = []field{
	{
		key: "https", doc: "An HTTPS record (RFC 9460) at the name of the service.", shape: object{fields: httpsKeys}, zero: true,
		bind: by(func(s *scope, n *syntax.Node, r *rota.DerivedRecords) {
			r.HTTPS = &rota.HTTPSRecord{}
			s.readMap(httpsKeys, n, r.HTTPS)
		}, func(r *rota.DerivedRecords) any {
			if r.HTTPS == nil {
				return nil
			}
			return mapOf().write(httpsKeys, r.HTTPS)
		}),
	},
	{
		key: "srv", doc: "SRV records (RFC 2782) with the endpoints that are up, their priorities and their weights.",
		shape: list{of: object{name: "srv", fields: srvKeys}, single: true, most: maxSRV}, hint: "write {name: _sip._tcp, port: 5060}",
		bind: by(readSRV, func(r *rota.DerivedRecords) any { return mapsOf(srvKeys, r.SRV) }),
	},
	{key: "ptr", hint: "write PTR records under dns.zones.ZONE.records; hosts that register get them by also.ptr"},
	{key: "txt", hint: "write TXT records under dns.zones.ZONE.records"},
}

var httpsKeys = []field{
	{
		key: "alpn", doc: "Protocols of the endpoints, such as [h2, h3].",
		shape: list{of: scalar{want: "a protocol such as h2", json: "string", pattern: alpnForm.String(), parse: parseALPN}, single: true, most: maxALPN},
		bind:  by(readALPN, func(h *rota.HTTPSRecord) any { return h.ALPN }),
	},
	{key: "port", doc: "Port that clients connect to. Default: that of their URL.", shape: integer(1, 65535), bind: to(func(h *rota.HTTPSRecord) any { return &h.Port })},
	{
		key: "hints", doc: "true: the record has the addresses that the client gets, as ipv4hint and ipv6hint. Default: false.", shape: boolean,
		bind: to(func(h *rota.HTTPSRecord) any { return &h.Hints }),
	},
	{key: "priority", hint: "remove it: the record has priority 1"},
}

var srvKeys = []field{
	{
		key: "name", doc: "Labels before the name of the service, such as _sip._tcp; or a whole name in its zone, such as _sip._tcp.example.org.", must: true,
		shape: scalar{want: "a name such as _sip._tcp", json: "string", pattern: srvNameForm.String(), parse: parsed(parseSRVName)},
		bind: by(func(_ *scope, n *syntax.Node, r *rota.SRVRecord) {
			named, _ := parseSRVName(n.Text)
			r.Name, r.Domain = named.Name, named.Domain
		}, func(r *rota.SRVRecord) any { return r.Owner("").Short() }),
	},
	{key: "port", doc: "Port that clients connect to.", shape: integer(1, 65535), must: true, bind: to(func(r *rota.SRVRecord) any { return &r.Port })},
	{
		key: "target", doc: "address (default): a name that rota makes for each address. host: the host names of the endpoints.", shape: word("address", "host"),
		bind: by(func(_ *scope, n *syntax.Node, r *rota.SRVRecord) { r.ToHosts = n.Text == "host" }, func(r *rota.SRVRecord) any {
			return map[bool]string{true: "host"}[r.ToHosts]
		}),
	},
}

var (
	// alpnForm has only characters that need no quotes or escapes, which providers read in different ways.
	alpnForm    = regexp.MustCompile(`^[A-Za-z0-9./_-]{1,32}$`)
	srvNameForm = regexp.MustCompile(`^(_[A-Za-z0-9-]{1,62}\._[A-Za-z0-9-]{1,62})(\.[^*]+)?$`)
)

func parseALPN(s string) error {
	if !alpnForm.MatchString(s) {
		return fmt.Errorf("%q is no protocol: want 1 to 32 letters, digits, and . / _ -; write several as [h2, h3]", short(s))
	}
	return nil
}

func parseSRVName(s string) (r rota.SRVRecord, err error) {
	parts := srvNameForm.FindStringSubmatch(s)
	if parts == nil {
		return r, fmt.Errorf("%q: want two labels of at most 63 characters, such as _sip._tcp; rota adds the name of the service, unless a domain follows", short(s))
	}
	if r.Name = strings.ToLower(parts[1]); parts[2] == "" {
		return r, nil
	}
	whole, err := parseName(s)
	if err == nil {
		r.Domain = whole.Parent().Parent()
	}
	return r, err
}

func readRecords(s *scope, n *syntax.Node, v *rota.Service) {
	r := &rota.DerivedRecords{}
	if s.readMap(recordsKeys, n, r); r.HTTPS != nil || len(r.SRV) > 0 {
		v.Records = r
	}
}

func readALPN(s *scope, list *syntax.Node, h *rota.HTTPSRecord) {
	for _, n := range elements(list) {
		if slices.Contains(h.ALPN, n.Text) {
			s.Fail(n.At, "remove one", "records: https: alpn has %s twice", n.Text)
		}
		h.ALPN = append(h.ALPN, n.Text)
	}
}

func readSRV(s *scope, list *syntax.Node, r *rota.DerivedRecords) {
	for _, n := range elements(list) {
		var srv rota.SRVRecord
		switch s.readMap(srvKeys, n, &srv); {
		case srv.Name == "": // refused before
		case slices.ContainsFunc(r.SRV, func(o rota.SRVRecord) bool { return o.Name == srv.Name && o.Domain == srv.Domain }):
			s.Fail(n.Get("name").At, "remove one: a name has one port", "records: srv has %s twice", srv.Name)
		default:
			r.SRV = append(r.SRV, srv)
		}
	}
}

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
