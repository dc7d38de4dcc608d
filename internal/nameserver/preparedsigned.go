package nameserver

import (
	"encoding/binary"

	"github.com/miekg/dns"
)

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
