package nameserver

import (
	"encoding/binary"

	"github.com/miekg/dns"
)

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
