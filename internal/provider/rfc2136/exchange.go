package rfc2136

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// Sizes of UDP messages.
const (
	udpSize     = 1232 // the largest message sent, and the EDNS size for answers (DNS flag day 2020)
	smallSize   = 512  // the EDNS size after a larger answer may have been lost; passes every firewall (RFC 6891 §6.2.5)
	maxDatagram = 4096 // buffer for answers
)

const (
	// resend is the time without an answer after which a UDP message is sent again. It doubles each time.
	resend = 500 * time.Millisecond
	// streamAfter is the time without an answer over UDP after which TCP is used, too.
	streamAfter = time.Second
	// linger is how long rota waits for the real answer after an invalid one. Otherwise a forged answer could end a request at once.
	linger = 300 * time.Millisecond
	// workaroundFor is how long a workaround is used before the normal way is tried again.
	workaroundFor = 10 * time.Minute
)

// knownServers has what one backend has learned about its servers: their addresses and workarounds. Its methods may
// be called at the same time.
type knownServers struct {
	hosts resolve.Hosts

	mu          sync.Mutex // guards workarounds
	workarounds map[netip.AddrPort]workaround
}

// workaround says how messages reach one address, if the normal way fails.
type workaround struct {
	until  time.Time
	stream bool // answers over UDP are lost or limited: use TCP first
	small  bool // only small answers arrive over UDP
	bare   bool // the server does not support EDNS
}

func (k *knownServers) workaround(at netip.AddrPort) workaround {
	k.mu.Lock()
	defer k.mu.Unlock()
	if h := k.workarounds[at]; time.Now().Before(h.until) {
		return h
	}
	return workaround{}
}

func (k *knownServers) learn(at netip.AddrPort, change func(*workaround)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.workarounds[at]
	if !time.Now().Before(h.until) {
		h = workaround{}
	}
	was := h
	if change(&h); h == was {
		return
	}
	h.until = time.Now().Add(workaroundFor)
	if k.workarounds == nil {
		k.workarounds = map[netip.AddrPort]workaround{}
	}
	k.workarounds[at] = h
}

func (r *serverConn) knownServers() *knownServers {
	if r.known == nil {
		return &knownServers{}
	}
	return r.known
}

// unresolved returns the reason for a server name without addresses.
func (r *serverConn) unresolved(err error) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeUnreachable, Transient: true, Server: r.server, Text: text.CleanReason("%v", err),
		Advice: "check the name and the resolvers in /etc/resolv.conf, or configure the address of the server",
	}
}

// keepingSockets returns a serverConn to the same server that keeps its sockets open until close.
func (r *serverConn) keepingSockets() *serverConn {
	return &serverConn{server: r.server, key: r.key, timeout: r.timeout, stream: r.stream, known: r.known, keep: true, addressConns: map[netip.Addr]*addressConn{}}
}

func (r *serverConn) close() {
	for _, c := range r.addressConns {
		c.close()
	}
}

// exchange sends m to the server and returns the first valid answer, which is signed if m is. The error is a *Reason.
// It is in doubt if an UPDATE was sent and there is no answer.
func (r *serverConn) exchange(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	k := r.knownServers()
	host, text, err := net.SplitHostPort(r.server)
	port, perr := strconv.ParseUint(text, 10, 16)
	if err = errors.Join(err, perr); err != nil {
		return nil, &provider.Reason{Code: provider.CodeInternal, Server: r.server, Text: err.Error()}
	}
	addrs, err := k.hosts.Addresses(ctx, host)
	if err != nil {
		return nil, r.unresolved(err)
	}
	addressConns := make(map[netip.Addr]*addressConn, len(addrs))
	for _, a := range addrs {
		c := r.addressConns[a]
		if c == nil {
			c = &addressConn{serverConn: r, known: k, at: netip.AddrPortFrom(a, uint16(port))}
		}
		if addressConns[a] = c; r.keep {
			r.addressConns[a] = c
		}
	}
	if len(addrs) == 1 {
		return addressConns[addrs[0]].ask(ctx, m)
	}
	// If an UPDATE arrives twice, the second answer is only a refusal. So wait longer before trying the next address.
	stagger := resolve.AttemptDelay
	if m.Opcode == dns.OpcodeUpdate {
		stagger = r.timeout / 2
	}
	answer, at, err := resolve.Race(ctx, addrs, stagger, func(ctx context.Context, a netip.Addr) (*dns.Msg, error) {
		answer, err := addressConns[a].ask(ctx, m)
		if conclusive(err) {
			err = resolve.FinalError{Err: err}
		}
		return answer, err
	}, nil)
	if err != nil {
		return nil, firstInDoubt(err)
	}
	k.hosts.SetPreferred(host, at)
	return answer, nil
}

// firstInDoubt returns the first of the joined errors that is in doubt, or else the first one.
func firstInDoubt(err error) error {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return err
	}
	all := joined.Unwrap()
	for _, e := range all {
		if provider.ReasonOf(e).InDoubt {
			return e
		}
	}
	return all[0]
}

// addressConn sends messages to one address of a server. Only one goroutine may use it at a time.
type addressConn struct {
	*serverConn
	known *knownServers
	at    netip.AddrPort
	conns [2]net.Conn // kept for the next exchange: UDP, TCP
	buf   []byte      // for answers over UDP
}

func (c *addressConn) close() {
	for _, conn := range c.conns {
		if conn != nil {
			conn.Close()
		}
	}
}

// ask sends m and returns the answer. If the server does not support EDNS, ask sends m again without it (RFC 6891
// §7). Servers older than RFC 6891 answer NOTIMP or SERVFAIL to EDNS (RFC 2671 §5.3).
func (c *addressConn) ask(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	switch h := c.known.workaround(c.at); {
	case h.bare:
		m = withoutEDNS(m)
	case h.small && m.IsEdns0() != nil:
		m = smaller(m)
	}
	answer, err := c.exchangeUDPOrTCP(ctx, m)
	if err != nil || m.IsEdns0() == nil || answer.IsEdns0() != nil {
		return answer, err
	}
	switch answer.Rcode {
	case dns.RcodeFormatError, dns.RcodeNotImplemented, dns.RcodeServerFailure:
		again, err := c.exchangeUDPOrTCP(ctx, withoutEDNS(m))
		if err != nil || again.Rcode == answer.Rcode {
			return answer, nil
		}
		c.known.learn(c.at, func(h *workaround) { h.bare = true })
		return again, nil
	}
	return answer, nil
}

// withoutEDNS returns a message without EDNS and with a new id.
func withoutEDNS(m *dns.Msg) *dns.Msg {
	if m.IsEdns0() == nil {
		return m
	}
	out := m.Copy()
	out.Id, out.Extra = dns.Id(), nil
	return out
}

// errCut means that an answer over UDP was truncated, so TCP is needed.
var errCut = errors.New("the answer over UDP was truncated")

// exchangeUDPOrTCP uses the transport that is known to work, and after some time without an answer the other one,
// too, as resolvers do (RFC 7766 §5).
func (c *addressConn) exchangeUDPOrTCP(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	request, err := c.sign(m)
	if err != nil {
		return nil, &provider.Reason{Code: provider.CodeInternal, Text: fmt.Sprintf("cannot make the message: %v", err)}
	}
	if c.stream || len(request.wire) > udpSize {
		return c.exchangeOver(ctx, true, request)
	}
	first := c.known.workaround(c.at).stream
	var udp, tcp error
	answer, stream, err := resolve.Race(ctx, []bool{first, !first}, min(streamAfter, c.timeout/2), func(ctx context.Context, stream bool) (*dns.Msg, error) {
		answer, err := c.exchangeOver(ctx, stream, request)
		if stream {
			tcp = err
		} else {
			udp = err
		}
		if conclusive(err) {
			err = resolve.FinalError{Err: err}
		}
		return answer, err
	}, nil)
	switch {
	case err != nil && conclusive(err):
		return nil, err
	case err != nil:
		return nil, bothFailed(m, udp, tcp)
	case stream && !first && (!errors.Is(udp, errCut) || answer.Len() <= smallSize):
		// UDP messages were lost, or the server truncates even short answers to limit its UDP traffic.
		c.known.learn(c.at, func(h *workaround) { h.stream = true })
	case !stream && first:
		c.known.learn(c.at, func(h *workaround) { h.stream = false })
	}
	return answer, nil
}

// conclusive reports whether an error is the answer of the server itself. Then the other transport would give the
// same.
func conclusive(err error) bool {
	if err == nil || errors.Is(err, errCut) {
		return false
	}
	switch provider.ReasonOf(err).Code {
	case provider.CodeUnreachable, provider.CodeMalformed, provider.CodeForged:
		return false
	}
	return true
}

// bothFailed combines the errors of both transports into one reason.
func bothFailed(m *dns.Msg, udp, tcp error) error {
	if udp == nil || tcp == nil { // only one of them was tried
		return cmp.Or(udp, tcp)
	}
	a, b := provider.ReasonOf(udp), provider.ReasonOf(tcp)
	out := *a
	switch {
	case errors.Is(udp, errCut), a.Code == provider.CodeUnreachable && b.Code != provider.CodeUnreachable:
		out = *b
	case a.Code == provider.CodeUnreachable && a.Text != b.Text:
		out.Text = fmt.Sprintf("by UDP: %s; by TCP: %s", a.Text, b.Text)
	}
	out.InDoubt = m.Opcode == dns.OpcodeUpdate && (a.InDoubt || b.InDoubt) // also after a truncated answer
	return &out
}

// exchangeOver uses only one transport.
func (c *addressConn) exchangeOver(ctx context.Context, stream bool, request signedRequest) (*dns.Msg, error) {
	kind, network := 0, "udp"
	if stream {
		kind, network = 1, "tcp"
	}
	conn := c.conns[kind]
	c.conns[kind] = nil
	for old := conn != nil; ; old = false {
		if conn == nil {
			var err error
			if conn, err = new(net.Dialer).DialContext(ctx, network, c.at.String()); err != nil {
				return nil, c.unreachable(request.m, err, false)
			}
		}
		stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
		answer, err := c.sendAndReceive(ctx, conn, stream, request)
		if stop() && err == nil && c.keep {
			c.conns[kind] = conn
			return answer, nil
		}
		conn.Close()
		if old && stream && err != nil && ctx.Err() == nil && provider.ReasonOf(err).Code == provider.CodeUnreachable {
			conn = nil // the server has closed an idle connection: connect again
			continue
		}
		return answer, err
	}
}

// sendAndReceive sends a request and waits for its answer. A connected UDP socket accepts only packets from the
// address of the server.
func (c *addressConn) sendAndReceive(ctx context.Context, conn net.Conn, stream bool, first signedRequest) (*dns.Msg, error) {
	forms := []signedRequest{first}
	deadline, _ := ctx.Deadline()
	pause := resend
	again := time.Now().Add(pause)
	if err := send(conn, stream, first.wire); err != nil {
		return nil, c.unreachable(first.m, err, true)
	}
	var buf []byte
	if stream {
		buf = make([]byte, 2)
	} else {
		if c.buf == nil {
			c.buf = make([]byte, maxDatagram)
		}
		buf = c.buf
	}
	var doubtful *provider.Reason
	for {
		until := deadline
		if !stream && again.Before(until) {
			until = again
		}
		conn.SetReadDeadline(until)
		if ctx.Err() != nil {
			conn.SetReadDeadline(time.Unix(1, 0))
		}
		packet, err := receive(conn, stream, buf)
		if err == nil {
			answer, why, form := c.judgeForm(forms, packet)
			cut := !stream && len(packet) > 2 && packet[2]&0x02 != 0
			if answer != nil && form > 0 { // only the smaller answer has arrived
				c.known.learn(c.at, func(h *workaround) { h.small = true })
			}
			switch {
			case answer == nil && why == nil:
			case cut && (why != nil || c.key == nil || first.m.Opcode == dns.OpcodeQuery):
				// The answer may be forged, but then it only causes a request over TCP. A signed answer to an UPDATE is used although it is
				// truncated, because only its rcode matters.
				return nil, errCut
			case why == nil:
				return answer, nil
			case doubtful == nil:
				doubtful = why
				if soon := time.Now().Add(linger); soon.Before(deadline) {
					deadline = soon
				}
			}
			continue
		}
		if timeout(err) && ctx.Err() == nil && time.Now().Before(deadline) {
			pause *= 2
			again = time.Now().Add(pause)
			if len(forms) == 1 && first.m.IsEdns0() != nil {
				if small, err := c.sign(smaller(first.m)); err == nil {
					forms = append(forms, small)
				}
			}
			if err := send(conn, stream, forms[len(forms)-1].wire); err != nil {
				return nil, c.unreachable(first.m, err, true)
			}
			continue
		}
		if doubtful != nil {
			return nil, doubtful
		}
		return nil, c.unreachable(first.m, err, true)
	}
}

// smaller returns a query that asks for a small answer, with a new id.
func smaller(m *dns.Msg) *dns.Msg {
	out := m.Copy()
	out.Id = dns.Id()
	out.IsEdns0().SetUDPSize(smallSize)
	return out
}

// judgeForm finds the form of the request that a packet answers, by its id, and calls judge.
func (c *addressConn) judgeForm(forms []signedRequest, packet []byte) (answer *dns.Msg, why *provider.Reason, form int) {
	for i, f := range forms {
		if len(packet) >= 2 && binary.BigEndian.Uint16(packet) == f.m.Id {
			answer, why = c.judge(f.m, packet, f.mac)
			return answer, why, i
		}
	}
	return nil, nil, 0
}
