package probe

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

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
