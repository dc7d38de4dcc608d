package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
)

// BenchmarkAppend measures events a second that are stored with fsync: from one caller, and from many whose events
// share an fsync.
func BenchmarkAppend(b *testing.B) {
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			n := mustOpen(b, b.TempDir())
			waitForLeader(b, n)
			mustAppend(b, n, state.Event{Kind: state.EventSpec, Spec: spec(100, 2)})
			work := make(chan state.Event)
			done := make(chan error, callers)
			b.ResetTimer()
			for range callers {
				go func() {
					var first error
					for e := range work {
						if _, err := n.Append(context.Background(), e); err != nil && first == nil {
							first = err
						}
					}
					done <- first
				}()
			}
			for i := range b.N {
				work <- drainEvent(i, n.State())
			}
			close(work)
			for range callers {
				if err := <-done; err != nil {
					b.Fatal(err)
				}
			}
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
			mustClose(b, n)
		})
	}
}

// BenchmarkLarge measures 100,000 services with one endpoint and a verdict each: the event that adds them, and the
// start with the state file and from the log alone.
func BenchmarkLarge(b *testing.B) {
	dir := b.TempDir()
	n := mustOpen(b, dir)
	waitForLeader(b, n)
	s := spec(100_000, 1)
	b.Run("append-spec", func(b *testing.B) {
		for range b.N {
			mustAppend(b, n, state.Event{Kind: state.EventSpec, Spec: s})
		}
	})
	var vs []rota.Verdict
	for _, t := range n.State().Targets() {
		vs = append(vs, rota.Verdict{Target: t.ID, Status: rota.Up, Need: 2, Votes: []rota.Vote{
			{Vantage: "a", Site: "x", Status: rota.Up, Class: rota.ClassOK},
			{Vantage: "b", Site: "y", Status: rota.Up, Class: rota.ClassOK},
			{Vantage: "c", Site: "z", Reason: "silent"},
		}})
	}
	mustAppend(b, n, state.Event{Kind: state.EventVerdicts, Verdicts: vs})
	mustClose(b, n)
	if i, err := os.Stat(filepath.Join(dir, stateFile)); err == nil {
		b.Logf("state file %d MiB", i.Size()>>20)
	}
	if i, err := os.Stat(filepath.Join(dir, logFile)); err == nil {
		b.Logf("log file %d MiB", i.Size()>>20)
	}
	b.Run("open", func(b *testing.B) {
		for range b.N {
			n := mustOpen(b, dir)
			b.StopTimer()
			mustClose(b, n)
			b.StartTimer()
		}
	})
	b.Run("digest", func(b *testing.B) {
		n := mustOpen(b, dir)
		waitForLeader(b, n)
		b.ResetTimer()
		for range b.N {
			n.digested = digest{}
			if _, _, err := n.Digest(b.Context(), 0); err != nil {
				b.Fatal(err)
			}
		}
		b.StopTimer()
		mustClose(b, n)
	})
	b.Run("save", func(b *testing.B) {
		n := mustOpen(b, dir)
		waitForLeader(b, n)
		v, _ := n.fsm.view.load()
		b.ResetTimer()
		for range b.N {
			if err := saveState(b.TempDir(), n.fsm.storedState(v), false); err != nil {
				b.Fatal(err)
			}
		}
		b.StopTimer()
		mustClose(b, n)
	})
}

// BenchmarkReports measures one round of reports from five vantages: their size, and the time to pack them, to receive
// them and to judge the changes. No target, one in a hundred, or all have changed since the last round.
func BenchmarkReports(b *testing.B) {
	vantages := []rota.Vantage{{Name: "a", Site: "a"}, {Name: "b", Site: "b"}, {Name: "c", Site: "c"}, {Name: "d", Site: "d"}, {Name: "e", Site: "e"}}
	for _, count := range []int{1_000, 100_000} {
		n := mustOpen(b, b.TempDir())
		waitForLeader(b, n)
		s := spec(count/10, 10)
		s.Vantages = vantages
		mustAppend(b, n, state.Event{Kind: state.EventSpec, Spec: s})
		st := n.State()
		table := reportwire.TableOfSet(st.TargetSet(), nil)
		// round returns the opinions of a vantage for which one target in every is down; 0: none.
		round := func(every int) []*rota.Opinion {
			var out []*rota.Opinion
			for i, id := range table.Targets() {
				o := &rota.Opinion{Target: id, Status: rota.Up, Class: rota.ClassOK}
				if every > 0 && i%every == 0 {
					o = &rota.Opinion{Target: id, Status: rota.Down, Class: rota.ClassTimeout, Reason: "no answer within 3s", Since: time.Now()}
				}
				out = append(out, o)
			}
			return out
		}
		up := round(0)
		times := make([]rota.ProbeTime, count)
		for i := range times {
			times[i] = rota.ProbeTime(10 + i%20) // neighbours differ, as real ones do
		}
		for _, c := range []struct {
			name string
			next []*rota.Opinion
			want int // targets that moved
		}{{"unchanged", up, 0}, {"one-in-100", round(100), count / 100}, {"all", round(1), count}} {
			rounds := [][]*rota.Opinion{up, c.next}
			in := NewInbox(n, nil)
			seq := uint64(0)
			pack := func(v string) []byte {
				return table.Pack(&rota.Report{Vantage: v, Incarnation: 1, Seq: seq, Sent: time.Now(), Opinions: rounds[seq%2], Times: times})
			}
			packs := make([][]byte, len(vantages))
			next := func() {
				seq++
				for i, v := range vantages {
					packs[i] = pack(v.Name)
				}
			}
			take := func() {
				for i, v := range vantages {
					if x := in.senders[v.Name]; x != nil {
						x.tokens = inboxBurst // a round is ten seconds
					}
					if err := in.Receive(v.Name, "here", 0, packs[i]); err != nil {
						b.Fatal(err)
					}
				}
			}
			name := fmt.Sprintf("%d/%s/", count, c.name)
			b.Run(name+"pack", func(b *testing.B) {
				b.ReportAllocs()
				size := 0
				seq = 1
				for b.Loop() {
					size = len(pack("a"))
				}
				b.ReportMetric(float64(size), "B/report")
			})
			b.Run(name+"take5", func(b *testing.B) {
				in = NewInbox(n, nil)
				next()
				take()
				b.ReportAllocs()
				for b.Loop() {
					b.StopTimer()
					next()
					b.StartTimer()
					take()
				}
			})
			b.Run(name+"judge", func(b *testing.B) {
				in = NewInbox(n, nil)
				var leader leader.Leader
				next()
				take()
				leader.Next(st, n.Reports(), time.Now(), time.Now())
				b.ReportAllocs()
				for b.Loop() {
					b.StopTimer()
					next()
					take()
					reports := n.Reports()
					b.StartTimer()
					leader.Next(st, reports, time.Now(), time.Now())
				}
			})
		}
		mustClose(b, n)
	}
}

// BenchmarkRead reads 10,000 services, each with its own HTTP check, a label and two sites: as an event, and as a state with verdicts. It reports the processor
// time, and the memory that the result keeps.
func BenchmarkRead(b *testing.B) {
	s := spec(10_000, 2)
	for i := range s.Services {
		v := &s.Services[i]
		v.Labels = map[string]string{"customer": fmt.Sprint("c", i)}
		check := &rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Path: "/health", Host: v.Name.Short(), Timing: rota.DefaultTiming()}
		for j, site := range []string{"ams", "fra"} {
			v.Endpoints[j].Site, v.Endpoints[j].Checks = site, []rota.Use{{Check: check}}
		}
	}
	n := mustOpen(b, b.TempDir())
	waitForLeader(b, n)
	event := state.Event{Kind: state.EventSpec, Spec: s}
	mustAppend(b, n, event)
	var verdicts []rota.Verdict
	for _, t := range n.State().Targets() {
		verdicts = append(verdicts, rota.Verdict{Target: t.ID, Status: rota.Up, Need: 1, Votes: []rota.Vote{{Vantage: "a", Site: "x", Status: rota.Up, Class: rota.ClassOK}}})
	}
	mustAppend(b, n, state.Event{Kind: state.EventVerdicts, Verdicts: verdicts})
	mustClose(b, n)
	var state bytes.Buffer
	frame, _, err := encodeEvent(event)
	if err := errors.Join(err, n.WriteState(&state, DetailAll)); err != nil {
		b.Fatal(err)
	}
	measure := func(b *testing.B, read func() (any, error)) {
		var kept any
		var before, after syscall.Rusage
		b.ReportAllocs()
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
		for b.Loop() {
			if kept, err = read(); err != nil {
				b.Fatal(err)
			}
		}
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
		b.ReportMetric(float64(after.Utime.Nano()-before.Utime.Nano())/1e6/float64(b.N), "cpu-ms/op")
		with := liveHeap()
		runtime.KeepAlive(kept)
		b.ReportMetric((with-liveHeap())/1e6, "kept-MB")
	}
	b.Run("state", func(b *testing.B) {
		measure(b, func() (any, error) {
			st, _, err := ReadState(bytes.NewReader(state.Bytes()), Options{}.Services)
			return st, err
		})
	})
	b.Run("event", func(b *testing.B) {
		measure(b, func() (any, error) {
			e, _, err := decodeEvent(frame)
			return e, err
		})
	})
}

// liveHeap returns the bytes that are in use.
func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // pools are empty only after the second one
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
