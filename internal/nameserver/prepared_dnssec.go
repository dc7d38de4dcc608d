package nameserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"sync"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Limits of preparing, in RRsets.
const (
	signedInChange = 256  // while a change waits, about 15 ms; the others are signed in the background
	signedInName   = 1024 // lookup answers for a name with more
)

// signing collects the signatures for the answers of one name. Where a function takes nil, it prepares answers for queries without the DO bit.
type signing struct {
	zone    *signedZone
	owner   rota.Name
	left    int    // RRsets that may still be signed; below 0: signatures are missing
	expires uint32 // the earliest expiration
}

// allows reports whether so many more RRsets may be signed, and counts them.
func (g *signing) allows(rrsets int) bool {
	g.left -= rrsets
	return g.left >= 0
}

// note notes the signatures among some records, and returns the records.
func (g *signing) note(rrs []dns.RR) []dns.RR {
	for _, rr := range rrs {
		if rrsig, ok := rr.(*dns.RRSIG); ok {
			g.expires = min(g.expires, rrsig.Expiration)
		}
	}
	return rrs
}

// sign returns the RRSIG records of an RRset.
func (g *signing) sign(rrs ...dns.RR) []dns.RR { return g.note(g.zone.sign(g.owner, rrs)) }

// signData returns the data of a record for a packedChoice. g may be nil.
func (g *signing) signData(rtype uint16, ttl uint32, data []byte) []byte {
	if g == nil || !g.allows(1) {
		return data
	}
	hdr := dns.RR_Header{Name: g.owner.String(), Rrtype: rtype, Class: dns.ClassINET, Ttl: ttl}
	return append(appendRecords(nil, g.sign(&dns.RFC3597{Hdr: hdr, Rdata: hex.EncodeToString(data)})), data...)
}

// signSubsets returns the signatures for all answers from a set of addresses.
func (g *signing) signSubsets(set preparedSet, ttl uint32) packedSubsets {
	most := len(set.addresses)
	if set.count == most {
		most = 1
	}
	if set.count == 0 || !g.allows(most) {
		return nil
	}
	all := subsets(set.addresses, set.count, set.weighted)
	b := binary.LittleEndian.AppendUint16(nil, uint16(len(all)))
	for _, s := range all {
		rrs := make([]dns.RR, len(s.addresses))
		for i, a := range s.addresses {
			rrs[i] = address(g.owner, ttl, a)
		}
		b = appendRecords(binary.LittleEndian.AppendUint64(b, s.offset), g.sign(rrs...))
	}
	return b
}

// prepareSigned returns the signed part of a name, and how many of the allowed RRsets are left. Below 0, it has only its NSEC record. The other arguments
// are those of prepareName. The caller need not hold rebuild.
func (s *source) prepareSigned(v *view, n rota.Name, service *rota.Service, allowed int) (part signedPart, left int) {
	g := &signing{zone: immutable.Value(s.index.signed, v.name), owner: n, left: allowed - 1, expires: math.MaxUint32}
	answers := s.prepare(v, n, service, g)
	if g.left < 0 {
		answers = &preparedName{name: answers.name}
	}
	var nsec []dns.RR
	var flags byte
	if g.zone.compact && !v.occludes(n) || !g.zone.compact && g.zone.chain.atOrBefore(n) == n {
		rr := s.nsec(v, n)
		nsec = append([]dns.RR{rr}, g.sign(rr)...)
		flags = flag(!g.zone.compact && g.zone.chain.deniesWildcard(n), flagDeniesWildcard)
		for family, t := range addressTypes {
			flags |= flag(slices.Contains(rr.TypeBitMap, uint16(t)), 1<<family)
		}
	}
	packed := answers.pack()
	b := binary.LittleEndian.AppendUint32(append(newSignedPart(s.prepared.version, g.expires), flags), uint32(len(packed)))
	return appendRecords(append(b, packed...), nsec), g.left
}

// signChanged returns the signed part of a name that has changed, or one without signatures if the change has waited for enough of them.
func (s *source) signChanged(v *view, n rota.Name, service *rota.Service) (part signedPart) {
	if s.maySign > 0 {
		if part, s.maySign = s.prepareSigned(v, n, service, s.maySign); s.maySign >= 0 {
			return part
		}
	}
	s.unsigned = true
	return newSignedPart(s.prepared.version, 0)
}

// prepareSigner makes the table follow the keys, the days, the NSEC chain and the serial of a signed zone.
func (s *source) prepareSigner(v *view, z *signedZone, serial uint32) {
	was := s.prepared.signers.get(int(v.prepared.index))
	if was != nil && was.signedZone == z && was.serial == serial {
		return
	}
	next := &preparedSigner{signedZone: z, serial: serial, since: s.prepared.version, expires: uint32(z.days.Expires().Unix())}
	if was != nil && z.continues(was.zoneSigner) {
		next.since = was.since
	}
	next.soa = sync.OnceValue(func() packedRecords {
		soa := v.soa
		soa.Serial = serial
		rrsigs := z.sign(v.name, []dns.RR{&soa})
		for _, rr := range rrsigs {
			rr.Header().Ttl = negativeSOA(v).Hdr.Ttl
		}
		return appendRecords(nil, rrsigs)
	})
	s.unsigned = s.unsigned || was == nil || was.zoneSigner != z.zoneSigner
	s.prepared.signers.set(int(v.prepared.index), next)
}

// continues reports whether z makes the same signatures as an earlier signer, except for those that expire before any of its own.
func (z *zoneSigner) continues(was *zoneSigner) bool {
	renewed := was.days.From == was.days.To && z.days.From == z.days.To && was.days.To < z.days.To
	return z == was || slices.Equal(z.of.Signing(), was.of.Signing()) && (z.days == was.days || renewed)
}

// signLater starts signInBackground if the present source needs it. The caller holds rebuild, and has just stored that.
func (s *Server) signLater() {
	if s.source.Load().unsigned {
		s.signRequests.Add(1)
		s.signWanted.signal()
	}
}

// signInBackground prepares the signed answers that no change has waited for, until ctx ends. Meanwhile lookup answers for these names.
func (s *Server) signInBackground(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.signWanted:
			s.signAll(ctx)
		}
	}
}

// signAll goes through the table until it finds nothing to sign.
func (s *Server) signAll(ctx context.Context) {
	requests := s.signRequests.Load()
	for again := true; again; {
		again = false
		for group := 0; ctx.Err() == nil; group++ {
			now := s.source.Load()
			if group >= now.prepared.groups.length {
				break
			}
			if signed := now.signGroup(group); signed != nil {
				s.replaceNames(now, group, signed)
				again = true
			}
		}
	}
	s.signRequests.CompareAndSwap(requests, 0)
}

// replacement is a name with new signatures.
type replacement struct{ before, after packedName }

// signGroup signs the names of a group whose signatures are missing or outdated.
func (s *source) signGroup(group int) (signed []replacement) {
	for _, name := range s.prepared.groups.get(group).names() {
		if !name.has(flagSigned) || s.prepared.signers.get(int(name.zone())).accepts(name.signed()) {
			continue
		}
		text, _, _ := dns.UnpackDomainName(name.name(), 0) // wireName has made it
		n := rota.MustParseName(text)
		part, _ := s.prepareSigned(s.index.view(n), n, s.state.Service(n), signedInName)
		signed = append(signed, replacement{name, slices.Concat(name[:len(name)-len(name.signed())], packedName(part))})
	}
	return signed
}

// replaceNames stores the result of signGroup, except for names that were prepared again since: they have another version.
func (s *Server) replaceNames(from *source, group int, signed []replacement) {
	s.rebuild.Lock()
	defer s.rebuild.Unlock()
	next := *s.source.Load()
	if !sameList(next.prepared.zones, from.prepared.zones) {
		return // a new table counts its own versions
	}
	names := next.prepared.groups.get(group).names()
	for _, r := range signed {
		if i := slices.IndexFunc(names, func(n packedName) bool { return bytes.Equal(n, r.before) }); i >= 0 {
			names[i] = r.after
		}
	}
	if g, ok := groupOf(names); ok {
		next.prepared = next.prepared.clone()
		next.prepared.groups.set(group, g)
		next.prepared.replaced++
	} else {
		next.prepared = next.prepared.doubled() // for the next try
	}
	s.source.Store(&next)
}

// preparedSigner is what the prepared answers of a signed zone share. It never changes.
type preparedSigner struct {
	*signedZone
	since   uint64 // earlier versions of the table had other keys or days
	expires uint32 // signatures that expire earlier have been renewed
	serial  uint32
	soa     func() packedRecords // the signatures for negative answers; made at the first call, because many serials never need them
}

// accepts reports whether a name has the signatures that lookup would give.
func (z *preparedSigner) accepts(p signedPart) bool {
	return p.version() >= z.since && p.expires() >= z.expires
}

// signingType reports whether a zone gets records of this type by being signed.
func signingType(t uint16) bool {
	return t == dns.TypeRRSIG || t == dns.TypeNSEC || t == dns.TypeDNSKEY || t == dns.TypeCDS || t == dns.TypeCDNSKEY
}

// proof is an RRset of the authority section with its signatures. The zero value means that there is none.
type proof struct {
	owner   []byte // as in wireName
	records packedRecords
}

// writeSigned is write for a query with the DO bit in a signed zone (RFC 4035 §3.1).
func (t *preparedTable) writeSigned(b []byte, q *preparedQuery, m preparedMatch, p *picker) int {
	zone, z := t.zones[m.name.zone()], t.signers.get(int(m.name.zone()))
	q.compact = z.compact
	var asked, source proof // that the name of the question does not exist, and that the name that answers for it has no such records
	if !m.exact {
		if asked = t.covering(z, zone, b[headerSize:]); asked.owner == nil {
			return 0
		}
	}
	limit := min(q.limit, len(b))
	if m.rcode == dns.RcodeNameError {
		source = t.noWildcard(z, zone, m.name)
	} else {
		part := m.name.signed()
		if !z.accepts(part) {
			return 0
		}
		q.limit = limit - asked.size(b, q, zone)
		switch size, noData := t.writeData(b, q, part.answers(), p); {
		case size == 0 && q.asksForSOA(m.name):
			return t.writeSignedSOA(b, q, zone, z, m.name)
		case size == 0 && !noData && m.exact:
			return t.writeFollowed(b, q, part.answers(), zone, z, p)
		case !noData:
			return asked.insert(b, size, q, zone)
		}
		source = t.noData(z, zone, m.name, q)
	}
	q.limit = limit
	return t.writeDenial(b, q, zone, z, m.rcode, source, asked)
}

// writeSignedSOA is writeSOA with signatures.
func (t *preparedTable) writeSignedSOA(b []byte, q *preparedQuery, zone *preparedZone, z *preparedSigner, apex packedName) int {
	rrsigs := proof{apex.name(), z.soa()}
	q.limit -= rrsigs.size(b, q, zone)
	size := rrsigs.insert(b, t.writeSOA(b, q, zone), q, zone)
	if size > 0 {
		b[7], b[9] = b[7]+b[9], 0 // the numbers of answers and of authority records
		for at := q.end; at < size-q.optSize(); at = nextRecord(b, at) {
			binary.BigEndian.PutUint32(b[at+6:], zone.soaTTL)
		}
	}
	return size
}

// writeDenial is writeNegative with signatures and proofs. asked may be the zero value.
func (t *preparedTable) writeDenial(b []byte, q *preparedQuery, zone *preparedZone, z *preparedSigner, rcode int, source, asked proof) int {
	if source.owner == nil {
		return 0
	}
	if string(asked.owner) == string(source.owner) {
		asked = proof{}
	}
	proofs := [...]proof{{source.owner[len(source.owner)-zone.apex:], z.soa()}, source, asked}
	for i := range proofs {
		q.limit -= proofs[i].size(b, q, zone)
	}
	size := t.writeNegative(b, q, zone, rcode)
	for i := range proofs {
		size = proofs[i].insert(b, size, q, zone)
	}
	return size
}

// noData returns the proof that a name has no records of the type of the question, if that is prepared.
func (t *preparedTable) noData(z *preparedSigner, zone *preparedZone, n packedName, q *preparedQuery) proof {
	switch part := n.signed(); {
	case asksForAddress(q.qtype) && part.lists(q.family()):
		return proof{} // clients in other places get such addresses, so this one needs another NSEC record
	case part.nsec().count() == 0:
		return t.covering(z, zone, n.name())
	default:
		return proof{n.name(), part.nsec()}
	}
}

// nextRecord returns the offset of the record after the one at an offset, whose name is a compression pointer.
func nextRecord(b []byte, at int) int {
	return at + recordHeader + int(binary.BigEndian.Uint16(b[at+recordHeader-2:]))
}

// noWildcard is covering for the wildcard below a name. Usually the name's own NSEC record proves it, which saves a search.
func (t *preparedTable) noWildcard(z *preparedSigner, zone *preparedZone, above packedName) proof {
	if part := above.signed(); z.accepts(part) && part.deniesWildcard() {
		return proof{above.name(), part.nsec()}
	}
	wildcard := [2 + maxName]byte{1, '*'}
	copy(wildcard[2:], above.name())
	return t.covering(z, zone, wildcard[:])
}

// covering returns the NSEC record which proves that a name has no records, if that is prepared. The name is as in a message.
func (t *preparedTable) covering(z *preparedSigner, zone *preparedZone, name []byte) proof {
	if z.compact {
		return proof{}
	}
	var buf [2 * (2 + maxName)]byte
	page, i := z.chain.find(appendSortKey(buf[:0], name))
	size := copy(buf[:], z.chain[page].names[i].wire)
	found := t.find(hashName(buf[:], size), buf[:], size)
	if found == nil || found.zone() != zone.index || !z.accepts(found.signed()) { // the apex of a zone below is in the chain, too
		return proof{}
	}
	return proof{found.name(), found.signed().nsec()}
}

// compressed returns the first labels of the owner, and the offset of the others in the question.
func (p *proof) compressed(b []byte, q *preparedQuery, z *preparedZone) (labels []byte, rest int) {
	if len(p.owner) == q.name && equalName(p.owner[:cap(p.owner)], b[headerSize:], q.name) {
		return nil, headerSize
	}
	return p.owner[:len(p.owner)-z.apex], headerSize + q.name - z.apex
}

// size returns how many octets insert adds.
func (p *proof) size(b []byte, q *preparedQuery, z *preparedZone) int {
	if p.owner == nil {
		return 0
	}
	labels, _ := p.compressed(b, q, z)
	return len(labels) + len(p.records.octets())
}

// insert adds the records to an answer of this size, if it is not 0, and returns the new size. The OPT record must be its only additional one.
func (p *proof) insert(b []byte, size int, q *preparedQuery, z *preparedZone) int {
	if p.owner == nil || size == 0 {
		return size
	}
	labels, pointer := p.compressed(b, q, z)
	start, records := size-q.optSize(), p.records.octets()
	end := start + len(labels) + len(records)
	size = end + copy(b[end:], b[start:size])
	at := start + copy(b[start:], labels)
	for copy(b[at:], records); at < end; at = nextRecord(b, at) {
		binary.BigEndian.PutUint16(b[at:], 0xc000|uint16(pointer))
		if len(labels) > 0 {
			pointer = start
		}
	}
	b[9] += byte(p.records.count()) // the number of authority records
	return size
}
