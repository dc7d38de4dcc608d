package probe

import (
	"context"
	"crypto/tls"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// maxKeepalive is how long a connection is used for probes. A server that accepts no new connections is noticed after
// that time.
const maxKeepalive = 5 * time.Minute

// maxKeepaliveNearExpiry replaces maxKeepalive while the certificate is about to expire. Only a new handshake shows
// a renewal, and until then rota would warn of a certificate that the server has already replaced.
const maxKeepaliveNearExpiry = 15 * time.Second

// keptConn is a connection that stays open after a probe: for the next probe (Check.Reuse), or to notice when the
// target closes it (Check.Watch).
type keptConn struct {
	p            *Prober
	conn         net.Conn       // for requests: tcp, or the TLS connection over it
	tcp          net.Conn       // the TCP connection
	tls          *rota.ProbeTLS // of its handshake; nil: no TLS
	expires      time.Time      // not used for a probe after this time
	reusable     bool           // may be used for a probe; else it is only watched
	onDisconnect func()         // tells the scheduler that it ended; nil: not watched

	hasNoData func() bool // reports whether the connection is open and there is no data to read; not after close
	unwatch   func()      // removes it from the epoll set; nil: close does that

	state      atomic.Uint32
	peerClosed atomic.Bool // closed or reset by the target
	closed     atomic.Bool
}

// States of a kept connection. Only the goroutine that has changed the state from connIdle may use or close the
// connection.
const (
	connInUse uint32 = iota // used by a probe, or being checked
	connIdle                // between two probes
	connEnded               // ended by the target between two probes
)

// handlePeerClose is called when the target has closed or reset the connection, or sent data without a request.
func (k *keptConn) handlePeerClose() {
	k.peerClosed.Store(true)
	if k.state.CompareAndSwap(connIdle, connEnded) {
		k.close()
		if k.onDisconnect != nil {
			k.onDisconnect()
		}
	}
}

// closeIfUnexpectedData closes an idle connection on which the target has sent data without a request: the next probe
// would take it for the response. A connection that is only watched stays open, since some servers send a greeting.
func (k *keptConn) closeIfUnexpectedData() {
	if !k.reusable || !k.state.CompareAndSwap(connIdle, connInUse) {
		return
	}
	hasData := !k.hasNoData()
	k.state.Store(connIdle)
	if hasData || k.peerClosed.Load() {
		k.handlePeerClose()
	}
}

func (k *keptConn) close() {
	if !k.closed.Swap(true) {
		_ = k.tcp.Close()
		if k.unwatch != nil {
			k.unwatch()
		}
		k.p.keptConns.Add(-1)
	}
}

// closeIfIdle closes the connection unless a probe uses it.
func (k *keptConn) closeIfIdle() {
	if k.state.CompareAndSwap(connIdle, connInUse) {
		k.close()
	}
}

// mayKeepConn reports whether the connection may stay open after this probe.
func (r *run) mayKeepConn() bool {
	return r.state != nil && r.state.watcher != nil && (r.plan.check.Reuse || r.plan.check.Watch)
}

// takeKeptConn returns the connection that the last probe left, if this probe can use it; release removes the probe's
// deadline from it. A connection that is only watched or has expired is closed. If a watched connection was ended by
// the target, this probe checks whether the target is down.
func (r *run) takeKeptConn(ctx context.Context, p httpRequest) (k *keptConn, release func()) {
	if r.state == nil || r.state.conn == nil {
		return nil, nil
	}
	k = r.state.conn
	r.state.conn = nil
	for !k.state.CompareAndSwap(connIdle, connInUse) {
		if k.state.Load() == connEnded {
			r.afterDisconnect = r.plan.check.Watch
			return nil, nil
		}
		runtime.Gosched() // the event loop is checking it for a moment
	}
	if _, secure := k.conn.(*tls.Conn); !r.plan.check.Reuse || secure != p.tls || r.trace.Started.After(k.expires) {
		k.close()
		return nil, nil
	}
	if !k.hasNoData() { // ended, but the event was not handled yet
		k.close()
		r.afterDisconnect = r.plan.check.Watch
		return nil, nil
	}
	r.trace.TLS = k.tls
	return k, r.attachDeadline(ctx, k.tcp)
}

// keepConn keeps a connection for the next probe and removes its deadline. If the connection has ended, it closes it.
// If it returns false, the caller must close the connection. k is nil for a new connection.
func (r *run) keepConn(ctx context.Context, k *keptConn, c, tcp net.Conn) bool {
	if !r.mayKeepConn() || ctx.Err() != nil {
		return false
	}
	if k == nil {
		if r.p.keptConns.Add(1) > r.p.maxKeptConns {
			r.p.keptConns.Add(-1)
			return false
		}
		k = &keptConn{p: r.p, conn: c, tcp: tcp, tls: r.trace.TLS, expires: r.plan.keepUntil(r.trace), reusable: r.plan.check.Reuse}
		if r.plan.check.Watch {
			k.onDisconnect = r.state.onDisconnect
		}
		if err := r.state.watcher.watchConn(k); err != nil {
			r.p.keptConns.Add(-1)
			return false
		}
	}
	if k.peerClosed.Load() || k.reusable && hasUnreadTLS(c, tcp) { // the server closes after each response, or has sent too much
		k.close()
		return true
	}
	_ = tcp.SetDeadline(time.Time{})
	if r.loop != nil {
		r.loop.detach(tcp)
	}
	r.state.conn = k
	k.state.Store(connIdle)
	if k.peerClosed.Load() { // closed a moment ago
		k.handlePeerClose()
	}
	k.closeIfUnexpectedData() // data that came during the probe caused no event that counts
	return true
}

// hasUnreadTLS reports whether the TLS connection has ended or holds data that the probe has not read.
func hasUnreadTLS(c, tcp net.Conn) bool {
	t, secure := c.(*tls.Conn)
	if !secure {
		return false
	}
	_ = tcp.SetDeadline(time.Unix(1, 0)) // makes every read from the network fail
	var b [1]byte
	n, err := t.Read(b[:])
	return n > 0 || !timedOut(err)
}

// keepUntil returns how long a new connection may be used: at most maxKeepalive, and not past the day on which its
// certificate would fail the check. See also maxKeepaliveNearExpiry.
func (p *compiledCheck) keepUntil(t *Trace) time.Time {
	until := t.Started.Add(maxKeepalive)
	c := &p.check
	if f := t.TLS; f != nil && (c.Verify != rota.VerifyNone || c.CertDays > 0) {
		for i, x := range f.Chain {
			if i > 0 && c.Verify == rota.VerifyNone {
				break
			}
			if at := x.NotAfter.Add(-time.Duration(c.CertDays) * 24 * time.Hour); at.Before(until) {
				until = at
			}
		}
	}
	if soon := t.Started.Add(maxKeepaliveNearExpiry); t.certificate.AboutToExpire(until) && soon.Before(until) {
		return soon
	}
	return until
}

// confirmDisconnect probes e soon because its watched connection has ended.
func (s *scheduler) confirmDisconnect(e *entry) {
	switch {
	case e.removed, e.onlyRegular():
	case e.inFlight:
		e.disconnected = true
	default:
		s.bringForward(e, s.now())
	}
}

// bringForward probes e now, but at most once in a fast interval: some servers close every idle connection.
func (s *scheduler) bringForward(e *entry, now int64) {
	at := now
	if e.state.broughtForwardAt != 0 {
		at = max(at, e.state.broughtForwardAt+int64(e.plan.check.FastInterval))
	}
	if at < s.queue.due[e.place] {
		e.state.broughtForwardAt = at
		s.schedule(e, at)
	}
}
