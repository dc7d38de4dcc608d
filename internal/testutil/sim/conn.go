package sim

import (
	"bytes"
	"io"
	"net"
	"os"
	"time"
)

// A lost segment is sent again after a time that doubles. Linux goes up to two minutes, so real connections may recover later.
const (
	minRetransmit = 200 * time.Millisecond
	maxRetransmit = 16 * minRetransmit
)

// conn is one end of a connection. One goroutine at a time may read. Writes never wait: crypto/tls holds a sync.Mutex meanwhile, which could stop
// virtual time.
type conn struct {
	process *Process
	addr    net.Addr
	peer    *conn
	dialed  [2]string // by which machine, to which

	// Guarded by Network.mu.
	wake            *time.Timer // Read waits for it
	reading, closed bool
	incoming        []segment
	readBy, writeBy time.Time
}

// segment is one write on its way.
type segment struct {
	data    []byte // nil: the end of the stream
	due     time.Time
	backoff time.Duration
	arrived bool
}

// packetDelay draws how long a packet takes. n.mu is held.
func (n *Network) packetDelay(from, to string) time.Duration {
	if from == to {
		return 0
	}
	return 1 + time.Duration(n.packets.Int64N(int64(goodDelay+n.delay)))
}

// losesPacket draws whether a packet is lost now. n.mu is held.
func (n *Network) losesPacket(from, to string) bool {
	now := time.Now()
	return from != to && (n.blocks(from, to) || n.paused[from].After(now) || n.paused[to].After(now) || n.packets.Float64() < n.lossBetween(from, to))
}

// LosesPacket draws whether a packet is lost now. It is for tests that simulate a server without a Process.
func (n *Network) LosesPacket(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.losesPacket(from, to)
}

func hasPassed(deadline time.Time) bool { return !deadline.IsZero() && time.Until(deadline) <= 0 }

func (p *Process) newConn(addr net.Addr) *conn {
	c := &conn{process: p, addr: addr, wake: time.NewTimer(0)}
	p.conns[c] = true
	return c
}

func (c *conn) LocalAddr() net.Addr  { return c.addr }
func (c *conn) RemoteAddr() net.Addr { return c.peer.addr }

func (c *conn) Read(b []byte) (int, error) {
	n := c.process.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case hasPassed(c.readBy):
			return 0, os.ErrDeadlineExceeded
		case c.nextHasArrived():
			s := &c.incoming[0]
			if s.data == nil {
				return 0, io.EOF
			}
			size := copy(b, s.data)
			if s.data = s.data[size:]; len(s.data) == 0 {
				c.incoming = c.incoming[1:]
			}
			return size, nil
		}
		c.reading = true
		c.scheduleRead()
		n.mu.Unlock()
		<-c.wake.C
		n.mu.Lock()
		c.reading = false
	}
}

// nextHasArrived reports whether the oldest segment can be read.
func (c *conn) nextHasArrived() bool {
	if len(c.incoming) == 0 || !hasPassed(c.incoming[0].due) {
		return false
	}
	s, n := &c.incoming[0], c.process.net
	if s.arrived = s.arrived || !n.firewalls[c.dialed] && !n.losesPacket(c.peer.process.host, c.process.host); !s.arrived {
		s.backoff = min(max(2*s.backoff, minRetransmit), maxRetransmit)
		s.due = time.Now().Add(s.backoff)
	}
	return s.arrived
}

// scheduleRead lets a waiting Read continue when it may have a result.
func (c *conn) scheduleRead() {
	switch {
	case !c.reading:
	case c.closed, hasPassed(c.readBy):
		c.wake.Reset(0)
	case len(c.incoming) > 0 && (c.readBy.IsZero() || c.incoming[0].due.Before(c.readBy)):
		c.wake.Reset(time.Until(c.incoming[0].due))
	case !c.readBy.IsZero():
		c.wake.Reset(time.Until(c.readBy))
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.process.net.mu.Lock()
	defer c.process.net.mu.Unlock()
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case hasPassed(c.writeBy):
		return 0, os.ErrDeadlineExceeded
	case len(b) > 0:
		c.send(bytes.Clone(b))
	}
	return len(b), nil
}

func (c *conn) send(data []byte) {
	if to := c.peer; !to.closed {
		to.incoming = append(to.incoming, segment{data: data, due: time.Now().Add(c.process.net.packetDelay(c.process.host, to.process.host))})
		to.scheduleRead()
	}
}

func (c *conn) close() {
	if !c.closed {
		c.closed = true
		delete(c.process.conns, c)
		c.send(nil)
		c.scheduleRead()
	}
}

func (c *conn) Close() error                       { return c.change(c.close) }
func (c *conn) SetDeadline(t time.Time) error      { return c.change(func() { c.readBy, c.writeBy = t, t }) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.change(func() { c.readBy = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.change(func() { c.writeBy = t }) }

func (c *conn) change(f func()) error {
	c.process.net.mu.Lock()
	defer c.process.net.mu.Unlock()
	f()
	c.scheduleRead()
	return nil
}
