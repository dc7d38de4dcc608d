package rfc2136

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// prerequisite returns the records of an UPDATE that require this RRset. TTLs are not compared (RFC 2136 §2.4.2 and
// §2.4.3).
func prerequisite(s rota.RRset) ([]dns.RR, error) {
	if len(s.Data) == 0 {
		return []dns.RR{&dns.ANY{Hdr: classHeader(s.Key(), dns.ClassNONE)}}, nil
	}
	out, err := provider.RRs(s)
	for _, rr := range out {
		rr.Header().Ttl = 0
	}
	return out, err
}

// classHeader returns the header of a record that means a whole RRset.
func classHeader(k rota.Key, class uint16) dns.RR_Header {
	return dns.RR_Header{Name: k.Name.String(), Rrtype: uint16(k.Type), Class: class}
}

// maxUpdate limits an UPDATE, in bytes before compression. It is the maximum of a message (RFC 1035 §4.2.2) without
// the signature.
const maxUpdate = dns.MaxMsgSize - 1024

// Write sends one UPDATE.
func (b *Backend) Write(ctx context.Context, batch provider.Batch) (int, error) {
	m, n, err := update(batch)
	if err != nil {
		return 0, err
	}
	if err := b.CheckNewCNAMEs(ctx, batch.Zone, batch.Changes[:n]); err != nil {
		return n, err
	}
	answer, conn, err := b.ask(ctx, b.writes, m)
	if err != nil {
		return n, err
	}
	switch answer.Rcode {
	case dns.RcodeSuccess:
		return n, nil
	case dns.RcodeNXRrset, dns.RcodeYXRrset, dns.RcodeNameError, dns.RcodeYXDomain:
		return n, provider.ErrChanged
	}
	return n, conn.explain(m, answer.Rcode, 0)
}

// update makes the UPDATE for as many changes as fit, from the first one. It has first the prerequisites, then the
// removals, then the additions. The server applies them in this order (RFC 2136 §3.4.2), so a CNAME and the records
// that it replaces are never there at the same time. An RRset that changes is removed and added again completely,
// because Knot keeps the old TTL of records that stay.
func update(batch provider.Batch) (*dns.Msg, int, error) {
	m := new(dns.Msg)
	m.SetUpdate(batch.Zone.String())
	m.Compress = true
	var require, remove, add []dns.RR
	size := 12 + len(batch.Zone) + 6
	include := func(c rota.Change) error {
		must, err := prerequisite(c.Old)
		if err != nil {
			return err
		}
		fresh, err := provider.RRs(c.New)
		if err != nil {
			return err
		}
		require = append(require, must...)
		if len(c.Old.Data) > 0 {
			remove = append(remove, &dns.ANY{Hdr: classHeader(c.Key(), dns.ClassANY)})
		}
		add = append(add, fresh...)
		return nil
	}
	if batch.Fence.Key().Name != "" {
		if err := include(batch.Fence); err != nil {
			return nil, 0, &provider.Reason{Code: provider.CodeInternal, Zone: batch.Zone, Text: err.Error()}
		}
	}
	measure := func() int {
		total := size
		for _, rrs := range [][]dns.RR{require, remove, add} {
			for _, rr := range rrs {
				total += dns.Len(rr)
			}
		}
		return total
	}
	used, n := measure(), 0
	for changes := range provider.ByName(batch.Changes) {
		r, d, a := len(require), len(remove), len(add)
		for _, c := range changes {
			if err := include(c); err != nil {
				return nil, 0, &provider.Reason{Code: provider.CodeInternal, Zone: batch.Zone, Name: c.Key().Name, Text: text.CleanReason("%v", err)}
			}
		}
		for _, rrs := range [][]dns.RR{require[r:], remove[d:], add[a:]} {
			for _, rr := range rrs {
				used += dns.Len(rr)
			}
		}
		if used > maxUpdate {
			if n == 0 {
				return nil, len(changes), &provider.Reason{
					Code: provider.CodeTooLarge, Zone: batch.Zone, Name: changes[0].Key().Name,
					Text:   "its records do not fit into one UPDATE, and rota must change them together",
					Advice: "give the service fewer endpoints, or limit policy.answers",
				}
			}
			require, remove, add = require[:r], remove[:d], add[:a]
			break
		}
		n += len(changes)
	}
	m.Answer = require
	m.Ns = append(remove, add...)
	return m, n, nil
}

// CheckNewCNAMEs returns an error if a name with a new CNAME would keep other records. Servers would accept the
// UPDATE, remove the addresses and silently ignore the CNAME (RFC 2136 §3.4.2.2).
func (b *Backend) CheckNewCNAMEs(ctx context.Context, zone rota.Name, changes []rota.Change) error {
	goes := func(k rota.Key) bool {
		return slices.ContainsFunc(changes, func(c rota.Change) bool { return c.Key() == k && len(c.New.Data) == 0 })
	}
	for _, c := range changes {
		if c.Key().Type == rota.TypeCNAME && len(c.New.Data) > 0 && len(c.Old.Data) == 0 {
			if err := b.checkNewCNAME(ctx, zone, c.Key().Name, goes); err != nil {
				return err
			}
		}
	}
	return nil
}

// typesBesideCNAME finds the other records of a name. BIND and PowerDNS return all of them for ANY over TCP.
// Knot and others return only some (RFC 8482), so the usual types are asked for, too.
var typesBesideCNAME = []rota.Type{
	rota.Type(dns.TypeANY), rota.TypeTXT, rota.TypeMX, rota.TypeSRV, rota.TypePTR, rota.TypeA, rota.TypeAAAA, rota.TypeHTTPS, rota.Type(dns.TypeCAA),
}

// checkNewCNAME returns an error if a name has records that stay. It sends its queries at the same time, because a failover may be waiting.
func (b *Backend) checkNewCNAME(ctx context.Context, zone, name rota.Name, goes func(rota.Key) bool) error {
	if name == zone {
		return provider.CNAMEBeside(zone, name, rota.TypeSOA)
	}
	errs := make([]error, len(typesBesideCNAME))
	var wg sync.WaitGroup
	for i, t := range typesBesideCNAME {
		wg.Go(func() { errs[i] = b.checkTypeBesideCNAME(ctx, zone, name, t, goes) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// checkTypeBesideCNAME is checkNewCNAME with one query.
func (b *Backend) checkTypeBesideCNAME(ctx context.Context, zone, name rota.Name, t rota.Type, goes func(rota.Key) bool) error {
	answer, _, err := b.askTCP(ctx, query(name, t), t == rota.Type(dns.TypeANY))
	if err != nil {
		return err
	}
	for _, rr := range answer.Answer {
		owner, err := rota.ParseName(rr.Header().Name)
		if err != nil || owner != name {
			continue
		}
		at := rota.Type(rr.Header().Rrtype)
		switch uint16(at) {
		case dns.TypeRRSIG, dns.TypeNSEC, dns.TypeCNAME, dns.TypeHINFO:
			continue // allowed beside a CNAME, or the answer to ANY by RFC 8482
		}
		if !goes(rota.Key{Name: name, Type: at}) {
			return provider.CNAMEBeside(zone, name, at)
		}
	}
	return nil
}

// askTCP sends a query, only over TCP if tcp is true.
func (b *Backend) askTCP(ctx context.Context, m *dns.Msg, tcp bool) (*dns.Msg, *serverConn, error) {
	if !tcp {
		return b.ask(ctx, b.reads, m)
	}
	servers := make([]*serverConn, len(b.reads))
	for i, r := range b.reads {
		c := *r
		c.stream = true
		servers[i] = &c
	}
	return b.ask(ctx, servers, m)
}
