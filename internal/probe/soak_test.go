package probe

import (
	"context"
	"encoding/binary"
	"flag"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var soakInterval = flag.Duration("soak", 40*time.Minute, "interval of the checks in TestSoak; what real checks have, 10s, takes half an hour")

// behavior describes how targets behave for a while.
type behavior struct {
	name string
	// find returns the result of a probe. Both numbers are random and below 100: chance stays the same for a target
	// during the period, once is new for each probe.
	find func(chance, once int) (finding, time.Duration)
}

func behaviors(timeout time.Duration) []behavior {
	fine := func(once int) (finding, time.Duration) { return up("fine"), time.Duration(once) * time.Millisecond }
	refused := func() (finding, time.Duration) { return down(rota.ClassRefused, "connect: refused"), time.Millisecond }
	dark := func() (finding, time.Duration) { return down(rota.ClassTimeout, "connect: not done"), timeout }
	own := func() (finding, time.Duration) {
		return unknown(rota.ClassResource, "connect: no descriptor left here"), time.Millisecond
	}
	flap := func(once int) (finding, time.Duration) {
		if once < 50 {
			return down(rota.ClassStatus, "status 503"), time.Millisecond
		}
		return fine(once)
	}
	return []behavior{
		{"all up", func(_, once int) (finding, time.Duration) { return fine(once) }},
		{"some of everything", func(chance, once int) (finding, time.Duration) {
			switch {
			case chance < 5:
				return refused()
			case chance < 10:
				return dark()
			case chance < 12:
				return flap(once)
			case chance < 17:
				return own()
			}
			return fine(once)
		}},
		{"all refuse", func(int, int) (finding, time.Duration) { return refused() }},
		{"all are dark", func(int, int) (finding, time.Duration) { return dark() }},
		{"nothing works here", func(int, int) (finding, time.Duration) { return own() }},
		{"many flap", func(chance, once int) (finding, time.Duration) {
			if chance < 10 {
				return flap(once)
			}
			return fine(once)
		}},
		{"loss everywhere", func(_, once int) (finding, time.Duration) {
			if once < 3 {
				return dark()
			}
			return fine(once)
		}},
	}
}

// pausingLog is a log handler that can block the next caller, as if the process was stopped.
type pausingLog struct {
	slog.Handler
	armed atomic.Bool
	slept atomic.Int64
}

func (s *pausingLog) Enabled(context.Context, slog.Level) bool { return true }

func (s *pausingLog) Handle(context.Context, slog.Record) error {
	if s.armed.CompareAndSwap(true, false) {
		time.Sleep(time.Minute)
		s.slept.Add(1)
	}
	return nil
}

// footprint has the sizes that must not grow.
type footprint struct {
	goroutines int
	heap       uint64
	traces     int
}

// stopwatch measures real time within synctest.
type stopwatch struct{ gone atomic.Int64 }

// run measures until ctx ends.
func (w *stopwatch) run(ctx context.Context) {
	begun := time.Now()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.gone.Store(int64(time.Since(begun)))
		}
	}
}

func (w *stopwatch) elapsed() time.Duration { return time.Duration(w.gone.Load()) }

// TestSoak probes 10,000 targets for 24 virtual hours. They fail in every way, the process pauses, and every 90 minutes
// a quarter of them is replaced. In the last two of each eight hours everything is up: then the rate must be as even,
// and the memory as small, as the first time.
func TestSoak(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	const (
		count   = 10_000
		replace = count / 4
		rounds  = 3
		rough   = 4 // periods with faults in a round
		period  = 90 * time.Minute
		calm    = time.Hour
	)
	check := rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}
	check.Interval = *soakInterval
	check.FastInterval = max(check.Interval/10, time.Second)
	check.Timeout = 3 * time.Second
	grid := check.Interval / 300
	all := behaviors(check.Timeout)
	const seed = 1
	random := rand.New(rand.NewPCG(seed, 0))

	enough := time.Duration(math.MaxInt64) // of real time: an own message is better than the one of -timeout
	if end, ok := t.Deadline(); ok {
		enough = time.Until(end) - time.Minute
	}
	var watch stopwatch
	var watching sync.WaitGroup
	watched, unwatch := context.WithCancel(t.Context())
	watching.Go(func() { watch.run(watched) })
	defer watching.Wait()
	defer unwatch()

	synctest.Test(t, func(t *testing.T) {
		p := New(Options{Log: slog.New(slog.DiscardHandler)})
		held := &pausingLog{Handler: slog.DiscardHandler}
		p.log = slog.New(held)
		var now atomic.Pointer[behavior]
		var salt atomic.Uint64 // selects the targets that fail
		var flying, most, probes atomic.Int64
		perProbe := testhelp.Rand(t)
		p.probe = func(ctx context.Context, j job, _ *pinger) *Trace {
			tr := &Trace{Target: j.id, Kind: j.plan.check.Kind, Started: time.Now()}
			probes.Add(1)
			if n := flying.Add(1); n > most.Load() {
				most.Store(n)
			}
			defer flying.Add(-1)
			address := uint64(binary.BigEndian.Uint32(j.addr.AsSlice()))
			perTarget := rand.NewPCG(testhelp.Seed(), salt.Load()<<32|address)
			f, took := now.Load().find(int(perTarget.Uint64()%100), perProbe.IntN(100))
			end := tr.Started.Add(took + grid).Truncate(grid) // those of one period end together, in one report
			select {
			case <-time.After(end.Sub(tr.Started)):
			case <-ctx.Done():
				f = unknown(rota.ClassCancelled, "cancelled")
			}
			tr.Observation = rota.Observation{Status: f.status, Class: f.class, Reason: f.reason, At: time.Now(), Took: time.Since(tr.Started)}
			return tr
		}

		var made uint32
		fresh := func() rota.Target {
			made++
			return rota.NewTarget(netip.AddrFrom4([4]byte{10, byte(made >> 16), byte(made >> 8), byte(made)}), check)
		}
		targets := make([]rota.Target, count)
		for i := range targets {
			targets[i] = fresh()
		}
		now.Store(&all[0])
		p.Set(targets)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = p.Run(ctx) })

		begun := time.Now()
		// pass lets virtual time pass in small steps, as long as there is real time left.
		pass := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); {
				if watch.elapsed() > enough {
					t.Fatalf("%v of 24 virtual hours passed in %v, and there is no time for more: give it a longer -timeout", time.Since(begun), watch.elapsed())
				}
				time.Sleep(min(time.Minute, time.Until(end)))
			}
		}
		// note logs the progress.
		note := func() {
			t.Logf("%v of virtual time in %v: %d probes, %d in flight at most", time.Since(begun), watch.elapsed(), probes.Load(), most.Load())
		}

		// rest keeps all targets up for two hours and measures in the second.
		rest := func() footprint {
			now.Store(&all[0])
			pass(calm)
			synctest.Wait()
			for _, o := range p.Report().Opinions {
				if o.Status != rota.Up {
					t.Fatalf("%s is %v (%s) after %v in which it was up", o.Target, o.Status, o.Reason, calm)
				}
			}
			first, step := p.Report(), check.Interval/10
			want := float64(count) / 10
			for range calm / step {
				before := probes.Load()
				time.Sleep(step)
				if n := float64(probes.Load() - before); n < .75*want || n > 1.25*want {
					t.Errorf("%.0f probes in a tenth of the interval, want about %.0f", n, want)
				}
			}
			last := p.Report()
			if &last.Opinions[0] != &first.Opinions[0] {
				t.Error("there are new opinions though nothing changed")
			}
			if n := last.Seq - first.Seq; n > uint64(calm/timesGap)+1 {
				t.Errorf("%d reports were made though only the times of probes changed", n)
			}
			synctest.Wait()
			var f footprint
			for _, x := range targets {
				kept := tracesOf(p, x.ID)
				f.traces += len(kept)
				if len(kept) > maxSuccesses+maxFailures {
					t.Fatalf("%s: %d traces are kept", x.ID, len(kept))
				}
				for _, k := range kept {
					if k.Streak.Failures > check.Fall || k.Streak.Successes > max(check.Rise, check.OK) {
						t.Fatalf("%s: the streak counts on: %+v", x.ID, k.Streak)
					}
				}
			}
			if s := p.Stats(); s.Targets != count || s.InFlight != int(flying.Load()) {
				t.Errorf("%d targets and %d probes in flight are counted; there are %d and %d", s.Targets, s.InFlight, count, flying.Load())
			}
			f.goroutines = runtime.NumGoroutine() - int(flying.Load())
			runtime.GC()
			runtime.GC() // pools keep their memory over one collection
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			f.heap = m.HeapAlloc
			return f
		}

		var first footprint
		for round := range rounds {
			for i := range rough {
				next := &all[1+random.IntN(len(all)-1)]
				if i == 0 {
					next = &all[1] // opinions change, so the log is called and can block
					held.armed.Store(true)
				}
				now.Store(next)
				salt.Add(1)
				pass(period / 2)
				for range replace {
					targets[random.IntN(count)] = fresh()
				}
				p.Set(targets)
				pass(period / 2)
				if *soakInterval < time.Minute { // it takes long
					note()
				}
			}
			f := rest()
			note()
			t.Logf("after %d hours: %d goroutines, %d KiB, %d traces", 8*(round+1), f.goroutines, f.heap>>10, f.traces)
			switch {
			case round == 0:
				first = f
			case f.goroutines > first.goroutines+2:
				t.Errorf("%d goroutines, and %d at first", f.goroutines, first.goroutines)
			case f.heap > first.heap+first.heap/10:
				t.Errorf("%d KiB are in use, and %d at first", f.heap>>10, first.heap>>10)
			}
			if f.traces > DefaultHistory {
				t.Errorf("%d traces are kept, want at most %d", f.traces, DefaultHistory)
			}
		}
		if n := held.slept.Load(); n != rounds {
			t.Errorf("the process stopped %d times, want %d", n, rounds)
		}
		if n := most.Load(); n > DefaultConcurrency {
			t.Errorf("%d probes in flight at once, want at most %d", n, DefaultConcurrency)
		}
		cancel()
		wg.Wait()
		if n := flying.Load(); n != 0 {
			t.Errorf("%d probes are left when Run has returned", n)
		}
	})
}
