package publish

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rfc2136"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// many is a zone of many services on two shared addresses: one verdict changes all of them.
func many(b *testing.B, n int) *publishtest.Source {
	var services []rota.Service
	for i := range n {
		services = append(services, publishtest.Service(fmt.Sprintf("s%05d.example.test", i), "192.0.2.1", "192.0.2.2"))
	}
	return publishtest.NewSource(b, services...).Up("192.0.2.1", "192.0.2.2")
}

// benchmarkChange measures from a verdict that changes n RRsets to their being written and read back.
func benchmarkChange(b *testing.B, n int, backend provider.Backend) {
	benchmarkChangeOf(b, many(b, n), n, backend)
}

func benchmarkChangeOf(b *testing.B, w *publishtest.Source, n int, backend provider.Backend) {
	o := fastOptions(w, backend)
	o.Record = nil
	p := run(b, o, 1)
	wait := func() {
		for end := time.Now().Add(time.Minute); !settled(p.Publisher, w.State().At()); time.Sleep(200 * time.Microsecond) {
			if time.Now().After(end) {
				b.Fatalf("never settled: %v", p.Status().Zones[0].Reasons)
			}
		}
	}
	wait()
	b.ReportAllocs()
	peak := memory(b)
	up := true
	for b.Loop() {
		if up = !up; up {
			w.Up("192.0.2.1")
		} else {
			w.Down("192.0.2.1")
		}
		wait()
	}
	b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "RRsets/s")
	b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "s/change")
	b.ReportMetric(float64(peak())/(1<<20), "MiB-above-rest")
}

// memory measures from now on how much more memory the process holds than it does now.
func memory(b *testing.B) (peak func() uint64) {
	runtime.GC()
	rest := resident()
	var most atomic.Uint64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for b.Context().Err() == nil {
			most.Store(max(most.Load(), resident()))
			time.Sleep(2 * time.Millisecond)
		}
	}()
	b.Cleanup(func() { <-done })
	return func() uint64 { return max(most.Load(), rest) - rest }
}

// resident is the memory that the runtime has from the operating system.
func resident() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64() - s[1].Value.Uint64() - s[2].Value.Uint64()
}

func BenchmarkChange1000Memory(b *testing.B) { benchmarkChange(b, 1000, newFake(b)) }

// startServer starts a name server with the zone example.test, and returns its address.
func startServer(b *testing.B, kind peers.Kind) string {
	return peers.Start(b, kind, peers.Config{Zones: []peers.Zone{{Name: "example.test."}}}).Addr()
}

// updating returns a backend that sends dynamic updates to a server.
func updating(b *testing.B, server string) provider.Backend {
	k := peers.DefaultKey()
	backend, err := rfc2136.New(rfc2136.Options{
		Servers: []string{server}, Key: &provider.TSIGKey{Name: k.Name, Algorithm: k.Algorithm, Secret: k.Secret}, Timeout: 10 * time.Second,
	})
	if err != nil {
		b.Fatal(err)
	}
	return backend
}

func benchmarkServers(b *testing.B, n int) {
	for _, kind := range peers.Kinds() {
		b.Run(string(kind), func(b *testing.B) {
			benchmarkChange(b, n, updating(b, startServer(b, kind)))
		})
	}
}

// BenchmarkZones1000 has 1,000 zones of three names at one BIND, and a host with a name in each zone. The datagrams that
// were lost are counted for the whole machine.
func BenchmarkZones1000(b *testing.B) {
	const zoneCount = 1000
	var zones []peers.Zone
	var services []rota.Service
	for i := range zoneCount {
		zone := fmt.Sprintf("z%d.test.", i)
		zones = append(zones, peers.Zone{Name: zone})
		for label, first := range map[string]string{"www": "192.0.2.1", "api": "192.0.2.3", "mail": "192.0.2.3"} {
			v := publishtest.Service(label+"."+zone, first, "192.0.2.2")
			v.Zone = rota.Name(zone)
			services = append(services, v)
		}
	}
	server := peers.Start(b, peers.BIND, peers.Config{Zones: zones})
	w := publishtest.NewSource(b, services...).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
	lostBefore := lostDatagrams(b)
	benchmarkChangeOf(b, w, zoneCount, updating(b, server.Addr()))
	b.ReportMetric(lostDatagrams(b)-lostBefore, "datagrams-lost")
}

// lostDatagrams returns how many datagrams Linux has dropped because the buffer of a socket was full.
func lostDatagrams(b *testing.B) float64 {
	counters, err := os.ReadFile("/proc/net/snmp")
	rows := regexp.MustCompile(`(?m)^Udp: .*`).FindAllString(string(counters), -1)
	if err != nil || len(rows) != 2 {
		b.Skip("only Linux counts lost datagrams")
	}
	column := slices.Index(strings.Fields(rows[0]), "RcvbufErrors")
	lost, err := strconv.ParseFloat(strings.Fields(rows[1])[column], 64)
	if err != nil {
		b.Fatal(err)
	}
	return lost
}

// BenchmarkOnWire is from a verdict to the UPDATE that it causes, at the server's door.
func BenchmarkOnWire(b *testing.B) {
	for _, kind := range peers.Kinds() {
		b.Run(string(kind), func(b *testing.B) {
			proxy := peers.NewProxy(b, startServer(b, kind))
			w := publishtest.NewSource(b, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
			p := run(b, fastOptions(w, updating(b, proxy.Addr())), 1)
			arrived := make(chan time.Time, 1)
			proxy.Set(func(p peers.Packet) [][]byte {
				if p.Query && p.Update() {
					select {
					case arrived <- time.Now():
					default:
					}
				}
				return [][]byte{p.Wire}
			})
			var total time.Duration
			up := true
			for b.Loop() {
				testhelp.Until(b, "settled", func() bool { return settled(p.Publisher, w.State().At()) })
				time.Sleep(2 * time.Millisecond) // quick's gap between writes
				select {
				case <-arrived:
				default:
				}
				start := time.Now()
				if up = !up; up {
					w.Up("192.0.2.1")
				} else {
					w.Down("192.0.2.1")
				}
				total += (<-arrived).Sub(start)
			}
			b.ReportMetric(float64(total.Microseconds())/float64(b.N)/1000, "ms/verdict")
		})
	}
}

func BenchmarkChange1000(b *testing.B) { benchmarkServers(b, 1000) }

// BenchmarkChange10000 is a site that dies: PERFORMANCE.md wants it in BIND and Knot, read back, within two seconds.
func BenchmarkChange10000(b *testing.B) { benchmarkServers(b, 10_000) }

// BenchmarkPlan1000 is a look at 1,000 RRsets that are as they should be, without the reading.
func BenchmarkPlan1000(b *testing.B) {
	w := many(b, 1000)
	st := w.State()
	d := desire{state: st}
	var have provider.Reading
	for x := range st.Wants(publishtest.Publisher) {
		d.wants = append(d.wants, x)
		have.Sets = append(have.Sets, x.Set)
	}
	b.ReportAllocs()
	for b.Loop() {
		if p := d.plan("example.test.", have); len(p.Changes) > 0 {
			b.Fatal(p.Changes[0])
		}
	}
}
