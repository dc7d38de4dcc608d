package node

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/witness"
)

// embedded returns the zones of this node's own name server, with the answers that it gives now.
func (f *dnsExpectations) embedded(st *rota.State, cfg *config.Config) []witness.Subject {
	if f.n.dns == nil {
		return nil
	}
	var servers []string
	for _, a := range f.n.dns.Local() {
		servers = append(servers, a.String())
	}
	var zones []rota.Name
	for _, z := range cfg.DNS.Zones {
		zones = append(zones, z.Name)
	}
	hosts := map[rota.Name][]witness.Expect{}
	for _, c := range st.Claims() {
		zone, ok := rota.LongestZone(c.Set.Name, zones)
		if ok && slices.Contains(c.Publish, rota.Embedded) && !f.n.dns.StaticPointerStays(c.Set.Name) { // these are answered without changes
			hosts[zone] = append(hosts[zone], witness.Expect{Key: c.Set.Key(), TTL: c.Set.TTL, Data: c.Set.Data})
		}
	}
	services := f.own.update(st, zones)
	expect := func(k rota.Key) witness.Expect { return ownAnswer(st, k) }
	var others []string
	for _, x := range st.Nodes() {
		if x.Name != cfg.Node.Name {
			others = append(others, "the name server of node "+x.Name)
		}
	}
	listens := f.n.dns.Addrs()
	reachable := slices.ContainsFunc(listens, func(a netip.AddrPort) bool { return !a.Addr().IsLoopback() })
	// A delegation always leads to port 53. Another program may forward queries to this port, which cannot be seen from
	// here.
	private := !slices.ContainsFunc(listens, func(a netip.AddrPort) bool { return a.Port() == 53 })
	proof := config.DefaultProof()
	var out []witness.Subject
	for _, zone := range zones {
		out = append(out, witness.Subject{
			Publisher: rota.Embedded, Zone: zone, Servers: servers, Others: others, Within: proof.Within, Every: proof.Every,
			Expects: hosts[zone], Keys: services[zone], Expect: expect,
			Own: reachable && toBeDelegated(cfg, zone), Private: private || neverDelegated(zone),
		})
	}
	return out
}

// ownAnswer returns the addresses with which this node's own name server answers for a service.
func ownAnswer(st *rota.State, k rota.Key) witness.Expect {
	set := st.Records(k.Name).Of(k.Type)
	return witness.Expect{Key: k, TTL: set.TTL, Data: set.Data(), Drop: set.Former, Some: len(set.RRs) > 0, Known: possibleAnswers(st.Service(k.Name))}
}

func embeddedZone(cfg *config.Config, name rota.Name) (rota.Name, bool) {
	var zones []rota.Name
	for _, z := range cfg.DNS.Zones {
		zones = append(zones, z.Name)
	}
	return rota.LongestZone(name, zones)
}

// toBeDelegated reports whether the parent zone must delegate a zone to rota's name servers. It need not if the
// configuration says so, or if the parent zone is rota's own too.
func toBeDelegated(cfg *config.Config, zone rota.Name) bool {
	return zone != "." && !slices.ContainsFunc(cfg.DNS.Zones, func(z config.Zone) bool {
		return z.Name == zone && z.Undelegated || z.Name != zone && zone.In(z.Name)
	})
}

// neverDelegated reports whether a zone is under a name that is reserved for private networks: RFC 6761, RFC 6762
// appendix G, RFC 7686, RFC 8375, RFC 9476, the reverse zones of private addresses (RFC 6303), and names that ICANN
// reserved.
func neverDelegated(zone rota.Name) bool {
	private := []string{
		"alt", "corp", "example", "home", "home.arpa", "internal", "intranet", "invalid", "lan", "local", "localhost", "mail", "onion", "private", "test",
		"10.in-addr.arpa", "127.in-addr.arpa", "168.192.in-addr.arpa", "254.169.in-addr.arpa", "c.f.ip6.arpa", "d.f.ip6.arpa", "8.e.f.ip6.arpa", "9.e.f.ip6.arpa", "a.e.f.ip6.arpa", "b.e.f.ip6.arpa",
	}
	if n, ok := strings.CutSuffix(zone.Short(), ".172.in-addr.arpa"); ok {
		last := n[strings.LastIndexByte(n, '.')+1:]
		return len(last) == 2 && last >= "16" && last <= "31"
	}
	return slices.ContainsFunc(private, func(n string) bool { return zone.In(rota.Name(n + ".")) })
}
