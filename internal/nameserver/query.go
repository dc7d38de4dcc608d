package nameserver

import (
	"fmt"
	"net/netip"
	"runtime/debug"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/dnsclient"
)

// serve answers one packet. If the code panics, the answer is SERVFAIL, and other queries are not affected.
func (s *Server) serve(packet []byte, from netip.AddrPort, via transport) (reply []byte, what outcome) {
	start := time.Now()
	defer func() {
		if r := recover(); r != nil {
			s.reportPanic(r)
			reply, what = servfail(packet)
		}
		if r := what.slow; r != nil {
			r.from, r.via, r.took = from.Addr(), via, time.Since(start)
		} else {
			s.report(what, from.Addr(), via, time.Since(start))
		}
	}()
	if from.Port() == 0 {
		s.counters.portZero.Add(1)
		what.drop = dropAlreadyCounted
		return nil, what
	}
	now := s.source.Load()
	return respond(now.index, now.state, packet, sender{addr: from.Addr(), via: via, cookie: s.cookieMaker(from.Addr(), start), keys: s.tsigKeys.Load(), transfers: s.Transfers, updates: s.Updates}, s.opts.Draw)
}

// report counts and logs an answer.
func (s *Server) report(what outcome, from netip.Addr, via transport, took time.Duration) {
	s.counters.count(what, via, took)
	if what.logText != "" && s.logLimit.Allow() {
		s.log.Info("refused", "what", what.logText, "client", network(from))
	}
}

func (s *Server) reportPanic(r any) {
	s.counters.panics.Add(1)
	if s.logLimit.Allow() {
		s.log.Error("bug: a query was answered SERVFAIL", "panic", fmt.Sprint(r), "stack", string(debug.Stack()))
	}
}

// servfail returns an answer SERVFAIL with only a header.
func servfail(packet []byte) ([]byte, outcome) {
	h, err := readHeader(packet)
	if err != nil {
		return nil, outcome{drop: dropMalformed}
	}
	m := &dns.Msg{}
	m.Id, m.Response, m.Opcode, m.RecursionDesired, m.Rcode = h.id, true, h.opcode, h.rd, dns.RcodeServerFailure
	return packWithoutData(m)
}

// network returns the network of a client for the log, without its exact address.
func network(a netip.Addr) string {
	bits := 56
	if a = a.Unmap(); a.Is4() {
		bits = 24
	}
	p, err := a.WithZone("").Prefix(bits)
	if err != nil {
		return "unknown"
	}
	return p.String()
}

// sender says where a packet has come from.
type sender struct {
	addr      netip.Addr
	via       transport
	cookie    cookieMaker
	keys      *TSIGKeys
	transfers *Transfers
	updates   *Updates

	// Set by respond.
	sig    *tsig
	badSig *refusal
}

// respond returns the answer to a packet, or nil if it gets none. The client limits the size over UDP, and 65,535
// bytes is the limit over TCP.
func respond(c *zoneIndex, st *state.State, packet []byte, from sender, rnd draw) (reply []byte, what outcome) {
	from.sig, from.badSig = from.keys.verify(packet, time.Now)
	if reply, what = respondUnsigned(c, st, packet, from, rnd); reply == nil {
		return nil, what
	}
	what.update = int(reply[2]>>opcodeBit)&0xf == dns.OpcodeUpdate
	if what.truncated && from.sig != nil { // RFC 8945 §5.3
		reply = truncated(reply)
		reply[3] &^= 0xf // NOERROR
	}
	return from.sig.sign(reply), what
}

// respondUnsigned returns the answer without its TSIG record. A slowRequest signs its replies itself.
func respondUnsigned(c *zoneIndex, st *state.State, packet []byte, from sender, rnd draw) (reply []byte, what outcome) {
	h, err := readHeader(packet)
	if err != nil {
		return nil, outcome{drop: dropMalformed}
	}
	m := &dns.Msg{}
	m.Id, m.Response, m.Opcode, m.RecursionDesired = h.id, true, h.opcode, h.rd
	if h.opcode != dns.OpcodeQuery && h.opcode != dns.OpcodeUpdate || h.counts[0] != 1 {
		if e := findEDNS(packet, h); e != nil {
			m.Extra = append(m.Extra, e.answer(from.cookie))
		}
	}
	switch h.opcode {
	case dns.OpcodeQuery, dns.OpcodeUpdate:
	case dns.OpcodeNotify:
		m.Rcode = dns.RcodeRefused
		reply, what = packWithoutData(m)
		what.logText = dns.OpcodeToString[h.opcode]
		return reply, what
	default:
		m.Rcode = dns.RcodeNotImplemented
		return packWithoutData(m)
	}
	q, err := readQuery(packet, h)
	if q.asked != "" {
		m.Question = []dns.Question{{Name: q.asked, Qtype: q.qtype, Qclass: q.qclass}}
	}
	size := maxSize
	if from.via == viaUDP {
		size = plainSize
	}
	echo, subnetOK := new(subnet), true
	if q.edns != nil {
		opt := q.edns.answer(from.cookie)
		if c.clients.ecs && q.edns.subnet != nil && q.edns.version == 0 {
			if subnetOK = echo.read(q.edns.subnet); subnetOK {
				opt.Option = append(opt.Option, &dns.EDNS0_LOCAL{Code: optionSubnet, Data: echo.octets()}) // not a copy: its scope is set below
			}
		}
		m.Extra = append(m.Extra, opt)
		if from.via == viaUDP {
			size = max(plainSize, min(q.edns.size, ednsSize))
		}
	}
	switch {
	case err != nil && h.opcode == dns.OpcodeUpdate:
		return refusef(dns.RcodeFormatError, "it is malformed, or too large for UDP: use TCP above %d bytes", ednsSize).pack(m, "UPDATE")
	case err != nil:
		m.Rcode = dns.RcodeFormatError
		return packWithoutData(m)
	case from.badSig != nil:
		return from.badSig.pack(m, dns.OpcodeToString[h.opcode]+" of "+q.asked)
	case !subnetOK:
		m.Rcode = dns.RcodeFormatError
		reply, what = packWithoutData(m)
		what.logText = "a query with a malformed client subnet (RFC 7871 section 6)"
		return reply, what
	case q.edns != nil && q.edns.version != 0:
		m.Rcode = dns.RcodeBadVers
		return packWithoutData(m)
	case h.opcode == dns.OpcodeUpdate:
		return from.updates.respond(c, packet, q, m, from)
	case q.qtype == dns.TypeOPT, q.qtype == 0, q.qtype == dns.TypeTKEY, q.qtype == dns.TypeTSIG:
		m.Rcode = dns.RcodeFormatError
		return packWithoutData(m)
	case q.qclass != dns.ClassINET:
		m.Rcode = dns.RcodeRefused
		return packWithoutData(m)
	case q.qtype == dns.TypeAXFR, q.qtype == dns.TypeIXFR:
		return respondTransfer(c, packet, &transferRequest{reply: m.Copy(), from: from, size: size})
	case q.qtype == dns.TypeSOA && from.sig != nil:
		if no := from.transfers.refusesRefresh(c, st, nameAt(packet, headerSize), from); no != nil {
			return no.pack(m, "SOA of "+q.asked+" for a secondary")
		}
	}
	name, err := rota.ParseName(q.asked)
	if err != nil {
		m.Rcode = dns.RcodeFormatError
		return packWithoutData(m)
	}
	asked := question{asked: q.asked, name: name, qtype: q.qtype, client: newClient(from.addr, echo), udp: from.via == viaUDP}
	if q.edns != nil {
		asked.do, asked.co = q.edns.do, q.edns.co
	}
	a := lookup(c, st, asked, rnd)
	if a.co {
		m.IsEdns0().SetCo()
	}
	echo.setScope(a.scope)
	m.Rcode, m.Authoritative, m.Truncated = a.rcode, a.aa, a.unsigned
	m.Answer, m.Ns = a.answer, a.authority
	m.Extra = append(a.additional, m.Extra...)
	what = outcome{view: a.zone, source: a.source}
	if isOwn := q.edns != nil && q.edns.size == dnsclient.WitnessSize; !isOwn {
		what.counted = a.counted
	}
	if len(a.answer) > 0 {
		what.first = a.answer[0].Header().Rrtype
	}
	reply, what.truncated = packWithin(m, size-from.sig.size(), a.glue)
	what.rcode = m.Rcode
	return reply, what
}

// refusal is the reason why a request is not carried out.
type refusal struct {
	rcode int
	why   string // for the log
}

func refusef(rcode int, format string, args ...any) *refusal {
	return &refusal{rcode, fmt.Sprintf(format, args...)}
}

// pack packs the reply m with the refusal. request says for the log what was refused.
func (r *refusal) pack(m *dns.Msg, request string) ([]byte, outcome) {
	m.Rcode = r.rcode
	reply, what := packWithoutData(m)
	what.logText = request + ": " + r.why
	return reply, what
}

// Proto is the transport of a query, in Stats.
type Proto string

// The transports.
const (
	UDP   Proto = "udp"
	TCP   Proto = "tcp"
	TLS   Proto = "tls"
	HTTPS Proto = "https"
)

var protos = [...]Proto{viaTCP: TCP, viaUDP: UDP, viaTLS: TLS, viaHTTPS: HTTPS}

// transport says how a query has arrived.
type transport uint8

const (
	viaTCP transport = iota
	viaUDP
	viaTLS // version 1.3 or later, with the protocol name "dot"
	viaHTTPS
	viaOtherTLS
)

// proto returns the index in protos.
func (t transport) proto() transport {
	if t == viaOtherTLS {
		return viaTLS
	}
	return t
}

// carriesTransfers reports whether a zone may be sent this way (RFC 5936 §4.2, RFC 9103 §7.1 and §7.2).
func (t transport) carriesTransfers() bool { return t == viaTCP || t == viaTLS }
