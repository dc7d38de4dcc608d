package probe

import (
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// loopConn is a TCP connection of a probe in the event loop. Its methods are called in the probe's coroutine, which is
// suspended where a blocking connection would wait.
type loopConn struct {
	l          *eventLoop
	t          *task     // the probe that uses it; nil: none does
	kept       *keptConn // set if it may stay open after the probe
	handoff    *handoff  // set while a goroutine uses it
	peerClosed bool      // closed or reset by the target
	drained    bool      // everything that arrived was read
	newEvent   bool      // an event came after the last system call on the socket began
	fd         int       // -1: closed
	watchID    int32
	watched    bool
	local      netip.AddrPort // our address, once connected
	remote     netip.AddrPort
	deadline   int64 // nanoseconds since the loop's base
	writes     int
	reads      int // since the task last waited

	// Urgent data has arrived (RFC 9293 §3.8.5), at which a read ends. The goroutine of a handoff reads this field.
	urgent atomic.Bool
}

// maxReads is how many reads and writes a probe may do before other probes run.
const maxReads = 32

func (t *task) dial(to netip.AddrPort, holdAck bool) (net.Conn, error) {
	lc := t.l.newConn()
	*lc = loopConn{l: t.l, t: t, remote: to, deadline: never}
	t.conns = append(t.conns, lc)
	if err := lc.open(holdAck); err != nil {
		_ = lc.Close()
		return nil, err
	}
	return lc, nil
}

func (c *loopConn) open(holdAck bool) error {
	var errno syscall.Errno
	if c.fd, errno = tcpSocket(c.remote.Addr().Is6()); errno != 0 {
		return os.NewSyscallError("socket", errno)
	}
	if holdAck {
		c.setTCPOption(unix.TCP_QUICKACK, 0)
	}
	errno = connect(c.fd, c.remote)
	for errno == unix.EINPROGRESS || errno == unix.EALREADY || errno == unix.EINTR {
		news, err := c.waitEvent()
		if err != nil {
			return err
		}
		if errno = 0; !news || c.peerClosed {
			errno = connect(c.fd, c.remote) // returns the result of the first call
		}
	}
	if errno != 0 && errno != unix.EISCONN {
		return os.NewSyscallError("connect", errno)
	}
	// If nobody listens on a port of this machine, the kernel may choose the same port for our end, and the socket is
	// connected to itself (RFC 9293 §3.5, simultaneous open).
	if c.local = sockname(c.fd); c.local == c.remote {
		return os.NewSyscallError("connect", unix.ECONNREFUSED)
	}
	return nil
}

// setTCPOption ignores an error: a probe also works without the option.
func (c *loopConn) setTCPOption(option, value int) {
	_ = setsockoptInt(c.fd, unix.IPPROTO_TCP, option, value)
}

// waitEvent suspends the task until there is an event for the socket, unless one came since the last system call on it
// began. It returns an error at the deadline or when the probe is cancelled. Events that the loop finds together with
// the passed deadline came in time and still count.
func (c *loopConn) waitEvent() (news bool, err error) {
	if err := c.expired(); err != nil {
		return false, err
	}
	if err := c.watch(); err != nil {
		return false, err
	}
	c.reads = 0
	if !c.newEvent {
		c.t.park(c.deadline)
	}
	if news, c.newEvent = c.newEvent, false; news && !c.t.cancelled.Load() {
		return true, nil
	}
	return news, c.expired()
}

// expired returns an error if the deadline has passed or the probe is cancelled.
func (c *loopConn) expired() error {
	if t := c.t; t.cancelled.Load() || c.l.now >= min(c.deadline, t.deadline) {
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (c *loopConn) watch() error {
	if c.watched {
		return nil
	}
	n, err := c.l.watch(c.fd, c, unix.EPOLLIN|unix.EPOLLPRI|unix.EPOLLOUT|unix.EPOLLRDHUP)
	if err != nil {
		return os.NewSyscallError("epoll_ctl", err)
	}
	c.watchID, c.watched, c.drained = n, true, true // epoll reports data that is already there
	return nil
}

// handoff lets a goroutine use a connection of the loop while its task waits.
type handoff struct {
	events  chan struct{} // has room for one event
	expired atomic.Bool   // at the deadline, or when the probe is cancelled
}

func (h *handoff) notify() {
	select {
	case h.events <- struct{}{}:
	default: // an event is waiting already
	}
}

// wait returns when there is an event for the socket or the handoff has expired. After it has expired the next call
// returns an error, so data that came before the deadline is still read.
func (h *handoff) wait() error {
	if h.expired.Load() {
		return os.ErrDeadlineExceeded
	}
	<-h.events
	return nil
}

func (t *task) offloadConn(c net.Conn, f func()) error {
	lc := c.(*loopConn)
	if err := lc.watch(); err != nil {
		return err
	}
	lc.handoff = &handoff{events: make(chan struct{}, 1)}
	defer func() { lc.handoff, lc.drained, lc.reads = nil, false, 0 }()
	t.runOnGoroutine(f, func() {
		if t.l.now < t.deadline && !t.cancelled.Load() {
			t.wakeAt(t.deadline)
		} else if !lc.handoff.expired.Swap(true) {
			lc.handoff.notify()
		}
	})
	return nil
}

func (c *loopConn) handleEvent(mask uint32) {
	c.newEvent = true
	if mask&closeEvents != 0 {
		c.peerClosed = true
	}
	if mask&unix.EPOLLPRI != 0 {
		c.urgent.Store(true)
	}
	if c.handoff != nil {
		c.handoff.notify()
		return
	}
	if mask != unix.EPOLLOUT {
		c.drained = false
	}
	if c.t != nil {
		c.t.wake()
	}
	if c.kept != nil {
		c.kept.handleEvent(mask)
	}
}

// closeEvents are the epoll events of a connection that the target or the network has ended.
const closeEvents = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR

func (k *keptConn) handleEvent(mask uint32) {
	switch {
	case mask&closeEvents != 0:
		k.handlePeerClose()
	case mask&unix.EPOLLIN != 0: // also for data that the last probe has already read
		k.closeIfUnexpectedData()
	}
}

// netConnWatch watches a kept connection of package net.
type netConnWatch struct {
	conn    *keptConn
	watchID int32
}

func (w *netConnWatch) handleEvent(mask uint32) { w.conn.handleEvent(mask) }

func (t *task) attach(c net.Conn) { c.(*loopConn).t = t }

func (t *task) detach(c net.Conn) { c.(*loopConn).t = nil }

// keepOpen prepares the connection to stay open after the probe.
func (c *loopConn) keepOpen(k *keptConn) error {
	if !c.watched {
		c.peerClosed = peerHungUp(c.fd) // else epoll would report this as a new event
	}
	if err := c.watch(); err != nil {
		return err
	}
	c.kept = k
	k.hasNoData = func() bool { return c.drained || nothingToRead(c.fd) }
	k.peerClosed.Store(c.peerClosed)
	return nil
}

// yieldIfBusy lets other probes run if this one has read and written much without waiting.
func (c *loopConn) yieldIfBusy() error {
	if c.reads++; c.reads < maxReads {
		return nil
	}
	c.reads = 0
	c.t.yieldToOthers()
	return c.expired()
}

// Read returns data that has arrived, or waits for some.
func (c *loopConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if c.handoff != nil {
		return c.readHandoff(b)
	}
	if err := c.yieldIfBusy(); err != nil {
		return 0, err
	}
	for {
		if c.drained {
			if _, err := c.waitEvent(); err != nil {
				return 0, err
			}
			if c.drained {
				continue // woken for another reason
			}
		}
		c.newEvent = false
		n, errno := c.readOnce(b)
		switch {
		case errno == 0 && n == 0:
			return 0, io.EOF
		case errno == 0:
			emptied := n < len(b) && !c.urgent.Load() // a short read has emptied the socket (epoll(7))
			c.drained = emptied && c.watched && !c.peerClosed
			return n, nil
		case errno == unix.EINTR:
			if err := c.expired(); err != nil {
				return 0, err
			}
		case errno == unix.EAGAIN:
			c.drained = true
		default:
			return 0, os.NewSyscallError("read", errno)
		}
	}
}

// readOnce reads without waiting. After EAGAIN, the caller can wait for an event.
//
// At an urgent byte, Linux also returns EAGAIN if a signal is pending, such as Go's signal for preemption. No further
// event would announce the data behind that byte, so readOnce reports this case as EINTR.
func (c *loopConn) readOnce(b []byte) (int, syscall.Errno) {
	n, errno := read(c.fd, b)
	if errno == unix.EAGAIN && c.urgent.Load() && readable(c.fd) {
		return 0, unix.EINTR
	}
	return n, errno
}

// readHandoff is Read for a goroutine that uses the connection.
func (c *loopConn) readHandoff(b []byte) (int, error) {
	for {
		n, errno := c.readOnce(b)
		switch {
		case errno == 0 && n == 0:
			return 0, io.EOF
		case errno == 0:
			return n, nil
		case errno == unix.EINTR:
		case errno == unix.EAGAIN:
			if err := c.handoff.wait(); err != nil {
				return 0, err
			}
		default:
			return 0, os.NewSyscallError("read", errno)
		}
	}
}

func (c *loopConn) Write(b []byte) (int, error) {
	if c.writes++; c.writes == 2 {
		c.setTCPOption(unix.TCP_NODELAY, 1) // the first write never waits for an ACK
	}
	done := 0
	for done < len(b) {
		if c.handoff == nil {
			if err := c.yieldIfBusy(); err != nil {
				return done, err
			}
			c.newEvent = false
		}
		n, errno := write(c.fd, b[done:])
		switch {
		case errno == 0:
			done += n
		case errno == unix.EINTR:
		case errno == unix.EAGAIN && c.handoff != nil:
			if err := c.handoff.wait(); err != nil {
				return done, err
			}
		case errno == unix.EAGAIN:
			if _, err := c.waitEvent(); err != nil {
				return done, err
			}
		default:
			return done, os.NewSyscallError("write", errno)
		}
	}
	return done, nil
}

// Close closes the connection; a second call does nothing. The socket is not connected again, although Linux allows it:
// its next sequence number would follow from the last one, and a target could use that to forge answers of the next
// target.
func (c *loopConn) Close() error {
	if c.fd < 0 {
		return nil
	}
	if c.watched {
		c.l.unwatch(c.watchID)
	}
	closeDescriptor(c.fd)
	c.fd, c.watched = -1, false
	return nil
}

// CloseWrite sends FIN; reading goes on.
func (c *loopConn) CloseWrite() error {
	return os.NewSyscallError("shutdown", unix.Shutdown(c.fd, unix.SHUT_WR))
}

// SetLinger is like that of net.TCPConn: with 0 seconds Close resets the connection.
func (c *loopConn) SetLinger(seconds int) error {
	if errno := setLinger(c.fd, seconds); errno != 0 {
		return os.NewSyscallError("setsockopt", errno)
	}
	return nil
}

// skipTimeWait is like the function of that name, with one system call.
func (c *loopConn) skipTimeWait() {
	c.setTCPOption(unix.TCP_LINGER2, -1)
}

func (c *loopConn) localAddrPort() netip.AddrPort { return c.local }

func (c *loopConn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

func (c *loopConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// SetDeadline sets a limit for reads and writes, beside the probe's own deadline. The zero time removes it.
func (c *loopConn) SetDeadline(at time.Time) error {
	c.deadline = never
	if !at.IsZero() {
		c.deadline = int64(at.Sub(c.l.base))
	}
	return nil
}

// SetReadDeadline is SetDeadline: nothing is written after it is set.
func (c *loopConn) SetReadDeadline(at time.Time) error { return c.SetDeadline(at) }

// SetWriteDeadline does nothing: the probe's own deadline limits writes.
func (c *loopConn) SetWriteDeadline(time.Time) error { return nil }
