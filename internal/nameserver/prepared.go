package nameserver

import (
	"bytes"
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"sort"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// A prepared answer is written into the buffer of its query, without parsing names or packing records. lookup answers all other queries, and both give the same
// answers.

// preparedName has the answers for one name.
type preparedName struct {
	name []byte // as in wireName
	zone uint32 // index in preparedTable.zones

	service bool // sets has the answers for A and AAAA
	apex    bool // of its zone
	others  bool // there are no records of types without an answer here
	below   belowName

	ttl      uint32 // of the addresses
	sets     [2]preparedSet
	variants packedVariants   // instead of sets; nil: none
	fixed    []preparedAnswer // for types whose records do not depend on other services
	signed   signedPart       // nil: the zone is not signed
}

// belowName says what lookup answers for a name below, if neither this name nor one between them exists.
type belowName uint8

const (
	belowUnknown  belowName = iota // ask lookup
	belowNothing                   // no such name
	belowWildcard                  // the records of the wildcard
)

// preparedSet has the addresses of a service for A or AAAA.
type preparedSet struct {
	addresses []candidate   // in the order of the configuration
	count     int           // records in an answer
	fills     bool          // count depends on the size of the name
	weighted  bool          // the weights decide
	subsets   packedSubsets // nil: the answer has no signatures
}

// By family.
var (
	addressTypes = [2]rota.Type{rota.TypeA, rota.TypeAAAA}
	addressSizes = [2]int{4, 16}
	recordSizes  = [2]int{rota.AddressSize(rota.TypeA), rota.AddressSize(rota.TypeAAAA)}
)

// preparedAnswer has the records for one type, as they follow the question. Without records, lookup has to answer.
type preparedAnswer struct {
	qtype              uint16
	answer, additional uint16 // numbers of records
	records            []byte
}

// preparedZone has the SOA record of negative answers.
type preparedZone struct {
	index    uint32        // in preparedTable.zones and serials
	apex     int           // octets of its name
	soa      string        // without its serial and pointers
	pointers []namePointer // in soa
	soaTTL   uint32        // as an answer
	counts   *zoneCounts
}

// namePointer is a compression pointer to the name of the zone or a part of it. That name ends the question, so its offset depends on the query.
type namePointer struct {
	at int // offset in preparedZone.soa
	to int // offset in the name of the zone
}

// packedName is a preparedName in little memory, because there may be very many. It never changes. Its parts, with numbers in little-endian order:
//
//   - size of the name, flags, zone (4 octets), the name
//   - for a service: TTL (4 octets), a packedSet for A, and one for AAAA
//   - or, for a service that needs more: TTL and packedVariants
//   - if there are fixed answers: their number (2 octets), and for each its type, numbers of answers and of additional records, size of the records (2 octets each),
//     and the records
//   - in a signed zone: a signedPart
//
// At least wordSize octets follow, which belong to others.
type packedName []byte

const (
	packedNameStart = 6 // offset of the name

	flagsBelow   = 0b11 // has the belowName
	flagService  = 1 << 2
	flagApex     = 1 << 3
	flagOthers   = 1 << 4
	flagFixed    = 1 << 5
	flagVariants = 1 << 6
	flagSigned   = 1 << 7
)

// packedSet is a preparedSet: the number of records in an answer, and unless it is 0: flags, the number of addresses (2 octets), the addresses, and their weights
// (8 octets each) if they are needed. With flagSubsets, packedSubsets follow.
type packedSet []byte

const (
	packedSetStart = 4 // offset of the addresses

	flagFills    = 1 << 0
	flagWeighted = 1 << 1
	flagSubsets  = 1 << 2

	maxPackedSet = math.MaxUint16 // addresses
)

// maxFixed limits the fixed answers of a name, so that preparedGroup has room for it. Real names have a few.
const maxFixed = 1000

func (n *preparedName) pack() packedName {
	b := append(make([]byte, 0, 128), byte(len(n.name)), byte(n.below)|flag(n.service, flagService)|flag(n.apex, flagApex)|flag(n.others, flagOthers)|flag(n.fixed != nil, flagFixed))
	b = binary.LittleEndian.AppendUint32(b, n.zone)
	b = append(b, n.name...)
	if n.service {
		b = binary.LittleEndian.AppendUint32(b, n.ttl)
		for i := range n.sets {
			b = n.sets[i].appendTo(b)
		}
	}
	if n.variants != nil {
		b[1] |= flagVariants
		b = append(binary.LittleEndian.AppendUint32(b, n.ttl), n.variants...)
	}
	if n.fixed != nil {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(n.fixed)))
	}
	for _, a := range n.fixed {
		for _, x := range []uint16{a.qtype, a.answer, a.additional, uint16(len(a.records))} {
			b = binary.LittleEndian.AppendUint16(b, x)
		}
		b = append(b, a.records...)
	}
	b[1] |= flag(n.signed != nil, flagSigned)
	return slices.Grow(append(b, n.signed...), wordSize) // for hash
}

func (s *preparedSet) appendTo(b []byte) []byte {
	if s.count == 0 {
		return append(b, 0)
	}
	b = append(b, byte(s.count), flag(s.fills, flagFills)|flag(s.weighted, flagWeighted)|flag(s.subsets != nil, flagSubsets))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(s.addresses)))
	for _, a := range s.addresses {
		b = append(b, a.addr.AsSlice()...)
	}
	if s.weighted {
		for _, a := range s.addresses {
			b = binary.LittleEndian.AppendUint64(b, a.weight)
		}
	}
	return append(b, s.subsets...)
}

func flag(set bool, f byte) byte {
	if set {
		return f
	}
	return 0
}

func (n packedName) size() int          { return int(n[0]) }
func (n packedName) has(flag byte) bool { return n[1]&flag != 0 }
func (n packedName) below() belowName   { return belowName(n[1] & flagsBelow) }
func (n packedName) zone() uint32       { return binary.LittleEndian.Uint32(n[2:]) }
func (n packedName) name() []byte       { return n[packedNameStart:][:n.size()] }

func (n packedName) isWildcard() bool { return n[packedNameStart] == 1 && n[packedNameStart+1] == '*' }

// hash returns the hash of the name.
func (n packedName) hash() uint64 { return hashName(n[packedNameStart:cap(n)], n.size()) }

// sameName reports whether both have the same name.
func (n packedName) sameName(o packedName) bool { return bytes.Equal(n.name(), o.name()) }

// is reports whether this is the name with this size at the beginning of p, in any letter case.
func (n packedName) is(p []byte, size int) bool {
	return n.size() == size && equalName(n[packedNameStart:], p, size)
}

// ttl returns the TTL of the addresses of a service.
func (n packedName) ttl() uint32 { return binary.LittleEndian.Uint32(n[packedNameStart+n.size():]) }

// set returns the addresses of a service for A (0) or AAAA (1).
func (n packedName) set(family int) packedSet {
	s := packedSet(n[packedNameStart+n.size()+4:])
	if family > 0 {
		s = s[s.size(0):]
	}
	return s
}

func (n packedName) variants() packedVariants { return packedVariants(n[packedNameStart+n.size()+4:]) }

// afterService returns what follows the answers of a service, or the name if there are none.
func (n packedName) afterService() []byte {
	switch {
	case n.has(flagService):
		s := n.set(1)
		return s[s.size(1):]
	case n.has(flagVariants):
		v := n.variants()
		return v[v.size():]
	}
	return n[packedNameStart+n.size():]
}

// signed returns the last part of a name with flagSigned.
func (n packedName) signed() signedPart {
	if !n.has(flagFixed) {
		return n.afterService()
	}
	size := 2
	for a := range n.fixed {
		size += 8 + len(a.records)
	}
	return n.afterService()[size:]
}

// fixed returns the fixed answers.
func (n packedName) fixed(yield func(preparedAnswer) bool) {
	if !n.has(flagFixed) {
		return
	}
	rest := n.afterService()
	number := binary.LittleEndian.Uint16(rest)
	rest = rest[2:]
	for range number {
		u16 := binary.LittleEndian.Uint16
		a, size := preparedAnswer{qtype: u16(rest), answer: u16(rest[2:]), additional: u16(rest[4:])}, int(u16(rest[6:]))
		a.records, rest = rest[8:][:size], rest[8+size:]
		if !yield(a) {
			return
		}
	}
}

func (s packedSet) count() int         { return int(s[0]) }
func (s packedSet) has(flag byte) bool { return s[1]&flag != 0 }

// all returns how many addresses there are. count must not be 0.
func (s packedSet) all() int { return int(binary.LittleEndian.Uint16(s[2:])) }

// candidates returns the addresses with their weights, if it has them. They are appended to some.
func (s packedSet) candidates(family int, some []candidate) []candidate {
	all, size := s.all(), addressSizes[family]
	for i := range all {
		address, _ := netip.AddrFromSlice(s[packedSetStart+i*size:][:size])
		c := candidate{addr: address}
		if s.has(flagWeighted) {
			c.weight = binary.LittleEndian.Uint64(s[packedSetStart+all*size+8*i:])
		}
		some = append(some, c)
	}
	return some
}

// size returns the octets of the set.
func (s packedSet) size(family int) int {
	switch {
	case s.count() == 0:
		return 1
	case s.has(flagSubsets):
		return s.subsetsStart(family) + s.subsets(family).size()
	}
	return s.subsetsStart(family)
}

func (s packedSet) subsets(family int) packedSubsets {
	return packedSubsets(s[s.subsetsStart(family):])
}

func (s packedSet) subsetsStart(family int) int {
	size := addressSizes[family]
	if s.has(flagWeighted) {
		size += 8
	}
	return packedSetStart + s.all()*size
}

// signedPart is the end of a packedName in a signed zone. Its parts, with numbers in little-endian order:
//
//   - the version of the table for which it was made (8 octets)
//   - the earliest expiration of its signatures (4 octets); 0: they are missing, and nothing follows
//   - a bit for each address family that its NSEC record lists, and flagDeniesWildcard
//   - a size (4 octets), and another packedName with the answers to queries with the DO bit
//   - packedRecords with the NSEC record and its signatures, or with nothing
type signedPart []byte

const (
	signedPartStart    = 17     // offset of the answers
	flagDeniesWildcard = 1 << 2 // as in nsecChain
)

func newSignedPart(version uint64, expires uint32) signedPart {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(nil, version), expires)
}

func (p signedPart) version() uint64       { return binary.LittleEndian.Uint64(p) }
func (p signedPart) expires() uint32       { return binary.LittleEndian.Uint32(p[8:]) }
func (p signedPart) lists(family int) bool { return p[12]>>family&1 != 0 }
func (p signedPart) deniesWildcard() bool  { return p[12]&flagDeniesWildcard != 0 }
func (p signedPart) answers() packedName   { return packedName(p[signedPartStart:]) }

func (p signedPart) nsec() packedRecords {
	return packedRecords(p[signedPartStart+binary.LittleEndian.Uint32(p[13:]):])
}

// packedRecords are records of one name: their number, their size (2 octets), and the records as in a message, with the name of the question.
type packedRecords []byte

const recordsStart = 3

var noRecords = make(packedRecords, recordsStart)

func appendRecords(b []byte, rrs []dns.RR) []byte {
	start := len(b)
	b = append(b, byte(len(rrs)), 0, 0)
	for _, rr := range rrs {
		b = appendRecord(b, rr.Header().Rrtype, rr.Header().Ttl, recordData(rr))
	}
	binary.LittleEndian.PutUint16(b[start+1:], uint16(len(b)-start-recordsStart))
	return b
}

func (r packedRecords) count() int     { return int(r[0]) }
func (r packedRecords) size() int      { return recordsStart + int(binary.LittleEndian.Uint16(r[1:])) }
func (r packedRecords) octets() []byte { return r[recordsStart:r.size()] }

// packedSubsets has the signatures for a packedSet: the number of subsets (2 octets), and for each its offset (8 octets) and packedRecords. All have the same size.
type packedSubsets []byte

func (s packedSubsets) count() int             { return int(binary.LittleEndian.Uint16(s)) }
func (s packedSubsets) entry(i int) int        { return 2 + i*(8+packedRecords(s[2+8:]).size()) }
func (s packedSubsets) at(i int) packedRecords { return packedRecords(s[s.entry(i)+8:]) }
func (s packedSubsets) size() int              { return s.entry(s.count()) }

// signatures returns those of the subset that a picker.offset selects.
func (s packedSubsets) signatures(offset uint64) packedRecords {
	i := sort.Search(s.count()-1, func(i int) bool { return binary.LittleEndian.Uint64(s[s.entry(i+1):]) > offset })
	return s.at(i)
}
