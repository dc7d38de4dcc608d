package rfc2136

import (
	"context"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// CheckRight asks the server whether it would let this client change an RRset. Nothing is written: the UPDATE requires that the zone has no
// SOA, which is never true, and would only remove a record that does not exist. BIND, Knot and PowerDNS check the right before such conditions.
func (b *Backend) CheckRight(ctx context.Context, zone rota.Name, k rota.Key) error {
	m := new(dns.Msg)
	m.SetUpdate(zone.String())
	never, err := prerequisite(rota.RRset{Name: zone, Type: rota.TypeSOA})
	if err != nil {
		return err
	}
	absent := map[rota.Type]string{rota.TypeA: "0.0.0.0", rota.TypeAAAA: "::", rota.TypeTXT: `"no such record"`}[k.Type]
	rrs, err := provider.RRs(rota.RRset{Name: k.Name, Type: k.Type, Data: []string{absent}})
	if err != nil {
		return err
	}
	m.Answer = never
	m.Remove(rrs)
	answer, conn, err := b.ask(ctx, b.writes, m)
	if err != nil {
		return err
	}
	switch answer.Rcode {
	case dns.RcodeSuccess, dns.RcodeYXRrset, dns.RcodeYXDomain:
		return nil
	}
	return conn.explain(m, answer.Rcode, 0)
}
