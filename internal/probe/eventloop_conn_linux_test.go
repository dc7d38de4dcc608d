package probe

import (
	"crypto/tls"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// An urgent byte is not part of the answer, whichever way the probe runs. The server keeps sending, so that package net
// continues to read after a signal.
func TestUrgentByteIsSkipped(t *testing.T) {
	bothWays(t, func(t *testing.T) {
		at := serveWithUrgentByte(t, drip(page200, "\n"))
		for range 5 {
			expect(t, Options{}, at, rota.Check{Kind: rota.KindHTTP}, "up ok: status 200")
		}
	})
}

// A read ends at a byte that was marked as urgent. What follows is part of the answer, also if a signal arrives during
// the next read. Only the event loop is tested: package net waits for more data after such a signal.
func TestDataAfterUrgentByte(t *testing.T) {
	testhelp.Long(t)
	cert := newAuthority(t).issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	answer := func(c net.Conn) {
		answers(page200)(c)
		silent(c) // a close would be an event, and would end a wrong wait
	}
	for kind, handler := range map[rota.Kind]func(net.Conn){
		rota.KindHTTP:  answer,
		rota.KindHTTPS: tlsServer(&tls.Config{Certificates: []tls.Certificate{cert}}, answer),
	} {
		t.Run(string(kind), func(t *testing.T) {
			at := serveWithUrgentByte(t, handler)
			timing := rota.Timing{Timeout: patient}
			check := rota.Check{Kind: kind, Port: at.Port(), Verify: rota.VerifyNone, Timing: timing}
			target := rota.NewTarget(at.Addr(), check)
			signalAllThreads(t)
			for range 15 { // the event and the signal may each come before or after the read
				for _, tr := range probeTogether(t, target, 20) {
					if got := verdict(tr); got != "up ok: status 200" {
						t.Fatalf("%s; received %q", got, tr.Received)
					}
				}
			}
		})
	}
}

// probeTogether runs several probes of a target at the same time in a new event loop.
func probeTogether(t *testing.T, x rota.Target, count int) (traces []Trace) {
	p := New(Options{})
	loop, err := newEventLoop(p, newPinger(p.log), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer loop.close()
	for range count {
		if !loop.start(&entry{}, job{id: x.ID, addr: x.Address, plan: newCheckPlan(*x.Check)}) {
			t.Fatal("the probe does not run in the event loop")
		}
	}
	for len(traces) < count {
		loop.wait(never)
		for _, finished := range loop.handleEvents() {
			traces = append(traces, finished.trace.expanded())
		}
	}
	return traces
}

// serveWithUrgentByte starts a server that puts an urgent byte into its first write on each connection.
func serveWithUrgentByte(t *testing.T, handler func(net.Conn)) netip.AddrPort {
	var sockets net.ListenConfig
	sockets.SetMultipathTCP(false) // Multipath TCP has no urgent data
	l, err := sockets.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveAt(t, l, func(c net.Conn) { handler(&urgentConn{Conn: c}) })
}

type urgentConn struct {
	net.Conn
	sentUrgent bool
}

func (c *urgentConn) Write(b []byte) (int, error) {
	if c.sentUrgent {
		return c.Conn.Write(b)
	}
	c.sentUrgent = true
	raw, err := c.Conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, err
	}
	const position = 10
	err = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) // so that everything arrives together
		_ = unix.Sendto(int(fd), []byte(string(b[:position])+"!"), unix.MSG_OOB, nil)
		_, _ = unix.Write(int(fd), b[position:])
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 0)
	})
	return len(b), err
}

// signalAllThreads sends the signal with which Go preempts goroutines, until the test ends.
func signalAllThreads(t *testing.T) {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	process := os.Getpid()
	var sender sync.WaitGroup
	t.Cleanup(sender.Wait)
	sender.Go(func() {
		for t.Context().Err() == nil {
			for _, thread := range threads {
				id, _ := strconv.Atoi(thread.Name())
				_ = unix.Tgkill(process, id, unix.SIGURG) // the thread may have ended
			}
		}
	})
}
