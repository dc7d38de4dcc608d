package nameserver

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Most TCP connections have one query. An acceptor answers it without a goroutine, and without the system calls with which package net prepares a connection. It gives
// connections to serveConn that stay open, send more, or do not read their answer.
type acceptor struct {
	server   *Server
	worker   worker
	in, out  []byte
	answered []answeredConn // that their clients will probably close; the oldest is first
	polled   []unix.PollFd  // the listener and answered
}

type answeredConn struct {
	fd    int
	from  netip.AddrPort
	since time.Time
}

const (
	answeredMost = 64                   // they do not count for the limits of connections
	answeredTime = 5 * time.Millisecond // until serveConn gets them
)

// accept serves TCP connections until ctx ends, and then waits for their end.
func (s *Server) accept(ctx context.Context, l net.Listener) error {
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return s.acceptEach(ctx, l, nil)
	}
	f, err := tcp.File() // the listener itself does not let others wait for connections
	if err != nil {
		return err
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { _ = f.SetReadDeadline(time.Unix(1, 0)) })() // ends waiting
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	a := acceptor{server: s, worker: worker{server: s, picker: picker{draw: s.opts.Draw}}, in: make([]byte, tcpRoom), out: make([]byte, 0, tcpRoom)}
	var open connGroup
	defer open.Wait()
	defer a.closeAnswered()
	for wait := time.Duration(0); ; {
		var failed error
		if len(a.answered) == 0 && time.Since(a.worker.now) > answeredTime {
			err = raw.Read(func(fd uintptr) bool {
				failed = a.next(ctx, int(fd), &open)
				return failed != unix.EAGAIN
			})
		} else {
			err = raw.Control(func(fd uintptr) { failed = a.poll(ctx, int(fd), &open) })
		}
		switch {
		case ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			failed = err
		case failed == nil || failed == unix.EAGAIN:
			wait = 0
			continue
		}
		wait = s.acceptLater(ctx, l, failed, wait)
	}
}

// next accepts one connection and answers its first query. It returns an error if none can be accepted.
func (a *acceptor) next(ctx context.Context, listener int, open *connGroup) error {
	fd, client, err := syscall.Accept4(listener, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
	if err == unix.EINTR || err == unix.ECONNABORTED {
		return nil
	}
	if err != nil {
		return err
	}
	c := answeredConn{fd: fd, from: addrPort(client)}
	n, err := unix.Read(fd, a.in[:len(a.in)-wordSize])
	switch {
	case err == unix.EAGAIN:
		a.serveOn(ctx, c, unfinished{}, open)
		return nil
	case err != nil || n == 0:
		unix.Close(fd)
		return nil
	}
	a.worker.now = time.Now()
	rest, out, ok := a.worker.appendAnswers(a.out, a.in[:n], c.from)
	sent, slow := 0, a.worker.takeSlow()
	if len(out) > 0 {
		if sent, err = writeSome(fd, out); err != nil {
			a.server.reportUnsent(sendTCP, c.from.Addr(), err)
		}
	}
	a.worker.flush()
	switch {
	case err != nil || !ok:
		unix.Close(fd)
	case len(rest) > 0 || sent < len(out) || slow != nil || len(a.answered) == answeredMost:
		a.serveOn(ctx, c, unfinished{unsent: out[sent:], slow: slow, read: rest}, open)
	default:
		c.since = a.worker.now
		a.answered = append(a.answered, c)
	}
	return nil
}

// writeSome writes as much as the socket takes without waiting, which may be nothing.
func writeSome(fd int, b []byte) (int, error) {
	n, err := unix.Write(fd, b)
	if err == unix.EAGAIN {
		err = nil
	}
	return max(n, 0), err
}

// poll waits for the next connection, and for the end of those that were answered. While connections come, this costs less than to let the goroutine wait.
func (a *acceptor) poll(ctx context.Context, listener int, open *connGroup) error {
	a.polled = append(a.polled[:0], unix.PollFd{Fd: int32(listener), Events: unix.POLLIN})
	for _, c := range a.answered {
		a.polled = append(a.polled, unix.PollFd{Fd: int32(c.fd), Events: unix.POLLIN})
	}
	if _, err := unix.Poll(a.polled, int(answeredTime.Milliseconds())); err != nil && err != unix.EINTR {
		return err
	}
	now, left := time.Now(), a.answered[:0]
	for i, c := range a.answered {
		switch {
		case a.polled[i+1].Revents != 0:
			if n, err := unix.Read(c.fd, a.in[:len(a.in)-wordSize]); err == nil && n > 0 {
				a.serveOn(ctx, c, unfinished{read: a.in[:n]}, open)
			} else {
				unix.Close(c.fd)
			}
		case now.Sub(c.since) > answeredTime:
			a.serveOn(ctx, c, unfinished{}, open)
		default:
			left = append(left, c)
		}
	}
	a.answered = left
	if a.polled[0].Revents != 0 {
		return a.next(ctx, listener, open)
	}
	return nil
}

// serveOn lets serveConn serve a connection.
func (a *acceptor) serveOn(ctx context.Context, c answeredConn, left unfinished, open *connGroup) {
	f := os.NewFile(uintptr(c.fd), "TCP connection")
	conn, err := net.FileConn(f)
	f.Close()
	if err != nil {
		return // no memory or no descriptors; the client asks again
	}
	a.server.serveLonger(ctx, conn, c.from, left, open)
}

func (a *acceptor) closeAnswered() {
	for _, c := range a.answered {
		unix.Close(c.fd)
	}
}
