package probe

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// inOwnNetwork reports whether the test has a network namespace of its own. If not, it runs the test in a process that has one.
func inOwnNetwork(t *testing.T) bool {
	const inside = "ROTA_TEST_OWN_NETWORK"
	if os.Getenv(inside) != "" {
		return true
	}
	testhelp.Root(t, "needs root, for a network of its own")
	c := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	c.Env, c.SysProcAttr = append(os.Environ(), inside+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

// routeLab has a prober, and changes the routes to its targets. All routes lead to this machine.
type routeLab struct {
	*testing.T
	p    *Prober
	stop func()
}

func (l *routeLab) ip(command string) {
	l.Helper()
	if out, err := exec.CommandContext(l.Context(), "ip", strings.Fields(command)...).CombinedOutput(); err != nil {
		l.Fatalf("ip %s: %v: %s", command, err, out)
	}
}

func (l *routeLab) restart(o Options, targets []rota.Target) {
	l.stop()
	ctx, cancel := context.WithCancel(l.Context())
	var running sync.WaitGroup
	l.p, l.stop = New(o), func() { cancel(); running.Wait() }
	l.p.Set(targets)
	running.Go(func() { _ = l.p.Run(ctx) })
}

// await waits until the opinions on the targets are as wanted.
func (l *routeLab) await(when string, targets []rota.Target, want func(*rota.Opinion) bool) {
	l.Helper()
	end := time.Now().Add(time.Minute)
	for _, x := range targets {
		for o := l.p.Report().Opinion(x.ID); o == nil || !want(o); o = l.p.Report().Opinion(x.ID) {
			if time.Sleep(5 * time.Millisecond); time.Now().After(end) {
				l.Fatalf("%s: %+v", when, o)
			}
		}
	}
}

func everyKindAt(addresses ...string) (out []rota.Target) {
	for _, a := range addresses {
		for _, c := range []rota.Check{
			{Kind: rota.KindTCP},
			{Kind: rota.KindTLS},
			{Kind: rota.KindHTTP},
			{Kind: rota.KindHTTPS},
			{Kind: rota.KindGRPC},
			{Kind: rota.KindICMP},
			{Kind: rota.KindUDP, Send: "a", Expect: "b"},
			{Kind: rota.KindAgentCheck, OnError: rota.OnErrorDown},
		} {
			if c.Kind != rota.KindICMP {
				c.Port = 81
			}
			c.Timing = rota.Timing{Interval: 100 * time.Millisecond, FastInterval: 100 * time.Millisecond, Timeout: 100 * time.Millisecond, Fall: 1, Rise: 1, OK: 1}
			out = append(out, rota.NewTarget(netip.MustParseAddr(a), c))
		}
	}
	return out
}

func TestLostRoute(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	l := &routeLab{T: t, stop: func() {}}
	defer func() { l.stop() }()
	site := func(verb string) {
		l.ip("addr " + verb + " 192.0.2.1/32 dev lo")
		l.ip("addr " + verb + " 2001:db8::1/128 dev lo")
	}
	lost := func(o *rota.Opinion) bool { return o.Status == rota.Down && o.Class == rota.ClassUnreachable }
	routed := func(o *rota.Opinion) bool { return o.Status != rota.Unknown && !lost(o) }
	noVote := func(o *rota.Opinion) bool { return o.Status == rota.Unknown && o.Class == rota.ClassUnroutable }
	main4, main6, never := everyKindAt("192.0.2.1"), everyKindAt("2001:db8::1"), everyKindAt("192.0.2.3", "2001:db8::3")
	main, standby := slices.Concat(main4, main6), []rota.Target{everyKindAt("192.0.2.2")[0], everyKindAt("2001:db8::2")[0]}
	all, o := slices.Concat(main, standby, never), Options{SeenFile: filepath.Join(t.TempDir(), SeenFile)}
	l.ip("link set lo up")
	l.ip("addr add 192.0.2.2/32 dev lo")
	l.ip("addr add 2001:db8::2/128 dev lo")
	l.restart(o, all)
	for _, kind := range []string{"throw", "unreachable", "blackhole", "prohibit"} { // throw is like no route
		site("add")
		l.await("with a route", main, routed)
		l.ip("route replace " + kind + " 192.0.2.0/24")
		l.ip("route replace " + kind + " 2001:db8::/64")
		site("del")
		l.await(kind, main, lost)
		l.await(kind+", never probed", never, noVote)
	}
	l.await("no reason to abstain", main, func(*rota.Opinion) bool { return l.p.VisibilityLoss().Lost == 0 })
	l.await("stored", main, func(*rota.Opinion) bool {
		data, _ := os.ReadFile(o.SeenFile)
		return len(data) == 8*(len(main)+len(standby))
	})
	l.restart(o, all)
	l.await("after a restart", main, lost)
	l.await("after a restart, never probed", never, noVote)

	if err := os.WriteFile("/proc/sys/net/ipv6/conf/all/disable_ipv6", []byte("1"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.restart(o, all)
	l.await("without IPv6", main6, noVote)
	l.await("without IPv6", main4, lost)
	l.ip("addr del 192.0.2.2/32 dev lo")
	l.restart(o, all)
	l.await("without any route", all, noVote)
	o.Uplink = true
	l.restart(o, all)
	l.await("uplink checks without any route", main4, lost)
}

// A lost route counts no more than a timeout would.
func TestLostRouteFollowsOnError(t *testing.T) {
	for _, onError := range []rota.OnError{rota.OnErrorDefault, rota.OnErrorDown} {
		plan, f := newCheckPlan(rota.Check{Kind: rota.KindAgentCheck, Port: 1, OnError: onError}), noRoute("no route")
		if want := onError == rota.OnErrorDown; plan.applyOnError(f).noRoute != want || plan.exporterFailure(f).noRoute != want {
			t.Errorf("on_error: %v is not followed", onError)
		}
	}
}

// This only reads the routing table. That differs between machines, so ip says what to expect.
func TestLacksRoute(t *testing.T) {
	if lacksRoute("lo", netip.MustParseAddr("127.0.0.1")) {
		t.Error("lo has no route to its own address")
	}
	const far = "203.0.113.77"
	said, _ := exec.CommandContext(t.Context(), "ip", "route", "get", "fibmatch", far, "oif", "lo").CombinedOutput()
	if strings.Contains(string(said), "No route to host") && !lacksRoute("lo", netip.MustParseAddr(far)) {
		t.Errorf("lo has a route to %s, but ip says: %s", far, said)
	}
}
