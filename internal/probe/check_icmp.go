package probe

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/rota-dns/rota/internal/rota"
)

var icmpKind = kind{CheckKind: rota.CheckKind{Kind: rota.KindICMP, NoPort: true}, probe: probeICMP, canRunInLoop: true}

// probeICMP sends Count echo requests and counts the replies.
func probeICMP(ctx context.Context, r *run) finding {
	return r.sendEchoes(ctx, r.plan.check.Count, r.plan.check.Count)
}

// sendEchoes sends count echo requests within the first half of the timeout, at most a second apart. It ends when
// enough of them are answered.
func (r *run) sendEchoes(ctx context.Context, count, enough int) finding {
	s, err := r.ping.socket(r.addr.Is6())
	if err != nil {
		return r.classifySocket(ctx, err)
	}
	gap := max(min(time.Second, r.plan.check.Timeout/time.Duration(2*count)), 1)
	var start [64]byte // avoids an allocation for the usual size
	log := start[:0]
	note := func(what string, after time.Duration, rest string) {
		log = append(append(log, what...), " after "...)
		log = append(append(append(log, after.Round(time.Microsecond).String()...), rest...), '\n')
	}
	answers := r.echoResults(count) // for all requests, each of which gets one result at most
	var numbers [rota.MaxCount]uint64
	sent, got, failed, failure := 0, 0, 0, ""
	defer func() {
		for _, n := range numbers[:sent] {
			s.forget(n)
		}
	}()
	done := r.begin("echo")
	finish := func() {
		if sent == 1 && got == 1 {
			done("1 sent, 1 answered")
		} else {
			done(strconv.Itoa(sent) + " sent, " + strconv.Itoa(got) + " answered")
		}
		r.trace.Received, r.trace.ReceivedSize = escape(log, maxHead), got*echoSize
	}
	begun := r.now()
	deadline, bounded := ctx.Deadline()
	var unsent error
	take := func(a echoResult) {
		switch {
		case a.err != nil:
			unsent = a.err
		case bounded && a.at.After(deadline): // received after the deadline
		case a.failure == "":
			got++
			log = strconv.AppendInt(append(log, "reply "...), int64(got), 10)
			note("", a.at.Sub(begun), "")
		default:
			failed++
			failure = a.failure
			note("error", a.at.Sub(begun), ": "+failure)
		}
	}
	for next := begun; got < enough && got+failed < count && unsent == nil; {
		if sent < count && (sent == 0 || !r.now().Before(next)) {
			if numbers[sent], unsent = s.send(pendingEcho{addr: r.addr, results: answers, loop: r.loop}); unsent != nil {
				break
			}
			sent++
			next = next.Add(gap)
		}
		until := next
		if sent == count {
			until = deadline
		}
		if a, ok := r.awaitEcho(ctx, answers, until); ok {
			take(a)
		} else if ctx.Err() != nil {
			for len(answers) > 0 { // results that were received before the deadline count
				take(<-answers)
			}
			break
		}
	}
	finish()
	if unsent != nil {
		return r.classify(ctx, "echo", unsent)
	}
	if r.parent.Err() != nil {
		return unknown(rota.ClassCancelled, "cancelled")
	}
	lost := enough - got
	switch {
	case got == 0 && failure != "":
		return down(rota.ClassUnreachable, "echo: %s", failure)
	case got == 0:
		return down(rota.ClassTimeout, "echo: no reply within %v", r.plan.check.Timeout)
	case r.plan.check.Loss > 0 && float64(lost) >= r.plan.check.Loss*float64(count) && lost > 0:
		return down(rota.ClassLoss, "lost %d of %d, want less than %g%%", lost, count, r.plan.check.Loss*100)
	case lost > 0:
		return up("lost %d of %d", lost, count)
	}
	return up("reply")
}

// echoResults returns an empty channel with room for count results.
func (r *run) echoResults(count int) chan echoResult {
	if r.loop != nil {
		return r.loop.echoResults()
	}
	return make(chan echoResult, count)
}

// awaitEcho returns the next result. It returns false at the given time, when the context has ended, or, in the event
// loop, when the caller has to check its conditions again. The zero time means no limit.
func (r *run) awaitEcho(ctx context.Context, answers <-chan echoResult, until time.Time) (echoResult, bool) {
	if r.loop != nil {
		if len(answers) == 0 {
			r.loop.wait(until)
		}
		select {
		case a := <-answers:
			return a, true
		default:
			return echoResult{}, false
		}
	}
	var at <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		at = timer.C
	}
	select {
	case a := <-answers:
		return a, true
	case <-at:
	case <-ctx.Done():
	}
	return echoResult{}, false
}

// classifySocket turns the error of opening an ICMP socket into a finding.
func (r *run) classifySocket(ctx context.Context, err error) finding {
	if r.parent.Err() == nil && permissionDenied(err) {
		return unknown(rota.ClassPermission, "no permission for ICMP: set sysctl net.ipv4.ping_group_range to include this group, or give CAP_NET_RAW")
	}
	if errors.Is(err, net.ErrClosed) {
		return unknown(rota.ClassCancelled, "cancelled")
	}
	return r.classify(ctx, "icmp socket", err)
}

// echoResult is the outcome of one echo request.
type echoResult struct {
	at      time.Time
	failure string // in words, if an ICMP error was received
	err     error  // why the request was not sent
}

// pendingEcho is an echo request without a reply.
type pendingEcho struct {
	addr    netip.Addr
	results chan<- echoResult // has room for the result
	loop    loopIO            // of the probe that waits; nil: it runs on a goroutine
}

// finish sends the result to the probe.
func (w pendingEcho) finish(r echoResult) {
	w.results <- r
	if w.loop != nil {
		w.loop.wake()
	}
}

// echoSender sends requests and receives replies for a socket, many with one system call. A socket has either a sender
// or a conn.
type echoSender interface {
	// queue sends a request soon. If that fails, the probe gets the error as its result. The caller holds the socket's
	// mu.
	queue(number uint64, addr netip.Addr, inLoop bool)
	close()
}

// pinger has one ICMP socket for IPv4 and one for IPv6. They are opened at the first request and shared by all targets.
type pinger struct {
	log       *slog.Logger
	open      func(six bool) (*icmpSocket, error)
	newSender func(*icmpSocket) (echoSender, error) // nil: a goroutine reads the socket

	mu      sync.Mutex     // guards what follows
	sockets [2]*icmpSocket // IPv4, IPv6
	closed  bool
	wg      sync.WaitGroup // one reader for each socket
}

func newPinger(log *slog.Logger) *pinger { return &pinger{log: log, open: origin{}.openSocket} }

// icmpSocket is an ICMP socket with the requests sent through it.
type icmpSocket struct {
	conn   net.PacketConn // nil if there is a sender
	sender echoSender
	ipv6   bool
	raw    bool   // false: a ping socket, for which the kernel chooses and checks the id
	id     uint16 // of our requests, on a raw socket
	secret [cookieSize]byte

	mu      sync.Mutex // guards what follows
	number  uint64     // of the last request
	pending map[uint64]pendingEcho
}

// openSocket opens a ping socket, which needs no privileges, or else a raw socket.
func (o origin) openSocket(six bool) (*icmpSocket, error) {
	s := &icmpSocket{ipv6: six, pending: map[uint64]pendingEcho{}}
	var id [2]byte
	_, _ = rand.Read(s.secret[:]) // it never fails
	_, _ = rand.Read(id[:])
	s.id = binary.BigEndian.Uint16(id[:]) | 1
	ping, raw, local := "udp4", "ip4:icmp", "0.0.0.0"
	if six {
		ping, raw, local = "udp6", "ip6:ipv6-icmp", "::"
	}
	if o.addr.IsValid() {
		local = o.addr.String()
	}
	conn, err := icmp.ListenPacket(ping, local)
	if err != nil {
		first := err
		if conn, err = icmp.ListenPacket(raw, local); err != nil {
			if permissionDenied(err) && !permissionDenied(first) && !familyUnsupported(first) {
				return nil, first // such as no descriptor left: then permission is not the problem
			}
			return nil, err
		}
		s.raw = true
		s.filter(conn)
	}
	s.conn = conn
	if c, ok := rawConn(conn); ok {
		_ = c.SetReadBuffer(4 << 20) // many replies may arrive at once; the kernel limits this to net.core.rmem_max
		raw, err := c.SyscallConn()
		if err == nil {
			err = o.control("", "", raw)
		}
		if err != nil {
			_ = conn.Close()
			return nil, err
		}
	}
	return s, nil
}

func permissionDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EPERM)
}

func familyUnsupported(err error) bool {
	return errors.Is(err, syscall.EPROTONOSUPPORT) || errors.Is(err, syscall.EAFNOSUPPORT)
}

// kernelConn has the methods that connections of package net have beside net.PacketConn.
type kernelConn interface {
	syscall.Conn
	SetReadBuffer(int) error
}

func rawConn(c net.PacketConn) (kernelConn, bool) {
	if c, ok := c.(*icmp.PacketConn); ok {
		if p := c.IPv4PacketConn(); p != nil {
			k, ok := p.PacketConn.(kernelConn)
			return k, ok
		}
		if p := c.IPv6PacketConn(); p != nil {
			k, ok := p.PacketConn.(kernelConn)
			return k, ok
		}
	}
	return nil, false
}

// filter limits a raw socket to the messages that are used here, if the system supports that.
func (s *icmpSocket) filter(c *icmp.PacketConn) {
	if s.ipv6 {
		var f ipv6.ICMPFilter
		f.SetAll(true)
		for _, t := range []ipv6.ICMPType{echoReply6, unreachable6, tooBig6, exceeded6, parameterError6} {
			f.Accept(t)
		}
		_ = c.IPv6PacketConn().SetICMPFilter(&f)
		return
	}
	var f ipv4.ICMPFilter
	f.SetAll(true)
	for _, t := range []ipv4.ICMPType{echoReply4, unreachable4, exceeded4} {
		f.Accept(t)
	}
	_ = c.IPv4PacketConn().SetICMPFilter(&f)
}

// socket returns the socket for IPv4 or IPv6, and opens it at the first call.
func (p *pinger) socket(six bool) (*icmpSocket, error) {
	i := 0
	if six {
		i = 1
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, net.ErrClosed
	}
	if p.sockets[i] != nil {
		return p.sockets[i], nil
	}
	s, err := p.open(six)
	if err != nil {
		return nil, err
	}
	if p.newSender != nil {
		if s.sender, err = p.newSender(s); err != nil {
			_ = s.conn.Close()
			return nil, err
		}
	} else {
		p.wg.Go(s.read)
	}
	p.sockets[i] = s
	p.log.Debug("icmp socket open", "ipv6", six, "raw", s.raw)
	return s, nil
}

// close closes the sockets and waits for their readers.
func (p *pinger) close() {
	p.mu.Lock()
	p.closed = true
	for _, s := range p.sockets {
		switch {
		case s == nil:
		case s.sender != nil:
			s.sender.close()
		default:
			_ = s.conn.Close()
		}
	}
	p.sockets = [2]*icmpSocket{}
	p.mu.Unlock()
	p.wg.Wait()
}

// read handles messages until the socket is closed. After another error (message too long, device gone) it tries again
// a little later.
func (s *icmpSocket) read() {
	buf := make([]byte, 1500)
	for {
		n, from, err := s.conn.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		s.handleMessage(buf[:n], source(from), time.Now())
	}
}

func source(a net.Addr) netip.Addr {
	switch a := a.(type) {
	case *net.UDPAddr:
		return a.AddrPort().Addr().Unmap()
	case *net.IPAddr:
		ip, _ := netip.AddrFromSlice(a.IP)
		return ip.Unmap().WithZone(a.Zone)
	}
	return netip.Addr{}
}

// handleMessage finds the request that a message answers. Id, sequence number, cookie and number must match, and a
// reply must come from the address that was asked. Other messages are ignored: forged, late or repeated ones, and those
// for other programs. So are ICMP errors that quote only 8 bytes (RFC 792), since other targets could guess these.
func (s *icmpSocket) handleMessage(b []byte, from netip.Addr, at time.Time) {
	e, ok := parseEcho(b, s.ipv6)
	if !ok || !e.hasCookie || (s.raw && e.id != s.id) || uint16(e.number) != e.seq || e.cookie != s.cookie(e.number) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w, ok := s.pending[e.number]
	if !ok {
		return
	}
	if e.failure != "" {
		if e.dst != w.addr.WithZone("") {
			return
		}
	} else if from.WithZone("") != w.addr.WithZone("") || (w.addr.Zone() != "" && from.Zone() != "" && from.Zone() != w.addr.Zone()) {
		return
	}
	delete(s.pending, e.number)
	w.finish(echoResult{at: at, failure: e.failure})
}

// cookie returns the cookie for a request's number.
func (s *icmpSocket) cookie(number uint64) [cookieSize]byte {
	var text [cookieSize + 8]byte
	copy(text[:], s.secret[:])
	binary.BigEndian.PutUint64(text[cookieSize:], number)
	sum := sha256.Sum256(text[:])
	return [cookieSize]byte(sum[:])
}

// send sends an echo request and returns its number. Its result goes to w.results, which must have room. The caller
// ends the wait by forget.
func (s *icmpSocket) send(w pendingEcho) (number uint64, err error) {
	s.mu.Lock()
	s.number++
	number = s.number
	s.pending[number] = w
	if s.sender != nil {
		s.sender.queue(number, w.addr, w.loop != nil)
		s.mu.Unlock()
		return number, nil
	}
	s.mu.Unlock()
	b := make([]byte, echoSize)
	s.request(b, number)
	if _, err := s.conn.WriteTo(b, s.address(w.addr)); err != nil {
		s.forget(number)
		return 0, err
	}
	return number, nil
}

// forget removes a request that waits for a reply.
func (s *icmpSocket) forget(number uint64) {
	s.mu.Lock()
	delete(s.pending, number)
	s.mu.Unlock()
}

func (s *icmpSocket) address(addr netip.Addr) net.Addr {
	if s.raw {
		return &net.IPAddr{IP: addr.AsSlice(), Zone: addr.Zone()}
	}
	return &net.UDPAddr{IP: addr.AsSlice(), Zone: addr.Zone()}
}

// request writes an echo request into the first echoSize bytes of b. The kernel computes the checksum of ICMPv6.
func (s *icmpSocket) request(b []byte, number uint64) {
	b[0], b[1], b[2], b[3] = echoRequest4, 0, 0, 0
	if s.ipv6 {
		b[0] = echoRequest6
	}
	binary.BigEndian.PutUint16(b[4:], s.id)
	binary.BigEndian.PutUint16(b[6:], uint16(number))
	seal := s.cookie(number)
	copy(b[8:], seal[:])
	binary.BigEndian.PutUint64(b[8+cookieSize:], number)
	if !s.ipv6 {
		binary.BigEndian.PutUint16(b[2:], checksum(b[:echoSize]))
	}
}

// Types of ICMP (RFC 792) and ICMPv6 (RFC 4443) messages that are used here.
const (
	echoRequest4, echoReply4   = 8, 0
	unreachable4, exceeded4    = 3, 11
	echoRequest6, echoReply6   = 128, 129
	unreachable6, tooBig6      = 1, 2
	exceeded6, parameterError6 = 3, 4
)

// Protocol numbers of ICMP and ICMPv6 in an IP header.
const (
	protocol4 = 1
	protocol6 = 58
)

// The payload of an echo request is a cookie and the request's number. Only the socket that sent it can compute the
// cookie for a number. So nobody can forge a reply without seeing that request, not even a target that has seen others,
// and replies to other programs are recognised.
const (
	cookieSize  = 16
	payloadSize = cookieSize + 8
	echoSize    = 8 + payloadSize
)

// echoMessage is an ICMP echo request or reply, or an ICMP error about one.
type echoMessage struct {
	failure   string // in words, for an ICMP error; else empty
	id, seq   uint16
	cookie    [cookieSize]byte // zero if an ICMP error quotes too little
	number    uint64
	hasCookie bool       // cookie and number are valid
	dst       netip.Addr // destination of the quoted request, for an ICMP error
}

// parseEcho parses an ICMP message without its IP header. It returns false unless it is an echo reply, or an ICMP error
// about an echo request.
func parseEcho(b []byte, six bool) (echoMessage, bool) {
	if len(b) < 8 {
		return echoMessage{}, false
	}
	typ, code := b[0], b[1]
	if !six {
		switch typ {
		case echoReply4:
			return parseEchoBody(b), true
		case unreachable4, exceeded4:
			return parseQuoted4(b[8:], errorText4(typ, code))
		}
		return echoMessage{}, false
	}
	switch typ {
	case echoReply6:
		return parseEchoBody(b), true
	case unreachable6, exceeded6, tooBig6, parameterError6:
		return parseQuoted6(b[8:], errorText6(typ, code))
	}
	return echoMessage{}, false
}

// parseEchoBody parses an echo request or reply of at least 8 bytes.
func parseEchoBody(b []byte) echoMessage {
	e := echoMessage{id: binary.BigEndian.Uint16(b[4:]), seq: binary.BigEndian.Uint16(b[6:])}
	if len(b) >= echoSize {
		copy(e.cookie[:], b[8:])
		e.number = binary.BigEndian.Uint64(b[8+cookieSize:])
		e.hasCookie = true
	}
	return e
}

// parseQuoted4 parses the IPv4 packet in an ICMP error (RFC 792: its header and at least 8 bytes).
func parseQuoted4(b []byte, failure string) (echoMessage, bool) {
	if len(b) < 20 || b[0]>>4 != 4 {
		return echoMessage{}, false
	}
	size := int(b[0]&15) * 4
	if size < 20 || len(b) < size+8 || b[9] != protocol4 || b[size] != echoRequest4 {
		return echoMessage{}, false
	}
	if binary.BigEndian.Uint16(b[6:])&0x1fff != 0 {
		return echoMessage{}, false // a later fragment has no ICMP header
	}
	e := parseEchoBody(b[size:])
	e.failure, e.dst = failure, netip.AddrFrom4([4]byte(b[16:20]))
	return e, true
}

// parseQuoted6 does the same for IPv6. Our requests have no extension headers.
func parseQuoted6(b []byte, failure string) (echoMessage, bool) {
	const header = 40
	if len(b) < header+8 || b[0]>>4 != 6 || b[6] != protocol6 || b[header] != echoRequest6 {
		return echoMessage{}, false
	}
	e := parseEchoBody(b[header:])
	e.failure, e.dst = failure, netip.AddrFrom16([16]byte(b[24:40]))
	return e, true
}

func errorText4(typ, code byte) string {
	if typ == exceeded4 {
		return "time to live exceeded on the way"
	}
	switch code {
	case 0, 6, 11:
		return "network unreachable"
	case 1, 7, 12:
		return "host unreachable"
	case 2:
		return "protocol unreachable"
	case 9, 10, 13:
		return "administratively prohibited"
	}
	return fmt.Sprintf("unreachable (code %d)", code)
}

func errorText6(typ, code byte) string {
	switch typ {
	case exceeded6:
		return "hop limit exceeded on the way"
	case tooBig6:
		return "packet too big for the way"
	case parameterError6:
		return "parameter problem"
	}
	switch code {
	case 0:
		return "no route on the way"
	case 1:
		return "administratively prohibited"
	case 3:
		return "host unreachable"
	}
	return fmt.Sprintf("unreachable (code %d)", code)
}

// checksum computes the checksum of RFC 1071 for an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for ; len(b) >= 2; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
