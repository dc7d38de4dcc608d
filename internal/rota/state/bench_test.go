package state_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// One verdict changes the answer of one service. Goal: at most 50 µs with 100,000 endpoints.
func BenchmarkApplyVerdict(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s, ids := statetest.Grown(b, n)
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				status := rota.Down
				if i/len(ids)%2 == 1 {
					status = rota.Up
				}
				at := statetest.Epoch.Add(time.Duration(i)*time.Second + time.Hour)
				next, err := s.Apply(state.Event{
					Index: s.Index() + 1, At: at, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statetest.Verdict(ids[i*7919%len(ids)], status, at)},
				})
				if err != nil {
					b.Fatal(err)
				}
				s = next
				i++
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
		})
	}
}

// Reads a state from its stored form, which delays a start.
func BenchmarkRestore(b *testing.B) {
	s, _ := statetest.Grown(b, 100_000)
	snap := s.Snapshot()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := state.Restore(snap); err != nil {
			b.Fatal(err)
		}
	}
}

// The memory of a State, with configuration and verdicts.
func BenchmarkStateBytes(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var before, after runtime.MemStats
			for b.Loop() {
				runtime.GC()
				runtime.ReadMemStats(&before)
				s, _ := statetest.Grown(b, n)
				runtime.GC()
				runtime.ReadMemStats(&after)
				runtime.KeepAlive(s)
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "B/endpoint")
		})
	}
}
