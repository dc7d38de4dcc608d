package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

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
