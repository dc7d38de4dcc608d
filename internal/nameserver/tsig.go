package nameserver

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"fmt"
	"hash"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// TSIGKey is a key with which clients sign requests (RFC 8945).
type TSIGKey struct {
	Algorithm rota.Name // such as hmac-sha256.
	Secret    []byte
}

// TSIGKeys are keys by name.
type TSIGKeys map[rota.Name]TSIGKey

// SetTSIGKeys replaces the keys.
func (s *Server) SetTSIGKeys(keys TSIGKeys) { s.tsigKeys.Store(&keys) }

var tsigHashes = map[rota.Name]func() hash.Hash{
	"hmac-md5.sig-alg.reg.int.": md5.New, dns.HmacSHA1: sha1.New,
	dns.HmacSHA224: sha256.New224, dns.HmacSHA256: sha256.New, dns.HmacSHA384: sha512.New384, dns.HmacSHA512: sha512.New,
}

// maxFudge limits the seconds by which clocks may differ, whatever a client allows: the State remembers updates only for some time.
const maxFudge = 300

// tsig is the TSIG record of a request, and then of each reply to it. A nil *tsig stands for a request without one. The library's functions are not used:
// they change the packet, read the clock, and take a truncated MAC for a wrong one.
type tsig struct {
	name, algorithm rota.Name
	signed          int64 // Unix time
	fudge           uint16
	mac             []byte
	id, problem     uint16 // Original ID and Error
	other           []byte

	hmac    hash.Hash // nil: the MAC was not verified, so replies get none
	replied bool
}

// verify makes the checks of RFC 8945 §5.2 in their order. Both results are nil if the request is not signed. k is nil in an Interim, because keys are not stored.
func (k *TSIGKeys) verify(packet []byte, now func() time.Time) (*tsig, *refusal) {
	t, start, ok := findTSIG(packet)
	switch {
	case !ok:
		return nil, refusef(dns.RcodeFormatError, "the message is malformed")
	case t == nil:
		return nil, nil
	case k == nil:
		return nil, refusef(dns.RcodeServerFailure, "the node is starting and has not read its keys yet")
	}
	fail := func(problem uint16, advice string) (*tsig, *refusal) {
		t.problem = problem
		return t, refusef(dns.RcodeNotAuth, "%s for the key %s: %s", dns.RcodeToString[int(problem)], t.name.Short(), advice)
	}
	key := (*k)[t.name]
	if key.Algorithm != t.algorithm || tsigHashes[t.algorithm] == nil {
		return fail(dns.RcodeBadKey, "no zone of this node has a key with this name and the algorithm "+t.algorithm.Short())
	}
	h := hmac.New(tsigHashes[t.algorithm], key.Secret)
	if len(t.mac) > h.Size() || len(t.mac) < max(10, h.Size()/2) {
		return nil, refusef(dns.RcodeFormatError, "the MAC has %d bytes, want %d", len(t.mac), h.Size())
	}
	head := slices.Clone(packet[:headerSize])
	binary.BigEndian.PutUint16(head, t.id)
	countAdditional(head, -1)
	if !hmac.Equal(t.mac, macOf(h, head, packet[headerSize:start], t.variables())[:len(t.mac)]) {
		return fail(dns.RcodeBadSig, "the client has another secret")
	}
	t.hmac, t.problem = h, 0
	if off := t.signed - now().Unix(); max(off, -off) > int64(min(t.fudge, maxFudge)) {
		return fail(dns.RcodeBadTime, fmt.Sprintf("the client's clock differs by %+d seconds", off))
	}
	if len(t.mac) < h.Size() {
		return fail(dns.RcodeBadTrunc, "the client must send the whole MAC")
	}
	return t, nil
}

// findTSIG returns the TSIG record of a message, if it has one, and where it begins. It must be the last record of the additional section.
func findTSIG(p []byte) (t *tsig, start int, ok bool) {
	h, err := readHeader(p)
	if err != nil {
		return nil, 0, false
	}
	off := headerSize
	for range h.counts[0] {
		if off, ok = skipName(p, off, true); !ok {
			return nil, 0, false
		}
		off += questionSize
	}
	for left := int(h.counts[1]) + int(h.counts[2]) + int(h.counts[3]); left > 0; left-- {
		var r rawRecord
		start = off
		if off, r, ok = skipRecord(p, off); !ok {
			return nil, 0, false
		}
		if r.rtype == dns.TypeTSIG {
			t = readTSIG(nameAt(p, start), r)
			return t, start, t != nil && left == 1 && h.counts[3] > 0 && off == len(p)
		}
	}
	return nil, 0, off == len(p)
}

// readTSIG returns nil if the record is malformed (RFC 8945 §4.2).
func readTSIG(owner rota.Name, r rawRecord) *tsig {
	const beforeMAC, beforeOther = 10, 6
	off, ok := skipName(r.data, 0, false)
	if !ok || owner == "" || r.class != dns.ClassANY || r.ttl != 0 || off+beforeMAC > len(r.data) {
		return nil
	}
	be, d := binary.BigEndian, slices.Clone(r.data[off:])
	t := &tsig{name: owner, algorithm: nameAt(r.data, 0), signed: int64(be.Uint64(d) >> 16), fudge: be.Uint16(d[6:])}
	end := beforeMAC + int(be.Uint16(d[8:]))
	if t.algorithm == "" || end+beforeOther > len(d) || end+beforeOther+int(be.Uint16(d[end+4:])) != len(d) {
		return nil
	}
	t.mac, t.id, t.problem, t.other = d[beforeMAC:end], be.Uint16(d[end:]), be.Uint16(d[end+2:]), d[end+beforeOther:]
	return t
}

// keyName returns the key that has signed the request, or no name if there is no valid signature.
func (t *tsig) keyName() rota.Name {
	if t == nil || t.problem != 0 {
		return ""
	}
	return t.name
}

// size returns how many octets sign adds to a reply to a valid request.
func (t *tsig) size() int {
	if t == nil {
		return 0
	}
	return len(t.record())
}

// sign appends the TSIG record to a packed reply. If there are several, call it for each in their order (RFC 8945 §5.3.1).
func (t *tsig) sign(reply []byte) []byte {
	if t == nil {
		return reply
	}
	now, earlier := time.Now().Unix(), withLength(t.mac)
	t.id, t.mac, t.other = binary.BigEndian.Uint16(reply), nil, nil
	switch t.problem {
	case 0:
		t.signed = now
	case dns.RcodeBadTime: // errors keep the client's time, so that it accepts them (§5.2.3)
		t.other = binary.BigEndian.AppendUint64(nil, uint64(now))[2:]
	}
	switch {
	case t.hmac == nil:
	case t.replied:
		t.mac = macOf(t.hmac, earlier, reply, t.timers())
	default:
		t.mac, t.replied = macOf(t.hmac, earlier, reply, t.variables()), true
	}
	countAdditional(reply, 1)
	return append(reply, t.record()...)
}

func (t *tsig) record() []byte {
	data := slices.Concat(wireName(t.algorithm), t.timers(), withLength(t.mac), uint16s(t.id, t.problem), withLength(t.other))
	return slices.Concat(wireName(t.name), uint16s(dns.TypeTSIG, dns.ClassANY, 0, 0), withLength(data))
}

// variables returns the fields that the MAC covers (RFC 8945 §4.3.3).
func (t *tsig) variables() []byte {
	return slices.Concat(wireName(t.name), uint16s(dns.ClassANY, 0, 0), wireName(t.algorithm), t.timers(), uint16s(t.problem), withLength(t.other))
}

func (t *tsig) timers() []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(t.signed)<<16|uint64(t.fudge))
}

func macOf(h hash.Hash, parts ...[]byte) []byte {
	h.Reset()
	for _, p := range parts {
		h.Write(p)
	}
	return h.Sum(nil)
}

func uint16s(all ...uint16) (out []byte) {
	for _, x := range all {
		out = binary.BigEndian.AppendUint16(out, x)
	}
	return out
}

func withLength(b []byte) []byte { return append(uint16s(uint16(len(b))), b...) }

// countAdditional changes the number of additional records in a header.
func countAdditional(message []byte, by int) {
	count := message[headerSize-2:]
	binary.BigEndian.PutUint16(count, binary.BigEndian.Uint16(count)+uint16(by))
}
