package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

const (
	patient = timeouts.Patient // for probes that must not reach their deadline, on any machine
	hasty   = timeouts.Short   // for probes that wait for their deadline; expect extends it on a busy machine
)

// probeBy probes a target once: like Prober.Once, unless bothWays changes it.
var probeBy = byGoroutine

func byGoroutine(t *testing.T, p *Prober, x rota.Target) Trace { return p.Once(t.Context(), x) }

// byEngine probes a target in the event loop, if there is one.
func byEngine(t *testing.T, p *Prober, x rota.Target) Trace {
	t.Helper()
	return inOrder(t, p, x)[0]
}

// byUsedEngine does this in an event loop that has probed other targets before, and checks that x leaves nothing
// behind.
func byUsedEngine(t *testing.T, p *Prober, x rota.Target) Trace {
	t.Helper()
	at := serve(t, answers(page200))
	good := rota.NewTarget(at.Addr(), rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Timing: rota.Timing{Timeout: patient}})
	trs := inOrder(t, p, good, x, good, good)
	for _, tr := range trs[2:] {
		if before, after := verdict(trs[0]), verdict(tr); before != after {
			t.Errorf("another target was %q before this one, and %q after it", before, after)
		}
	}
	return trs[1]
}

// inOrder probes several targets one after another in one event loop.
func inOrder(t *testing.T, p *Prober, xs ...rota.Target) (trs []Trace) {
	t.Helper()
	ping := newPinger(p.log)
	defer ping.close()
	e, err := newEventLoop(p, ping, time.Now())
	if err == nil {
		defer e.close()
	} else if !errors.Is(err, errors.ErrUnsupported) {
		t.Fatal(err)
	}
	for _, x := range xs {
		var tr *Trace
		if err == nil {
			tr = probeInLoop(e, job{id: x.ID, addr: x.Address, plan: newCheckPlan(*x.Check)})
		}
		if tr == nil { // it needs a goroutine
			trs = append(trs, byGoroutine(t, p, x))
			continue
		}
		trs = append(trs, tr.expanded())
	}
	return trs
}

// probeInLoop runs one probe in the event loop; nil: it needs a goroutine.
func probeInLoop(e engine, j job) *Trace {
	if !e.start(&entry{}, j) {
		return nil
	}
	for {
		e.wait(never)
		for _, f := range e.handleEvents() {
			return f.trace
		}
	}
}

// bothWays runs a test with probes on goroutines, in a new event loop and in a used one. The findings must be the same.
func bothWays(t *testing.T, f func(t *testing.T)) {
	t.Run("goroutine", f)
	defer func() { probeBy = byGoroutine }()
	probeBy = byEngine
	t.Run("engine", f)
	probeBy = byUsedEngine
	t.Run("used engine", f)
}

func ask(t *testing.T, o Options, at netip.AddrPort, c rota.Check) Trace {
	t.Helper()
	c.Port = at.Port()
	if c.Timeout == 0 {
		c.Timeout = patient
	}
	tr := probeBy(t, New(o), rota.NewTarget(at.Addr(), c))
	if len(tr.Sent) > maxHead+50 || len(tr.Received) > maxHead+50 || len(tr.Steps) > maxSteps {
		t.Errorf("trace is not bounded: %d, %d bytes, %d steps", len(tr.Sent), len(tr.Received), len(tr.Steps))
	}
	return tr
}

func verdict(tr Trace) string {
	o := tr.Observation
	return fmt.Sprintf("%v %s: %s", o.Status, o.Class, o.Reason)
}

// expect checks the result of a probe.
func expect(t *testing.T, o Options, at netip.AddrPort, c rota.Check, want string) Trace {
	t.Helper()
	return expectMatch(t, o, at, c, want, func(got, want string) bool { return got == want })
}

// expectMatch checks the result of a probe with a function.
//
// If a probe with the timeout hasty reaches its deadline and has a wrong result, the machine may have been too busy for
// the steps before the deadline. The probe is then repeated with a longer timeout, which also replaces hasty in want.
func expectMatch(t *testing.T, o Options, at netip.AddrPort, c rota.Check, want string, matches func(got, want string) bool) Trace {
	t.Helper()
	var tr Trace
	compare := func(want string) error {
		if got := verdict(tr); !matches(got, want) {
			return fmt.Errorf("got  %s\nwant %s\nsteps %+v\nreceived %q", got, want, tr.Steps, tr.Received)
		}
		return nil
	}
	if c.Timeout != hasty {
		tr = ask(t, o, at, c)
		if err := compare(want); err != nil {
			t.Error(err)
		}
		return tr
	}
	timeouts.Grow(t, func(timeout time.Duration) error {
		c.Timeout = timeout
		begin := time.Now()
		tr = ask(t, o, at, c)
		took := time.Since(begin)
		if took > timeout+timeout/2 {
			return fmt.Errorf("the probe took %v with a timeout of %v", took, timeout)
		}
		err := compare(strings.ReplaceAll(want, hasty.String(), timeout.String()))
		if err != nil && took < timeout {
			t.Fatal(err)
		}
		return err
	})
	return tr
}

func TestNeverProbed(t *testing.T) { bothWays(t, testNeverProbed) }

func testNeverProbed(t *testing.T) {
	for addr, want := range map[string]string{
		"0.0.0.0":                "unknown permission: 0.0.0.0 is no endpoint's address",
		"::":                     "unknown permission: :: is no endpoint's address",
		"224.0.0.1":              "unknown permission: 224.0.0.1 is a multicast or broadcast address; probe one host",
		"ff02::1%lo":             "unknown permission: ff02::1%lo is a multicast or broadcast address; probe one host",
		"255.255.255.255":        "unknown permission: 255.255.255.255 is a multicast or broadcast address; probe one host",
		"169.254.169.254":        "unknown permission: 169.254.169.254 is a cloud's metadata service, which rota never asks",
		"::ffff:169.254.169.254": "unknown permission: 169.254.169.254 is a cloud's metadata service, which rota never asks",
		"fd00:ec2::254":          "unknown permission: fd00:ec2::254 is a cloud's metadata service, which rota never asks",
		"fe80::1%nosuchif0":      "unknown unroutable: connect: this machine has no interface nosuchif0",
		"fe80::1":                "unknown unroutable: connect: fe80::1 is link-local; name its interface, as in fe80::1%eth0",
	} {
		expect(t, Options{}, netip.AddrPortFrom(netip.MustParseAddr(addr), 80), rota.Check{Kind: rota.KindHTTP}, want)
	}
}

func TestLocalFailures(t *testing.T) {
	plan := newCheckPlan(rota.Check{Kind: rota.KindTCP, Port: 1})
	r := &run{p: New(Options{}), plan: plan, addr: netip.MustParseAddr("127.0.0.1"), parent: t.Context(), trace: &Trace{}}
	for errno, class := range map[syscall.Errno]rota.Class{
		syscall.EMFILE: rota.ClassResource, syscall.ENFILE: rota.ClassResource, syscall.ENOBUFS: rota.ClassResource,
		syscall.EADDRNOTAVAIL: rota.ClassResource, syscall.ENOSPC: rota.ClassResource, syscall.EACCES: rota.ClassPermission, syscall.EPERM: rota.ClassPermission,
		syscall.EAFNOSUPPORT: rota.ClassUnroutable, syscall.EINVAL: rota.ClassUnroutable,
	} {
		if f := r.classify(t.Context(), "connect", &net.OpError{Err: errno}); f.status != rota.Unknown || f.class != class {
			t.Errorf("%v: %+v", errno, f)
		}
	}
	if f := r.classify(t.Context(), "connect", syscall.EMFILE); f.reason != "connect: no descriptor left here; raise LimitNOFILE" {
		t.Errorf("no descriptor: %q", f.reason)
	}
	// This machine has a route to the target, so these errors came from the network and are about the target.
	for _, errno := range []syscall.Errno{syscall.EHOSTUNREACH, syscall.ENETUNREACH} {
		if f := r.classify(t.Context(), "connect", errno); f.status != rota.Down || f.class != rota.ClassUnreachable {
			t.Errorf("%v: %+v", errno, f)
		}
	}
	// The same for EACCES over IPv6: nothing on this machine forbids the connection, so a remote firewall has refused
	// it.
	six := &run{p: r.p, plan: plan, addr: netip.IPv6Loopback(), parent: t.Context(), trace: &Trace{}}
	if f := six.classify(t.Context(), "connect", syscall.EACCES); f.status != rota.Down || f.class != rota.ClassUnreachable {
		t.Errorf("prohibited from afar: %+v", f)
	}
	if f := r.classify(t.Context(), "connect", syscall.EHOSTUNREACH); !strings.Contains(f.reason, "host unreachable (reported by a router") {
		t.Errorf("a host that is unreachable from afar: %q", f.reason)
	}
	// Errors of this machine.
	_, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: net.IPv4bcast, Port: 9})
	for _, err := range []error{err, &net.OpError{Op: "dial", Net: "udp", Err: syscall.ENETUNREACH}} {
		if f := unroutable("connect", r.addr, err); strings.Contains(f.reason, "dial udp") || !strings.HasPrefix(f.reason, "connect: no route from here") {
			t.Errorf("no route of our own: %q", f.reason)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if tr := New(Options{}).Once(ctx, rota.NewTarget(netip.MustParseAddr("127.0.0.1"), rota.Check{Kind: rota.KindTCP, Port: 1})); verdict(tr) != "unknown cancelled: cancelled" {
		t.Error(verdict(tr))
	}
}

func TestCancelEndsProbe(t *testing.T) {
	at := serve(t, silent)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(50*time.Millisecond, cancel)
	tr := New(Options{}).Once(ctx, rota.NewTarget(at.Addr(), rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Timing: rota.Timing{Timeout: time.Hour}}))
	if verdict(tr) != "unknown cancelled: cancelled" {
		t.Error(verdict(tr))
	}
}
