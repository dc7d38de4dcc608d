// Package clientlimit limits how many connections or streams one client may have, and how many all clients together.
// All addresses that one machine can use count as one client.
package clientlimit

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
)

// Source returns the part of an address that identifies a client: an IPv4 address, or the /64 network of an IPv6
// address, since one host can use all of it. It is the zero value for connections without an address, such as those of
// a unix socket.
func Source(a net.Addr) netip.Prefix {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := t.AddrPort().Addr().Unmap().WithZone("")
	bits := 32
	if ip.Is6() {
		bits = 64
	}
	p, _ := ip.Prefix(bits)
	return p
}

// ParseSource is Source for http.Request.RemoteAddr.
func ParseSource(remote string) netip.Prefix {
	ap, err := netip.ParseAddrPort(remote)
	if err != nil {
		return netip.Prefix{}
	}
	return Source(net.TCPAddrFromAddrPort(ap))
}

// Limits are the maximum for each client and for all clients together.
type Limits struct {
	All       int
	PerClient int // not used for clients without an address
}

// Counter counts what clients use at the same time, such as connections or streams.
type Counter struct {
	max Limits

	mu  sync.Mutex // guards what follows
	all int
	of  map[netip.Prefix]int
}

// NewCounter returns a Counter that starts at 0.
func NewCounter(max Limits) *Counter { return &Counter{max: max, of: map[netip.Prefix]int{}} }

// Acquire counts one more for a source, until release is called. It returns nil if a limit is reached. Further calls of
// release do nothing.
func (c *Counter) Acquire(from netip.Prefix) (release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all >= c.max.All || c.full(from) {
		return nil
	}
	c.add(from)
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.remove(from)
	})
}

// The caller of full, add and remove holds mu.
func (c *Counter) full(from netip.Prefix) bool {
	return from.IsValid() && c.of[from] >= c.max.PerClient
}

func (c *Counter) add(from netip.Prefix) {
	c.all++
	c.of[from]++
}

func (c *Counter) remove(from netip.Prefix) {
	c.all--
	if c.of[from]--; c.of[from] == 0 {
		delete(c.of, from)
	}
}

// Listener limits the open connections of an http.Server. When a new connection would exceed a limit, Listener closes a
// connection that has no request now: the oldest one that never had a request, or else the one that has been idle for
// longest. If all connections have requests, the new connection is closed if its source is at its limit; otherwise it
// waits.
type Listener struct {
	net.Listener

	count     *Counter
	freed     *sync.Cond // uses count.mu, which also guards the fields below
	closed    bool
	newConns  list.List // of *conn without a request so far, the oldest first
	idleConns list.List // of *conn between two requests, idle for longest first
}

// conn is one connection. Its fields are guarded by the listener's lock.
type conn struct {
	net.Conn
	l       *Listener
	from    netip.Prefix
	list    *list.List // newConns or idleConns; nil during a request
	element *list.Element
	closed  bool
}

// NewListener returns a listener with these limits. Its http.Server must use the function ConnState as its ConnState.
func NewListener(l net.Listener, max Limits) *Listener {
	c := NewCounter(max)
	return &Listener{Listener: l, count: c, freed: sync.NewCond(&c.mu)}
}

// Accept returns the next connection within the limits.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &conn{Conn: raw, l: l, from: Source(raw.RemoteAddr())}
		if l.admit(c) {
			return c, nil
		}
		_ = raw.Close() // no data was sent on it
	}
}

func (l *Listener) admit(c *conn) bool {
	l.count.mu.Lock()
	defer l.count.mu.Unlock()
	for l.count.full(c.from) {
		if !l.closeIdle(func(o *conn) bool { return o.from == c.from }) {
			return false
		}
	}
	for l.count.all >= l.count.max.All && !l.closed {
		if !l.closeIdle(func(*conn) bool { return true }) {
			l.freed.Wait()
		}
	}
	if l.closed || l.count.full(c.from) {
		return false
	}
	l.count.add(c.from)
	c.move(&l.newConns)
	return true
}

// closeIdle closes the first matching connection without a request. It returns false if there is none. The caller holds
// the lock.
func (l *Listener) closeIdle(fits func(*conn) bool) bool {
	for _, in := range []*list.List{&l.newConns, &l.idleConns} {
		for e := in.Front(); e != nil; e = e.Next() {
			if c := e.Value.(*conn); fits(c) {
				c.release()
				_ = c.Conn.Close()
				return true
			}
		}
	}
	return false
}

// move moves the connection to the end of a list; nil: to none. The caller holds the lock.
func (c *conn) move(to *list.List) {
	if c.list != nil {
		c.list.Remove(c.element)
	}
	if c.list = to; to != nil {
		c.element = to.PushBack(c)
	}
}

// release removes the connection from the counts. The caller holds the lock.
func (c *conn) release() {
	if c.closed {
		return
	}
	c.closed = true
	c.move(nil)
	c.l.count.remove(c.from)
	c.l.freed.Signal()
}

func (c *conn) Close() error {
	c.l.count.mu.Lock()
	c.release()
	c.l.count.mu.Unlock()
	return c.Conn.Close()
}

// NetConn returns the original connection.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Close closes the listener and ends Accept.
func (l *Listener) Close() error {
	l.count.mu.Lock()
	l.closed = true
	l.count.mu.Unlock()
	l.freed.Broadcast()
	return l.Listener.Close()
}

// ConnState is the ConnState of an http.Server that serves a Listener.
func ConnState(nc net.Conn, s http.ConnState) {
	if t, ok := nc.(*tls.Conn); ok {
		nc = t.NetConn()
	}
	c, ok := nc.(*conn)
	if !ok {
		return
	}
	c.l.count.mu.Lock()
	defer c.l.count.mu.Unlock()
	switch {
	case c.closed:
	case s == http.StateActive:
		c.move(nil)
	case s == http.StateIdle:
		c.move(&c.l.idleConns)
		c.l.freed.Signal() // it may be closed to make room
	}
}
