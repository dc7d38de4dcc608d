package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A vantage without an uplink abstains: its reports say so, and its opinions do not count until the uplink is back.
func TestAbstention(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		up := c.Listen("127.0.0.1:0")
		target := c.Listen("127.0.0.1:0")
		c.Begin(1, func(int) string {
			return fmt.Sprintf("vantage: {quorum: any, uplink: {checks: [\"tcp://%s\"]}}\ndefaults: {interval: 1s, timeout: 500ms, fall: 1, rise: 1}\n"+
				"services: {www.example.test: {endpoints: [127.0.0.1], check: \"tcp://{}:%d\"}}\n", up.Addr(), target.Addr().(*net.TCPAddr).Port)
		})
		m := c.Nodes[0]
		id := m.State().Targets()[0].ID
		is := func(s rota.Status) func() bool { return func() bool { return m.State().Verdict(id).Status == s } }
		heard := func() string {
			for _, r := range inside(m).own.Load().raft.Reports() {
				return r.Abstain
			}
			return "silent"
		}
		c.Await("the target is up", is(rota.Up))
		_ = up.Close()
		c.Await("it abstains", func() bool {
			return strings.HasPrefix(heard(), "cut off: 1 of its 1 uplink checks fail, and 1 must succeed: tcp://127.")
		})
		_ = target.Close()
		c.Await("it sees the target down", func() bool { o := inside(m).probing.ownReport().Opinion(id); return o != nil && o.Status == rota.Down })
		c.Await("it has said so", func() bool {
			for _, r := range inside(m).own.Load().raft.Reports() {
				return r.Abstain != "" && r.Opinion(id).Status == rota.Down
			}
			return false
		})
		index := m.State().Index()
		if !is(rota.Up)() {
			t.Error("an opinion of who abstains counts")
		}
		c.Listen(up.Addr().String())
		c.Await("it no longer abstains, and counts", func() bool { return heard() == "" && is(rota.Down)() })
		if m.State().Index() == index {
			t.Error("no event says so")
		}
	})
}

// Targets that failed while the vantage had no uplink are up again only after new probes. Until then it abstains.
func TestCutOffAndBack(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		up, target := c.Listen("127.0.0.1:0"), c.Listen("127.0.0.1:0")
		c.Begin(1, func(int) string {
			return fmt.Sprintf("vantage: {quorum: any, uplink: {checks: [\"tcp://%s\"]}}\ndefaults: {interval: 6s, timeout: 500ms, fall: 1, rise: 1}\n"+
				"services: {www.example.test: {endpoints: [127.0.0.1], check: \"tcp://{}:%d\"}}\n", up.Addr(), target.Addr().(*net.TCPAddr).Port)
		})
		m := c.Nodes[0]
		id := m.State().Targets()[0].ID
		sees := func(s rota.Status) bool {
			o := inside(m).probing.ownReport().Opinion(id)
			return o != nil && o.Status == s
		}
		c.Await("the target is up", func() bool { return m.State().Verdict(id).Status == rota.Up })
		_ = up.Close()
		c.Await("it abstains", func() bool { return inside(m).probing.ownReport().Abstain != "" })
		_ = target.Close()
		c.Await("it sees the target down", func() bool { return sees(rota.Down) })
		c.Listen(up.Addr().String())
		c.Listen(target.Addr().String())
		c.Await("it sees the target up and has a vote", func() bool {
			if v := m.State().Verdict(id); v.Status != rota.Up {
				t.Fatalf("the target is %v by votes that are left over: %+v", v.Status, v.Votes)
			}
			return sees(rota.Up) && inside(m).probing.ownReport().Abstain == ""
		})
	})
}

// lineAgent answers every connection with one line, as an agent for HAProxy does.
type lineAgent struct {
	line  atomic.Value
	asked atomic.Int64
}

func (a *lineAgent) listen(t *testing.T, at string) {
	t.Helper()
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, a.line.Load().(string)+"\n")
			c.Close()
			a.asked.Add(1)
		}
	})
	t.Cleanup(func() { l.Close(); wg.Wait() })
}

// TestHAProxyAgentDrains compares rota with a real HAProxy. Two endpoints announce to both, through the same agent,
// that they drain and come back. The checks need so many failures that no endpoint can go down in this test for another
// reason.
func TestHAProxyAgentDrains(t *testing.T) {
	addrs := []string{"127.0.0.2", "127.0.0.3"}
	web, port := peers.FreePort(t, addrs...), 0
	for port == 0 || port == web {
		port = peers.FreePort(t, addrs...)
	}
	agents := make([]lineAgent, len(addrs))
	var conf strings.Builder
	for i, addr := range addrs {
		agents[i].line.Store("up ready 100%")
		agents[i].listen(t, net.JoinHostPort(addr, strconv.Itoa(port)))
		fmt.Fprintf(&conf, "listen l%d\n\tmode http\n\tbind %s:%d\n\thttp-request return status 200\n\tserver s %s:%d agent-check agent-inter 100ms agent-port %d\n", i, addr, web, addr, web, port)
	}
	h := peers.StartHAProxy(t, conf.String())
	cfg := parsed(t, `
node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
checks:
  web: {type: http, port: %d, interval: 1s, fast_interval: 1s, timeout: 1s, fall: 100, rise: 1}
  agent: {type: agent-check, port: %d, interval: 1s, fast_interval: 1s, timeout: 1s, fall: 100, rise: 1}
services:
  www.example.test: {ttl: 5s, endpoints: [127.0.0.2, 127.0.0.3], checks: [web, agent], safety: {min_hold: 0s}}
`, t.TempDir(), web, port)
	n, err := New(cfg, quiet)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	answer := func() string {
		in, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA), n.dns.Addrs()[0].String())
		if err != nil {
			return err.Error()
		}
		var as []string
		for _, rr := range in.Answer {
			as = append(as, rr.(*dns.A).A.String())
		}
		slices.Sort(as)
		return strings.Join(as, " ")
	}
	held := func() string { // the operational and administrative state of each endpoint in HAProxy
		var states []string
		for line := range strings.SplitSeq(h.Ask("show servers state"), "\n") {
			if f := strings.Fields(line); len(f) > 7 && f[3] == "s" {
				states = append(states, f[5]+"/"+f[6])
			}
		}
		return strings.Join(states, " ")
	}
	last := ""
	for i, step := range []struct {
		agent        int
		says         string
		answer, held string
	}{
		{0, "up ready 100%", "127.0.0.2 127.0.0.3", "2/0 2/0"},
		{0, "drain", "127.0.0.3", "2/8 2/0"},
		{1, "drain", "127.0.0.3", "2/8 2/8"}, // all endpoints drain: the last answer stays
		{0, "ready", "127.0.0.2", "2/0 2/8"},
		{1, "ready", "127.0.0.2 127.0.0.3", "2/0 2/0"},
		{1, "down # disk is full", "127.0.0.2", "2/0 0/0"},
		{1, "75%", "127.0.0.2", "2/0 0/0"}, // a weight does not end the drain
		{1, "up", "127.0.0.2 127.0.0.3", "2/0 2/0"},
		{0, "maint", "127.0.0.3", "0/1 2/0"},
		{0, "ready up", "127.0.0.2 127.0.0.3", "2/0 2/0"},
	} {
		a := &agents[step.agent]
		a.line.Store(step.says)
		if i > 0 && step.answer == last { // no change is expected: wait for as long as one would take
			from := a.asked.Load()
			testhelp.Until(t, "HAProxy and rota ask", func() bool { return a.asked.Load() >= from+25 })
		}
		last = step.answer
		got := ""
		for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			if got = answer() + ", " + held(); got == step.answer+", "+step.held {
				break
			}
			if time.Now().After(end) {
				t.Fatalf("step %d, %s says %q: %s; want %s, %s", i, addrs[step.agent], step.says, got, step.answer, step.held)
			}
		}
	}
}
