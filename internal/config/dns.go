package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// DNS is rota's own authoritative name server.
type DNS struct {
	Listen []string // host:port, for UDP and TCP each
	Zones  []Zone   // sorted by name

	Packed  []rota.StaticZone             // the same zones, for the state
	Earlier map[rota.Name]rota.StaticZone // those of Packed for which the releases up to format 7 have other records, as they pack them

	DoT, DoH *Encrypted // nil: none

	Keys     []Key                // those that zones name, sorted by name
	KeyNames map[rota.Name]string // what they are called in Config.Keys

	RateLimit     RateLimit
	ExemptClients []netip.Prefix // without RateLimit, and without the limit on the TCP connections of one client
	NoCookies     bool

	ECS   bool   // the client is the subnet in a query (RFC 7871)
	GeoIP string // path of the database, which is not read here; empty: none
}

// RateLimit limits equal answers to one network by UDP.
type RateLimit struct {
	PerSecond int // 0: no limit
	Slip      int // each so many answers above the limit is truncated instead of not sent; 0: none
}

// dnsKeys are the keys of rota's own name server.
var dnsKeys = []field{
	{
		key: "listen", doc: "Default: \":53\".", shape: list{of: listen, single: true, least: 1},
		bind: by(func(s *scope, n *syntax.Node, d *DNS) { d.Listen = dnsListen(s.Report, n) }, func(d *DNS) any { return d.Listen }),
	},
	encryptedKey("dot", "DNS over TLS.", Encrypted{Listen: []string{":853"}}, func(d *DNS) **Encrypted { return &d.DoT }),
	encryptedKey("doh", "DNS over HTTPS.", Encrypted{Listen: []string{":443"}, Path: "/dns-query"}, func(d *DNS) **Encrypted { return &d.DoH }),
	{
		key: "cookies", doc: "DNS cookies (RFC 7873), which show that a client is no victim of forged queries. Default: true.", shape: boolean, zero: true,
		bind: by(func(_ *scope, n *syntax.Node, d *DNS) { d.NoCookies = n.Text == "false" }, func(d *DNS) any { return !d.NoCookies }),
	},
	{
		key: "ecs", doc: "true: place and sticky use the client's network if the resolver sends it (EDNS Client Subnet, RFC 7871). Default: false, the resolver's address.",
		shape: boolean, bind: to(func(d *DNS) any { return &d.ECS }),
	},
	{
		key: "rrl", doc: "Response rate limiting over UDP, because queries can be forged in the name of a victim.", shape: object{fields: rateLimitKeys},
		bind: inside(rateLimitKeys, func(d *DNS) any { return &d.RateLimit }),
	},
	{
		key: "exempt_clients", doc: "Addresses and networks of proxies or NATs in front of rota: they have no rate limit, and no limit of their own on TCP connections. This machine is always exempt.",
		shape: list{of: prefix, single: true, most: 1000},
		bind: by(func(_ *scope, n *syntax.Node, d *DNS) { d.ExemptClients = networksOf(n) }, func(d *DNS) any {
			var networks []string
			for _, n := range d.ExemptClients {
				networks = append(networks, n.String())
			}
			return networks
		}),
	},
	{
		key: "geoip", doc: "Database of countries or cities in MaxMind format (.mmdb), for sites that serve regions, countries or continents.",
		// Released versions accept an empty map.
		shape: either{pathname, object{fields: []field{{key: "city", hint: oneDatabase}, {key: "country", hint: oneDatabase}, {key: "asn", hint: "write the networks in sites.NAME.serves"}}}},
		bind: by(func(_ *scope, n *syntax.Node, d *DNS) {
			if n.Kind == syntax.Scalar {
				d.GeoIP = n.At.Path(n.Text)
			}
		}, func(d *DNS) any { return d.GeoIP }),
	},
	{
		key: "zones", doc: "Zones rota answers for.", must: true, zero: true,
		shape: dict{what: "zone", keys: domainNames, key: parsed(parseName), of: object{name: "zone", fields: zoneKeys}},
		bind: byHand(func(d *DNS) any {
			zones := mapOf()
			for _, z := range d.Zones {
				zones.set(z.Name.Short(), mapOf().write(zoneKeys, &zone{Zone: z, keyNames: d.KeyNames}).last("soa", "records", "delegated"))
			}
			return zones
		}),
	},
}

const oneDatabase = "write geoip: PATH, with one database of countries or cities"

var rateLimitKeys = []field{
	{
		key: "responses_per_second", doc: "To one network: an IPv4 /24 or an IPv6 /56. 0: no limit. Default: 1000.", shape: integer(0, math.MaxInt32), zero: true,
		bind: to(func(l *RateLimit) any { return &l.PerSecond }),
	},
	{
		key: "slip", doc: "Every Nth answer above the limit is truncated instead of dropped, so that a real client asks by TCP. 0: none. Default: 2.", shape: integer(0, 100), zero: true,
		bind: to(func(l *RateLimit) any { return &l.Slip }),
	},
}

// readDNS reads the name server and its zones, which crossZones adds to it.
func readDNS(in *input, n *syntax.Node, keys keyring) (*DNS, []*zone) {
	if n == nil {
		return nil, nil
	}
	d := &DNS{Listen: []string{":53"}, RateLimit: RateLimit{PerSecond: 1000, Slip: 2}}
	b := &zoneBuilder{input: in, zoneFiles: map[string]*zoneText{}, keys: keys, dns: d}
	b.readMap(dnsKeys, n, d)
	var zones []*zone
	first := map[rota.Name]syntax.Place{}
	for _, e := range domainNames.entries(n.Get("zones")) {
		if e.Value.Kind != syntax.Map {
			continue
		}
		name, err := parseName(e.Key)
		if err != nil {
			continue
		}
		if at, twice := first[name]; twice {
			b.Fail(e.At, "", "zone %s appears twice: first at %s", name.Short(), at.SeenFrom(e.At))
			continue
		}
		first[name] = e.At
		zones = append(zones, b.zone(name, e))
	}
	slices.SortFunc(zones, func(a, z *zone) int { return cmp.Compare(a.Name, z.Name) })
	slices.SortFunc(d.Keys, func(a, z Key) int { return cmp.Compare(a.Name, z.Name) })
	return d, zones
}

// dnsListen reads where the name server listens.
func dnsListen(r *syntax.Report, n *syntax.Node) []string {
	var out []string
	seen := map[string]bool{}
	for _, e := range elements(n) {
		at, _ := parseListen(e.Text)
		if port, local := strings.CutPrefix(at, "localhost:"); local {
			at = "127.0.0.1:" + port
		}
		if seen[at] && !strings.HasSuffix(at, ":0") {
			r.Fail(e.At, "", "dns: listen %s appears twice", at)
		}
		seen[at] = true
		out = append(out, at)
	}
	for _, e := range elements(n) {
		at, _ := parseListen(e.Text)
		if host, port, _ := splitHostPort(at); port != "0" && seen[":"+port] && host != "" {
			r.Fail(e.At, "", "dns: listen %s is among the addresses of :%s, which are all: leave one of them out", at, port)
		}
	}
	return out
}

// ZoneNames returns the names of the zones.
func (d *DNS) ZoneNames() []rota.Name {
	var zones []rota.Name
	for _, z := range d.Zones {
		zones = append(zones, z.Name)
	}
	return zones
}

// Fingerprint tells the zones of one configuration from those of another. It is a part of their serials and is stored, so the names that it is made of,
// and its empty fields, stay as they are. So it lacks ApexTTLs: with them, an upgraded node would take its file for another one than that in force.
func (d *DNS) Fingerprint() string {
	sum := sha256.New()
	for _, z := range d.Zones {
		z = z.asEarlier()
		fmt.Fprintf(sum, "{Name:%s NS:%v MName:%s RName:%s Refresh:%d Retry:%d Expire:%d Minimum:%d TTL:%d Serial:0 Records:%s File:zone %s Line:0}\n",
			z.Name, z.NS, z.MName, z.RName, z.Refresh, z.Retry, z.Expire, z.Minimum, z.TTL, z.recordText(rota.Type.String), z.Name.Short())
	}
	return hex.EncodeToString(sum.Sum(nil)[:16])
}

// Encrypted is a listener for DNS over TLS (RFC 7858) or HTTPS (RFC 8484).
type Encrypted struct {
	Listen            []string // host:port
	CertFile, KeyFile string   // PEM, both or none; none: rota makes a certificate
	Path              string   // only with HTTPS
}

var encryptedTLSKeys = certificateKeys(func(e *Encrypted) *string { return &e.CertFile }, func(e *Encrypted) *string { return &e.KeyFile })

var dohPathKey = field{
	key: "path", doc: "Default: /dns-query.", bind: to(func(e *Encrypted) any { return &e.Path }),
	shape: scalar{want: "a path", json: "string", parse: func(s string) error {
		if strings.ContainsAny(s, "{}?%") {
			return fmt.Errorf("%q: want a plain path such as /dns-query", short(s))
		}
		return parsePath(s)
	}},
}

// encryptedKey returns dns.dot or dns.doh.
func encryptedKey(key, doc string, defaults Encrypted, of func(*DNS) **Encrypted) field {
	keys := append([]field{{
		key: "listen", doc: fmt.Sprintf("Default: %q.", defaults.Listen[0]), shape: list{of: listen, single: true, least: 1},
		bind: by(func(s *scope, n *syntax.Node, e *Encrypted) { e.Listen = dnsListen(s.Report, n) }, func(e *Encrypted) any { return e.Listen }),
	}}, encryptedTLSKeys...)
	if defaults.Path != "" {
		keys = append(keys, dohPathKey)
	}
	like := fmt.Sprintf("{listen: %q}", defaults.Listen[0])
	return field{key: key, doc: doc + " Without cert and key, rota makes a certificate.", shape: object{fields: keys, like: like}, bind: by(func(s *scope, n *syntax.Node, d *DNS) {
		if !turnsOn(s.Report, n, key, like) {
			return
		}
		e := defaults
		checkCertificate(s.input, n, encryptedTLSKeys, certificateUse{what: "dns: " + key})
		s.readMap(keys, n, &e)
		taken := d.Listen
		if d.DoT != nil {
			taken = slices.Concat(taken, d.DoT.Listen)
		}
		for _, at := range e.Listen {
			if slices.ContainsFunc(taken, func(other string) bool { return sameSocket(at, other) }) {
				s.Fail(n.At, "use another port", "dns: %s: another listener of the name server has %s", key, at)
			}
		}
		*of(d) = &e
	}, func(d *DNS) any { return mapOf().write(keys, *of(d)) })}
}

// sameSocket reports whether two listeners need the same socket.
func sameSocket(a, b string) bool {
	hostA, portA, _ := splitHostPort(a)
	hostB, portB, _ := splitHostPort(b)
	return portA == portB && portA != "0" && (hostA == hostB || hostA == "" || hostB == "")
}
