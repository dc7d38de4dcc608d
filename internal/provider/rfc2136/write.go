package rfc2136

import (
	"context"
	"slices"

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

// prerequisiteIn returns the prerequisite of a change in a batch. That may be only "the RRset exists" (RFC 2136 §2.4.1).
func prerequisiteIn(batch provider.Batch, c rota.Change) ([]dns.RR, error) {
	mayDiffer := batch.MayDiffer != nil && batch.MayDiffer(c.Key())
	if mayDiffer && len(c.Old.Data) > 0 {
		return []dns.RR{&dns.ANY{Hdr: classHeader(c.Key(), dns.ClassANY)}}, nil
	}
	return prerequisite(c.Old)
}

// classHeader returns the header of a record that means a whole RRset.
func classHeader(k rota.Key, class uint16) dns.RR_Header {
	return dns.RR_Header{Name: k.Name.String(), Rrtype: uint16(k.Type), Class: class}
}

// maxUpdate limits an UPDATE, in bytes before compression. It is the maximum of a message (RFC 1035 §4.2.2) without
// the signature.
const maxUpdate = dns.MaxMsgSize - 1024

// sender sends one UPDATE. It returns provider.ErrChanged if a prerequisite has failed.
type sender func(context.Context, *dns.Msg) error

// Write sends one UPDATE, except for some batches with a new CNAME (see aliaswrite.go).
func (b *Backend) Write(ctx context.Context, batch provider.Batch) (int, error) {
	return b.write(ctx, batch, b.sendUpdate)
}

func (b *Backend) write(ctx context.Context, batch provider.Batch, send sender) (int, error) {
	m, n, err := update(batch)
	if err != nil {
		return 0, err
	}
	batch.Changes = batch.Changes[:n]
	if slices.ContainsFunc(batch.Changes, addsCNAME) {
		return n, b.writeAliases(ctx, batch, send)
	}
	return n, send(ctx, m)
}

func (b *Backend) sendUpdate(ctx context.Context, m *dns.Msg) error {
	answer, conn, err := b.ask(ctx, b.writes, m)
	if err != nil {
		return err
	}
	switch answer.Rcode {
	case dns.RcodeSuccess:
		return nil
	case dns.RcodeNXRrset, dns.RcodeYXRrset, dns.RcodeNameError, dns.RcodeYXDomain:
		return provider.ErrChanged
	}
	return conn.explain(m, answer.Rcode, 0)
}

func newUpdate(zone rota.Name) *dns.Msg {
	m := new(dns.Msg)
	m.SetUpdate(zone.String())
	m.Compress = true
	return m
}

// removesOld reports whether the UPDATE for a change deletes the old RRset. A CNAME with another target replaces the
// old CNAME by itself (RFC 2136 §3.4.2.2). After a deletion, Knot would ignore the new CNAME in a signed zone.
func removesOld(c rota.Change) bool {
	changesTarget := addsCNAME(c) && !slices.Equal(c.Old.Data, c.New.Data)
	return len(c.Old.Data) > 0 && !changesTarget
}

// update makes the UPDATE for as many changes as fit, from the first one. It has first the prerequisites, then the
// removals, then the additions. The server applies them in this order (RFC 2136 §3.4.2), so a CNAME and the records
// that it replaces are never there at the same time. An RRset that changes is removed and added again completely,
// because Knot keeps the old TTL of records that stay.
func update(batch provider.Batch) (*dns.Msg, int, error) {
	m := newUpdate(batch.Zone)
	var require, remove, add []dns.RR
	size := 12 + len(batch.Zone) + 6
	include := func(c rota.Change) error {
		must, err := prerequisiteIn(batch, c)
		if err != nil {
			return err
		}
		fresh, err := provider.RRs(c.New)
		if err != nil {
			return err
		}
		require = append(require, must...)
		if removesOld(c) {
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
		// The largest form of the UPDATE must fit, too.
		signatures := signatureRRs(namesOf(replacementsIn(changes)), dns.ClassANY, signatureTypes...)
		for _, rrs := range [][]dns.RR{require[r:], remove[d:], add[a:], signatures} {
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
