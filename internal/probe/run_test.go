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

// The function is tested alone, because a probe would contact these addresses if the rule were broken.
func TestNeverProbed(t *testing.T) {
	const notOneHost = " is a multicast or broadcast address; probe one host"
	const metadata = " is a cloud's metadata service, which rota never asks"
	for addr, want := range map[string]string{
		"0.0.0.0":                "0.0.0.0 is no endpoint's address",
		"::":                     ":: is no endpoint's address",
		"224.0.0.1":              "224.0.0.1" + notOneHost,
		"ff02::1%lo":             "ff02::1%lo" + notOneHost,
		"255.255.255.255":        "255.255.255.255" + notOneHost,
		"169.254.169.254":        "169.254.169.254" + metadata,
		"::ffff:169.254.169.254": "169.254.169.254" + metadata,
		"fd00:ec2::254":          "fd00:ec2::254" + metadata,
		"fd00:ec2::254%eth0":     "fd00:ec2::254%eth0" + metadata,
		"169.254.169.253":        "",
		"fe80::1%eth0":           "",
		"127.0.0.1":              "",
	} {
		got := ""
		if err := neverProbed(dialable(netip.MustParseAddr(addr))); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", addr, got, want)
		}
	}
}

// A connection to the unspecified address goes to loopback, so a broken rule would reach only this test's server.
func TestForbiddenAddressIsNotContacted(t *testing.T) {
	bothWays(t, func(t *testing.T) {
		server := serve(t, func(net.Conn) { t.Error("the server was contacted") })
		for _, addr := range []string{"0.0.0.0", "::ffff:0.0.0.0"} {
			for _, check := range []rota.Check{{Kind: rota.KindHTTP}, {Kind: rota.KindDNS, Query: "example.org."}} {
				at := netip.AddrPortFrom(netip.MustParseAddr(addr), server.Port())
				expect(t, Options{}, at, check, "unknown permission: 0.0.0.0 is no endpoint's address")
			}
		}
	})
}

func TestUnroutable(t *testing.T) {
	for _, c := range []struct {
		addr string
		err  error
		want string
	}{
		{"fe80::1", syscall.EINVAL, "fe80::1 is link-local; name its interface, as in fe80::1%eth0"},
		{"fe80::1%nosuchif0", syscall.EINVAL, "this machine has no interface nosuchif0"},
		{"2001:db8::1", syscall.EAFNOSUPPORT, "no route from here (this machine has no IPv6)"},
		{"192.0.2.1", &net.OpError{Op: "dial", Net: "udp", Err: syscall.ENETUNREACH}, "no route from here"},
		{"192.0.2.1", &net.OpError{Op: "dial", Net: "udp", Err: syscall.EACCES}, "no route from here (permission denied)"},
	} {
		f := unroutable("connect", netip.MustParseAddr(c.addr), c.err)
		if f.status != rota.Unknown || f.class != rota.ClassUnroutable || f.reason != "connect: "+c.want {
			t.Errorf("%s, %v: got %+v, want %q", c.addr, c.err, f, c.want)
		}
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
