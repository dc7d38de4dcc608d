package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Zone is a zone rota answers for. Its services are those of the Spec that name rota.Embedded and this zone.
type Zone struct {
	Name    rota.Name
	NS      []rota.Name // at least one
	MName   rota.Name   // default: the first of NS
	RName   rota.Name   // default: hostmaster under the zone
	Refresh uint32      // seconds, as all of these; default 7200
	Retry   uint32      // default 1800
	Expire  uint32      // default 1209600
	Minimum uint32      // how long "no such name" is kept (RFC 2308 §4); default 5 or the smallest service TTL, whichever is less
	TTL     uint32      // of SOA, NS and static records that say nothing; default 3600

	Serial uint32 // of an SOA among the records: rota uses higher ones; 0: none

	ApexTTLs  map[rota.Type]uint32 // of SOA and NS, if they are written with another TTL than that
	SOATTLKey bool                 // the TTL of the SOA record is that of the key soa.ttl

	Records []rota.RRset // static records without the apex' SOA and NS, sorted by name and type, data in canonical form
	Parsed  []dns.RR     // the same records, ready to be answered

	Undelegated   bool     // nobody is to be sent here by the zone above
	ParentServers []string // host:port, asked for DS records; empty: those that resolvers find

	Update   []rota.UpdateRule
	DNSSEC   *DNSSEC   // nil: not signed
	Transfer *Transfer // nil: no secondaries
}

// Defaults of a zone, in seconds (RIPE-203 for those of the SOA).
const (
	defaultRefresh  = 7200
	defaultRetry    = 1800
	defaultExpire   = 1209600
	defaultMinimum  = 5
	defaultZoneTTL  = 3600
	DefaultTTL      = 30        // of a service, in seconds
	maxZoneEntry    = 128 << 10 // bytes of one record's text
	maxZoneProblems = 20        // of one zone's text
)

// Other defaults of the SOA, in seconds.
const (
	transferRefresh = 60 // after a lost NOTIFY, a secondary has dead addresses for so long
	transferRetry   = 10
	signedExpire    = 7 * 86400 // each signature is valid for at least so long
)

// What is answered where 0 is written: other name servers would ask without pause.
const (
	leastRefresh = 3600
	leastRetry   = 600
)

var zoneKeys = []field{
	{
		key: "ns", doc: "Names of the zone's name servers.", shape: list{of: host, single: true, least: 1},
		bind: by(func(s *scope, n *syntax.Node, z *zone) { nameServers(s.Report, n, z) }, func(z *zone) any {
			if z.standsInRecords(dns.TypeNS) {
				return nil // they stand in the records
			}
			return z.NS
		}),
	},
	{
		key: "soa", doc: "Fields of the zone's SOA record.", shape: object{fields: soaKeys}, // read after the records, which may have one
		bind: byHand(func(z *zone) any {
			if z.standsInRecords(dns.TypeSOA) {
				return nil // it stands in the records
			}
			return mapOf().write(soaKeys, &z.Zone)
		}),
	},
	{
		key: "ttl", doc: "Of the records that ns and soa make, and of static records without a TTL. Default: 1h.", shape: ttl, zero: true,
		bind: to(func(z *zone) any { return &z.TTL }),
	},
	{
		key: "delegated", doc: "false: the zone above need not delegate it, as for a zone that is only asked for here. Default: true, and rota says when it does not.",
		shape: boolean, zero: true,
		bind: by(func(_ *scope, n *syntax.Node, z *zone) { z.Undelegated = !boolOr(n, true) }, func(z *zone) any { return unlessTrue(!z.Undelegated) }),
	},
	{
		key: "parent_servers", doc: "Name servers of the parent zone, which are asked for DS records. Default: all that the machine's resolvers find.",
		shape: list{of: server, single: true, least: 1, most: maxParentServers},
		bind: by(func(s *scope, n *syntax.Node, z *zone) {
			z.ParentServers = serverAddresses(s.Report, elements(n), "zone "+z.Name.Short()+": parent server")
		}, func(z *zone) any { return z.ParentServers }),
	},
	{
		key: "records", doc: "Static records in zone file form, or {file: PATH}.",
		shape: either{scalar{want: long.want, json: "string", parse: notAFileName}, object{fields: []field{{key: "file", doc: "Zone file.", shape: pathname, must: true}}}},
		bind: byHand(func(z *zone) any {
			text := z.apexText() + z.recordText(shownType)
			if text == "" {
				return nil
			}
			n := scalarNode(strings.ReplaceAll(text, "${", "$${"))
			n.Style = yaml.LiteralStyle
			return n
		}),
	},
	{
		key: "dnssec", doc: "true or a map: rota signs the zone.", shape: either{boolean, object{fields: dnssecKeys}},
		bind: writeOnly(dnssecKeys, func(z *zone) any { return z.DNSSEC }),
	},
	{key: "transfer", doc: "Secondaries, which get the zone by AXFR and IXFR.", shape: object{fields: transferKeys, like: transferExample}, bind: byHand(transferNode)},
	{key: "update", doc: "Who may change records by UPDATE messages (RFC 2136).", shape: object{fields: updateKeys, like: "{key: NAME}"}, bind: byHand(updateNode)},
}

var soaKeys = []field{
	{key: "mname", doc: "Primary name server. Default: the first of ns.", shape: host, bind: to(func(z *Zone) any { return &z.MName })},
	{
		key: "rname", doc: "Mailbox of who is responsible, as a name. Default: hostmaster under the zone.",
		shape: scalar{want: "a mailbox", json: "string", parse: parsed(parseMailbox), doubt: relativeName},
		bind:  by(func(_ *scope, n *syntax.Node, z *Zone) { z.RName, _ = parseMailbox(n.Text) }, func(z *Zone) any { return z.RName }),
	},
	{key: "refresh", doc: "Default: 2h; with transfer 1m.", shape: ttl, zero: true, bind: to(func(z *Zone) any { return &z.Refresh })},
	{key: "retry", doc: "Default: 30m; with transfer 10s.", shape: ttl, zero: true, bind: to(func(z *Zone) any { return &z.Retry })},
	{key: "expire", doc: "Default: 14d; with dnssec 7d.", shape: ttl, zero: true, bind: to(func(z *Zone) any { return &z.Expire })},
	{
		key: "minimum", doc: "How long \"no such name\" is kept. Default: 5s, or the smallest TTL of a service in the zone.", shape: ttl, zero: true,
		bind: to(func(z *Zone) any { return &z.Minimum }),
	},
	{
		key: "ttl", doc: "Of the SOA record alone. Default: the zone's.", shape: ttl, zero: true,
		bind: by(func(_ *scope, n *syntax.Node, z *Zone) {
			z.ApexTTLs[rota.TypeSOA] = ttlOr(n, z.TTL)
			z.SOATTLKey = z.ApexTTLs[rota.TypeSOA] != z.TTL || z.TTL == 0
		}, func(z *Zone) any {
			if z.SOATTLKey {
				return z.SOA().Hdr.Ttl
			}
			return nil // Effective writes it as the zone's
		}),
	},
}

// parseMailbox reads the mailbox of an SOA record: a name, or an address with @.
func parseMailbox(s string) (rota.Name, error) {
	if local, rest, ok := strings.Cut(s, "@"); ok {
		if strings.Contains(rest, "@") || local == "" {
			return "", fmt.Errorf("%q is no mailbox", s)
		}
		s = strings.ReplaceAll(strings.ReplaceAll(local, `\`, `\\`), ".", `\.`) + "." + rest
	}
	return parseName(s)
}

// record is a static record with its place.
type record struct {
	rr   dns.RR
	at   syntax.Place
	data string // in canonical form
}

// zone is a Zone being made.
type zone struct {
	Zone
	at      syntax.Place
	node    *syntax.Node
	nsAt    []syntax.Place // of NS
	records []record
	minimum *syntax.Node // as configured
	unread  bool         // its records are beyond a limit

	keyNames map[rota.Name]string // of DNS, for Effective
}

// ownZones are the names of the zones of rota's own name server, sorted.
type ownZones []rota.Name

func (zones ownZones) has(n rota.Name) bool {
	_, found := slices.BinarySearch(zones, n)
	return found
}

// holding returns the most specific zone that holds a name, and false when none does.
func (zones ownZones) holding(n rota.Name) (rota.Name, bool) {
	for n != "." && !zones.has(n) {
		n = n.Parent()
	}
	return n, zones.has(n)
}

// zoneBuilder reads zones with their static records.
type zoneBuilder struct {
	*input
	zoneFiles map[string]*zoneText // by path; nil: it is no text
	repeats   zoneRepeats
	keys      keyring
	dns       *DNS // gets the keys that zones name
}

func (b *zoneBuilder) zone(name rota.Name, e syntax.Entry) *zone {
	n := e.Value
	z := &zone{Zone: Zone{Name: name, TTL: defaultZoneTTL, Minimum: defaultMinimum}, at: e.At, node: n}
	b.readMap(zoneKeys, n, z)
	z.Update, z.Transfer = b.update(z, n.Get("update")), b.transfer(z, n.Get("transfer"))
	z.DNSSEC = b.dnssec(z, n.Get("dnssec"))
	if records := n.Get("records"); records != nil {
		b.staticRecords(z, records)
	}
	b.apex(z, n)
	if z.MName == "" && len(z.NS) > 0 {
		z.MName = z.NS[0]
	}
	if z.RName == "" {
		z.RName = "hostmaster." + z.Name
		if z.Name == "." {
			z.RName = "hostmaster."
		}
	}
	if z.Transfer != nil {
		z.Refresh, z.Retry = cmp.Or(z.Refresh, transferRefresh), cmp.Or(z.Retry, transferRetry)
	}
	if z.DNSSEC != nil {
		z.Expire = cmp.Or(z.Expire, signedExpire)
	}
	z.Refresh, z.Retry, z.Expire = cmp.Or(z.Refresh, defaultRefresh), cmp.Or(z.Retry, defaultRetry), cmp.Or(z.Expire, defaultExpire)
	z.minimum = n.Get("soa").Get("minimum")
	b.readMap(soaKeys, n.Get("soa"), &z.Zone)
	maps.DeleteFunc(z.ApexTTLs, func(_ rota.Type, ttl uint32) bool {
		return ttl == cmp.Or(z.TTL, defaultZoneTTL) && ttl == cmp.Or(z.asEarlier().TTL, defaultZoneTTL)
	})
	if len(z.ApexTTLs) == 0 {
		z.ApexTTLs = nil
	}
	b.static(z)
	return z
}

// nameServers reads the names of a zone's name servers.
func nameServers(r *syntax.Report, n *syntax.Node, z *zone) {
	for _, s := range elements(n) {
		ns := nameOr(s, "")
		if slices.Contains(z.NS, ns) {
			r.Fail(s.At, "", "zone %s: ns %s appears twice", z.Name.Short(), ns.Short())
			continue
		}
		z.NS, z.nsAt = append(z.NS, ns), append(z.nsAt, s.At)
		warnOfTarget(r, s.At, "zone "+z.Name.Short()+": ns", ns, "")
	}
}

// apex takes SOA and NS of the apex out of the static records, where a whole zone file has them.
func (b *zoneBuilder) apex(z *zone, n *syntax.Node) {
	var soa *dns.SOA
	haveNS := len(z.NS) > 0
	z.ApexTTLs = map[rota.Type]uint32{}
	z.records = slices.DeleteFunc(z.records, func(r record) bool {
		if rota.Name(r.rr.Header().Name) != z.Name {
			return false
		}
		switch rr := r.rr.(type) {
		case *dns.SOA:
			switch {
			case n.Has("soa"):
				b.Fail(r.at, "", "zone %s: SOA is both in the records and under soa", z.Name.Short())
			case soa != nil && dns.IsDuplicate(soa, rr): // a zone transfer begins and ends with the SOA record
			case soa != nil:
				b.Fail(r.at, "", "zone %s: SOA appears twice, with different values: delete one", z.Name.Short())
			default:
				soa = rr
				z.MName, _ = parseName(rr.Ns)
				z.RName, _ = parseName(rr.Mbox)
				z.Serial, z.Refresh, z.Retry, z.Expire = rr.Serial, rr.Refresh, rr.Retry, rr.Expire
				z.Minimum, z.ApexTTLs[rota.TypeSOA] = rr.Minttl, rr.Hdr.Ttl
				if !n.Has("ttl") {
					z.TTL = rr.Hdr.Ttl
				}
			}
			return true
		case *dns.NS:
			if haveNS {
				b.Fail(r.at, "", "zone %s: NS of the zone itself is both in the records and under ns", z.Name.Short())
				return true
			}
			if ns, err := parseName(rr.Ns); err == nil && !slices.Contains(z.NS, ns) {
				z.NS, z.nsAt = append(z.NS, ns), append(z.nsAt, r.at)
			}
			ttl := rr.Hdr.Ttl
			if before, ok := z.ApexTTLs[rota.TypeNS]; ok {
				ttl = commonTTL(b.Report, z, rota.Key{Name: z.Name, Type: rota.TypeNS}, before, r)
			}
			z.ApexTTLs[rota.TypeNS] = ttl
			return true
		}
		return false
	})
	if len(z.NS) == 0 && !n.Has("ns") && !z.unread {
		b.Fail(z.at, "write ns: [NAME]", "zone %s has no name servers", z.Name.Short())
	}
}

// AddressesOf returns the addresses that the static records give a name.
func (z *Zone) AddressesOf(n rota.Name) (out []netip.Addr) {
	first, _ := slices.BinarySearchFunc(z.Records, n, func(s rota.RRset, n rota.Name) int { return cmp.Compare(s.Name, n) })
	for _, s := range z.Records[first:] {
		if s.Name != n {
			break
		}
		for _, data := range s.Data {
			if a, err := netip.ParseAddr(data); err == nil && (s.Type == rota.TypeA || s.Type == rota.TypeAAAA) {
				out = append(out, a)
			}
		}
	}
	return out
}

// IsSecondary reports whether an address is one that the zone notifies.
func (z *Zone) IsSecondary(a netip.Addr) bool {
	return z.Transfer != nil && slices.ContainsFunc(z.Transfer.Notify, func(s netip.AddrPort) bool { return s.Addr() == a })
}

// SOA returns the zone's own record. Its serial is the name server's.
func (z Zone) SOA() dns.SOA {
	return dns.SOA{
		Hdr: z.header(dns.TypeSOA), Ns: z.MName.String(), Mbox: z.RName.String(), Refresh: cmp.Or(z.Refresh, leastRefresh),
		Retry: cmp.Or(z.Retry, leastRetry), Expire: cmp.Or(z.Expire, defaultExpire), Minttl: z.Minimum,
	}
}

// Answers returns all other records of the zone, ready to be answered.
func (z Zone) Answers() []dns.RR {
	out := make([]dns.RR, 0, len(z.NS)+len(z.Parsed))
	for _, ns := range z.NS {
		out = append(out, &dns.NS{Hdr: z.header(dns.TypeNS), Ns: ns.String()})
	}
	return append(out, z.Parsed...)
}

// pack returns the zone for the state. Nodes compare its hash, so the same records must give the same one in all versions.
func (z Zone) pack() rota.StaticZone {
	const headerSize = 12
	m := dns.Msg{Answer: append([]dns.RR{new(z.SOA())}, z.Answers()...)}
	out := rota.StaticZone{Name: z.Name, Transferred: z.Transfer != nil}
	data, err := m.Pack()
	if err == nil {
		out.Records = data[headerSize:]
	} else { // the other records can still be answered from the file
		data = []byte(m.String())
	}
	if d := z.DNSSEC; d != nil {
		out.DNSSEC = new(d.DNSSECPolicy)
		data = fmt.Appendf(data, "dnssec %d %t %s;", d.Algorithm, d.Compact, d.PublicKey)
	}
	if out.Transferred {
		data = append(data, "transfer;"...)
	}
	sum := sha256.Sum256(data)
	out.Hash = hex.EncodeToString(sum[:16])
	return out
}

func (z Zone) header(t uint16) dns.RR_Header {
	ttl, ok := z.ApexTTLs[rota.Type(t)]
	if !ok {
		ttl = cmp.Or(z.TTL, defaultZoneTTL)
	}
	return dns.RR_Header{Name: z.Name.String(), Rrtype: t, Class: dns.ClassINET, Ttl: ttl}
}

// standsInRecords reports whether the zone's SOA or NS records have a TTL or a serial that the keys of a zone cannot say.
func (z Zone) standsInRecords(t uint16) bool {
	_, ok := z.ApexTTLs[rota.Type(t)]
	return ok && (t != dns.TypeSOA || !z.SOATTLKey) || t == dns.TypeSOA && z.Serial != 0
}

// apexText returns the zone's SOA and NS records as a zone file has them, if keys cannot say them.
func (z Zone) apexText() string {
	soa := z.SOA()
	soa.Serial = z.Serial
	var b strings.Builder
	for _, rr := range append([]dns.RR{&soa}, z.Answers()[:len(z.NS)]...) {
		if z.standsInRecords(rr.Header().Rrtype) {
			b.WriteString(strings.ReplaceAll(rr.String(), "\t", " ") + "\n")
		}
	}
	return b.String()
}

// recordText returns the static records as a zone file has them. typeName spells their types.
func (z Zone) recordText(typeName func(rota.Type) string) string {
	var b strings.Builder
	for _, s := range z.Records {
		for _, data := range s.Data {
			fmt.Fprintf(&b, "%s %d IN %s %s\n", s.Name, s.TTL, typeName(s.Type), data)
		}
	}
	return b.String()
}

// shownType names a type for people. The stored form, rota.Type.String, has a number for types such as CAA.
func shownType(t rota.Type) string { return dns.Type(t).String() }

// packZones returns the zones for the state. Signed and transferred ones get their room first, because all nodes must have the same records.
func (x *crossChecker) packZones(zones []*zone, room int) []rota.StaticZone {
	out := make([]rota.StaticZone, len(zones))
	for i, z := range zones {
		if out[i] = z.pack(); !out[i].HasOneView() {
			continue
		}
		if out[i].Records == nil {
			x.unpackable(z)
		} else if out[i].Within(&room).Records == nil {
			x.Fail(z.at, "move records to a zone without dnssec and transfer",
				"zone %s: the static records of all signed and transferred zones take more than %d MiB", z.Name.Short(), maxPackedZones>>20)
		}
	}
	for i, z := range out {
		if !z.HasOneView() {
			out[i] = z.Within(&room)
		}
	}
	return out
}

// unpackable refuses the records that the parser accepts and no message can hold, such as a key that is not base64.
func (x *crossChecker) unpackable(z *zone) {
	for _, r := range z.records {
		if _, err := (&dns.Msg{Answer: []dns.RR{r.rr}}).Pack(); err != nil {
			x.Fail(r.at, "", "zone %s: %s: %v", z.Name.Short(), dns.Type(r.rr.Header().Rrtype), err)
		}
	}
}
