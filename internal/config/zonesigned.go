package config

import (
	"crypto/ecdh"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// refusesType reports an error for the records of DNSSEC that a zone's text cannot have.
func (z *zone) refusesType(r *syntax.Report, at syntax.Place, t uint16) bool {
	switch t {
	case dns.TypeDNSKEY:
		if z.DNSSEC != nil {
			return false
		}
	case dns.TypeRRSIG, dns.TypeNXT, dns.TypeNSEC, dns.TypeNSEC3, dns.TypeNSEC3PARAM, dns.TypeCDS, dns.TypeCDNSKEY:
	default:
		return false
	}
	r.Fail(at, "use the unsigned zone file", "zone %s: %s cannot be a static record: with dnssec: true, rota signs the zone itself", z.Name.Short(), dns.Type(t))
	return true
}

// damagedKey knows only the algorithms that rota signs with.
func damagedKey(rr *dns.DNSKEY) bool {
	key, _ := base64.StdEncoding.DecodeString(rr.PublicKey)       // reading the record has checked it
	_, err := ecdh.P256().NewPublicKey(append([]byte{4}, key...)) // 4: the point is not compressed
	return rr.Algorithm == dns.ECDSAP256SHA256 && err != nil || rr.Algorithm == dns.ED25519 && len(key) != ed25519.PublicKeySize
}

// signed refuses what would make validators fail in a signed zone. byName has its static records.
func (x *crossChecker) signed(z *zone, byName map[rota.Name][]rota.Type) {
	n := z.node.Get("dnssec")
	if x.c.Cluster.Election == Kubernetes && !n.Has("key") {
		x.Fail(n.At, "make one with `dnssec-keygen -a ECDSAP256SHA256 -f KSK "+z.Name.Short()+"`, put it into a Secret, and write dnssec: {key: {file: PATH}}",
			"zone %s: dnssec needs a key, because replicas under a Lease have no disk to keep one", z.Name.Short())
	}
	for _, r := range z.records {
		name := rota.Name(r.rr.Header().Name)
		switch rr := r.rr.(type) {
		case *dns.DS:
			if name == z.Name || !slices.Contains(byName[name], rota.TypeNS) && !x.zones.has(name) {
				x.Fail(r.at, "a DS record belongs beside the NS records in the parent zone", "zone %s: %s has a DS record, but is not delegated here", z.Name.Short(), name.Short())
			}
		case *dns.DNSKEY:
			if name != z.Name {
				x.Fail(r.at, "write @ as its name", "zone %s: only the zone's own name can have DNSKEY records", z.Name.Short())
			} else if damagedKey(rr) {
				x.Fail(r.at, "copy it again from the other provider", "zone %s: this is no valid key of algorithm %d, and validators may refuse the whole zone", z.Name.Short(), rr.Algorithm)
			} else if own := z.DNSSEC.Algorithm; own != 0 && rr.Algorithm != own {
				x.Warn(r.at, "let all providers use one algorithm (RFC 8901 §4)", "zone %s: this key has algorithm %d, and rota signs with %d: some validators refuse that",
					z.Name.Short(), rr.Algorithm, own)
			}
		}
	}
	x.publishedElsewhere(z, byName)
}

// publishedElsewhere refuses other name servers for the names of a signed zone: their answers would lack signatures by its keys.
func (x *crossChecker) publishedElsewhere(z *zone, byName map[rota.Name][]rota.Type) {
	if slices.Contains(byName[z.Name], rota.Type(dns.TypeDNSKEY)) { // they sign, too
		return
	}
	other := func(name string) bool {
		return slices.ContainsFunc(x.c.Publishers, func(p Publisher) bool { return p.Name == name && !kindOfPublisher(x.kinds, p.Type).Unseen })
	}
	check := func(at syntax.Place, what string, publish []string) {
		if i := slices.IndexFunc(publish, other); i >= 0 {
			x.Fail(at, "make that server a secondary with transfer; or, if it signs too, add its DNSKEY records to the zone (RFC 8901)",
				"%s has publisher %q, but rota signs zone %s: validating resolvers would refuse the answers of the other server", what, publish[i], z.Name.Short())
		}
	}
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return slices.ContainsFunc(v.Publish, other) }) {
		n := v.Name
		for n != "." && !x.zones.has(n) && !slices.Contains(byName[n], rota.TypeNS) {
			n = n.Parent()
		}
		if n == z.Name {
			at, _ := x.placeOf(v.Name)
			check(at, fmt.Sprintf("service %q", v.Name.Short()), v.Publish)
		}
	}
	block := func(name string, zone rota.Name, publish []string) {
		if zone == z.Name {
			check(z.node.Get("dnssec").At, fmt.Sprintf("discover %q", name), publish)
		}
	}
	for _, t := range x.c.Spec.Registers {
		block(t.Name, t.Service.Zone, t.Service.Publish)
		block(t.Name, t.HostZone, t.HostPublish)
	}
	for _, f := range x.c.TargetFiles {
		block(f.Name, f.Service.Zone, f.Service.Publish)
	}
	for _, k := range x.c.Kubernetes { // its names are not known here
		if i := slices.IndexFunc(k.Service.Publish, other); i >= 0 && answeredIn(&k.Service, z.Name) {
			x.Warn(z.node.Get("dnssec").At, "", "discover %q also has publisher %q: if that serves zone %s, validating resolvers refuse its answers", k.Name, k.Service.Publish[i], z.Name.Short())
		}
	}
}

// transferred says what secondaries cannot do with a zone.
func (x *crossChecker) transferred(z *zone) {
	transfer := z.node.Get("transfer").At
	if expire := z.SOA().Expire; z.DNSSEC != nil && expire > signedExpire {
		x.Fail(z.node.Get("soa").Get("expire").PlaceOr(transfer), fmt.Sprintf("write at most %d, which is 7 days", signedExpire),
			"zone %s: its SOA has expire %d, so a secondary that cannot reach rota would give expired signatures", z.Name.Short(), expire)
	}
	check := func(at syntax.Place, what string, v *rota.Service) {
		if lost := LostAtSecondaries(v); lost != nil {
			x.Warn(at, "move it to a zone without transfer, if it needs that",
				"%s: the secondaries of zone %s give all clients the same addresses, without %s", what, z.Name.Short(), strings.Join(lost, ", "))
		}
	}
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return answeredIn(v, z.Name) && LostAtSecondaries(v) != nil }) {
		at, _ := x.placeOf(v.Name)
		check(at, fmt.Sprintf("service %q", v.Name.Short()), v)
	}
	for name, v := range x.c.templates() {
		if answeredIn(v, z.Name) {
			check(transfer, fmt.Sprintf("discover %q", name), v)
		}
	}
}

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
