package witness

import (
	"context"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// askServing returns the keys of all servers to which any of the parent's servers sends resolvers, and the TTL of the delegation.
func (s *search) askServing(ctx context.Context, zone rota.Name, parents []Server) (out []dnssec.ZoneServer, ttl uint32) {
	var servers []Server
	known := len(parents) > 0
	for _, r := range s.askEach(ctx, parents, question(zone, dns.TypeNS)) {
		if r.silent != "" {
			known = false
			continue
		}
		names, seconds := nsRecords(r.answer, zone)
		known = known && (len(names) > 0 || saysNotDelegated(r.answer, zone))
		s.found.NS, ttl = append(s.found.NS, names...), max(ttl, seconds)
		s.addGlue(r.answer.Extra, zone)
		if r.answer.Authoritative && len(names) > 0 { // it has the zone, too
			servers = append(servers, r.from)
		}
	}
	names := slices.Compact(slices.Sorted(slices.Values(s.found.NS)))
	if !known || len(names) > maxHosts {
		out = dnssec.UnknownDelegation("not all of them were found")
	}
	for _, n := range names[:min(len(names), maxHosts)] {
		if glue := s.glue[n]; len(glue) > 0 { // a resolver finds no name in a zone that is bogus
			s.hosts[n] = glue
		}
		failures := len(s.found.Blind)
		found := s.servers(ctx, []string{n})
		if servers = append(servers, found...); len(found) == 0 || len(s.found.Blind) > failures {
			out = append(out, dnssec.ZoneServer{Name: rota.Name(n).Short(), Silent: "its addresses were not found"})
		}
	}
	return append(out, s.askKeys(ctx, zone, unique(servers))...), ttl
}

// askSecondaries returns the keys of the secondaries that have the zone. Before the first transfer none has it.
func (s *search) askSecondaries(ctx context.Context, zone rota.Name, all []netip.AddrPort) []dnssec.ZoneServer {
	var servers []Server
	for _, at := range all {
		servers = append(servers, Server{Addr: at})
	}
	return slices.DeleteFunc(s.askKeys(ctx, zone, servers), func(z dnssec.ZoneServer) bool { return z.Silent != "" })
}

func (s *search) askKeys(ctx context.Context, zone rota.Name, servers []Server) (out []dnssec.ZoneServer) {
	m := question(zone, dns.TypeDNSKEY)
	m.IsEdns0().SetDo()
	var answering []Server
	for _, r := range s.askEach(ctx, servers, m) {
		server := readKeys(r, zone)
		if out = append(out, server); server.Silent == "" {
			answering = append(answering, r.from)
		}
	}
	for _, r := range s.askEach(ctx, answering, question(zone, dns.TypeNS)) {
		if i := slices.IndexFunc(out, func(z dnssec.ZoneServer) bool { return z.Name == r.from.String() }); r.silent == "" {
			_, ttl := nsRecords(r.answer, zone)
			out[i].TTL = max(out[i].TTL, ttl)
		}
	}
	return out
}

// readKeys reads which keys a server has, and which of them sign these. It does not verify the signatures.
func readKeys(r serverReply, zone rota.Name) dnssec.ZoneServer {
	out := dnssec.ZoneServer{Name: r.from.String(), Silent: r.silent}
	switch {
	case r.silent != "":
	case r.answer.Rcode != dns.RcodeSuccess:
		out.Silent = "it answers " + dns.RcodeToString[r.answer.Rcode]
	case !r.answer.Authoritative:
		out.Silent = "it is not authoritative for the zone"
	default:
		for _, rr := range r.answer.Answer {
			k, ok := rr.(*dns.DNSKEY)
			if !ok || canonical(k.Hdr.Name) != zone.String() {
				continue
			}
			key := dnssec.DNSKEY{PublicKey: dnssec.PublicKey{Algorithm: k.Algorithm, Key: k.PublicKey}, Flags: k.Flags}
			out.Keys, out.TTL = append(out.Keys, key), max(out.TTL, k.Hdr.Ttl)
			if tag := key.Tag(); slices.ContainsFunc(r.answer.Answer, func(rr dns.RR) bool {
				sig, ok := rr.(*dns.RRSIG)
				return ok && sig.TypeCovered == dns.TypeDNSKEY && sig.KeyTag == tag && sig.Algorithm == k.Algorithm
			}) {
				out.Signers = append(out.Signers, key)
			}
		}
	}
	return out
}

// nsRecords returns the servers of a zone in an answer or a referral, and their TTL.
func nsRecords(answer *dns.Msg, zone rota.Name) (names []string, ttl uint32) {
	for _, rr := range slices.Concat(answer.Answer, answer.Ns) {
		if ns, ok := rr.(*dns.NS); ok && canonical(ns.Hdr.Name) == zone.String() {
			names, ttl = append(names, canonical(ns.Ns)), max(ttl, ns.Hdr.Ttl)
		}
	}
	return names, ttl
}
