package probe

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// Sizes of datagrams: the one that a query offers (RFC 6891 §6.2.3), and the one that is read.
const (
	dnsPayload  = 1232
	dnsDatagram = 4 << 10
)

// dnsQuery is a compiled dns check.
type dnsQuery struct {
	wire   []byte // the message, with id 0
	plain  []byte // the same without EDNS
	asked  dns.Question
	rcodes []string // that are a success
}

var dnsKind = kind{
	CheckKind: rota.CheckKind{Kind: rota.KindDNS, Port: 53, Path: rota.QueryPath},
	probe:     probeDNS, prepare: prepareDNS,
}

// prepareDNS compiles the query of a check.
func prepareDNS(plan *compiledCheck) error {
	c := &plan.check
	name := dns.Fqdn(c.Query)
	if _, ok := dns.IsDomainName(name); !ok || c.Query == "" {
		return fmt.Errorf("query %q is not a domain name", c.Query)
	}
	t, err := dnsType(cmp.Or(c.QueryType, "A"))
	if err != nil {
		return err
	}
	var rcodes []string
	for word := range strings.SplitSeq(cmp.Or(c.RCode, "NOERROR"), ",") {
		word = strings.ToUpper(strings.TrimSpace(word))
		if _, ok := dns.StringToRcode[word]; !ok {
			return fmt.Errorf("rcode %q is not known; want such as NOERROR or NXDOMAIN", word)
		}
		rcodes = append(rcodes, word)
	}
	if c.Transport != "" && c.Transport != "udp" && c.Transport != "tcp" {
		return fmt.Errorf("transport %q: want udp or tcp", c.Transport)
	}
	m := new(dns.Msg)
	m.SetQuestion(name, t)
	m.Id, m.RecursionDesired = 0, c.Recurse
	m.SetEdns0(dnsPayload, false)
	wire, err := m.Pack()
	if err != nil {
		return fmt.Errorf("query %q: %w", c.Query, err)
	}
	m.Extra = nil
	plain, err := m.Pack()
	if err != nil {
		return fmt.Errorf("query %q: %w", c.Query, err)
	}
	plan.prepared = &dnsQuery{wire: wire, plain: plain, asked: m.Question[0], rcodes: rcodes}
	return nil
}

// dnsType parses a record type that one message can answer: a name, or TYPE65280 (RFC 3597 §5).
func dnsType(word string) (uint16, error) {
	word = strings.ToUpper(word)
	t, ok := dns.StringToType[word]
	if digits, generic := strings.CutPrefix(word, "TYPE"); generic && !ok {
		n, err := strconv.ParseUint(digits, 10, 16)
		t, ok = uint16(n), err == nil
	}
	switch {
	case !ok:
		return 0, fmt.Errorf("query_type %q is not known; want such as A, SOA or TYPE65280", word)
	case slices.Contains([]uint16{0, dns.TypeOPT, dns.TypeTKEY, dns.TypeTSIG, dns.TypeIXFR, dns.TypeAXFR, dns.TypeMAILA, dns.TypeMAILB}, t):
		return 0, fmt.Errorf("query_type %s cannot be answered with one message", word)
	}
	return t, nil
}

// probeDNS asks the endpoint itself, not a resolver. A server without EDNS is asked again without it.
func probeDNS(ctx context.Context, r *run) finding {
	q := r.plan.prepared.(*dnsQuery)
	r.trace.Sent = dnsText(q.asked, r.plan.check.Recurse)
	m, f := r.askDNS(ctx, q, q.wire)
	if m != nil && lacksEDNS(m) && !slices.Contains(q.rcodes, dnsRcode(m)) {
		r.begin("no edns")("again without")
		if again, _ := r.askDNS(ctx, q, q.plain); again != nil {
			m = again
		}
	}
	if m == nil {
		return f
	}
	return r.judgeDNS(q, m)
}

// lacksEDNS reports whether an answer may come from a server without EDNS: it has no OPT record and is FORMERR (RFC
// 6891 §7), or NOTIMP or SERVFAIL as older servers answer (RFC 2671 §5.3).
func lacksEDNS(m *dns.Msg) bool {
	switch m.Rcode {
	case dns.RcodeFormatError, dns.RcodeNotImplemented, dns.RcodeServerFailure:
		return m.IsEdns0() == nil
	}
	return false
}

// askDNS sends a message over UDP, and over TCP if the check says so or the answer was truncated. If there is no
// answer, the finding says why.
func (r *run) askDNS(ctx context.Context, q *dnsQuery, message []byte) (*dns.Msg, finding) {
	if r.plan.check.Transport != "tcp" {
		m, f := r.askDatagram(ctx, q, message, q.plain)
		if m == nil || !m.Truncated {
			return m, f
		}
		r.begin("truncated")("again by tcp")
	}
	return r.askStream(ctx, q, message)
}

func dnsText(q dns.Question, recurse bool) string {
	s := q.Name + " " + dns.Class(q.Qclass).String() + " " + dns.Type(q.Qtype).String()
	if recurse {
		s += " rd"
	}
	return escape([]byte(s), maxHead)
}

// withID returns a copy of a message with a random id.
func withID(message []byte) []byte {
	m := slices.Clone(message)
	_, _ = rand.Read(m[:2]) // it never fails
	return m
}

// read parses an answer. The error says why it does not answer the message that was sent.
func (q *dnsQuery) read(sent, got []byte) (*dns.Msg, error) {
	const head = 12
	switch {
	case len(got) < head:
		return nil, fmt.Errorf("has %d bytes", len(got))
	case got[0] != sent[0] || got[1] != sent[1]:
		return nil, errors.New("has another id")
	}
	m := new(dns.Msg)
	// A truncated answer (TC) may end within a record. Only its question is used, since it is asked again over TCP (RFC
	// 2181 §9).
	if err := m.Unpack(got); err != nil && !(m.Truncated && len(m.Question) > 0) {
		return nil, errors.New("is malformed")
	}
	switch {
	case !m.Response || m.Opcode != dns.OpcodeQuery:
		return nil, errors.New("is no answer to a query")
	case len(m.Question) == 0 && m.Rcode != dns.RcodeSuccess: // a server that refuses may leave out the question; some versions of Unbound do
	case len(m.Question) != 1 || !strings.EqualFold(m.Question[0].Name, q.asked.Name) || m.Question[0].Qtype != q.asked.Qtype || m.Question[0].Qclass != q.asked.Qclass:
		return nil, fmt.Errorf("answers another question, with %s", dnsRcode(m))
	}
	return m, nil
}

func dnsRcode(m *dns.Msg) string {
	if s, ok := dns.RcodeToString[m.Rcode]; ok {
		return s
	}
	return "RCODE" + strconv.Itoa(m.Rcode)
}

// askDatagram sends one datagram and waits for its answer until the deadline. After half of the time it also sends the
// second message, without EDNS: some firewalls and old servers drop queries with EDNS (RFC 6891 §6.2.2). Answers that
// match neither are ignored, since they may be forged.
func (r *run) askDatagram(ctx context.Context, q *dnsQuery, message, second []byte) (*dns.Msg, finding) {
	done := r.begin("query")
	c, err := r.from.dialUDP(ctx, r.target())
	if err != nil {
		done("failed")
		return nil, r.classify(ctx, "query", err)
	}
	defer c.Close()
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(time.Now().Add(time.Until(deadline) / 2))
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	sent, again := withID(message), []byte(nil)
	if _, err := c.Write(sent); err != nil {
		done("failed")
		return nil, r.classify(ctx, "query", err)
	}
	done(c.LocalAddr().String() + " to " + c.RemoteAddr().String())
	done = r.begin("answer")
	ignored, last := 0, error(nil)
	buf := make([]byte, dnsDatagram)
	for {
		n, err := c.Read(buf)
		if err != nil && again == nil && timedOut(err) && ctx.Err() == nil {
			again = withID(second)
			_ = c.SetDeadline(deadline)
			_, _ = c.Write(again)
			r.begin("no edns")("again without")
			continue
		}
		if err != nil {
			done(fmt.Sprintf("none, %d ignored", ignored))
			f := r.classify(ctx, "answer", err)
			switch {
			case f.class == rota.ClassTimeout && ignored > 0:
				f = down(rota.ClassProtocol, "answer: none that fits within %v; %d ignored, the last %v", r.plan.check.Timeout, ignored, last)
			case f.class == rota.ClassRefused: // an ICMP message, which must not be confused with the DNS code REFUSED
				f = down(rota.ClassRefused, "query: nobody listens on that UDP port")
			}
			return nil, f
		}
		asked := sent
		if again != nil && bytes.HasPrefix(buf[:n], again[:2]) { // the id
			asked = again
		}
		m, err := q.read(asked, buf[:n])
		if err == nil {
			r.trace.ReceivedSize = n
			done(fmt.Sprintf("%d bytes, %d ignored", n, ignored))
			return m, finding{}
		}
		ignored, last = ignored+1, err
	}
}

// askStream asks over TCP (RFC 7766 §8). Nobody else can answer there, so an answer that does not match is the
// endpoint's fault.
func (r *run) askStream(ctx context.Context, q *dnsQuery, message []byte) (*dns.Msg, finding) {
	c, stop, err := r.dial(ctx)
	if err != nil {
		return nil, r.classifyConnect(ctx, err)
	}
	defer stop()
	done := r.begin("query")
	sent := withID(message)
	if _, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(sent))), sent...)); err != nil {
		done("failed")
		return nil, r.classify(ctx, "query", err)
	}
	done("tcp")
	done = r.begin("answer")
	var size [2]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		done("none")
		return nil, r.classify(ctx, "answer", err)
	}
	got := make([]byte, binary.BigEndian.Uint16(size[:]))
	n, err := io.ReadFull(c, got)
	r.trace.ReceivedSize = n
	done(fmt.Sprintf("%d of %d bytes", n, len(got)))
	if err != nil {
		return nil, r.classify(ctx, "answer", err)
	}
	m, err := q.read(sent, got)
	switch {
	case err != nil:
		return nil, down(rota.ClassProtocol, "answer: it %v", err)
	case m.Truncated:
		return nil, down(rota.ClassProtocol, "answer: cut off (TC) although it came by TCP")
	}
	return m, finding{}
}

// judgeDNS compares an answer with the expected code, then its records with the expected pattern.
func (r *run) judgeDNS(q *dnsQuery, m *dns.Msg) finding {
	rcode, text := dnsRcode(m), dnsRecords(m.Answer, r.plan.maxBody, asSent)
	r.trace.Received = escape([]byte(rcode+"\n"+text), maxHead)
	if !slices.Contains(q.rcodes, rcode) {
		return down(rota.ClassDNS, "answered %s, want %s", rcode, strings.Join(q.rcodes, " or "))
	}
	if e := r.plan.expect; e != nil && !e.MatchString(text) && !e.MatchString(dnsRecords(m.Answer, r.plan.maxBody, asMeant)) {
		return down(rota.ClassDNS, "answered %s, but %q matches nothing in its %s", rcode, r.plan.check.Expect, countRecords(len(m.Answer)))
	}
	return up("answered %s, %s", rcode, countRecords(len(m.Answer)))
}

func countRecords(n int) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprintf("%d records", n)
}

// asSent and asMeant are ways to write the data of a record.
func asSent(rr dns.RR) string { return strings.TrimPrefix(rr.String(), rr.Header().String()) }

// asMeant writes a text of more than 255 bytes, which is sent in several strings, as one, and the names in other records
// in lower case: servers may change that (RFC 4343).
func asMeant(rr dns.RR) string {
	if t, ok := rr.(*dns.TXT); ok {
		whole := dns.TXT{Hdr: t.Hdr, Txt: []string{strings.Join(t.Txt, "")}}
		return asSent(&whole)
	}
	return strings.ToLower(asSent(rr))
}

// dnsRecords writes records as sorted lines of type and data, since servers change their order. It stops before a line
// that exceeds the limit in bytes.
func dnsRecords(rrs []dns.RR, limit int, write func(dns.RR) string) string {
	var lines []string
	for _, rr := range rrs {
		data := write(rr)
		if u, ok := rr.(*dns.RFC3597); ok {
			data = fmt.Sprintf(`\# %d %s`, len(u.Rdata)/2, u.Rdata)
		}
		line := dns.Type(rr.Header().Rrtype).String() + " " + data + "\n"
		if limit -= len(line); limit < 0 {
			break
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
