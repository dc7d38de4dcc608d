package nameserver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/rota"
)

// Stats are counters since New.
type Stats struct {
	Queries   []QueryCount  // sorted by zone, transport and rcode; only those above 0
	Malformed uint64        // packets without an answer: too short, or answers
	PortZero  uint64        // packets from port 0, which get no answer
	Truncated uint64        // answers with TC
	Limited   uint64        // answers truncated because of the rate limit
	Unsent    uint64        // answers not sent because of it
	Panics    uint64        // queries answered with SERVFAIL because of a bug
	Latency   []LatencyStep // from packet read to packet written; cumulative; the last step has no limit
	Took      time.Duration // sum of all latencies
	TCPOpen   int           // open connections
	TCPClosed uint64        // connections closed or refused because of MaxTCP or MaxClient

	Signatures        uint64 // made for DNSSEC
	SignaturesLimited uint64 // not made for a compact zone, because of the limit
	Signing           bool   // signed answers are being prepared in the background

	Updates    map[string]uint64 // replies to UPDATE messages, by rcode; only those above 0
	SendErrors map[string]uint64 // answers that the system did not take, by reason; for TCP: connections with such answers
}

// QueryCount counts queries with the same zone, transport and rcode.
type QueryCount struct {
	Zone  rota.Name // empty: outside all zones
	Proto Proto
	Rcode string // NOERROR, NXDOMAIN, …
	Count uint64
}

// LatencyStep counts the answers that took at most Le.
type LatencyStep struct {
	Le    time.Duration // 0 in the last step: no bound
	Count uint64
}

var latencyBounds = [...]time.Duration{
	10 * time.Microsecond, 25 * time.Microsecond, 50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond,
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, time.Second,
}

// rcodes are all rcodes that this server uses.
var rcodes = [...]int{
	dns.RcodeSuccess, dns.RcodeFormatError, dns.RcodeServerFailure, dns.RcodeNameError, dns.RcodeNotImplemented, dns.RcodeRefused,
	dns.RcodeNotAuth, dns.RcodeBadVers, dns.RcodeYXDomain, dns.RcodeYXRrset, dns.RcodeNXRrset, dns.RcodeNotZone,
}

// zoneCounts counts the answers of one zone, by protocol and rcode.
type zoneCounts [len(protos)][len(rcodes)]atomic.Uint64

func (z *zoneCounts) add(via transport, rcode int, n uint64) {
	i := slices.Index(rcodes[:], rcode)
	if i < 0 {
		i = slices.Index(rcodes[:], dns.RcodeServerFailure)
	}
	z[via.proto()][i].Add(n)
}

// counters is what Stats is read from.
type counters struct {
	outside   zoneCounts
	updates   [len(rcodes)]atomic.Uint64
	malformed atomic.Uint64
	portZero  atomic.Uint64
	truncated atomic.Uint64
	panics    atomic.Uint64
	limited   [2]atomic.Uint64 // by the rate limit: truncated, not sent
	latency   [len(latencyBounds) + 1]atomic.Uint64
	took      atomic.Int64
	tcpClosed atomic.Uint64
	unsent    [len(sendFailures)]atomic.Uint64 // by sendFailure

	signatures, signaturesLimited atomic.Uint64
}

// dropReason says why a packet got no answer.
type dropReason uint8

const (
	dropNot dropReason = iota
	dropMalformed
	dropAlreadyCounted // serve has counted it
)

// outcome describes the answer to a packet, for counters and log.
type outcome struct {
	drop      dropReason
	view      *view // nil: outside all zones
	rcode     int
	truncated bool
	update    bool   // the request is an UPDATE message
	logText   string // refused request to log; empty: none

	slow *slowRequest // makes the replies; nil: respond has done that

	source rota.Name // as in answer
	first  uint16    // type of the first answer record, before the answer was truncated; 0: none

	counted countedEndpoints
}

// failure returns the outcome SERVFAIL.
func failure(logText string) outcome { return outcome{rcode: dns.RcodeServerFailure, logText: logText} }

// kind returns the kind of the answer.
func (o *outcome) kind() answerKind {
	var source uint64
	if o.source != "" {
		source = hashOf(o.source)
	}
	return kindOf(o.rcode, source, o.first)
}

func (c *counters) count(o outcome, via transport, took time.Duration) {
	switch o.drop {
	case dropMalformed:
		c.malformed.Add(1)
		return
	case dropAlreadyCounted:
		return
	}
	z := &c.outside
	if o.view != nil {
		z = o.view.counts
	}
	z.add(via, o.rcode, 1)
	if o.update {
		c.updates[slices.Index(rcodes[:], o.rcode)].Add(1)
	}
	if o.truncated {
		c.truncated.Add(1)
	}
	c.countTook(1, took)
}

// countTook counts n answers that took this long each.
func (c *counters) countTook(n uint64, took time.Duration) {
	i, _ := slices.BinarySearch(latencyBounds[:], took)
	c.latency[i].Add(n)
	c.took.Add(int64(n) * int64(took))
}

// Stats returns the counters. If a zone is removed and added again, its counters start at 0.
func (s *Server) Stats() Stats {
	c := s.counters
	out := Stats{
		Malformed: c.malformed.Load(), PortZero: c.portZero.Load(), Truncated: c.truncated.Load(), Panics: c.panics.Load(),
		Limited: c.limited[0].Load(), Unsent: c.limited[1].Load(),
		Took: time.Duration(c.took.Load()), TCPClosed: c.tcpClosed.Load(), TCPOpen: s.conns.open(),
		Signatures: c.signatures.Load(), SignaturesLimited: c.signaturesLimited.Load(), Signing: s.signRequests.Load() > 0,
		SendErrors: map[string]uint64{}, Updates: map[string]uint64{},
	}
	for why, f := range sendFailures {
		out.SendErrors[f.reason] = c.unsent[why].Load()
	}
	for i, rcode := range rcodes {
		if n := c.updates[i].Load(); n > 0 {
			out.Updates[dns.RcodeToString[rcode]] = n
		}
	}
	read := func(n rota.Name, z *zoneCounts) {
		for p, proto := range protos {
			for i := range rcodes {
				if v := z[p][i].Load(); v > 0 {
					out.Queries = append(out.Queries, QueryCount{n, proto, dns.RcodeToString[rcodes[i]], v})
				}
			}
		}
	}
	read("", &c.outside)
	for n, v := range s.source.Load().index.views {
		read(n, v.counts)
	}
	slices.SortFunc(out.Queries, func(a, b QueryCount) int {
		return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Proto, b.Proto), cmp.Compare(a.Rcode, b.Rcode))
	})
	sum := uint64(0)
	for i := range c.latency {
		sum += c.latency[i].Load()
		step := LatencyStep{Count: sum}
		if i < len(latencyBounds) {
			step.Le = latencyBounds[i]
		}
		out.Latency = append(out.Latency, step)
	}
	return out
}

// sendFailure says why the system did not take an answer.
type sendFailure uint8

const (
	sendFirewall sendFailure = iota
	sendNoRoute
	sendBufferFull
	sendOther
	sendTCP
)

// sendFailures has the name of each sendFailure in Stats, and its line in the log.
var sendFailures = [...]struct {
	reason  string
	level   slog.Level
	message string
}{
	sendFirewall:   {"firewall", slog.LevelWarn, "answers cannot be sent, because the firewall of this machine drops them; look at its rules for outgoing packets, and whether its conntrack table is full"},
	sendNoRoute:    {"no_route", slog.LevelWarn, "answers cannot be sent, because this machine has no route to the client; look at `ip route get`"},
	sendBufferFull: {"buffer_full", slog.LevelWarn, "answers cannot be sent, because the send buffer is full; look at the load of the network interface, or raise net.core.wmem_max"},
	sendOther:      {"other", slog.LevelWarn, "answers cannot be sent"},
	sendTCP:        {"tcp", slog.LevelInfo, "answers cannot be sent, because a client closed its TCP connection or does not read them"},
}

// udpFailure returns the reason for an error of sendmsg(2).
func udpFailure(err error) sendFailure {
	var errno syscall.Errno
	errors.As(err, &errno)
	switch errno {
	case syscall.EPERM:
		return sendFirewall
	case syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.ENETDOWN, syscall.EACCES, syscall.EINVAL: // the last two: routes of the types prohibit and blackhole
		return sendNoRoute
	case syscall.EAGAIN, syscall.ENOBUFS, syscall.ENOMEM:
		return sendBufferFull
	}
	return sendOther
}

// unsentLogEvery is the time between two lines of the log with the same reason. Each reason has its own, because clients can cause some, and must not hide the others.
const unsentLogEvery = time.Minute

// reportUnsent counts and logs an answer that could not be sent. Its client asks again.
func (s *Server) reportUnsent(why sendFailure, to netip.Addr, err error) {
	total := s.counters.unsent[why].Add(1)
	if s.unsentLog[why].Allow() {
		var op *net.OpError
		if errors.As(err, &op) {
			err = op.Err // without the exact address of the client
		}
		s.log.Log(context.Background(), sendFailures[why].level, sendFailures[why].message, "network", network(to), "err", err, "since_start", total)
	}
}

// An answer to a question for A or AAAA counts once for each service in it: for its alias, or for its first address. One that is truncated or above the
// rate limit does not count, because the resolver asks again. Nor does the answer to a rota node that checks this server.

func asksForAddress(qtype uint16) bool { return qtype == dns.TypeA || qtype == dns.TypeAAAA }

// countedEndpoints has the endpoints for which an answer of lookup counts. There are several if the alias of a service leads to another service.
type countedEndpoints struct {
	keys [1 + maxAliases]traffic.Key
	size int
}

func (c *countedEndpoints) all() []traffic.Key { return c.keys[:c.size] }

// noteEndpoint notes the first record of an RRset in the answer, if it is of a service.
func (l *search) noteEndpoint(m match, rrs []dns.RR) {
	s := l.service(m.source)
	if s == nil || !asksForAddress(l.asked.qtype) {
		return
	}
	c := &l.out.counted
	switch rr := rrs[0].(type) {
	case *dns.A:
		c.keys[c.size] = traffic.AddressKey(hashOf(s.Name), rr.A)
	case *dns.AAAA:
		c.keys[c.size] = traffic.AddressKey(hashOf(s.Name), rr.AAAA)
	case *dns.CNAME:
		c.keys[c.size] = traffic.AliasKey(hashOf(s.Name), hashOf(rota.Name(rr.Target)))
	default:
		return
	}
	c.size++
}

// noteEndpoint notes the data of a service's first record in a prepared answer. wordSize octets must follow a name.
func (q *preparedQuery) noteEndpoint(rtype uint16, data []byte) {
	switch {
	case !asksForAddress(q.qtype):
	case rtype == dns.TypeCNAME:
		q.counted = traffic.AliasKey(q.hash, hashName(data[:cap(data)], len(data)))
	default:
		q.counted = traffic.AddressKey(q.hash, data)
	}
}

// countEndpoints counts a reply as it is sent, which may be nil. A key may be 0.
func (s *Server) countEndpoints(b *traffic.Batch, reply []byte, keys ...traffic.Key) {
	for _, k := range keys {
		if k != 0 && len(reply) > 0 && reply[2]&bitTC == 0 {
			s.Traffic.Count(b, k)
		}
	}
}
