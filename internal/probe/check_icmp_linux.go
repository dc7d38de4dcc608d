package probe

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/util/mmsg"
)

// Sizes of batches.
const (
	batchSize   = 64
	batchPacket = 256 // bytes read of one message: an error quotes two headers and our request
)

// echoBatch sends the requests of an ICMP socket and receives the replies in the event loop, many with one system call.
// The kernel's timestamps tell when a reply arrived, so a delay of this process does not count as one of the network.
type echoBatch struct {
	l  *eventLoop
	s  *icmpSocket
	fd int

	waiting []outgoingEcho // guarded by the socket's mu

	// Owned by the loop's goroutine.
	sending  []outgoingEcho // not yet accepted by the kernel
	full     bool           // the kernel's buffer has no room; an event comes when it has
	watchErr syscall.Errno  // why epoll does not watch the socket; 0: it does
	out      [batchSize]messageBuffer
	in       [batchSize]messageBuffer
	outHead  [batchSize]mmsg.Message
	inHead   [batchSize]mmsg.Message
}

// outgoingEcho is a request to be sent.
type outgoingEcho struct {
	number uint64
	addr   netip.Addr
	scope  uint32
}

type messageBuffer struct {
	name    sockaddr
	vector  unix.Iovec
	control [64]byte
	data    [batchPacket]byte
}

// newEchoBatch moves a socket to the event loop.
func (l *eventLoop) newEchoBatch(s *icmpSocket) (echoSender, error) {
	k, ok := rawConn(s.conn)
	if !ok {
		return nil, errors.New("the ICMP socket has no descriptor")
	}
	c, err := k.SyscallConn()
	if err != nil {
		return nil, err
	}
	b := makeEchoBatch(l, s, -1)
	var dup error
	if err := c.Control(func(fd uintptr) { b.fd, dup = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) }); err != nil {
		return nil, err
	}
	if dup != nil {
		return nil, os.NewSyscallError("fcntl", dup)
	}
	_ = s.conn.Close()
	_ = setsockoptInt(b.fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1) // if this fails, the time of reading is used
	// Packets with DF need no IP id, for which the kernel uses counters shared by all processes. Our packets are small
	// enough for every route.
	if !s.ipv6 {
		_ = setsockoptInt(b.fd, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DO)
	}
	for i := range batchSize {
		for _, x := range []struct {
			m    *messageBuffer
			head *unix.Msghdr
			size int
		}{{&b.out[i], &b.outHead[i].Msghdr, echoSize}, {&b.in[i], &b.inHead[i].Msghdr, batchPacket}} {
			x.m.vector.Base = &x.m.data[0]
			x.m.vector.SetLen(x.size)
			x.head.Iov = &x.m.vector
			x.head.SetIovlen(1)
			x.head.Name = (*byte)(unsafe.Pointer(&x.m.name))
		}
	}
	return b, nil
}

// makeEchoBatch returns a batch; attach is called before its first request.
func makeEchoBatch(l *eventLoop, s *icmpSocket, fd int) *echoBatch {
	return &echoBatch{l: l, s: s, fd: fd, watchErr: unix.ENOTCONN}
}

// attach adds the socket to the loop's epoll set. Until that succeeds no request is sent, since the reply would not be
// received and the target would seem down.
func (b *echoBatch) attach() {
	b.watchErr = 0
	if _, err := b.l.watch(b.fd, b, unix.EPOLLIN|unix.EPOLLOUT); err != nil {
		errors.As(err, &b.watchErr)
	}
}

func (b *echoBatch) close() { closeDescriptor(b.fd) }

func (b *echoBatch) queue(number uint64, addr netip.Addr, inLoop bool) {
	o := outgoingEcho{number: number, addr: addr}
	if z := addr.Zone(); z != "" {
		if i, err := net.InterfaceByName(z); err == nil {
			o.scope = uint32(i.Index)
		}
	}
	b.waiting = append(b.waiting, o)
	if len(b.waiting) > 1 {
		return // the loop will send them already
	}
	if inLoop {
		b.l.echoBatches = append(b.l.echoBatches, b)
	} else {
		b.l.post(func() { b.l.echoBatches = append(b.l.echoBatches, b) })
	}
}

// handleEvent receives replies, and sends again if the kernel has room.
func (b *echoBatch) handleEvent(mask uint32) {
	if mask&unix.EPOLLOUT != 0 && b.full {
		b.full = false
		b.send()
	}
	if mask&^uint32(unix.EPOLLOUT) != 0 {
		b.receive()
	}
}

func (b *echoBatch) send() {
	b.s.mu.Lock()
	b.sending = append(b.sending, b.waiting...)
	b.waiting = b.waiting[:0]
	b.s.mu.Unlock()
	rest := b.sending
	if len(rest) > 0 && b.watchErr != 0 {
		if b.attach(); b.watchErr != 0 {
			for _, o := range rest {
				b.fail(o.number, b.watchErr)
			}
			rest = nil
		}
	}
	for len(rest) > 0 && !b.full {
		n := min(len(rest), batchSize)
		for i, o := range rest[:n] {
			m := &b.out[i]
			b.outHead[i].Namelen = m.name.set(netip.AddrPortFrom(o.addr, 0))
			if o.scope != 0 {
				m.name.Scope_id = o.scope
			}
			b.s.request(m.data[:], o.number)
		}
		sent, errno := mmsg.Send(b.fd, b.outHead[:n])
		switch errno {
		case 0:
			rest = rest[sent:]
		case unix.EINTR:
		case unix.EAGAIN:
			b.full = true // an event comes when there is room
		default: // an error of the first request
			b.fail(rest[0].number, errno)
			rest = rest[1:]
		}
	}
	b.sending = append(b.sending[:0], rest...)
}

func (b *echoBatch) fail(number uint64, errno syscall.Errno) {
	b.s.mu.Lock()
	defer b.s.mu.Unlock()
	if w, ok := b.s.pending[number]; ok {
		delete(b.s.pending, number)
		w.finish(echoResult{err: os.NewSyscallError("sendmmsg", errno)})
	}
}

func (b *echoBatch) receive() {
	for rounds := 0; rounds < maxReads; rounds++ {
		for i := range b.inHead {
			h, m := &b.inHead[i], &b.in[i]
			h.Namelen = uint32(unsafe.Sizeof(m.name))
			h.Control = &m.control[0]
			h.SetControllen(len(m.control))
		}
		n, errno := mmsg.Receive(b.fd, b.inHead[:])
		if errno == unix.EAGAIN {
			return
		}
		if errno != 0 {
			continue // such as an ICMP error from the network; reading it has removed it from the socket
		}
		now := time.Now()
		for i := range b.inHead[:n] {
			h, m := &b.inHead[i], &b.in[i]
			data := m.data[:min(int(h.Len), len(m.data))]
			if b.s.raw && !b.s.ipv6 {
				if len(data) < 20 || len(data) < int(data[0]&15)*4 {
					continue
				}
				data = data[int(data[0]&15)*4:] // the IP header
			}
			b.s.handleMessage(data, m.name.get().Addr(), m.arrived(&h.Msghdr, now))
		}
		if n < batchSize {
			return
		}
	}
	b.l.post(b.receive) // lets other probes run first
}

// arrived returns when the kernel received the message, on the monotonic clock. The kernel's timestamp is of the wall
// clock. If it is more than 10 seconds away from now, the clock was set, and now is returned.
func (m *messageBuffer) arrived(h *unix.Msghdr, now time.Time) time.Time {
	c := (*unix.Cmsghdr)(unsafe.Pointer(&m.control[0]))
	if uint64(h.Controllen) < uint64(unix.CmsgLen(int(unsafe.Sizeof(unix.Timespec{})))) || c.Level != unix.SOL_SOCKET || c.Type != unix.SO_TIMESTAMPNS {
		return now
	}
	stamp := (*unix.Timespec)(unsafe.Pointer(&m.control[unix.CmsgLen(0)]))
	age := now.UnixNano() - stamp.Nano()
	if age < 0 || age > int64(10*time.Second) {
		return now
	}
	return now.Add(-time.Duration(age))
}
