package reportwire

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

//rota:norace the package has no goroutines

// Encodes a report. Goal: at most 64 KiB for 100,000 targets that are up.
func BenchmarkPack(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		for _, unusual := range []int{0, 100} { // one of this many targets is down, each with another reason
			b.Run(fmt.Sprintf("%d/unusual=%v", n, unusual > 0), func(b *testing.B) {
				table := testTable(n)
				r := statetest.UpReport(table.Targets())
				for i := 0; unusual > 0 && i < n; i += unusual {
					r.Opinions[i] = &rota.Opinion{Target: table.ids[i], Status: rota.Down, Class: rota.ClassTimeout, Reason: fmt.Sprint("no answer in ", i), Since: statetest.Epoch}
				}
				var packed []byte
				b.ReportAllocs()
				for b.Loop() {
					packed = table.Pack(r)
				}
				b.ReportMetric(float64(len(packed)), "B/report")
			})
		}
	}
}

// The leader's work for the reports of five vantages: all new; one changed opinion; no change, with the goal of 100 µs for each report with
// 100,000 targets. Includes the search for changes.
func BenchmarkUnpack5(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		table := testTable(n)
		r := statetest.UpReport(table.Targets())
		whole := table.Pack(r)
		moved := *r
		moved.Opinions = append([]*rota.Opinion(nil), r.Opinions...)
		moved.Opinions[n/2] = &rota.Opinion{Target: table.ids[n/2], Status: rota.Down, Class: rota.ClassTimeout, Reason: "no answer", Since: statetest.Epoch}
		other := table.Pack(&moved)
		for _, c := range []struct {
			name  string
			packs [2][]byte
			fresh bool
			want  int
		}{{"anew", [2][]byte{whole, whole}, true, n}, {"one-moved", [2][]byte{other, whole}, false, 1}, {"unchanged", [2][]byte{whole, whole}, false, 0}} {
			b.Run(fmt.Sprintf("%d/%s", n, c.name), func(b *testing.B) {
				var us [5]Unpacker
				for i := range us {
					if _, err := us[i].Unpack(table, whole, statetest.Epoch); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportAllocs()
				k := 0
				for b.Loop() {
					for i := range us {
						if c.fresh {
							us[i] = Unpacker{}
						}
						last := us[i].Last()
						r, err := us[i].Unpack(table, c.packs[k%2], statetest.Epoch)
						if err != nil || len(rota.ChangedOpinions(last, r)) != c.want {
							b.Fatal(err, len(rota.ChangedOpinions(last, r)))
						}
					}
					k++
				}
			})
		}
	}
}

// The memory of the opinions of five vantages, if all targets are up and if one in a hundred is down.
func BenchmarkOpinionBytes5(b *testing.B) {
	const n = 100_000
	table := testTable(n)
	r := statetest.UpReport(table.Targets())
	up := table.Pack(r)
	for i := 0; i < n; i += 100 {
		r.Opinions[i] = &rota.Opinion{Target: table.ids[i], Status: rota.Down, Class: rota.ClassTimeout, Reason: "no answer", Since: statetest.Epoch}
	}
	some := table.Pack(r)
	for _, c := range []struct {
		name string
		b    []byte
	}{{"up", up}, {"some-down", some}} {
		b.Run(c.name, func(b *testing.B) {
			var before, after runtime.MemStats
			for b.Loop() {
				var us [5]Unpacker
				runtime.GC()
				runtime.ReadMemStats(&before)
				for i := range us {
					if _, err := us[i].Unpack(table, c.b, statetest.Epoch); err != nil {
						b.Fatal(err)
					}
				}
				runtime.GC()
				runtime.ReadMemStats(&after)
				runtime.KeepAlive(us)
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1024, "KiB")
		})
	}
}
