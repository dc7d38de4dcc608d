package direct

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// nameServers returns the name servers of a zone, as resolvers find them.
func (r *ResolverClient) nameServers(ctx context.Context, zone rota.Name) ([]string, error) {
	answer, err := r.ask(ctx, zone, dns.TypeNS)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, rr := range slices.Concat(answer.Answer, answer.Ns) { // the server of the zone above answers with a referral
		if ns, ok := rr.(*dns.NS); ok && strings.EqualFold(ns.Hdr.Name, zone.String()) {
			out = append(out, strings.TrimSuffix(ns.Ns, "."))
		}
	}
	return out, nil
}

// delegatedServers asks the name servers of zones directly. A resolver may still have their NS records in its cache when none of them answers.
type delegatedServers struct {
	resolver    *ResolverClient
	port        uint16
	unreachable map[netip.Addr]error // not asked again, so that many zones wait for one timeout
}

func newDelegatedServers(resolver *ResolverClient, port uint16) *delegatedServers {
	return &delegatedServers{resolver, port, map[netip.Addr]error{}}
}

// lame describes the servers that answer for the zone at none of their addresses. One address is enough, because this machine may lack IPv6.
func (d *delegatedServers) lame(ctx context.Context, zone rota.Name, servers []string) (out []string) {
	for _, server := range servers {
		if failures := d.failures(ctx, zone, server); len(failures) > 0 {
			out = append(out, server+" "+strings.Join(failures, ", "))
		}
	}
	return out
}

// failures returns why each address of a server does not answer for the zone. It returns nothing if one answers, or if the addresses are not known.
func (d *delegatedServers) failures(ctx context.Context, zone rota.Name, server string) (out []string) {
	name, err := rota.ParseName(server)
	if err != nil {
		return nil
	}
	found, err := d.resolver.Find(ctx, name)
	if err != nil {
		return nil
	}
	for _, a := range found.Addresses {
		if d.unreachable[a] == nil {
			query := new(dns.Msg).SetQuestion(zone.String(), dns.TypeSOA)
			query.RecursionDesired = false
			answer, _, err := dnsClient.Query(ctx, "udp", netip.AddrPortFrom(a, d.port).String(), query)
			if err == nil && answer.Authoritative && len(answer.Answer) > 0 {
				return nil
			}
			d.unreachable[a] = err
		}
		why := "does not have the zone"
		if err := d.unreachable[a]; err != nil {
			why = humanize.NetworkError(err)
		}
		out = append(out, fmt.Sprintf("%s (%s)", a, why))
	}
	return out
}
