package probe

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// eachHandshakeStage runs f for the two places where a probe waits for a silent target: the answer, and the TLS
// handshake.
func eachHandshakeStage(t *testing.T, f func(*testing.T, rota.Kind)) {
	for _, kind := range []rota.Kind{rota.KindHTTP, rota.KindHTTPS} {
		t.Run(string(kind), func(t *testing.T) { f(t, kind) })
	}
}

// Removing a target ends its probe in flight before the deadline.
func TestLoopCancelsProbes(t *testing.T) { eachHandshakeStage(t, testLoopCancelsProbes) }

func testLoopCancelsProbes(t *testing.T, kind rota.Kind) {
	at := serveOn(t, "0.0.0.0:0", silent)
	p, ts := running(t, Options{}, at, 20, rota.Check{Kind: kind, Timing: rota.Timing{Interval: time.Hour, FastInterval: time.Millisecond, Timeout: time.Hour}})
	testhelp.Until(t, "all are in flight", func() bool { return p.Stats().InFlight == len(ts) })
	p.Set(ts[:1])
	testhelp.Until(t, "one is left", func() bool { return p.Stats().InFlight == 1 })
	if n := count(p, rota.Down); n != 0 {
		t.Errorf("%d cancelled probes count as failures", n)
	}
}

// A silent target uses a socket until its deadline. Their number is limited, and other targets are probed on time.
func TestLoopSilentTargets(t *testing.T) { eachHandshakeStage(t, testLoopSilentTargets) }

func testLoopSilentTargets(t *testing.T, kind rota.Kind) {
	dark, live := serveOn(t, "0.0.0.0:0", silent), serveOn(t, "0.0.0.0:0", answers(page200))
	p := New(Options{Concurrency: 60})
	var ts []rota.Target
	check := func(kind rota.Kind, at netip.AddrPort, net byte, n int, timing rota.Timing) {
		for i := range n {
			ts = append(ts, rota.NewTarget(netip.AddrFrom4([4]byte{127, 0, net, byte(i + 1)}), rota.Check{Kind: kind, Port: at.Port(), Timing: timing}))
		}
	}
	check(kind, dark, 4, 50, rota.Timing{Interval: time.Hour, FastInterval: time.Millisecond, Timeout: time.Hour})
	check(rota.KindHTTP, live, 5, 20, rota.Timing{Interval: 5 * time.Millisecond, FastInterval: 5 * time.Millisecond, Timeout: patient})
	p.Set(ts)
	runProber(t, p)
	testhelp.Until(t, "the dark hold their sockets", func() bool { return p.Stats().InFlight >= 50 })
	before := count(p, rota.Up)
	testhelp.Until(t, "200 more answers", func() bool {
		if n := p.Stats().InFlight; n > 60 {
			t.Fatalf("%d probes in flight, want 60 at most", n)
		}
		return count(p, rota.Up) >= before+200
	})
	if n := count(p, rota.Down); n != 0 {
		t.Errorf("%d probes failed", n)
	}
}

// A deadline of an hour and one of a moment: each probe ends at its own.
func TestLoopDeadlines(t *testing.T) { eachHandshakeStage(t, testLoopDeadlines) }

func testLoopDeadlines(t *testing.T, kind rota.Kind) {
	at := serve(t, silent)
	short := rota.Timing{Interval: 10 * time.Millisecond, FastInterval: 10 * time.Millisecond, Timeout: 50 * time.Millisecond}
	ts := []rota.Target{
		rota.NewTarget(netip.MustParseAddr("127.0.0.1"), rota.Check{Kind: kind, Port: at.Port(), Timing: rota.Timing{Interval: time.Hour, FastInterval: time.Millisecond, Timeout: time.Hour}}),
		rota.NewTarget(netip.MustParseAddr("127.0.0.1"), rota.Check{Kind: kind, Port: at.Port(), Timing: short}),
	}
	p := New(Options{})
	p.Set(ts)
	runProber(t, p)
	testhelp.Until(t, "three timeouts", func() bool { return count(p, rota.Down)+count(p, rota.Unknown) >= 3 })
	for _, tr := range tracesOf(p, ts[1].ID) {
		if o := tr.Observation; o.Took < 50*time.Millisecond || (o.Class != rota.ClassTimeout && o.Class != rota.ClassResource) {
			t.Errorf("%s after %v", verdict(tr), o.Took)
		}
	}
	if len(tracesOf(p, ts[0].ID)) != 0 {
		t.Error("the patient one has ended")
	}
}

// The computations of a handshake do not delay other probes: here the handshake ends only after these.
func TestHandshakesAreOffloaded(t *testing.T) {
	ca := newAuthority(t)
	cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	roots, begun, goOn := x509.NewCertPool(), make(chan struct{}, 100), make(chan struct{})
	roots.AddCertWithConstraint(ca.cert, func([]*x509.Certificate) error {
		begun <- struct{}{}
		<-goOn
		return nil
	})
	secure := serve(t, tlsServer(&tls.Config{Certificates: []tls.Certificate{cert}}, answers(page200)))
	plain := serve(t, answers(page200))
	ts := []rota.Target{
		rota.NewTarget(secure.Addr(), rota.Check{Kind: rota.KindHTTPS, Port: secure.Port(), Host: "www.example.org", Timing: rota.Timing{Interval: time.Hour, FastInterval: time.Millisecond, Timeout: time.Hour, Rise: 1}}),
		rota.NewTarget(plain.Addr(), rota.Check{Kind: rota.KindHTTP, Port: plain.Port(), Timing: rota.Timing{Interval: 5 * time.Millisecond, FastInterval: 5 * time.Millisecond, Timeout: patient, Rise: 1}}),
	}
	p := New(Options{Roots: roots})
	p.Set(ts)
	runProber(t, p)
	<-begun
	n := count(p, rota.Up)
	testhelp.Until(t, "ten answers of the other", func() bool { return count(p, rota.Up) >= n+10 })
	close(goOn)
	testhelp.Until(t, "the handshake is done", func() bool { return opinion(p, ts[0]) == rota.Up })
}

// A probe over a kept connection needs no goroutine, with or without TLS, and its trace has the certificate.
func TestKeptProbesHaveNoGoroutine(t *testing.T) {
	eachHandshakeStage(t, testKeptProbesHaveNoGoroutine)
}

func testKeptProbesHaveNoGoroutine(t *testing.T, kind rota.Kind) {
	const n = 50
	ca := newAuthority(t)
	cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	var asked atomic.Int64
	hold := make(chan struct{})
	f := func(c net.Conn) {
		in := bufio.NewReader(c)
		for first := true; ; first = false {
			if _, err := http.ReadRequest(in); err != nil {
				return
			}
			if asked.Add(1); !first {
				<-hold
			}
			if _, err := io.WriteString(c, page200); err != nil {
				return
			}
		}
	}
	if kind == rota.KindHTTPS {
		f = tlsServer(&tls.Config{Certificates: []tls.Certificate{cert}}, f)
	}
	at := serveOn(t, "0.0.0.0:0", f)
	defer close(hold)
	p, ts := running(t, Options{Roots: ca.roots}, at, n, rota.Check{
		Kind: kind, Host: "www.example.org", Reuse: true, Timing: rota.Timing{Interval: 10 * time.Millisecond, FastInterval: 10 * time.Millisecond, Timeout: time.Hour},
	})
	testhelp.Until(t, "all are asked again", func() bool { return asked.Load() == 2*n })
	testhelp.Until(t, "goroutines end", func() bool {
		buf := make([]byte, 4<<20)
		buf = buf[:runtime.Stack(buf, true)]
		of := 0
		for g := range bytes.SplitSeq(buf, []byte("\n\n")) {
			if bytes.Contains(g, []byte("probe.(*run).")) && !bytes.Contains(g, []byte("probe.(*task).runProbes")) {
				of++
			}
		}
		return of == 0
	})
	if h := tracesOf(p, ts[0].ID); (h[0].TLS != nil) != (kind == rota.KindHTTPS) {
		t.Errorf("%+v", h[0])
	}
}

// A probe that reads a file or looks up an interface would block the loop, so it gets a goroutine.
func TestCanRunInLoop(t *testing.T) {
	here := netip.MustParseAddr("127.0.0.1")
	for _, c := range []struct {
		at    netip.Addr
		check rota.Check
		want  bool
	}{
		{here, rota.Check{Kind: rota.KindHTTP}, true},
		{here, rota.Check{Kind: rota.KindHTTPS, Reuse: true}, true},
		{here, rota.Check{Kind: rota.KindTLS}, true},
		{here, rota.Check{Kind: rota.KindHTTPS, CA: "file:/ca"}, false},
		{here, rota.Check{Kind: rota.KindTLS, ClientCert: "file:/cert"}, false},
		{here, rota.Check{Kind: rota.KindHTTP, Auth: rota.Auth{Secret: "file:/s"}}, false},
		{netip.MustParseAddr("fe80::1%lo"), rota.Check{Kind: rota.KindHTTP}, false},
		{here, rota.Check{Kind: rota.KindExec}, false},
	} {
		if got := (job{addr: c.at, plan: &checkPlan{planKey: planKey{compiledCheck: &compiledCheck{check: c.check}}}}).canRunInLoop(); got != c.want {
			t.Errorf("%v %+v: %v", c.at, c.check, got)
		}
	}
}

// If there are no descriptors left, no target is down. The probes run in another process of this test that may have
// few.
func TestNoDescriptorsLeft(t *testing.T) {
	testhelp.Long(t)
	const asked = "ROTA_PROBE_POOR"
	if at := os.Getenv(asked); at != "" {
		probeWithFewDescriptors(t, netip.MustParseAddrPort(at))
		return
	}
	at := serveOn(t, "0.0.0.0:0", silent)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), self, "-test.run=^TestNoDescriptorsLeft$", "-test.v")
	c.Env = append(os.Environ(), asked+"="+at.String())
	out, err := c.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "PASS") {
		t.Fatalf("%v\n%s", err, out)
	}
}

func probeWithFewDescriptors(t *testing.T, at netip.AddrPort) {
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 64, Max: 64}); err != nil {
		t.Fatal(err)
	}
	p := New(Options{Concurrency: 500})
	var ts []rota.Target
	for i := range 200 {
		for _, kind := range []rota.Kind{rota.KindHTTP, rota.KindGRPC} { // in the event loop, and on a goroutine
			ts = append(ts, rota.NewTarget(netip.AddrFrom4([4]byte{127, 0, 6, byte(i + 1)}), rota.Check{
				Kind: kind, Port: at.Port(), Timing: rota.Timing{Interval: time.Second, FastInterval: 100 * time.Millisecond, Timeout: time.Hour, Fall: 1, Rise: 1, OK: 1},
			}))
		}
	}
	p.Set(ts)
	runProber(t, p)
	testhelp.Until(t, "1000 probes without a socket", func() bool { return count(p, rota.Unknown) >= 1000 })
	if n := count(p, rota.Down); n != 0 {
		t.Errorf("%d probes blame the target: %+v", n, p.Stats().Kinds)
	}
	for _, o := range p.Report().Opinions {
		if o.Status == rota.Down {
			t.Fatalf("%s is down: %s", o.Target, o.Reason)
		}
	}
}

// Errors of raw system calls must be classified like those of package net.
func TestLoopConnErrors(t *testing.T) {
	bothWays(t, func(t *testing.T) {
		expect(t, Options{}, nobody(t), rota.Check{Kind: rota.KindTCP}, "down refused: connect: refused")
	})
}

// If epoll cannot watch the ICMP socket, nothing is sent: without the replies all targets would seem down.
func TestEchoWithoutReceiver(t *testing.T) {
	p := New(Options{})
	e, err := newEventLoop(p, newPinger(p.log), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer e.close()
	null, err := os.Open(os.DevNull) // epoll does not accept this device
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	l, s := e.(*eventLoop), &icmpSocket{pending: map[uint64]pendingEcho{}}
	s.sender = makeEchoBatch(l, s, int(null.Fd()))
	answers := make(chan echoResult, 2)
	for range 2 {
		if _, err := s.send(pendingEcho{addr: netip.MustParseAddr("127.0.0.1"), results: answers}); err != nil {
			t.Fatal(err)
		}
		for len(answers) == 0 {
			l.wait(never)
			l.handleEvents()
		}
		if a := <-answers; !errors.Is(a.err, syscall.EPERM) {
			t.Errorf("%+v, want the error of epoll", a)
		}
	}
}

// Data that arrived before the deadline counts, even if the loop reads it later. A target that keeps sending does not
// extend the deadline.
func TestLoopConnDeadline(t *testing.T) {
	const deadline = 100
	for name, c := range map[string]struct {
		comes, dropped bool
		want           string // of several reads
	}{
		"nothing":            {want: "late"},
		"data":               {comes: true, want: "x late"},
		"data nobody wants":  {comes: true, dropped: true, want: "late"},
		"nobody wants to go": {dropped: true, want: "late"},
	} {
		t.Run(name, func(t *testing.T) {
			fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(fds[0])
			defer unix.Close(fds[1])
			l := &eventLoop{deadlines: []int64{never}, nextDeadline: never}
			task := &task{l: l, deadline: deadline}
			lc := &loopConn{l: l, t: task, fd: fds[0], deadline: never, watched: true, drained: true}
			task.yield = func(struct{}) bool {
				l.now = deadline
				task.cancelled.Store(c.dropped)
				if c.comes {
					if _, err := unix.Write(fds[1], []byte("x")); err != nil {
						t.Fatal(err)
					}
					task.ready = true // or it would get into the loop's list
					lc.handleEvent(unix.EPOLLIN)
				}
				return true
			}
			var got []string
			for len(got) < 3 && !slices.Contains(got, "late") {
				b := make([]byte, 9)
				n, err := lc.Read(b)
				if err == nil {
					got = append(got, string(b[:n]))
				} else if errors.Is(err, os.ErrDeadlineExceeded) {
					got = append(got, "late")
				} else {
					t.Fatal(err)
				}
			}
			if text := strings.Join(got, " "); text != c.want {
				t.Errorf("got %q, want %q", text, c.want)
			}
		})
	}
}

// probeWithLateLoop starts one probe for each state. The loop then does not run for the given time, while all targets
// answer and close. It returns the findings. The test fails if a probe ends before all requests have arrived.
func probeWithLateLoop(t *testing.T, memories []*probeState, timeout, away time.Duration) (found []string) {
	t.Helper()
	n := len(memories)
	asked, goOn, ended := make(chan struct{}, n), make(chan struct{}), make(chan struct{}, n)
	at := serveOn(t, "127.0.0.1:0", func(c net.Conn) {
		readHead(c)
		asked <- struct{}{}
		<-goOn
		_, _ = io.WriteString(c, page200)
		_ = c.Close()
		ended <- struct{}{}
	})
	p := New(Options{})
	e, err := newEventLoop(p, newPinger(p.log), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer e.close()
	plan := newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Watch: true, Timing: rota.Timing{Timeout: timeout}})
	for _, state := range memories {
		if state != nil {
			state.watcher = e.(connWatcher)
		}
		e.start(&entry{}, job{addr: at.Addr(), plan: plan, state: state})
	}
	look := func() {
		e.wait(e.(*eventLoop).elapsed() + int64(time.Millisecond))
		for _, f := range e.handleEvents() {
			found = append(found, verdict(*f.trace))
		}
	}
	for len(asked) < n && len(found) == 0 {
		look()
	}
	close(goOn)
	if len(found) > 0 {
		t.Fatalf("%d of %d requests had arrived when a probe found %q", len(asked), n, found[0])
	}
	back := time.Now().Add(away)
	for range n {
		<-ended
	}
	time.Sleep(time.Until(back))
	for len(found) < n {
		look()
	}
	return found
}

// Answers that arrived in time count, however many there are when the loop runs again.
func TestLateLoop(t *testing.T) {
	t.Parallel()
	const timeout = 3 * hasty // all requests must arrive and be answered within this time
	found := probeWithLateLoop(t, make([]*probeState, 300), timeout, timeout)
	slices.Sort(found)
	if got := slices.Compact(found); len(got) != 1 || got[0] != "up ok: status 200" {
		t.Errorf("the probes found %q", got)
	}
}

// A connection that the target has closed after its answer is not kept. Otherwise its end would start the next probe at
// once.
func TestClosedConnIsNotKept(t *testing.T) {
	state := &probeState{onDisconnect: func() {}}
	probeWithLateLoop(t, []*probeState{state}, patient, 0)
	if state.conn != nil {
		t.Error("it is watched")
	}
}

// If a connection ends while a goroutine uses it, that is reported once, afterwards.
func TestCloseDuringHandoff(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fds[0])
	l := &eventLoop{deadlines: []int64{never}, nextDeadline: never}
	task := &task{l: l, deadline: never, ready: true}
	lc := &loopConn{l: l, t: task, fd: fds[0], deadline: never, watched: true, drained: true}
	task.yield = func(struct{}) bool {
		if lc.handoff == nil {
			t.Fatal("it waits for news of a connection that has ended")
		}
		if fds[1] >= 0 {
			_, _ = unix.Write(fds[1], []byte("x"))
			_ = unix.Close(fds[1])
			fds[1] = -1
			lc.handleEvent(unix.EPOLLIN | unix.EPOLLRDHUP)
		}
		l.runPosted()
		return true
	}
	if err := task.offloadConn(lc, func() { <-lc.handoff.events }); err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(lc); string(b) != "x" || err != nil {
		t.Errorf("%q, %v", b, err)
	}
}

// A panic on another goroutine is reported with the stack of that goroutine.
func TestPanicOnGoroutine(t *testing.T) {
	var log lines
	p := New(Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	e, err := newEventLoop(p, newPinger(p.log), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer e.close()
	at := serve(t, answers("HTTP/1.1 200 OK\r\nDate: x\r\n\r\n"+strings.Repeat("x", 2*maxInlineBytes)))
	plan := newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Timing: rota.Timing{Timeout: patient}, ExpectHeader: []rota.Header{{Name: "Date", Value: "x"}}})
	plan.expectHeader = nil // the line that panics
	if o := probeInLoop(e, job{id: "target", addr: at.Addr(), plan: plan}).Observation; o.Status != rota.Unknown || !strings.HasPrefix(o.Reason, "the probe ended by a bug in rota: runtime error: index out of range") {
		t.Errorf("%+v", o)
	}
	if text := strings.Join(log.all, ""); !strings.Contains(text, "matchExpectations(") || !strings.Contains(text, "panic=\"runtime error: index out of range") {
		t.Errorf("logged: %s", text)
	}
}

// A goroutine of a probe may read the time while the loop updates its clock: run this with the race detector.
func TestClockOnGoroutine(t *testing.T) {
	p := New(Options{})
	e, err := newEventLoop(p, newPinger(p.log), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer e.close()
	at := serve(t, silent)
	plan := newCheckPlan(rota.Check{Kind: rota.KindHTTPS, Port: at.Port(), Timing: rota.Timing{Timeout: 3 * maxWallClockAge / 2}})
	if o := probeInLoop(e, job{id: "target", addr: at.Addr(), plan: plan}).Observation; o.Status == rota.Up {
		t.Errorf("%+v", o)
	}
}

// The loop's wall clock is never older than maxWallClockAge.
func TestLoopFollowsTheWallClock(t *testing.T) {
	p := New(Options{})
	e, err := newEventLoop(p, newPinger(p.log), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer e.close()
	l := e.(*eventLoop)
	l.wallClock = time.Now().Add(-time.Hour)
	l.wait(0)
	if age := time.Since(l.wallClock); age > time.Minute {
		t.Errorf("it is %v old", age)
	}
}
