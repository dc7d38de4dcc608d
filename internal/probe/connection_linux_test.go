package probe

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// An application that goes on reading after its answer sees a normal close, whether it closes its side first or not.
func TestTargetSeesNoReset(t *testing.T) {
	const closing = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok"
	cert := newAuthority(t).issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	for name, c := range map[string]struct {
		answer     string
		closeFirst time.Duration // when it closes its side; 0: never
	}{
		"says that it will close, and does not": {closing, 0},
		"closes at once":                        {closing, 1},
		"closes after a moment":                 {closing, 5 * time.Millisecond},
		"closes without saying so":              {page200, 5 * time.Millisecond},
		"a page longer than max_body":           {"HTTP/1.1 200 OK\r\nContent-Length: 200000\r\n\r\n" + strings.Repeat("x", 200_000), 1},
		"the answer ends with the connection":   {"HTTP/1.0 200 OK\r\n\r\nok", 1},
	} {
		for _, kind := range []rota.Kind{rota.KindHTTP, rota.KindHTTPS} {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				type ending struct {
					err  error
					late bool // the probe may have stopped waiting for the target to close
				}
				ended := make(chan ending, 1)
				handler := func(conn net.Conn) {
					readHead(conn)
					begin := time.Now()
					_, _ = io.WriteString(conn, c.answer)
					var e ending
					if c.closeFirst > 0 {
						time.Sleep(c.closeFirst)
						e.err = conn.(interface{ CloseWrite() error }).CloseWrite()
						e.late = time.Since(begin) >= maxCloseWait
					}
					if e.err == nil {
						_, e.err = conn.Read(make([]byte, 1))
					}
					ended <- e
				}
				if kind == rota.KindHTTPS {
					handler = tlsServer(&tls.Config{Certificates: []tls.Certificate{cert}}, handler)
				}
				at := serve(t, handler)
				check := rota.Check{Kind: kind, Port: at.Port(), Verify: rota.VerifyNone, Timing: rota.Timing{Timeout: patient}}
				testhelp.Until(t, "the target closes in time", func() bool {
					tr := byEngine(t, New(Options{}), rota.NewTarget(at.Addr(), check))
					e := <-ended
					if e.err != io.EOF && !e.late {
						t.Fatalf("the target saw %v; the probe: %s", e.err, verdict(tr))
					}
					return e.err == io.EOF
				})
			})
		}
	}
}

// A target that knows the sequence numbers of its own connection must not be able to guess those of the next one.
// Otherwise it could answer for another target, or reset its connection. Sockets that are connected again would
// continue their numbers.
func TestSequenceNumbersAreRandom(t *testing.T) {
	numbers := make(chan uint32, 1)
	var sockets net.ListenConfig
	sockets.SetMultipathTCP(false) // Multipath TCP does not save the first packet
	sockets.Control = func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_SAVE_SYN, 1) })
	}
	l, err := sockets.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := serveAt(t, l, func(c net.Conn) {
		numbers <- firstNumber(t, c)
		answers(page200)(c)
	})
	p := New(Options{})
	e, err := newEventLoop(p, newPinger(p.log), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer e.close()
	plan := newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Timing: rota.Timing{Timeout: patient}})
	near, last := 0, uint32(0)
	for range 5 {
		if got := verdict(probeInLoop(e, job{id: "target", addr: at.Addr(), plan: plan}).expanded()); got != "up ok: status 200" {
			t.Fatal(got)
		}
		now := <-numbers
		if now-last < 1<<24 { // one in 256 by chance
			near++
		}
		last = now
	}
	if near >= 4 {
		t.Error("each connection begins a little after the end of the one before")
	}
}

// firstNumber returns the sequence number of the first packet of an accepted IPv4 connection.
func firstNumber(t *testing.T, c net.Conn) (n uint32) {
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Error(err)
		return 0
	}
	var packet [128]byte
	size := uint32(len(packet))
	if err := raw.Control(func(fd uintptr) {
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.IPPROTO_TCP, unix.TCP_SAVED_SYN, uintptr(unsafe.Pointer(&packet)), uintptr(unsafe.Pointer(&size)), 0)
		if header := int(packet[0]&15) * 4; errno != 0 || int(size) < header+8 {
			t.Errorf("no first packet: %d bytes, %v", size, errno)
		} else {
			n = binary.BigEndian.Uint32(packet[header+4:])
		}
	}); err != nil {
		t.Error(err)
	}
	return n
}

func TestSource(t *testing.T) {
	at := serve(t, func(c net.Conn) { fmt.Fprint(c, c.RemoteAddr()) })
	bothWays(t, func(t *testing.T) {
		for source, seen := range map[string]string{"missing0 ::1 127.0.0.9 lo": "^127.0.0.9:", "lo": "^127.0.0.1:"} {
			expect(t, Options{}, at, rota.Check{Kind: rota.KindTCP, Source: strings.Fields(source), Expect: seen}, "up ok: answer matches")
		}
	})
}

func TestMissingSourceIsUnknown(t *testing.T) {
	for _, kind := range []rota.Kind{rota.KindTCP, rota.KindHTTPS, rota.KindUDP, rota.KindICMP} {
		check := rota.Check{Kind: kind, Source: []string{"192.0.2.1", "missing0"}}
		tr := expect(t, Options{}, nobody(t), check, "unknown permission: source: this machine has no usable address for 127.0.0.1 among 192.0.2.1, missing0")
		if !tr.onlyThisCheck {
			t.Errorf("%s: the vantage would abstain for other checks too", kind)
		}
	}
}

func TestChooseOrigin(t *testing.T) {
	prefix, addr := netip.MustParsePrefix, netip.MustParseAddr
	own := []ownAddress{{"lo", prefix("::1/128")}, {"eth0", prefix("192.0.2.1/24")}, {"eth0", prefix("fe80::1/64")}}
	for _, c := range []struct {
		sources, to string
		want        origin
	}{
		{"192.0.2.2 192.0.2.1 eth0", "198.51.100.1", origin{addr: addr("192.0.2.1")}},
		{"eth1 eth0", "198.51.100.1", origin{device: "eth0"}},
		{"192.0.2.1 eth0 ::1", "2001:db8::1", origin{}},
		{"fe80::1", "fe80::2%eth0", origin{addr: addr("fe80::1%eth0")}},
	} {
		if got := chooseOrigin(strings.Fields(c.sources), own, addr(c.to)); got != c.want {
			t.Errorf("%s to %s: %v, want %v", c.sources, c.to, got, c.want)
		}
	}
}
