package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// measured has the results of a measurement.
type measured []time.Duration

func (m measured) report(b *testing.B) {
	slices.Sort(m)
	b.ReportMetric(m[len(m)/2].Seconds(), "s/median")
	b.ReportMetric(m[len(m)-1].Seconds(), "s/max")
	b.ReportMetric(0, "ns/op")
}

// probed begins a cluster whose nodes probe one target, which the caller can switch off and on.
func probed(b *testing.B, size int) (c *nodetest.Cluster, set func(up bool), is func(m *nodetest.Node, s rota.Status) bool) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	at := l.Addr().String()
	b.Cleanup(func() { _ = l.Close() })
	set = func(up bool) {
		if !up {
			_ = l.Close()
			return
		}
		if l, err = net.Listen("tcp", at); err != nil {
			b.Fatal(err)
		}
	}
	c = nodetest.StartInRealTime(b, size, func(int) string {
		return fmt.Sprintf("defaults: {interval: 1s, timeout: 500ms, fall: 2, rise: 2}\nservices: {www.example.test: {endpoints: [127.0.0.1, 192.0.2.9], check: \"tcp://{}:%d\"}}\n",
			l.Addr().(*net.TCPAddr).Port)
	})
	is = func(m *nodetest.Node, s rota.Status) bool {
		for _, t := range m.State().Targets() {
			if t.Address.IsLoopback() {
				return m.State().Verdict(t.ID).Status == s
			}
		}
		return false
	}
	c.Await("the target is up", func() bool { return is(c.Nodes[0], rota.Up) })
	return c, set, is
}

// extent returns the cluster sizes, how often to measure each, and how long to leave one idle. With -short the
// benchmarks only check that they work.
func extent(sizes ...int) ([]int, int, time.Duration) {
	if testing.Short() {
		return []int{3}, 1, time.Second
	}
	return sizes, 5, 15 * time.Second
}

// BenchmarkEndpointDeath measures how long it takes until the leader's state shows that an endpoint is down, with an
// interval of a second and two failures. It also counts the events while nothing changes.
func BenchmarkEndpointDeath(b *testing.B) {
	sizes, times, rest := extent(1, 3, 5)
	for _, size := range sizes {
		b.Run(fmt.Sprintf("nodes=%d", size), func(b *testing.B) {
			c, set, is := probed(b, size)
			var took measured
			for range times {
				time.Sleep(2 * time.Second) // until the fast interval after the last change is over
				leader := c.AwaitLeader()
				begun := time.Now()
				set(false)
				c.Await("it is down", func() bool { return is(leader, rota.Down) })
				took = append(took, time.Since(begun))
				set(true)
				c.Await("it is up", func() bool { return is(leader, rota.Up) })
			}
			before := inside(c.AwaitLeader()).mode.Status()
			time.Sleep(rest)
			after := inside(c.AwaitLeader()).mode.Status()
			b.ReportMetric(float64(after.Applied-before.Applied), fmt.Sprintf("events/%v-at-rest", rest))
			b.ReportMetric(float64(after.Last-before.Last), fmt.Sprintf("entries/%v-at-rest", rest))
			took.report(b)
		})
	}
}

// startLoose starts the node with a port that cut closes at once, so that the others lose it without a message.
func startLoose(m *nodetest.Node) (cut func()) {
	port, cut := context.WithCancel(context.Background())
	m.StartWith(func(ctx context.Context, program nodetest.Program) error {
		n := program.(*Node)
		own := n.own.Load()
		var before, after sync.WaitGroup
		after.Go(func() { _ = own.net.Run(port) })
		for _, run := range []func(context.Context) error{
			n.answerer.run, n.api.Run, n.file.Run, n.prober.Run, n.probing.followState, own.reporting.followState,
			n.probing.runSelfCheck, own.reporting.sendReports, own.lead,
		} {
			before.Go(func() { _ = run(ctx) })
		}
		before.Wait()
		_ = own.raft.Close()
		cut()
		after.Wait()
		return nil
	})
	return cut
}

// BenchmarkLeaderLoss measures how long it takes after the loss of a leader until a new event is ordered.
func BenchmarkLeaderLoss(b *testing.B) {
	sizes, times, _ := extent(3, 5)
	for _, size := range sizes {
		b.Run(fmt.Sprintf("nodes=%d", size), func(b *testing.B) {
			c, _, _ := probed(b, size)
			var took measured
			cut := map[*nodetest.Node]func(){}
			for _, m := range c.Nodes {
				m.End()
				cut[m] = startLoose(m)
			}
			for i := range times {
				leader, other := c.AwaitLeader(), c.AwaitFollower()
				e := drainOf(9)
				if i%2 == 1 {
					e = state.Event{Kind: state.EventLift, At: time.Now(), Lift: []rota.EndpointID{e.Overrides[0].Endpoint}}
				}
				begun := time.Now()
				cut[leader]()
				for {
					if _, err := inside(other).own.Load().raft.Append(b.Context(), e); err == nil {
						break
					}
				}
				took = append(took, time.Since(begun))
				leader.End()
				cut[leader] = startLoose(leader)
				c.AwaitLeader()
			}
			took.report(b)
		})
	}
}

// BenchmarkBigZone reads a zone file of 100,000 records and prepares the name server to answer from it.
func BenchmarkBigZone(b *testing.B) {
	var text strings.Builder
	text.WriteString("$TTL 300\n@ SOA ns1 hostmaster 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.1\n")
	for i := range 50_000 {
		fmt.Fprintf(&text, "h%d A 10.0.%d.%d\nh%d MX 10 h%d\n", i, i/256%256, i%256, i, i/2)
	}
	dir := b.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "zone"), []byte(text.String()), 0o600); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		cfg, err := config.Parse(filepath.Join(dir, "rota.yaml"), []byte("dns: {zones: {example.org: {records: {file: zone}}}}\nservices: {}\n"), config.Options{})
		if err != nil {
			b.Fatal(err)
		}
		if _, err := nameserver.New(nameserver.Options{Zones: nameserverZones(cfg.DNS), State: func() *state.State { return nil }, Log: slog.New(slog.DiscardHandler)}); err != nil {
			b.Fatal(err)
		}
	}
}
