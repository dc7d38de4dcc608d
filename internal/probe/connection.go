package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// openConn connects, with TLS if secure. It returns the connection for requests, and the TCP connection below it.
// release removes the deadline and does not close.
func (r *run) openConn(ctx context.Context, secure bool) (c, tcp net.Conn, release func(), bad *finding) {
	if secure {
		t, release, bad := r.dialTLS(ctx)
		if bad != nil {
			return nil, nil, nil, bad
		}
		return t, t.NetConn().(*handshakeConn).Conn, release, nil
	}
	tcp, release, err := r.connect(ctx)
	if err != nil {
		f := r.notConnected(ctx, err)
		return nil, nil, nil, &f
	}
	return tcp, tcp, release, nil
}

// dial connects to the address of the target, without DNS and without a proxy, and sets the probe's deadline on the
// connection. The returned function closes the connection; the caller must call it.
func (r *run) dial(ctx context.Context) (net.Conn, func(), error) {
	c, release, err := r.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	return c, func() { release(); _ = c.Close() }, nil
}

// connect is dial for a connection that may stay open after the probe: release removes the deadline and does not close
// it.
func (r *run) connect(ctx context.Context) (c net.Conn, release func(), err error) {
	done := r.begin("connect")
	r.acks.delayed = r.acks.mayDelay(r.plan)
	switch {
	case r.loop != nil:
		c, err = r.loop.dial(r.target(), r.acks.delayed)
	case r.plan.check.Count > 1:
		c, err = r.dialOneOf(ctx, r.plan.check.Count)
	default:
		c, err = r.dialTCP(ctx, r.acks.delayed)
	}
	if err != nil {
		done("failed")
		if r.trace.connect == connectNotTried {
			r.trace.connect = connectFailed
		}
		return nil, nil, err
	}
	r.trace.connect = connectSucceeded
	r.connected(done, c)
	release = r.attachDeadline(ctx, c)
	if version := r.plan.check.ProxyProtocol; version != "" {
		if _, err := io.WriteString(c, proxyHeader(version, localEnd(c), r.target())); err != nil {
			release()
			_ = c.Close()
			return nil, nil, err
		}
	}
	return c, release, nil
}

// proxyHeader returns the first bytes of a connection by the PROXY protocol (https://www.haproxy.org/download/3.1/doc/proxy-protocol.txt, 2.1 and 2.2), as
// in HAProxy's own checks. Version 1 has the addresses of the connection, because Postfix refuses UNKNOWN.
func proxyHeader(version rota.ProxyProtocol, from, to netip.AddrPort) string {
	if version == rota.ProxyV2 {
		return "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00" // command LOCAL, no addresses
	}
	family := "TCP4"
	if to.Addr().Is6() {
		family = "TCP6"
	}
	return fmt.Sprintf("PROXY %s %v %v %d %d\r\n", family, from.Addr(), to.Addr().WithZone(""), from.Port(), to.Port())
}

// localEnd returns our end of a TCP connection, without a zone.
func localEnd(c net.Conn) netip.AddrPort {
	at := c.LocalAddr().(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}

func (r *run) target() netip.AddrPort { return netip.AddrPortFrom(r.addr, r.plan.check.Port) }

// dialTCP connects on the caller's goroutine.
func (r *run) dialTCP(ctx context.Context, delayAck bool) (net.Conn, error) {
	if r.p.network != nil {
		return r.p.network.DialContext(ctx, "tcp", r.target().String())
	}
	d := net.Dialer{KeepAlive: -1}
	d.Control = func(network, address string, c syscall.RawConn) error {
		if delayAck {
			_ = holdAck(network, address, c)
		}
		return r.from.control(network, address, c)
	}
	return d.DialTCP(ctx, "tcp", r.from.addrPort(), r.target())
}

// dialOneOf opens a connection, and if there is no answer soon, n-1 more at the same time. It returns the first that succeeds: a load balancer behind
// the port may still pass others to a server that has just died.
func (r *run) dialOneOf(ctx context.Context, n int) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	all := oneOf(ctx, n, r.plan.check.Timeout/4, func(ctx context.Context) (result, bool) {
		c, err := r.dialTCP(ctx, r.acks.delayed)
		return result{c, err}, err == nil || r.plan.check.AcceptRefused && errors.Is(err, syscall.ECONNREFUSED)
	})
	for _, spare := range all[1:] {
		if spare.err == nil {
			if c, ok := spare.conn.(lingerSetter); ok {
				_ = c.SetLinger(0)
			}
			_ = spare.conn.Close()
		}
	}
	return all[0].conn, all[0].err
}

// oneOf calls try, and n-1 times more at the same time if the first call fails or takes longer than wait. The first success cancels the others. It returns
// the results of all calls, and that of this success first.
func oneOf[T any](ctx context.Context, n int, wait time.Duration, try func(context.Context) (_ T, ok bool)) (all []T) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		value T
		ok    bool
	}
	results, calls := make(chan result), 0
	startUpTo := func(total int) {
		for ; calls < total; calls++ {
			go func() {
				value, ok := try(ctx)
				results <- result{value, ok}
			}()
		}
	}
	startUpTo(1)
	more := time.NewTimer(wait)
	defer more.Stop()
	for found := false; len(all) < calls; {
		select {
		case <-more.C:
		case x := <-results:
			if all = append(all, x.value); x.ok && !found {
				found, all[0], all[len(all)-1] = true, x.value, all[0]
				cancel()
			}
		}
		if !found {
			startUpTo(n)
		}
	}
	return all
}

// attachDeadline limits a connection by the probe's deadline, and ends its reads and writes when ctx ends.
func (r *run) attachDeadline(ctx context.Context, c net.Conn) (release func()) {
	if r.loop != nil {
		r.loop.attach(c)
		return func() {}
	}
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline)
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	return func() { stop() }
}

// connected ends the step "connect". Its note has both addresses. For a connection of the loop the trace writes them
// only when it is shown, which saves memory.
func (r *run) connected(done func(string), c net.Conn) {
	if w, ok := c.(interface{ localAddrPort() netip.AddrPort }); ok && !r.trace.localEnd.IsValid() {
		r.trace.localEnd = w.localAddrPort()
		done("")
		return
	}
	done(c.LocalAddr().String() + " to " + c.RemoteAddr().String())
}

// Probes delay their ACKs, which saves packets. But a script under inetd may write its answer line by line and end without reading the request. Its
// kernel holds the later lines until the first is acknowledged (RFC 9293 §3.7.4), and drops them when it resets the connection.

// quickAcksPeriod is how long all targets of a check get ACKs at once after one of them needed it.
const quickAcksPeriod = time.Hour

// ackState is what one probe knows about its ACKs.
type ackState struct {
	delayed bool // the last new connection was opened with holdAck
	quick   bool // no further one is
	cutOff  bool // the target reset the connection after a part of its answer
}

// mayDelay reports whether a new connection is opened with holdAck. A target that speaks first would wait for the ACK.
func (a ackState) mayDelay(p *checkPlan) bool {
	since := p.quickAcksSince.Load()
	return !a.quick && !p.targetSpeaksFirst() && (since == nil || time.Since(*since) >= quickAcksPeriod)
}

// probeKind runs the function of the check's kind, and again if delayed ACKs may have caused a failure.
func probeKind(ctx context.Context, r *run) finding {
	probe := kindsByName[r.plan.check.Kind].probe
	f := probe(ctx, r)
	if f.status != rota.Down || !r.acks.cutOff || !r.acks.delayed {
		return f
	}
	r.begin("again")("the answer was cut off; now without delayed ACKs")
	r.acks.quick = true
	if again := probe(ctx, r); !r.acks.cutOff {
		r.plan.quickAcksSince.Store(new(time.Now()))
		return again
	}
	return f
}

func isReset(err error) bool { return errors.Is(err, syscall.ECONNRESET) }

// The end that closes first keeps the connection for minutes in TIME-WAIT (RFC 9293 §3.6), and its port cannot be used for
// another probe meanwhile. So the target closes first where it can.

// lingerSetter is a connection that can be closed by a reset, which leaves nothing in TIME-WAIT.
type lingerSetter interface{ SetLinger(seconds int) error }

// Limits for the end of a connection after the response: how long a probe waits for the target to close it, and how many
// bytes it still reads of a page that is longer than max_body.
const (
	maxCloseWait = 50 * time.Millisecond
	maxSkipped   = 256 << 10
)

// finishConn ends the connection after a response as its target expects: an application that still reads sees a
// normal close, and logs no error. The request has asked the target to close, so usually it does that first. Otherwise the
// target gets a FIN, and a reset only when it has acknowledged that. tcp is the connection below c. The caller closes it.
func (r *run) finishConn(c, tcp net.Conn) {
	r.answered = r.now()
	_ = tcp.SetReadDeadline(r.answered.Add(maxCloseWait))
	var err error
	for skipped := 0; err == nil && skipped < maxSkipped; {
		var n int
		n, err = c.Read(r.buffer[:]) // the response does not need the buffer any more
		skipped += n
	}
	_ = tcp.SetReadDeadline(time.Time{})
	if t, ok := c.(*tls.Conn); ok {
		_ = t.CloseWrite() // some applications log a connection that ends without a close_notify alert
	} else if err == io.EOF {
		return
	}
	prepareClose(tcp)
}

// finishTLS ends a TLS connection to a target that waits for a request or for more of them. It reads what came after the handshake, such as session
// tickets: if data is unread, Close resets the connection.
func (r *run) finishTLS(c *tls.Conn, tcp net.Conn) {
	r.answered = r.now()
	_ = c.CloseWrite()
	_ = tcp.SetReadDeadline(r.answered.Add(maxCloseWait))
	_, _ = io.CopyN(io.Discard, c, int64(r.plan.maxBody))
	prepareClose(tcp)
}

// prepareClose lets Close send a FIN, and a reset when the target has acknowledged that.
func prepareClose(tcp net.Conn) {
	switch c := tcp.(type) {
	case interface{ skipTimeWait() }:
		c.skipTimeWait()
	case *net.TCPConn:
		skipTimeWait(c)
	}
}

// origin is the entry of rota.Check.Source that this machine uses: an address or an interface. With the zero value the routes decide.
type origin struct {
	addr   netip.Addr
	device string
}

func (o origin) addrPort() netip.AddrPort { return netip.AddrPortFrom(o.addr, 0) }

// dialUDP returns a connected socket, which has a random port and takes datagrams only from this address.
func (o origin) dialUDP(ctx context.Context, to netip.AddrPort) (*net.UDPConn, error) {
	d := net.Dialer{Control: o.control}
	return d.DialUDP(ctx, "udp", o.addrPort(), to)
}

// probeFromSource is probeKind for a check with a source.
func probeFromSource(ctx context.Context, r *run) finding {
	own, err := r.p.interfaces.addresses()
	if err != nil {
		return missingLocally("source: %v", err)
	}
	if r.from = chooseOrigin(r.plan.check.Source, own, r.addr); r.from == (origin{}) {
		return missingLocally("source: this machine has no usable address for %v among %s", r.addr, strings.Join(r.plan.check.Source, ", "))
	}
	r.ping = &pinger{log: r.p.log, open: r.from.openSocket} // the shared sockets are not bound
	defer r.ping.close()
	f := probeKind(ctx, r)
	if (f.class == rota.ClassTimeout || f.class == rota.ClassUnreachable) && lacksRoute(r.from.device, r.addr) {
		f = noRoute("source: %s has no route to %v; add one, or write an address as source", r.from.device, r.addr)
	}
	f.onlyThisCheck = f.status == rota.Unknown // checks without this source may still work
	return f
}

// ownAddress is an address of an interface that is up.
type ownAddress struct {
	device string
	prefix netip.Prefix
}

// chooseOrigin returns the first source that this machine has and that fits the target, or the zero value. Trying to bind would not tell: with
// ip_nonlocal_bind it works for any address, no answer would arrive, and the target would seem down.
func chooseOrigin(sources []string, own []ownAddress, to netip.Addr) origin {
	for _, source := range sources {
		addr, _ := netip.ParseAddr(source)
		for _, o := range own {
			switch a := o.prefix.Addr(); {
			case a.Is4() != to.Is4(), a.IsLinkLocalUnicast() != to.IsLinkLocalUnicast(), a.IsLoopback() != to.IsLoopback():
			case source == o.device:
				return origin{device: source}
			case addr == a, a.IsLoopback() && o.prefix.Contains(addr):
				return origin{addr: addr.WithZone(to.Zone())}
			}
		}
	}
	return origin{}
}

// interfaceCache keeps the addresses of this machine for a second. The zero value is ready.
type interfaceCache struct {
	mu  sync.Mutex // guards what follows
	at  time.Time
	own []ownAddress
	err error
}

func (c *interfaceCache) addresses() ([]ownAddress, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) >= time.Second {
		c.own, c.err = ownAddresses()
		c.at = time.Now()
	}
	return c.own, c.err
}

func ownAddresses() (own []ownAddress, err error) {
	interfaces, err := net.Interfaces()
	for _, i := range interfaces {
		if i.Flags&net.FlagRunning == 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				own = append(own, ownAddress{i.Name, p})
			}
		}
	}
	return own, err
}
