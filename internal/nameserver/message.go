package nameserver

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/bits"
	"math/rand/v2"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

const (
	headerSize = 12
	plainSize  = 512 // octets of a UDP answer to a client without EDNS (RFC 1035 §4.2.1)
	ednsSize   = rota.AnswerSize
	maxSize    = 65535
	maxName    = 255 // octets of a name (RFC 1035 §2.3.4)
)

// Bits of the third and fourth octet of a message.
const (
	bitQR     = 0x80
	bitAA     = 0x04
	bitTC     = 0x02
	bitRD     = 0x01
	opcodeBit = 3
)

// Bits of the first octet of flags in an OPT record.
const (
	bitDO = 0x80
	bitCO = 0x40
)

// query is a parsed query.
type query struct {
	header header
	asked  string
	qtype  uint16
	qclass uint16
	edns   *edns // nil: no EDNS
}

type header struct {
	id     uint16
	opcode int
	rd     bool
	counts [4]uint16
}

type edns struct {
	size    int // of UDP answers that the client accepts
	version uint8
	do, co  bool   // as in question
	cookie  []byte // as sent; nil: none
	subnet  []byte // the same
}

// errDrop means that a packet gets no answer, errForm that it gets FORMERR.
var (
	errDrop = errors.New("not a query")
	errForm = errors.New("malformed")
)

// readHeader parses the header. Answers and incomplete headers are dropped, because replies to them could cause
// endless loops.
func readHeader(p []byte) (header, error) {
	if len(p) < headerSize || p[2]&bitQR != 0 {
		return header{}, errDrop
	}
	h := header{id: binary.BigEndian.Uint16(p), opcode: int(p[2]>>opcodeBit) & 0xf, rd: p[2]&bitRD != 0}
	for i := range h.counts {
		h.counts[i] = binary.BigEndian.Uint16(p[4+2*i:])
	}
	return h, nil
}

// readQuery parses the rest of a packet with opcode QUERY or UPDATE. It accepts only one question without a compressed name, in a query no
// answers and an authority section only for IXFR (RFC 1995 §3), at most one OPT record (RFC 6891 §6.1.1),
// and no data after the last record. After errForm, the fields parsed so far are
// valid.
func readQuery(p []byte, h header) (query, error) {
	q := query{header: h}
	if h.counts[0] != 1 {
		return q, errForm
	}
	off, ok := skipName(p, headerSize, false)
	if !ok || off+4 > len(p) {
		return q, errForm
	}
	asked, _, err := dns.UnpackDomainName(p[:off], headerSize)
	if err != nil {
		return q, errForm
	}
	q.asked = asked
	q.qtype, q.qclass = binary.BigEndian.Uint16(p[off:]), binary.BigEndian.Uint16(p[off+2:])
	off += 4
	if h.opcode == dns.OpcodeQuery && (h.counts[1] != 0 || h.counts[2] != 0 && q.qtype != dns.TypeIXFR) {
		return q, errForm
	}
	for range int(h.counts[1]) + int(h.counts[2]) {
		if off, _, ok = skipRecord(p, off); !ok {
			return q, errForm
		}
	}
	for range h.counts[3] {
		start := off
		var r rawRecord
		if off, r, ok = skipRecord(p, off); !ok {
			return q, errForm
		}
		if r.rtype == dns.TypeOPT {
			if _, _, ok := readOptions(r.data, 0); !ok || q.edns != nil || p[start] != 0 {
				return q, errForm
			}
			q.edns = r.edns()
		}
	}
	if off != len(p) {
		return q, errForm
	}
	return q, nil
}

// findEDNS returns the OPT record of a packet that readQuery does not read: one with another opcode, or without exactly one question. Its answer has an OPT record,
// too (RFC 6891 §6.1.1).
func findEDNS(p []byte, h header) *edns {
	off, ok := headerSize, true
	for range h.counts[0] {
		if off, ok = skipName(p, off, true); !ok || off+4 > len(p) {
			return nil
		}
		off += 4
	}
	for range int(h.counts[1]) + int(h.counts[2]) + int(h.counts[3]) {
		var r rawRecord
		if off, r, ok = skipRecord(p, off); !ok {
			return nil
		}
		if r.rtype == dns.TypeOPT {
			return r.edns()
		}
	}
	return nil
}

// edns returns what an OPT record says.
func (r rawRecord) edns() *edns {
	e := &edns{size: int(r.class), version: uint8(r.ttl >> 16), do: r.ttl>>8&bitDO != 0, co: r.ttl>>8&bitCO != 0}
	if cookie, subnet, ok := readOptions(r.data, 0); ok {
		e.cookie, e.subnet = cookie.in(r.data), subnet.in(r.data)
	}
	return e
}

const optionHeader = 4 // code and size

// sentOption says where the data of an option is. The zero value means that the query has none.
type sentOption struct{ begin, end uint16 }

// in returns the data, or nil.
func (o sentOption) in(d []byte) []byte {
	if o.end == 0 {
		return nil
	}
	return d[o.begin:o.end]
}

// readOptions checks that the options of an OPT record reach from off exactly to the end of d, and finds the first cookie and the first client subnet. A
// cookie with a wrong length is an error (RFC 7873 §5.2.2).
func readOptions(d []byte, off int) (cookie, subnet sentOption, ok bool) {
	for off+optionHeader <= len(d) {
		code, size := binary.BigEndian.Uint16(d[off:]), int(binary.BigEndian.Uint16(d[off+2:]))
		off += optionHeader + size
		switch option := (sentOption{uint16(off - size), uint16(off)}); {
		case code == optionCookie && cookie.end == 0:
			if cookie = option; size != clientCookieSize && (size < 16 || size > 40) {
				return cookie, subnet, false
			}
		case code == optionSubnet && subnet.end == 0:
			subnet = option
		}
	}
	return cookie, subnet, off == len(d)
}

// cookieMaker returns the cookie for the answer to a query with this one. nil: answers have no cookies.
type cookieMaker func(sent []byte) [cookieSize]byte

// answer returns the OPT record of an answer.
func (e *edns) answer(cookie cookieMaker) *dns.OPT {
	opt := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}}
	opt.SetUDPSize(ednsSize)
	opt.SetDo(e.do)
	if e.cookie != nil && cookie != nil {
		c := cookie(e.cookie)
		opt.Option = []dns.EDNS0{&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: hex.EncodeToString(c[:])}}
	}
	return opt
}

// rawRecord is a record with unparsed data.
type rawRecord struct {
	rtype, class uint16
	ttl          uint32
	data         []byte
}

func skipRecord(p []byte, off int) (next int, r rawRecord, ok bool) {
	off, ok = skipName(p, off, true)
	if !ok || off+10 > len(p) {
		return off, r, false
	}
	r.rtype, r.class = binary.BigEndian.Uint16(p[off:]), binary.BigEndian.Uint16(p[off+2:])
	r.ttl = binary.BigEndian.Uint32(p[off+4:])
	size := int(binary.BigEndian.Uint16(p[off+8:]))
	off += 10
	if off+size > len(p) {
		return off, r, false
	}
	r.data = p[off : off+size]
	return off + size, r, true
}

// skipName returns the end of the name at off. A compression pointer ends a name and is not followed.
func skipName(p []byte, off int, pointers bool) (next int, ok bool) {
	for start := off; off < len(p); {
		c := int(p[off])
		switch {
		case c == 0:
			return off + 1, off+1-start <= maxName
		case c < 64:
			off += 1 + c
		case c >= 0xc0 && pointers && off+2 <= len(p):
			return off + 2, true
		default:
			return off, false
		}
	}
	return off, false
}

// packWithoutData packs an answer without records.
func packWithoutData(m *dns.Msg) ([]byte, outcome) {
	p, err := m.Pack()
	if err != nil {
		// The name or the signature of the query cannot be packed, so answer with only the header.
		m = &dns.Msg{MsgHdr: m.MsgHdr}
		m.Rcode = dns.RcodeServerFailure
		p, _ = m.Pack()
	}
	return p, outcome{rcode: m.Rcode}
}

// packWithin packs m into at most size bytes. It first removes additional records. If that is not enough, it removes
// authority records and then answers from the end, and sets TC (RFC 2181 §9). So a client that does not ask again over TCP gets the answers that fit, as
// from BIND. It also sets TC if it removes glue (RFC 9471).
func packWithin(m *dns.Msg, size int, glue bool) (packet []byte, truncated bool) {
	m.Compress = true
	for {
		p, err := m.Pack()
		if err == nil && len(p) <= size {
			return p, m.Truncated
		}
		opt := m.IsEdns0()
		extra := m.Extra
		if opt != nil {
			extra = extra[:len(extra)-1]
		}
		switch {
		case len(extra) > 0:
			m.Truncated = m.Truncated || glue
			extra = withoutLast(extra[:len(shortened(extra, len(p)-size))+1]) // SRV records may bring a hundred RRsets
		case len(m.Ns) > 0:
			m.Truncated = true
			m.Ns = withoutLast(m.Ns)
		case len(m.Answer) > 0:
			m.Truncated = true
			m.Answer = shortened(m.Answer, len(p)-size)
		default:
			m.Rcode = dns.RcodeServerFailure
			p, _ := packWithoutData(m)
			return p, m.Truncated
		}
		m.Extra = extra
		if opt != nil {
			m.Extra = append(m.Extra, opt)
		}
	}
}

// shortened removes as many of the last records as surely have to go to save that many octets, and at least one.
func shortened(rrs []dns.RR, octets int) []dns.RR {
	n := len(rrs) - 1
	for octets -= dns.Len(rrs[n]); n > 0 && octets > 0; octets -= dns.Len(rrs[n]) {
		n--
	}
	return rrs[:n:n]
}

// withoutLast removes the last RRset of a section, with its signatures.
func withoutLast(rrs []dns.RR) []dns.RR {
	last := rrs[len(rrs)-1]
	i := len(rrs) - 1
	for i > 0 && coveredType(rrs[i-1]) == coveredType(last) && rrs[i-1].Header().Name == last.Header().Name {
		i--
	}
	return rrs[:i:i]
}

// coveredType returns the type of a record, or of those that it signs.
func coveredType(rr dns.RR) uint16 {
	if rrsig, ok := rr.(*dns.RRSIG); ok {
		return rrsig.TypeCovered
	}
	return rr.Header().Rrtype
}

// endOfQuestion returns where the records of an answer begin.
func endOfQuestion(reply []byte) int {
	if reply[5] != 1 {
		return headerSize
	}
	name, _ := skipName(reply, headerSize, false)
	return name + questionSize
}

// truncated returns an answer with only the question and the OPT record (RFC 6891 §7), so that the client asks again by TCP.
func truncated(reply []byte) []byte {
	end := endOfQuestion(reply)
	reply[2] |= bitTC
	copy(reply[6:headerSize], make([]byte, 6))
	for off := end; off < len(reply); {
		next, r, ok := skipRecord(reply, off)
		if !ok {
			break
		}
		if r.rtype == dns.TypeOPT {
			reply[headerSize-1] = 1
			end += copy(reply[end:], reply[off:next])
			break
		}
		off = next
	}
	return reply[:end]
}

// nameAt returns a name of a message, or no name if it is malformed.
func nameAt(p []byte, off int) rota.Name {
	text, _, err := dns.UnpackDomainName(p, off)
	if err != nil {
		return ""
	}
	n, _ := rota.ParseName(text)
	return n
}

// Names in messages are compared and hashed eight octets at a time, so the memory behind a name must have wordSize more octets.
const wordSize = 8

// Two random factors, so that nobody can choose names with the same hash.
var hashStart, hashFactor = rand.Uint64(), rand.Uint64() | 1

// lowerWord returns eight octets with ASCII letters in lower case. The lengths of labels do not change, because they are below 64.
func lowerWord(w uint64) uint64 {
	const each = 0x0101010101010101
	seven := w & (0x7f * each)
	fromA, afterZ := seven+(0x80-'A')*each, seven+(0x7f-'Z')*each // the highest bit of an octet says whether it is at least A, and above Z
	return w | (fromA^afterZ)&^w&(0x80*each)>>2
}

// lastWord returns the mask for the octets of the last word of a name with this size.
func lastWord(size int) uint64 {
	return ^uint64(0) >> (8 * uint(-size&(wordSize-1)))
}

// hashName returns the hash of a name with this size at the beginning of p, in any letter case.
func hashName(p []byte, size int) uint64 {
	h := hashStart
	for i := 0; i < size; i += wordSize {
		w := lowerWord(binary.LittleEndian.Uint64(p[i:]))
		if i+wordSize > size {
			w &= lastWord(size)
		}
		h = mix(h, w)
	}
	return h
}

// hashOf is hashName for a name as text.
func hashOf(n rota.Name) uint64 {
	var buf [maxName + wordSize]byte
	size, _ := dns.PackDomainName(n.String(), buf[:], 0, nil, false) // ParseName checked it
	return hashName(buf[:], size)
}

func mix(a, b uint64) uint64 {
	high, low := bits.Mul64(a^b, hashFactor)
	return high ^ low
}

// wireName returns the name as in a message, without compression, in lower case. Behind it there are wordSize octets more.
func wireName(n rota.Name) []byte {
	buf := make([]byte, len(n)+1+wordSize) // the text has a dot for each length, except for that of the first label
	size, err := dns.PackDomainName(n.String(), buf, 0, nil, false)
	if err != nil {
		panic("bug: the name " + n.String() + " has no wire format: " + err.Error()) // ParseName checked it
	}
	return buf[:size]
}

// equalName reports whether the names with this size at the beginning of a and of p are the same. a is in lower case, p in any letter case.
func equalName(a, p []byte, size int) bool {
	for i := 0; i < size; i += wordSize {
		differ := binary.LittleEndian.Uint64(a[i:]) ^ lowerWord(binary.LittleEndian.Uint64(p[i:]))
		if i+wordSize > size {
			differ &= lastWord(size)
		}
		if differ != 0 {
			return false
		}
	}
	return true
}

func lowerOctet(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}
