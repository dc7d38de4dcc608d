package probe

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// keepaliveServer serves pages over connections that stay open. After limit answers (0: no limit) it closes a
// connection.
type keepaliveServer struct {
	conns, asked atomic.Int64
	limit        int
	before       bool   // it closes when the next request comes, not at once
	lastWords    string // what it sends then
}

func (k *keepaliveServer) serve(c net.Conn) {
	k.conns.Add(1)
	in := bufio.NewReader(c)
	for n := 1; ; n++ {
		for {
			line, err := in.ReadString('\n')
			if err != nil {
				return
			}
			if line == "\r\n" {
				break
			}
		}
		if k.before && n > k.limit {
			_, _ = io.WriteString(c, k.lastWords)
			return
		}
		k.asked.Add(1)
		if _, err := io.WriteString(c, page200); err != nil || (!k.before && n == k.limit) {
			return
		}
	}
}

// running runs a prober with one check for several addresses until the test ends.
func running(t *testing.T, o Options, at netip.AddrPort, n int, c rota.Check) (*Prober, []rota.Target) {
	t.Helper()
	c.Port = at.Port()
	if c.Timeout == 0 {
		c.Timeout = patient
	}
	c.Fall, c.Rise, c.OK = 3, 1, 1
	var ts []rota.Target
	for i := range n {
		ts = append(ts, rota.NewTarget(netip.AddrFrom4([4]byte{127, 0, byte(i >> 8), byte(i + 1)}), c))
	}
	p := New(o)
	p.Set(ts)
	runProber(t, p)
	return p, ts
}

// opinion returns the status that p reports for a target, or unknown.
func opinion(p *Prober, t rota.Target) rota.Status {
	if o := p.Report().Opinion(t.ID); o != nil {
		return o.Status
	}
	return rota.Unknown
}

// reuseChecks returns checks that run in the event loop, there with TLS, and on a goroutine.
func reuseChecks(ca *authority) (o Options, checks map[string]rota.Check) {
	o = Options{Roots: ca.roots, Secret: places(map[rota.SecretSource]string{"file:/ca": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw}))})}
	return o, map[string]rota.Check{
		"http":                 {Kind: rota.KindHTTP},
		"https":                {Kind: rota.KindHTTPS, Host: "www.example.org"},
		"https on a goroutine": {Kind: rota.KindHTTPS, Host: "www.example.org", CA: "file:/ca"},
	}
}

var quick = rota.Timing{Interval: 5 * time.Millisecond, FastInterval: 5 * time.Millisecond, Timeout: patient}

func TestReuse(t *testing.T) {
	ca := newAuthority(t)
	cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	conf := &tls.Config{Certificates: []tls.Certificate{cert}}
	for _, c := range []struct {
		name     string
		limit    int
		before   bool
		goodbye  string
		mostEach int64 // connections for 10 answers
	}{
		{"for ever", 0, false, "", 1},
		{"closed after each answer", 1, false, "", 1000},
		{"closed at the next request", 1, true, "", 1000},
		{"closed with a word", 1, true, "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", 1000},
		{"closed after three", 3, false, "", 1000},
	} {
		o, hows := reuseChecks(ca)
		for how, check := range hows {
			t.Run(c.name+"/"+how, func(t *testing.T) {
				k := &keepaliveServer{limit: c.limit, before: c.before, lastWords: c.goodbye}
				f := k.serve
				if check.Kind == rota.KindHTTPS {
					f = tlsServer(conf, k.serve)
				}
				at := serve(t, f)
				check.Timing, check.Reuse = quick, true
				p, _ := running(t, o, at, 1, check)
				testhelp.Until(t, "ten answers", func() bool { return count(p, rota.Up) >= 10 })
				if n := k.conns.Load(); n > c.mostEach {
					t.Errorf("%d connections for %d requests", n, k.asked.Load())
				}
				if n := count(p, rota.Down); n != 0 {
					t.Errorf("%d probes failed: a server may close a connection that waits", n)
				}
			})
		}
	}
}

// If a request over a kept connection fails, a new connection decides.
func TestReuseDeadTarget(t *testing.T) {
	k := &keepaliveServer{}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var conns sync.Map
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			conns.Store(c, true)
			wg.Go(func() { defer c.Close(); k.serve(c) })
		}
	})
	p, ts := running(t, Options{}, netip.MustParseAddrPort(l.Addr().String()), 1, rota.Check{Kind: rota.KindHTTP, Timing: quick, Reuse: true})
	testhelp.Until(t, "up", func() bool { return opinion(p, ts[0]) == rota.Up })
	l.Close()
	conns.Range(func(c, _ any) bool { c.(net.Conn).Close(); return true })
	wg.Wait()
	testhelp.Until(t, "down", func() bool { return opinion(p, ts[0]) == rota.Down })
	if o := p.Report().Opinion(ts[0].ID); o.Class != rota.ClassRefused {
		t.Errorf("%+v", o)
	}
}

// The end of a watched connection starts a probe at once: here the interval is an hour, and one failure is enough.
func TestWatch(t *testing.T) {
	testhelp.Long(t)
	ca := newAuthority(t)
	cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	conf := &tls.Config{Certificates: []tls.Certificate{cert}}
	o, hows := reuseChecks(ca)
	hows["tcp"] = rota.Check{Kind: rota.KindTCP}
	for how, check := range hows {
		t.Run(how, func(t *testing.T) {
			k := &keepaliveServer{}
			f := k.serve
			if check.Kind == rota.KindHTTPS {
				f = tlsServer(conf, k.serve)
			}
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			var mu sync.Mutex
			var conns []net.Conn
			var wg sync.WaitGroup
			wg.Go(func() {
				for {
					c, err := l.Accept()
					if err != nil {
						return
					}
					mu.Lock()
					conns = append(conns, c)
					mu.Unlock()
					wg.Go(func() { defer c.Close(); f(c) })
				}
			})
			check.Timing, check.Watch = rota.Timing{Interval: time.Hour, FastInterval: time.Second}, true
			p, ts := running(t, o, netip.MustParseAddrPort(l.Addr().String()), 1, check)
			testhelp.Until(t, "up", func() bool { return opinion(p, ts[0]) == rota.Up })
			l.Close()
			end := func() {
				mu.Lock()
				for _, c := range conns {
					c.Close()
				}
				mu.Unlock()
			}
			end()
			testhelp.Until(t, "down", func() bool { return opinion(p, ts[0]) == rota.Down })
			wg.Wait()
			if n := count(p, rota.Down); n != 1 {
				t.Errorf("%d failures until it was down, want one", n)
			}
			if h := tracesOf(p, ts[0].ID); !h[len(h)-1].Observation.Sure {
				t.Error("the probe that confirmed is not sure")
			}
		})
	}
}

// A server that closes idle connections stays up, and gets at most one more probe in a fast interval.
func TestWatchServerThatCloses(t *testing.T) {
	var mu sync.Mutex
	var conns []net.Conn
	k := &keepaliveServer{}
	at := serve(t, func(c net.Conn) {
		mu.Lock()
		conns = append(conns, c)
		mu.Unlock()
		k.serve(c)
	})
	const fast = 400 * time.Millisecond
	begin := time.Now()
	p, ts := running(t, Options{}, at, 1, rota.Check{Kind: rota.KindHTTP, Timing: rota.Timing{Interval: time.Hour, FastInterval: fast}, Watch: true})
	for n := 1; n <= 5; n++ {
		testhelp.Until(t, "another probe", func() bool { return count(p, rota.Up) >= n })
		mu.Lock()
		for _, c := range conns {
			c.Close()
		}
		mu.Unlock()
	}
	if took := time.Since(begin); took < 3*fast {
		t.Errorf("five probes in %v, with a fast interval of %v", took, fast)
	}
	if opinion(p, ts[0]) != rota.Up || count(p, rota.Down) != 0 {
		t.Error("it flapped")
	}
}

func TestKeptConnsAreBounded(t *testing.T) {
	k := &keepaliveServer{}
	p := New(Options{})
	p.maxKeptConns = 3
	at := serveOn(t, "0.0.0.0:0", k.serve)
	var ts []rota.Target
	for i := range 10 {
		ts = append(ts, rota.NewTarget(netip.AddrFrom4([4]byte{127, 0, 2, byte(i + 1)}), rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Timing: quick, Reuse: true}))
	}
	p.Set(ts)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = p.Run(ctx) })
	testhelp.Until(t, "a hundred answers", func() bool {
		if n := p.keptConns.Load(); n > 4 { // one more until it is known
			t.Fatalf("%d connections are kept, want 3", n)
		}
		return count(p, rota.Up) >= 100
	})
	if p.keptConns.Load() == 0 || count(p, rota.Down) != 0 {
		t.Errorf("%d kept, %d failed", p.keptConns.Load(), count(p, rota.Down))
	}
	p.Set(ts[:1])
	testhelp.Until(t, "those of dropped targets are closed", func() bool { return p.keptConns.Load() <= 1 })
	cancel()
	wg.Wait()
	if n := p.keptConns.Load(); n != 0 {
		t.Errorf("%d connections are open after Run", n)
	}
}

// openSockets returns the sockets and epoll descriptors of this process.
func openSockets(t *testing.T) map[string]bool {
	t.Helper()
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]bool{}
	for _, f := range fds {
		to, err := os.Readlink("/proc/self/fd/" + f.Name())
		if err == nil && (strings.HasPrefix(to, "socket:") || strings.Contains(to, "eventpoll")) {
			set[f.Name()+" "+to] = true
		}
	}
	return set
}

// Run closes everything that it opened: sockets of probes, kept connections, ICMP sockets and those of the loop.
func TestDescriptorsReturn(t *testing.T) {
	listen, err := net.Listen("tcp", "127.0.0.1:0") // Go's own poller exists from now on
	if err != nil {
		t.Fatal(err)
	}
	defer listen.Close()
	before := openSockets(t)
	t.Run("run", func(t *testing.T) { // ends its servers
		k := &keepaliveServer{}
		at := serveOn(t, "0.0.0.0:0", k.serve)
		dark := serveOn(t, "0.0.0.0:0", silent)
		p := New(Options{})
		var ts []rota.Target
		never := rota.Timing{Timeout: time.Hour, FastInterval: time.Millisecond}
		for i := range 20 {
			for _, c := range []rota.Check{
				{Kind: rota.KindHTTP, Port: at.Port(), Timing: quick, Reuse: true, Watch: true},
				{Kind: rota.KindHTTP, Port: at.Port(), Timing: quick},
				{Kind: rota.KindHTTP, Port: dark.Port(), Timing: never},
				{Kind: rota.KindTCP, Port: at.Port(), Timing: quick, Watch: true},
				{Kind: rota.KindICMP, Timing: quick},
				{Kind: rota.KindTLS, Port: dark.Port(), Timing: never},
			} {
				ts = append(ts, rota.NewTarget(netip.AddrFrom4([4]byte{127, 0, 3, byte(i + 1)}), c))
			}
		}
		p.Set(ts)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = p.Run(ctx) })
		testhelp.Until(t, "400 answers, and 40 in the dark", func() bool { return count(p, rota.Up) > 400 && p.Stats().InFlight >= 40 })
		cancel()
		wg.Wait()
	})
	for fd := range openSockets(t) {
		if !before[fd] {
			t.Errorf("%s is open after Run", fd)
		}
	}
}

// Data that a target sends without a request is not the answer to the next request, in whatever buffer it is.
func TestUnrequestedDataIsIgnored(t *testing.T) {
	testhelp.Long(t)
	ca := newAuthority(t)
	cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	conf := &tls.Config{Certificates: []tls.Certificate{cert}, DynamicRecordSizingDisabled: true}
	const early = "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n"
	o, hows := reuseChecks(ca)
	for how, check := range hows {
		for _, size := range []int{100, 4 << 10, 8 << 10, 16 << 10, 100 << 10} { // of the first answer, complete
			t.Run(fmt.Sprintf("%s/%d", how, size), func(t *testing.T) {
				head := fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %06d\r\n\r\n", 0)
				answer := fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %06d\r\n\r\n", size-len(head)) + strings.Repeat("x", size-len(head)) + early
				f := func(c net.Conn) {
					readHead(c)
					_, _ = io.WriteString(c, answer)
					_, _ = io.Copy(io.Discard, c)
				}
				if check.Kind == rota.KindHTTPS {
					secure := tlsServer(conf, f)
					f = func(c net.Conn) { secure(&atOnce{Conn: c}) }
				}
				check.Timing, check.Reuse = quick, true
				p, _ := running(t, o, serve(t, f), 1, check)
				testhelp.Until(t, "ten answers", func() bool { return count(p, rota.Up)+count(p, rota.Down) >= 10 })
				if n := count(p, rota.Down); n != 0 {
					t.Errorf("%d probes used data that the target had sent before the request", n)
				}
			})
		}
	}
}

// atOnce sends together what is written between two reads.
type atOnce struct {
	net.Conn
	held []byte
}

func (c *atOnce) Write(b []byte) (int, error) {
	c.held = append(c.held, b...)
	return len(b), nil
}

func (c *atOnce) Read(b []byte) (int, error) {
	held := c.held
	c.held = nil
	if _, err := c.Conn.Write(held); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

// Data may arrive on a kept connection just before a probe uses it, when no event was handled yet. It is not the
// answer.
func TestKeptConnWithDataIsClosed(t *testing.T) {
	for _, quiet := range []bool{true, false} {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		p := New(Options{})
		p.keptConns.Add(1)
		k := &keptConn{p: p, conn: ours, tcp: ours, expires: time.Now().Add(time.Hour), reusable: true, hasNoData: func() bool { return quiet }}
		k.state.Store(connIdle)
		r := &run{p: p, plan: newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: 80, Reuse: true, Watch: true}), state: &probeState{conn: k}, trace: &Trace{Started: time.Now()}}
		got, _ := r.takeKeptConn(t.Context(), httpRequest{})
		if (got == k) != quiet || k.closed.Load() == quiet || r.afterDisconnect == quiet {
			t.Errorf("quiet %v: resumed %v, closed %v, confirms %v", quiet, got == k, k.closed.Load(), r.afterDisconnect)
		}
		k.close()
	}
}

// A server that sends a greeting, such as SSH, has not closed the connection.
func TestWatchServerThatGreets(t *testing.T) {
	greeted := make(chan struct{}, 1000)
	at := serve(t, func(c net.Conn) {
		time.Sleep(10 * time.Millisecond) // the probe has ended
		_, _ = io.WriteString(c, "SSH-2.0-greeter\r\n")
		greeted <- struct{}{}
		_, _ = io.Copy(io.Discard, c)
	})
	p, ts := running(t, Options{}, at, 1, rota.Check{Kind: rota.KindTCP, Timing: rota.Timing{Interval: time.Hour, FastInterval: 10 * time.Millisecond}, Watch: true})
	testhelp.Until(t, "up", func() bool { return opinion(p, ts[0]) == rota.Up })
	<-greeted
	time.Sleep(500 * time.Millisecond)
	if n := count(p, rota.Up); n != 1 {
		t.Errorf("%d probes in an interval of an hour", n)
	}
}

// After a panic new and kept connections are closed.
func TestPanicClosesConnections(t *testing.T) {
	for _, kind := range []rota.Kind{rota.KindHTTP, rota.KindTCP} {
		for _, by := range []string{"engine", "goroutine"} {
			t.Run(string(kind)+"/"+by, func(t *testing.T) {
				k := &keepaliveServer{}
				gone := make(chan struct{}, 9)
				at := serve(t, func(c net.Conn) {
					k.serve(c)
					gone <- struct{}{}
				})
				p := New(Options{})
				ping := newPinger(p.log)
				defer ping.close()
				e, err := newEventLoop(p, ping, time.Now())
				if err != nil {
					t.Fatal(err)
				}
				defer e.close()
				state := &probeState{watcher: e.(connWatcher)}
				check := rota.Check{Kind: kind, Port: at.Port(), Timing: rota.Timing{Timeout: patient}, Reuse: kind == rota.KindHTTP, Watch: true}
				probe := func(plan *checkPlan) *Trace {
					j := job{addr: at.Addr(), plan: plan, state: state}
					if by == "goroutine" {
						return p.runJob(t.Context(), j, ping, nil, new(run))
					}
					return probeInLoop(e, j)
				}
				if o := probe(newCheckPlan(check)).Observation; o.Status != rota.Up || p.keptConns.Load() != 1 {
					t.Fatalf("%+v, %d kept", o, p.keptConns.Load())
				}
				check.ExpectHeader = []rota.Header{{Name: "Content-Length", Value: "x"}}
				check.Send, check.Expect = "GET / HTTP/1.1\r\n\r\n", "x"
				buggy := newCheckPlan(check)
				buggy.expectHeader, buggy.expect = nil, new(regexp.Regexp)
				for range 2 { // over the kept connection, then over a new one
					if o := probe(buggy).Observation; !strings.Contains(o.Reason, "ended by a bug") {
						t.Fatalf("%+v", o)
					}
				}
				if n := p.keptConns.Load(); n != 0 {
					t.Errorf("%d connections are counted as kept", n)
				}
				for range k.conns.Load() {
					select {
					case <-gone:
					case <-time.After(40 * time.Second):
						t.Fatal("a connection is open")
					}
				}
			})
		}
	}
}
