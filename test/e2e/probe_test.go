//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// singleNode returns the options for a cluster with one node.
func singleNode(s clusterOptions) clusterOptions {
	s.sites = []string{"here"}
	return s
}

// absences returns when an address was removed from the answers and when it returned. If it has not returned yet, the last one is left out.
func (w *watcher) absences(address string) (out [][2]time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var left time.Time
	for _, s := range w.answers {
		switch in := slices.Contains(s.addresses, address); {
		case !in && left.IsZero():
			left = s.at
		case in && !left.IsZero():
			out = append(out, [2]time.Time{left, s.at})
			left = time.Time{}
		}
	}
	return out
}

// quiet fails the test if a verdict has changed after an index.
func (c *cluster) quiet(after uint64, when string) {
	c.t.Helper()
	all, err := c.leader().events(after)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, e := range all {
		if len(e.Event.Verdicts) > 0 {
			c.t.Errorf("%s, and a verdict changed: %+v", when, e.Event.Verdicts)
		}
	}
}

// applied returns the index of the newest event.
func (c *cluster) applied() uint64 {
	c.t.Helper()
	s, err := c.leader().status()
	if err != nil {
		c.t.Fatal(err)
	}
	return s.Applied
}

// P2: an endpoint whose host does not answer at all is removed after its timeouts, without an effect on others, and returns.
func TestDark(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, singleNode(clusterOptions{endpoints: 3, bind: true}))
	e := c.endpoints[1]
	for range 2 {
		c.cut(c.nodes[0].machine, e.machine)
		c.until("the dark one has left", c.without(e))
		if story := c.nodes[0].rota("explain", www); !strings.Contains(story, "not done within") {
			t.Errorf("explain does not say that it timed out:\n%s", story)
		}
		c.stays(c.without(e)...)
		c.heal()
		c.until("it is back", c.all)
	}
}

// P5: an endpoint that fails again during its hold stays out, of rota's own name server and of BIND, and its hold begins again. One that
// fails now and then is never removed, and the log says that its failures were damped.
func TestFlapping(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const hold = 10 * time.Second
	c := startCluster(t, singleNode(clusterOptions{endpoints: 3, bind: true, hold: hold.String()}))
	n, flaps, ails := c.nodes[0], c.endpoints[0], c.endpoints[1]
	ails.failEvery.Store(7)
	verdictsAre := func(want string) { // each of the two names has its own target
		eventually(t, "all verdicts on it are "+want, func() bool {
			type check struct{ Address, Verdict string }
			var list struct{ Items []check }
			return n.get("/api/v1/checks", &list) == nil &&
				!slices.ContainsFunc(list.Items, func(x check) bool { return x.Address == flaps.addr && x.Verdict != want })
		})
	}
	var failed time.Time
	held := false
	for range 2 {
		failed = time.Now()
		flaps.kill()
		verdictsAre("down")
		c.until("it has left", c.without(flaps))
		flaps.start()
		verdictsAre("up")
		held = held || strings.Contains(n.rota("explain", www), "held until")
	}
	c.until("it is back", c.all)
	for _, w := range c.watchers {
		gone := w.absences(flaps.addr)
		if len(gone) == 0 {
			t.Fatalf("%s: it never left and came back", w.server)
		}
		if out := gone[len(gone)-1][1].Sub(failed); out < hold {
			t.Errorf("%s: it was back %v after its second failure, want %v at least", w.server, out, hold)
		}
		if n := len(w.absences(ails.addr)); n > 0 {
			t.Errorf("%s: one that fails now and then left %d times", w.server, n)
		}
	}
	if !held {
		t.Error("explain never said that it is held")
	}
	eventually(t, "the log says what was damped", func() bool { return strings.Contains(c.nodes[0].log.String(), "flapping damped") })
}

// P6: one of three vantages loses 30 % of its packets in both directions, to the endpoints and to the other nodes. It reports endpoints as
// down, which is shown, but no verdict changes. Its own answers may change only while it decides alone: at this loss TCP can stall for many seconds.
func TestLoss(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 4, pace: "interval: 500ms, timeout: 500ms, fast_interval: 250ms, fall: 2, rise: 2, ok: 2"})
	noisy := c.others(c.leader())[0]
	before := c.applied()
	c.hold(c.all...)
	ofNoisy := c.watchers[slices.IndexFunc(c.watchers, func(w *watcher) bool { return w.server == noisy.machine.addr+":53" })]
	ofNoisy.hold()
	c.set(func(f fault) fault { f.loss = 30; return f }, c.around(noisy.machine)...)
	shown := func() bool {
		var list struct {
			Items []struct {
				Vantage string
				Outlier bool
			}
		}
		if err := c.leader().get("/api/v1/vantages", &list); err != nil {
			return false
		}
		for _, v := range list.Items {
			if v.Outlier && v.Vantage != noisy.name {
				t.Errorf("%s is said to be noisy", v.Vantage)
			}
			if v.Vantage == noisy.name && v.Outlier {
				return true
			}
		}
		return false
	}
	eventually(t, noisy.name+" shows as noisy", shown)
	time.Sleep(30 * time.Second) // some hundred probes
	c.quiet(before, "one of three lost 30 %")
	c.heal()
	c.until("all is well in the end", c.all)
	eventually(t, noisy.name+" is heard again", func() bool { return !shown() })
	c.quiet(before, "it can see again")
	c.hold()
	for _, e := range c.endpoints {
		if len(ofNoisy.absences(e.addr)) > 0 && !strings.Contains(noisy.log.String(), `"decided_alone":true`) {
			t.Errorf("%s has left out %s, although it never decided alone", noisy.name, e.addr)
		}
	}
}

// P6: for a single vantage, an endpoint with 30 % loss becomes down although two of three probes succeed, because failures add up. Default
// thresholds.
func TestLossIsSeen(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, singleNode(clusterOptions{endpoints: 3, check: "icmp://{}", pace: "interval: 500ms, timeout: 400ms, fast_interval: 250ms"}))
	e := c.endpoints[2]
	c.set(func(f fault) fault { f.loss = 30; return f }, way{c.nodes[0].machine, e.machine})
	c.until("the loss is seen", c.without(e))
	c.heal()
	c.until("it is back", c.all)
}

// P7: an answer before the timeout is a success, a later one a failure. If the latency alternates, the DNS does not.
func TestLatency(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const hold, short = 15 * time.Second, 10 * time.Second
	c := startCluster(t, singleNode(clusterOptions{
		endpoints: 3, check: "icmp://{}", hold: hold.String(), pace: "interval: 3s, timeout: 3s, fast_interval: 1s, fall: 2, rise: 2, ok: 2",
	}))
	e := c.endpoints[0]
	slow := func(delay, vary time.Duration) {
		c.set(func(f fault) fault { f.delay, f.vary = delay, vary; return f }, way{e.machine, c.nodes[0].machine})
	}
	slow(2*time.Second, 0)
	c.hold(c.all...)
	time.Sleep(4 * several)
	c.hold()
	slow(3*time.Second, 60*time.Millisecond)
	begin := time.Now()
	time.Sleep(4 * several)
	slow(3300*time.Millisecond, 0)
	time.Sleep(2 * hold) // earlier successes may still bring it back once
	c.until("it is too slow", c.without(e))
	c.stays(c.without(e)...)
	c.heal()
	c.until("it is quick again", c.all)
	for _, w := range c.watchers {
		last := time.Time{}
		for _, a := range w.absences(e.addr) {
			if a[0].Before(begin) || a[1].Sub(a[0]) < short || !last.IsZero() && a[0].Sub(last) < short {
				t.Errorf("%s: it was away from %v to %v; the hold-down is %v", w.server, a[0], a[1], hold)
			}
			last = a[0]
		}
	}
}

// P17, V5: 5,000 targets stop answering at once. The number of sockets stays limited, no name loses its answer, and everything recovers when
// they are back.
func TestAllDarkAtOnce(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const services, each = 1250, 4
	w := newTestNetwork(t)
	farm := w.machine("farm")
	// All addresses of 10.80.0.0/16 are on one machine.
	farm.run(t, "route add local 10.80.0.0/16 dev lo\n", "ip", "-batch", "-")
	w.router.run(t, fmt.Sprintf("route add 10.80.0.0/16 via %s\n", farm.addr), "ip", "-batch", "-")
	server := &endpoint{machine: &machine{namespace: farm.namespace, name: "farm", addr: "0.0.0.0"}, t: t}
	server.start()
	t.Cleanup(server.kill)
	address := func(i int) string { return fmt.Sprintf("10.80.%d.%d", i/250, i%250+1) }
	var text strings.Builder
	fmt.Fprintf(&text, `
node: {name: n1, site: here, data_dir: "DATA"}
api: {listen: ""}
dns:
  listen: "DNS"
  zones: {lb.test: {ns: [ns1.lb.test], soa: {minimum: 1s}, records: "ns1 60 IN A 127.0.0.1"}}
defaults: {ttl: 1s, interval: 10s, timeout: 2s, fast_interval: 2s, fall: 2, rise: 2, ok: 2}
safety: {min_hold: 0s}
services:
`)
	var first []string
	for s := range services {
		var list []string
		for i := range each {
			list = append(list, address(s*each+i))
		}
		if s == 0 {
			first = list
		}
		fmt.Fprintf(&text, "  s%d.lb.test: {endpoints: [%s], check: \"tcp://{}:80\"}\n", s, strings.Join(list, ", "))
	}
	const watched = "s0.lb.test"
	p := w.machine("n1")
	dir := t.TempDir()
	n := &node{t: t, name: "n1", config: filepath.Join(dir, "rota.yaml"), data: filepath.Join(dir, "data"), dns: p.addr + ":53", machine: p}
	n.write(text.String())
	n.ends()
	n.start()
	believed := func() bool { return !strings.Contains(n.rota("explain", watched), "PANIC") }
	eventually(t, "all are answered", func() bool {
		got, err := askFrom(w.client, n.dns, watched, dns.TypeA)
		return err == nil && slices.Equal(got, first)
	})
	watchFrom(t, w.client, n.dns, watched, first...) // only endpoints that failed before the others are removed; the name is never empty
	most := 0
	sockets := func() bool {
		fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.cmd.Process.Pid))
		most = max(most, len(fds))
		return err == nil
	}
	for range 3 {
		eventually(t, "all are up", func() bool { return sockets() && up(n, watched) == each })
		farm.run(t, "table ip dark { chain in { type filter hook input priority 0; tcp dport 80 drop; }; }", "nft", "-f", "-")
		eventually(t, "it is seen and not believed", func() bool { return sockets() && !believed() })
		farm.run(t, "delete table ip dark", "nft", "-f", "-")
		eventually(t, "they are believed again", func() bool { return sockets() && believed() })
	}
	// At most DefaultConcurrency probes run at the same time. All other descriptors do not depend on the number of targets.
	if most > 4096+100 {
		t.Errorf("%d descriptors were open at once", most)
	}
}

// up returns how many endpoints of a service are up.
func up(n *node, service string) int {
	var v struct {
		Service struct{ Up int }
	}
	_ = n.get("/api/v1/services/"+service, &v) // the count stays 0
	return v.Service.Up
}

// P19: the process has no file descriptors left, so it cannot probe. It reports this, changes nothing, and recovers when there are descriptors
// again.
func TestNoDescriptors(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, singleNode(clusterOptions{endpoints: 4}))
	n := c.nodes[0]
	before := c.applied()
	pid := n.cmd.Process.Pid
	var had unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &had); err != nil {
		t.Fatal(err)
	}
	c.hold(c.all...)
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: had.Max}, nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it says that it abstains", func() bool { return strings.Contains(n.log.String(), "abstains") })
	time.Sleep(several)
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &had, nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it no longer abstains", func() bool { return strings.Contains(n.log.String(), "no longer abstains") })
	c.quiet(before, "no descriptor was left")
	c.hold()
	c.endpoints[1].kill()
	c.until("what dies from then on leaves", c.without(c.endpoints[1]))
}

// P20: the process is stopped for longer than every timeout while probes run. Their answers are lost, and one failure is enough for a verdict.
// Nothing changes when the process continues.
func TestPaused(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, singleNode(clusterOptions{endpoints: 3, bind: true, pace: "interval: 4s, timeout: 4s, fast_interval: 2s, fall: 1, rise: 1, ok: 1"}))
	n := c.nodes[0]
	var ways []way
	for _, e := range c.endpoints {
		ways = append(ways, both(n.machine, e.machine)...)
	}
	c.set(func(f fault) fault { f.delay = 500 * time.Millisecond; return f }, ways...)
	lost := func(cut bool) { c.set(func(f fault) fault { f.cut = cut; return f }, ways...) }
	for round := range 3 {
		before := c.applied()
		c.byNode[n].excuse(true)
		c.hold(c.all...)
		n.signal(t, syscall.SIGSTOP)
		lost(true)
		time.Sleep(8 * time.Second)
		lost(false)
		n.signal(t, syscall.SIGCONT)
		c.answersAgain(n)
		time.Sleep(several)
		c.quiet(before, "it was stopped")
		c.hold()
		eventually(t, "it says so", func() bool { return strings.Count(n.log.String(), "was stopped") > round })
	}
	c.endpoints[1].kill()
	c.until("what dies from then on leaves", c.without(c.endpoints[1]))
}
