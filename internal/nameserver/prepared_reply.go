package nameserver

import (
	"encoding/binary"
	"net/netip"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/util/dnsclient"
)

// Offsets from the end of a SOA record, and sizes.
const (
	serialFromEnd = 20
	optSize       = 11
	questionSize  = 4 // without the name
)

// preparedQuery is what has to be read of a query to give a prepared answer.
type preparedQuery struct {
	hash  uint64 // of the name; after an answer from a wildcard: of the wildcard
	name  int    // octets of the name
	end   int    // of the question; 0: lookup has to answer
	limit int    // octets of the answer
	qtype uint16
	edns  bool
	do    bool
	co    bool // as in question
	own   bool // a rota node checks the answer

	sentCookie, sentSubnet sentOption

	from    netip.Addr
	cookie  [cookieSize]byte // of the answer, if the query has one
	subnet  subnet           // of the answer
	compact bool             // the answer is from a compact zone
	counted traffic.Key      // the endpoint for which the answer counts; 0: none
}

// family returns 0 if the question is for A, and 1 for AAAA.
func (q *preparedQuery) family() int {
	if q.qtype == dns.TypeAAAA {
		return 1
	}
	return 0
}

// asksForSOA reports whether the question for a name gets the SOA record of its zone.
func (q *preparedQuery) asksForSOA(n packedName) bool {
	return q.qtype == dns.TypeSOA && n.has(flagApex) && n.has(flagOthers)
}

// readPrepared reads the query in the first n octets of p. p must have wordSize more.
func readPrepared(p []byte, n int, udp bool) (q preparedQuery) {
	// A query with one question of opcode QUERY, no other records than OPT, and no flag but RD in the first octet of flags.
	if n < headerSize+1+questionSize || p[2]&^bitRD != 0 || binary.BigEndian.Uint64(p[4:])&^1 != 1<<48 {
		return q
	}
	end := headerSize
	for c := int(p[end]); c != 0; c = int(p[end]) {
		if end += 1 + c; c >= 64 || end+1+questionSize > n {
			return q
		}
	}
	end++
	q.name = end - headerSize
	if q.name > maxName || binary.BigEndian.Uint16(p[end+2:]) != dns.ClassINET {
		return q
	}
	q.qtype = binary.BigEndian.Uint16(p[end:])
	end += questionSize
	q.limit = maxSize
	if udp {
		q.limit = plainSize
	}
	after := end
	if p[11] == 1 {
		// An OPT record of version 0 (RFC 6891 §6.1.2).
		if after+optSize > n || p[after] != 0 || binary.BigEndian.Uint16(p[after+1:]) != dns.TypeOPT || p[after+6] != 0 {
			return q
		}
		q.edns, q.do, q.co = true, p[after+7]&bitDO != 0, p[after+7]&bitCO != 0
		offered := int(binary.BigEndian.Uint16(p[after+3:]))
		q.own = offered == dnsclient.WitnessSize
		if udp {
			q.limit = max(plainSize, min(offered, ednsSize))
		}
		size := int(binary.BigEndian.Uint16(p[after+9:]))
		after += optSize
		if after+size > n {
			return q
		}
		if size > 0 {
			var ok bool
			if q.sentCookie, q.sentSubnet, ok = readOptions(p[:after+size], after); !ok {
				return q
			}
		}
		after += size
	}
	if after != n {
		return q
	}
	q.end, q.hash = end, hashName(p[headerSize:], q.name)
	return q
}

// find returns the name of a question, or nil if it does not exist or lookup has to answer.
func (s *source) find(b []byte, q *preparedQuery) packedName {
	if q.end == 0 {
		return nil
	}
	return s.prepared.find(q.hash, b[headerSize:], q.name)
}

// write replaces the query in b by its answer, and returns its size. 0 means that lookup has to answer; then b is unchanged.
func (t *preparedTable) write(b []byte, q *preparedQuery, found packedName, p *picker) (size, rcode int, zone *preparedZone) {
	if q.sentSubnet.end > 0 && t.clients.ecs && !q.subnet.read(q.sentSubnet.in(b)) {
		return 0, 0, nil
	}
	m := preparedMatch{name: found, exact: true}
	if found == nil {
		if m = t.matchMissing(b, q); m.name == nil {
			return 0, 0, nil
		}
	}
	zone = t.zones[m.name.zone()]
	switch {
	case !m.name.has(flagSigned):
	case signingType(q.qtype):
		return 0, 0, nil
	case q.do:
		return t.writeSigned(b, q, m, p), m.rcode, zone
	}
	if m.rcode == dns.RcodeSuccess {
		size, noData := t.writeData(b, q, m.name, p)
		switch {
		case size > 0 || noData:
		case q.asksForSOA(m.name):
			size = t.writeSOA(b, q, zone)
		default:
			size = t.writeFollowed(b, q, m.name, zone, nil, p)
		}
		if !noData {
			return size, m.rcode, zone
		}
	}
	return t.writeNegative(b, q, zone, m.rcode), m.rcode, zone
}

// preparedMatch has the name that answers a question: its own, a wildcard, or with NXDOMAIN the closest one above it. Without one, lookup has to answer.
type preparedMatch struct {
	name  packedName
	exact bool
	rcode int
}

// matchMissing returns the match for a name that does not exist.
func (t *preparedTable) matchMissing(b []byte, q *preparedQuery) preparedMatch {
	switch above := t.closest(b, q); {
	case above == nil:
	case above.below() == belowNothing && ordinaryType(q.qtype):
		return preparedMatch{name: above, rcode: dns.RcodeNameError}
	case above.below() == belowWildcard:
		return preparedMatch{name: t.wildcard(above, q)}
	}
	return preparedMatch{}
}

// writeData is write for the records of a name. noData says that it has none of this type; then nothing is written.
func (t *preparedTable) writeData(b []byte, q *preparedQuery, found packedName, p *picker) (size int, noData bool) {
	if found.has(flagService) && asksForAddress(q.qtype) {
		if set := found.set(q.family()); set.count() > 0 {
			return set.write(b, q, found, p), false
		}
	}
	if found.has(flagVariants) && ordinaryType(q.qtype) {
		if size, ok := t.writeVariant(b, q, found, p); ok {
			return size, false
		}
	}
	for a := range found.fixed {
		if a.qtype == q.qtype {
			if q.name != found.size() && !found.isWildcard() {
				return 0, false // the compression pointers are for a question with this name
			}
			return a.write(b, q), false
		}
	}
	ofZone := found.has(flagApex) && (q.qtype == dns.TypeSOA || q.qtype == dns.TypeDS)
	return 0, found.has(flagOthers) && ordinaryType(q.qtype) && !ofZone
}

// ordinaryType reports whether a query with this type asks for the records of this type. The others are OPT, and those from 128 to 255 (RFC 6895 §3.1).
func ordinaryType(t uint16) bool { return t != 0 && t != dns.TypeOPT && (t < 128 || t > 255) }

// closest returns the longest existing name above the one of the question, or nil.
func (t *preparedTable) closest(b []byte, q *preparedQuery) packedName {
	for off := headerSize; b[off] != 0; { // the root itself has no name above it
		off += 1 + int(b[off])
		size := headerSize + q.name - off
		if found := t.find(hashName(b[off:], size), b[off:], size); found != nil {
			return found
		}
	}
	return nil
}

// wildcard returns the wildcard below a name, and puts its hash into q.
func (t *preparedTable) wildcard(n packedName, q *preparedQuery) packedName {
	var buf [2 + 256 + wordSize]byte
	buf[0], buf[1] = 1, '*'
	size := 2 + copy(buf[2:], n.name())
	q.hash = hashName(buf[:], size)
	return t.find(q.hash, buf[:], size)
}

// kind returns the kind of the prepared answer to q.
func (q *preparedQuery) kind(reply []byte) answerKind {
	first := uint16(0)
	if reply[7] > 0 { // the number of answers, which is below 256
		first = binary.BigEndian.Uint16(reply[q.end+2:]) // after a pointer to the name of the question
	}
	return kindOf(int(reply[3]&0xf), q.hash, first)
}

// write writes the addresses of a service, each first as often as pick says.
func (s packedSet) write(b []byte, q *preparedQuery, of packedName, p *picker) int {
	family := q.family()
	size, count := recordSizes[family], s.count()
	end := q.end + count*size
	room := q.optSize()
	var signed packedSubsets
	if s.has(flagSubsets) {
		signed = s.subsets(family)
		room += len(signed.at(0).octets())
	}
	if end+room > min(q.limit, len(b)) || s.has(flagFills) && q.name != of.size() {
		return 0
	}
	record, addresses := newAddressRecord(family, of.ttl()), s[packedSetStart:]
	if s.has(flagWeighted) {
		p.candidates = s.candidates(family, p.candidates[:0])
		for i, which := range p.byWeight(p.candidates, count) {
			record.write(b[q.end+i*size:], addresses, which)
		}
	} else {
		all := s.all()
		which := p.start(all)
		for off := q.end; off < end; off += size {
			record.write(b[off:], addresses, which)
			if which++; which == all {
				which = 0
			}
		}
	}
	q.noteEndpoint(q.qtype, b[q.end+recordHeader:q.end+size])
	if signed != nil {
		rrsigs := signed.signatures(p.offset)
		end += copy(b[end:], rrsigs.octets())
		count += rrsigs.count()
	}
	return writeRest(b, q, end, dns.RcodeSuccess, uint64(count)<<32)
}

// addressRecord has the octets of an A or AAAA record before its address. It writes most of them at once, because each answer has several records.
type addressRecord struct {
	first uint64 // the name of the question, type, class, half of the TTL
	next  uint32 // the other half, and the size of the address
}

func newAddressRecord(family int, ttl uint32) addressRecord {
	return addressRecord{
		first: (0xc000|headerSize)<<48 | uint64(addressTypes[family])<<32 | dns.ClassINET<<16 | uint64(ttl>>16),
		next:  ttl<<16 | uint32(addressSizes[family]),
	}
}

// write writes the record with one of the addresses.
func (r addressRecord) write(b, addresses []byte, which int) {
	if r.next&0xffff == 4 {
		to := (*[16]byte)(b)
		binary.BigEndian.PutUint64(to[:], r.first)
		binary.BigEndian.PutUint64(to[8:], uint64(r.next)<<32|uint64(binary.BigEndian.Uint32(addresses[4*which:])))
		return
	}
	to := (*[28]byte)(b)
	binary.BigEndian.PutUint64(to[:], r.first)
	binary.BigEndian.PutUint32(to[8:], r.next)
	*(*[16]byte)(to[12:]) = [16]byte(addresses[16*which:])
}

func (a *preparedAnswer) write(b []byte, q *preparedQuery) int {
	if a.answer == 0 || q.end+len(a.records)+q.optSize() > min(q.limit, len(b)) {
		return 0
	}
	end := q.end + copy(b[q.end:], a.records)
	return writeRest(b, q, end, dns.RcodeSuccess, uint64(a.answer)<<32|uint64(a.additional))
}

// writeNegative writes an answer that there is no such name or no such record (RFC 2308 §2).
func (t *preparedTable) writeNegative(b []byte, q *preparedQuery, z *preparedZone, rcode int) int {
	if q.end+len(z.soa)+q.optSize() > min(q.limit, len(b)) {
		return 0
	}
	end := q.end + copy(b[q.end:], z.soa)
	for _, p := range z.pointers {
		binary.BigEndian.PutUint16(b[q.end+p.at:], 0xc000|uint16(headerSize+q.name-z.apex+p.to))
	}
	binary.BigEndian.PutUint32(b[end-serialFromEnd:], t.serials.get(int(z.index)))
	return writeRest(b, q, end, rcode, 1<<16)
}

// writeSOA writes the SOA record as the answer.
func (t *preparedTable) writeSOA(b []byte, q *preparedQuery, z *preparedZone) int {
	size := t.writeNegative(b, q, z, dns.RcodeSuccess)
	if size > 0 {
		b[7], b[9] = 1, 0 // the numbers of answers and of authority records
		binary.BigEndian.PutUint32(b[q.end+6:], z.soaTTL)
	}
	return size
}

// optSize returns the size of the OPT record of the answer.
func (q *preparedQuery) optSize() int {
	if !q.edns {
		return 0
	}
	size := optSize
	if q.sentCookie.end > 0 {
		size += optionHeader + cookieSize
	}
	if q.subnet.size > 0 {
		size += optionHeader + int(q.subnet.size)
	}
	return size
}

// writeOption writes an option at the beginning of b, and returns its size.
func writeOption(b []byte, code uint16, data []byte) int {
	binary.BigEndian.PutUint32(b, uint32(code)<<16|uint32(len(data)))
	return optionHeader + copy(b[optionHeader:], data)
}

// writeRest writes the OPT record and the header. counts has the numbers of records, as in the header.
func writeRest(b []byte, q *preparedQuery, end, rcode int, counts uint64) int {
	if q.edns {
		const opt = "\x00\x00\x29\x04\xd0\x00\x00\x00\x00\x00\x00" // UDP size ednsSize
		copy(b[end:], opt)
		if q.do {
			b[end+7] = bitDO | flag(q.co && q.compact, bitCO)
		}
		end += optSize
		options := end
		if q.sentCookie.end > 0 {
			end += writeOption(b[end:], optionCookie, q.cookie[:])
		}
		if q.subnet.size > 0 {
			end += writeOption(b[end:], optionSubnet, q.subnet.octets())
		}
		b[options-1] = byte(end - options)
		counts++
	}
	b[2], b[3] = bitQR|bitAA|b[2]&bitRD, byte(rcode)
	binary.BigEndian.PutUint64(b[4:], 1<<48|counts)
	return end
}

// The usual www is a static CNAME to a service. Its answer is put together from those of both names at each query, so a failover prepares no alias again.

// writeFollowed is write for a name with a CNAME record to a service that is not steered. alias has the answers of the name, and z is nil unless they are signed.
func (t *preparedTable) writeFollowed(b []byte, q *preparedQuery, alias packedName, zone *preparedZone, z *preparedSigner, p *picker) int {
	var cname preparedAnswer
	for a := range alias.fixed {
		if a.qtype == dns.TypeCNAME {
			cname = a
		}
	}
	if cname.answer == 0 || !ordinaryType(q.qtype) || q.qtype == dns.TypeCNAME || q.qtype == dns.TypeDS || signingType(q.qtype) {
		return 0
	}
	var buf [maxName + wordSize]byte
	length, owner := targetOf(buf[:maxName], cname.records, b, q)
	hash := hashName(buf[:], length)
	target := t.find(hash, buf[:], length)
	// Sets without flagFills leave room for the longest name, which has to be enough for the CNAME record, too.
	if target == nil || q.qtype == dns.TypeSOA || q.name+recordHeader+length > maxName {
		return 0
	}
	sameZone, answers := target.zone() == zone.index, target
	if q.do && (z != nil || target.has(flagSigned)) {
		if z == nil || !sameZone || !target.has(flagSigned) || !z.accepts(target.signed()) {
			return 0
		}
		answers = target.signed().answers()
	}
	if !answers.has(flagService) && (!answers.has(flagVariants) || answers.variants().has(flagPlaced|flagSticky)) {
		return 0
	}
	after := *q
	after.end += len(cname.records)
	ofTarget := after
	ofTarget.hash = hash
	ofTarget.name = 0 // this leaves out the answers that fit only a question with the name of the target
	size, noData := t.writeData(b, &ofTarget, answers, p)
	q.counted = ofTarget.counted
	for at := after.end; at < size-q.optSize(); at = nextRecord(b, at) {
		binary.BigEndian.PutUint16(b[at:], owner)
	}
	switch {
	case !noData || !sameZone:
	case z == nil:
		size = t.writeNegative(b, &after, zone, dns.RcodeSuccess)
	default:
		size = t.writeDenial(b, &after, zone, z, dns.RcodeSuccess, t.noData(z, zone, target, q), proof{})
	}
	if size > 0 {
		copy(b[q.end:], cname.records)
		b[7] += byte(cname.answer) // the number of answers
	}
	return size
}

// targetOf copies the target of a CNAME record into name, and returns its length, and a compression pointer to it. The record is packed to follow the question in b.
func targetOf(name, record, b []byte, q *preparedQuery) (length int, pointer uint16) {
	data := record[recordHeader:]
	for data[length] != 0 && data[length] < 0xc0 {
		length += 1 + int(data[length])
	}
	pointer = 0xc000 | uint16(q.end+recordHeader)
	if data[length] == 0 {
		return copy(name, data[:length+1]), pointer
	}
	rest := binary.BigEndian.Uint16(data[length:])
	if length == 0 {
		pointer = rest
	}
	return copy(name, data[:length]) + copy(name[length:], b[rest&^0xc000:headerSize+q.name]), pointer
}
