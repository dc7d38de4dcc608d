package probe

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestTCP(t *testing.T) {
	t.Parallel()
	bothWays(t, testTCP)
}

func testTCP(t *testing.T) {
	closed := serve(t, silent)
	free := nobody(t)
	expect(t, Options{}, free, rota.Check{Kind: rota.KindTCP}, "down refused: connect: refused")
	expect(t, Options{}, free, rota.Check{Kind: rota.KindTCP, AcceptRefused: true}, "up ok: refused the connection, so the machine is up")
	expect(t, Options{}, free, rota.Check{Kind: rota.KindHTTP}, "down refused: connect: refused")
	expect(t, Options{}, free, rota.Check{Kind: rota.KindHTTP, AcceptRefused: true}, "up ok: refused the connection, so the machine is up")
	expect(t, Options{}, free, rota.Check{Kind: rota.KindTLS}, "down refused: connect: refused")
	expect(t, Options{}, closed, rota.Check{Kind: rota.KindTCP}, "up ok: connected")
	expect(t, Options{}, netip.AddrPortFrom(netip.MustParseAddr("::ffff:127.0.0.1"), closed.Port()), rota.Check{Kind: rota.KindTCP}, "up ok: connected")
	banner := func(text string) func(net.Conn) {
		return func(c net.Conn) { _, _ = io.WriteString(c, text); silent(c) }
	}
	redis := func(c net.Conn) {
		b := make([]byte, 6)
		if _, err := io.ReadFull(c, b); err == nil && string(b) == "PING\r\n" {
			_, _ = io.WriteString(c, "+PO")
			time.Sleep(10 * time.Millisecond)
			_, _ = io.WriteString(c, "NG\r\n")
		}
		silent(c)
	}
	mail := func(c net.Conn) { // hangs up if somebody speaks before its greeting
		_ = c.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if n, _ := c.Read(make([]byte, 1)); n > 0 {
			return
		}
		_ = c.SetReadDeadline(time.Time{})
		_, _ = io.WriteString(c, "220 mail")
		time.Sleep(10 * time.Millisecond)
		_, _ = io.WriteString(c, ".example.org ESMTP\r\n")
		if strings.HasPrefix(readLine(c), "EHLO") {
			_, _ = io.WriteString(c, "250 hello\r\n")
		}
		silent(c)
	}
	hangsUp := func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) } // the same server while its greeting is not due
	behind := func(header string) func(net.Conn) {                 // a server that wants the PROXY protocol
		return func(c net.Conn) {
			b := make([]byte, len(header))
			if _, err := io.ReadFull(c, b); err == nil && string(b) == header {
				redis(c)
			}
		}
	}
	short := rota.Timing{Timeout: hasty}
	for _, c := range []struct {
		name   string
		server func(net.Conn)
		check  rota.Check
		want   string
	}{
		{"banner", banner("220 mail ESMTP\r\n"), rota.Check{Expect: "^220 "}, "up ok: answer matches"},
		{"reuse", silent, rota.Check{Reuse: true, Watch: true}, "unknown : the check cannot run: reuse is for http and https"},
		{"send and expect", redis, rota.Check{Send: "PING\r\n", Expect: `\+PONG`}, "up ok: answer matches"},
		{"greeting first", mail, rota.Check{Greeting: "^220 ", Send: "EHLO rota\r\n", Expect: "^250 "}, "up ok: answer matches"},
		{"greeting only", mail, rota.Check{Greeting: "^220 "}, "up ok: greeting matches"},
		{"without waiting", hangsUp, rota.Check{Send: "EHLO rota\r\n", Expect: "^250 "}, "down reset: expect: reset by the target"},
		{"wrong greeting", banner("554 no\r\n"), rota.Check{Greeting: "^220 ", Send: "EHLO rota\r\n", Timing: short}, "down body: greeting: the answer does not match"},
		{"PROXY protocol 1", func(c net.Conn) {
			behind(fmt.Sprintf("PROXY TCP4 127.0.0.1 127.0.0.1 %d %d\r\n", c.RemoteAddr().(*net.TCPAddr).Port, localEnd(c).Port()))(c)
		}, rota.Check{ProxyProtocol: rota.ProxyV1, Send: "PING\r\n", Expect: `\+PONG`}, "up ok: answer matches"},
		{"PROXY protocol 2", behind("\r\n\r\n\x00\r\nQUIT\n \x00\x00\x00"), rota.Check{ProxyProtocol: rota.ProxyV2, Send: "PING\r\n", Expect: `\+PONG`}, "up ok: answer matches"},
		{"PROXY protocol 3", silent, rota.Check{ProxyProtocol: "v3"}, `unknown : the check cannot run: proxy_protocol "v3": want v1 or v2`},
		{"send only", silent, rota.Check{Send: "x"}, "up ok: connected and sent"},
		{"wrong banner", banner("554 no\r\n"), rota.Check{Expect: "^220 ", Timing: short}, "down body: expect: the answer does not match"},
		{"silent", silent, rota.Check{Expect: "^220 ", Timing: short}, "down timeout: expect: not done within 1s"},
		{"closes", func(net.Conn) {}, rota.Check{Expect: "^220 "}, "down reset: expect: closed by the target"},
		{"floods", flood("", "x"), rota.Check{Send: "\r\n", Expect: "y", MaxBody: 1 << 20}, "down body: expect: no match in the first 1048576 bytes; raise max_body to search more"},
		{"drips", drip("", "x"), rota.Check{Send: "\r\n", Expect: "y", Timing: short}, "down body: expect: the answer does not match"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.check.Kind = rota.KindTCP
			expect(t, Options{}, serve(t, c.server), c.check, c.want)
		})
	}
}

// After a probe that only connects, and after an answer, neither end is in TIME_WAIT.
func TestNoTimeWait(t *testing.T) {
	testhelp.Long(t)
	bothWays(t, func(t *testing.T) {
		noTimeWait(t, rota.KindTCP, "up ok: connected", silent)
		noTimeWait(t, rota.KindHTTP, "up ok: status 200", func(c net.Conn) {
			readHead(c)
			_, _ = io.WriteString(c, page200)
			silent(c)
		})
	})
}

func noTimeWait(t *testing.T, kind rota.Kind, want string, f func(net.Conn)) {
	at := serve(t, f)
	mine := map[string]bool{} // our local ports, in the format of the table; other processes may have used the server's port before
	for range 20 {
		tr := expect(t, Options{}, at, rota.Check{Kind: kind}, want)
		local, _, _ := strings.Cut(tr.Steps[0].Note, " to ")
		mine[fmt.Sprintf(":%04X", netip.MustParseAddrPort(local).Port())] = true
	}
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		t.Skip("no /proc/net/tcp on this system")
	}
	port := fmt.Sprintf(":%04X", at.Port())
	for _, line := range strings.Split(string(table), "\n") {
		if f := strings.Fields(line); len(f) > 3 && f[3] == "06" && (strings.HasSuffix(f[1], port) && mine[f[2][8:]] || strings.HasSuffix(f[2], port) && mine[f[1][8:]]) {
			t.Errorf("left in TIME_WAIT: %s", line)
		}
	}
}

// With a count, one connection that succeeds is enough.
func TestTCPConnectsSeveralTimes(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	at := listener.Addr().(*net.TCPAddr).AddrPort()
	check := rota.Check{Kind: rota.KindTCP, Count: 4}
	expect(t, Options{}, at, check, "up ok: connected")
	expect(t, Options{}, nobody(t), check, "down refused: connect: refused")
	check.AcceptRefused = true
	expect(t, Options{}, nobody(t), check, "up ok: refused the connection, so the machine is up")
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	expect(t, Options{}, web.Listener.Addr().(*net.TCPAddr).AddrPort(), rota.Check{Kind: rota.KindHTTP, Count: 4}, "down status: status 404, want 200-399")
}

// One connection that gets no answer does not count if another one succeeds, as when kube-proxy still passes some to a dead node.
func TestOneConnectionIsEnough(t *testing.T) {
	silent := func(ctx context.Context) finding { <-ctx.Done(); return down(rota.ClassTimeout, "no answer") }
	for _, c := range []struct {
		name        string
		up, refused int // which call is up, and which is refused; 0: none
		calls       int
		want        rota.Status
	}{{"the first", 1, 0, 1, rota.Up}, {"the fifth", 5, 0, 8, rota.Up}, {"after a refusal", 5, 1, 8, rota.Up}, {"none", 0, 0, 8, rota.Down}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var n atomic.Int32
			all := oneOf(ctx, 8, time.Second/4, func(ctx context.Context) (finding, bool) {
				switch int(n.Add(1)) {
				case c.up:
					return up("connected"), true
				case c.refused:
					return down(rota.ClassRefused, "refused"), false
				}
				return silent(ctx), false
			})
			if got, calls := all[0], len(all); calls != c.calls || got.status != c.want {
				t.Errorf("%s: %v after %d connections, want %v after %d", c.name, got.status, calls, c.want, c.calls)
			}
		})
	}
}
