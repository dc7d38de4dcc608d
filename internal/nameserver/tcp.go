package nameserver

import (
	"bytes"
	"container/list"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// connGroup has the goroutines of connections.
type connGroup = sync.WaitGroup

// acceptEach is accept with a goroutine for each connection. config is nil without TLS.
func (s *Server) acceptEach(ctx context.Context, l net.Listener, config *tls.Config) error {
	var open connGroup
	defer open.Wait()
	for wait := time.Duration(0); ; {
		switch c, err := l.Accept(); {
		case err == nil:
			wait = 0
			s.serveLonger(ctx, c, c.RemoteAddr().(*net.TCPAddr).AddrPort(), unfinished{handshake: config}, &open)
		case ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return nil
		default:
			wait = s.acceptLater(ctx, l, err, wait)
		}
	}
}

// acceptLater reports that no connection could be accepted, waits, and returns how long. Usually there are no free file descriptors or no memory.
func (s *Server) acceptLater(ctx context.Context, l net.Listener, err error, before time.Duration) time.Duration {
	wait := min(max(2*before, 5*time.Millisecond), time.Second)
	s.log.Warn("cannot accept a TCP connection", "listen", l.Addr().String(), "err", err, "again_in", wait)
	sleep(ctx, wait, nil)
	return wait
}

// unfinished is what is left to do for a connection, in this order.
type unfinished struct {
	handshake *tls.Config
	unsent    []byte // the end of its last answer
	slow      *slowRequest
	read      []byte // the beginning of its next query
}

// serveLonger serves a connection in a goroutine, if the limits allow it.
func (s *Server) serveLonger(ctx context.Context, c net.Conn, from netip.AddrPort, left unfinished, open *connGroup) {
	mostClient := s.opts.MaxClient
	if s.guards.Load().exempt.has(numberOf(from.Addr())) {
		mostClient = math.MaxInt
	}
	conn := &tcpConn{Conn: c, stream: c, client: clientPrefix(from.Addr()), opening: left.handshake != nil}
	added, closed := s.conns.add(conn, s.opts.MaxTCP, mostClient)
	s.counters.tcpClosed.Add(uint64(closed))
	if !added {
		c.Close()
		return
	}
	read, unsent := bytes.Clone(left.read), bytes.Clone(left.unsent)
	open.Go(func() {
		defer s.conns.remove(conn)
		defer c.Close()
		if left.handshake != nil {
			s.serveTLS(ctx, conn, from, left.handshake)
		} else if s.writeAnswers(conn, unsent) && left.slow.serveOn(ctx, s, conn) {
			s.serveConn(ctx, conn, from, read)
		}
	})
}

// Memory of a TCP connection. A client that fills it with one read gets more.
const (
	tcpRoom     = 4096
	tcpRoomMost = 2 + maxSize + wordSize
	tcpFlush    = 32 << 10 // octets of answers that are sent at the latest, even if there are more queries
)

// stream is the memory for a TCP connection, which others use after it.
type stream struct {
	worker  worker
	in, out []byte
}

// serveConn answers the queries of one connection in their order (RFC 7766) until the client closes it or a timeout
// ends. Answers to queries that arrived together are sent together. read is what has arrived already; it fits into stream.in.
func (s *Server) serveConn(ctx context.Context, conn *tcpConn, from netip.AddrPort, read []byte) {
	m := s.streams.Get().(*stream)
	defer s.streams.Put(m)
	w := &m.worker
	w.via = conn.via
	defer w.flush() // before others use m
	in, have, out := m.in, copy(m.in, read), m.out
	for begun := false; ; {
		used := 0
		w.now = time.Now()
		for {
			query := nextMessage(in[used:have])
			if query == nil {
				break
			}
			used += 2 + len(query)
			begun = false
			var ok bool
			if out, ok = w.appendAnswer(out, query, from); !ok { // not a query
				s.writeAnswers(conn, out)
				return
			}
			if slow := w.takeSlow(); slow != nil || len(out) > tcpFlush {
				w.flush()
				if !s.writeAnswers(conn, out) || !slow.serveOn(ctx, s, conn) {
					return
				}
				out, w.now = out[:0], time.Now()
			}
		}
		if !s.writeAnswers(conn, out) {
			return
		}
		w.flush()
		out = out[:0]
		have = copy(in, in[used:have])
		switch {
		case have == 0:
			s.conns.beforeRead(conn, s.opts.IdleTimeout, true)
		case !begun: // the time for a query does not begin anew with each of its octets
			s.conns.beforeRead(conn, s.opts.IOTimeout, false)
		}
		begun = have > 0
		n, err := conn.stream.Read(in[have : len(in)-wordSize])
		if n == 0 && err != nil { // TLS may return the last query together with io.EOF
			return
		}
		if have == 0 {
			s.conns.afterIdle(conn)
		}
		if have += n; have == len(in)-wordSize && len(in) < tcpRoomMost {
			in = append(in, make([]byte, tcpRoomMost-len(in))...)
		}
	}
}

// nextMessage returns the first message of a stream (RFC 1035 §4.2.2), or nil if it is not complete.
func nextMessage(stream []byte) []byte {
	if len(stream) < 2 {
		return nil
	}
	size := int(binary.BigEndian.Uint16(stream))
	if len(stream) < 2+size {
		return nil
	}
	return stream[2 : 2+size]
}

// writeAnswers sends answers. It returns false if the connection has to be closed, because the client does not read them.
func (s *Server) writeAnswers(conn *tcpConn, answers []byte) bool {
	if len(answers) == 0 {
		return true
	}
	s.conns.beforeWrite(conn, s.opts.IOTimeout)
	_, err := conn.stream.Write(answers)
	if err != nil {
		s.reportUnsent(sendTCP, conn.client.Addr(), err)
	}
	return err == nil
}

// clientPrefix returns the client of a connection: an IPv4 address or an IPv6 /64.
func clientPrefix(a netip.Addr) netip.Prefix {
	bits := 64
	if a = a.Unmap().WithZone(""); a.Is4() {
		bits = 32
	}
	p, _ := a.Prefix(bits)
	return p
}

// tcpConn is one open connection.
type tcpConn struct {
	net.Conn
	stream io.ReadWriter // the connection itself, or TLS over it
	via    transport
	client netip.Prefix

	// Guarded by connTable.mu.
	opening   bool          // TLS before its first query, which a server that stops still waits for
	idleEntry *list.Element // in connTable.idle, or nil
}

// connTable has the open connections and limits their number. The zero value is ready to use.
type connTable struct {
	mu      sync.Mutex
	conns   map[*tcpConn]bool
	clients map[netip.Prefix]int
	idle    list.List // connections that wait for a query; the one that has waited longest is first

	closing atomic.Pointer[time.Time] // when the last write ends; nil before closeAll
}

// add adds a connection. If there are too many, it closes the one that has been idle for longest. It returns false if
// the client has too many connections, or if there are too many and none is idle. closed is the number of closed or
// refused connections.
func (t *connTable) add(conn *tcpConn, most, mostClient int) (added bool, closed int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.conns == nil {
		t.conns, t.clients = map[*tcpConn]bool{}, map[netip.Prefix]int{}
	}
	if t.clients[conn.client] >= mostClient {
		return false, 1
	}
	if len(t.conns) >= most {
		first := t.idle.Front()
		if first == nil {
			return false, 1
		}
		old := first.Value.(*tcpConn)
		t.drop(old)
		old.Close()
		closed = 1
	}
	t.conns[conn] = true
	t.clients[conn.client]++
	return true, closed
}

func (t *connTable) remove(c *tcpConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.drop(c)
}

// drop removes a connection. The caller holds mu.
func (t *connTable) drop(c *tcpConn) {
	if !t.conns[c] {
		return
	}
	delete(t.conns, c)
	if t.clients[c.client]--; t.clients[c.client] == 0 {
		delete(t.clients, c.client)
	}
	if c.idleEntry != nil {
		t.idle.Remove(c.idleEntry)
		c.idleEntry = nil
	}
}

// beforeRead sets the timeout for the next read of a connection, and stores whether it is idle.
func (t *connTable) beforeRead(c *tcpConn, d time.Duration, idle bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if end := t.closing.Load(); end != nil {
		c.endReads(*end)
	} else {
		c.SetReadDeadline(time.Now().Add(d))
	}
	if idle && c.idleEntry == nil && t.conns[c] {
		c.idleEntry = t.idle.PushBack(c)
	}
}

// beforeWrite sets the timeout for the next write of a connection.
func (t *connTable) beforeWrite(c *tcpConn, d time.Duration) {
	c.SetWriteDeadline(time.Now().Add(d))
	if end := t.closing.Load(); end != nil { // afterwards, because closeAll may run at the same time
		c.SetWriteDeadline(*end)
	}
}

// afterIdle stores that a connection does not wait any more.
func (t *connTable) afterIdle(c *tcpConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.opening = false
	if c.idleEntry != nil {
		t.idle.Remove(c.idleEntry)
		c.idleEntry = nil
	}
}

func (t *connTable) open() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.conns)
}

// lastWriteTime is how long a server that stops waits for clients that do not read their answers. All other clients wait for the next server meanwhile.
const lastWriteTime = 100 * time.Millisecond

// closeAll ends all connections. Running queries are still answered, but no further ones are read.
func (t *connTable) closeAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	end := time.Now().Add(lastWriteTime)
	t.closing.Store(&end)
	for c := range t.conns {
		c.endReads(end)
		c.SetWriteDeadline(end)
	}
}

// endReads lets reads fail at once, or at end if the connection is opening.
func (c *tcpConn) endReads(end time.Time) {
	if !c.opening {
		end = time.Now()
	}
	c.SetReadDeadline(end)
}
