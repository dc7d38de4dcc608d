package probe

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestScheduleKeepsIntervalAndSpread(t *testing.T) {
	keepIntervalAndSpread(t, Options{})
	keepIntervalAndSpread(t, Options{History: 1}) // hardly any target has an entry between two probes
}

func keepIntervalAndSpread(t *testing.T, o Options) {
	inBubble(t, o, func(p *Prober, w *fakeNetwork) {
		p.Set(targets(200))
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		w.mu.Lock()
		defer w.mu.Unlock()
		perSecond := map[int]int{}
		for id, at := range w.started {
			if at[0] > time.Second {
				t.Fatalf("%s: first probe after %v, want within the fast interval", id, at[0])
			}
			// The first success is enough, so one probe at the slot follows, then the interval.
			for i := 2; i < len(at); i++ {
				if gap := at[i] - at[i-1]; gap < 9500*time.Millisecond || gap > 10500*time.Millisecond {
					t.Fatalf("%s: gap %v, want 10s ± 5 %%", id, gap)
				}
			}
			for _, a := range at[3:] {
				perSecond[int(a/time.Second)]++
			}
		}
		for s := 40; s < 290; s++ {
			if n := perSecond[s]; n > 60 || n < 3 {
				t.Errorf("second %d has %d probes, want about 20", s, n)
			}
		}
	})
}

// A target whose probes take nearly the whole interval is probed in each one, also if it has no entry in between.
func TestScheduleOfSlowProbes(t *testing.T) {
	for _, history := range []int{0, 1} {
		inBubble(t, Options{History: history}, func(p *Prober, w *fakeNetwork) {
			w.wait = func(rota.TargetID) time.Duration { return 9400 * time.Millisecond }
			p.Set(targets(20))
			time.Sleep(10 * time.Minute)
			synctest.Wait()
			w.mu.Lock()
			defer w.mu.Unlock()
			for id, at := range w.started {
				if len(at) < 57 {
					t.Errorf("%s: %d probes in 60 intervals", id, len(at))
				}
			}
		})
	}
}

// A probe that takes several intervals does not move its target's slot, and missed probes are not made up for.
func TestScheduleSkipsMissedProbes(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		const interval, late = 10 * time.Second, 5
		w.wait = func(id rota.TargetID) time.Duration {
			if len(w.started[id]) == late {
				return 35 * time.Second
			}
			return time.Millisecond
		}
		p.Set(targets(50))
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		w.mu.Lock()
		defer w.mu.Unlock()
		for id, at := range w.started {
			for i := late; i < len(at); i++ {
				gap := at[i] - at[i-1]
				if i == late {
					gap -= 30 * time.Second // the next free slot may be the one after the next
					if gap > 15*time.Second {
						gap -= interval
					}
				}
				if gap < interval-500*time.Millisecond || gap > interval+500*time.Millisecond {
					t.Fatalf("%s: probes at %v: the one at %d is off the grid", id, at, i)
				}
			}
		}
	})
}

func TestScheduleStartIsReproducible(t *testing.T) {
	offsets := func() (at []time.Duration) {
		inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
			ts := targets(50)
			p.Set(ts)
			time.Sleep(2 * time.Second)
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, x := range ts {
				at = append(at, w.started[x.ID][0])
			}
		})
		return at
	}
	a, b := offsets(), offsets()
	if !slices.Equal(a, b) {
		t.Error("offsets differ between two starts")
	}
	slices.Sort(a)
	if a[0] == a[len(a)-1] {
		t.Error("offsets are not spread")
	}
}

func TestScheduleFastWhilePending(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(1)
		w.answer = func(_ rota.TargetID, n int) finding {
			if n >= 5 {
				return down(rota.ClassRefused, "connect: refused")
			}
			return up("fine")
		}
		p.Set(ts)
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		o := p.Report().Opinion(ts[0].ID)
		if o.Status != rota.Down || o.Class != rota.ClassRefused || o.Reason != "connect: refused" {
			t.Fatalf("opinion is %+v", o)
		}
		w.mu.Lock()
		at := w.started[ts[0].ID]
		w.mu.Unlock()
		for i := 6; i <= 10; i++ { // the last probe is at the end of the wait for a restart
			if gap := at[i] - at[i-1]; gap > 1250*time.Millisecond {
				t.Errorf("probe %d came %v after a failure, want the fast interval", i, gap)
			}
		}
		if gap := at[12] - at[11]; gap < 9500*time.Millisecond {
			t.Errorf("once down, a probe came after %v, want the interval", gap)
		}
	})
}

func TestScheduleLocalFailureDoesNotCount(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(20)
		w.answer = func(_ rota.TargetID, n int) finding {
			if n >= 5 {
				return unknown(rota.ClassResource, "connect: no descriptor left here")
			}
			return up("fine")
		}
		p.Set(ts)
		time.Sleep(time.Minute) // some 20 s with results, then none
		for _, o := range p.Report().Opinions {
			if o.Status != rota.Up {
				t.Errorf("%s: own failures made it %v", o.Target, o.Status)
			}
		}
		time.Sleep(9 * time.Minute)
		for _, o := range p.Report().Opinions {
			if o.Status != rota.Unknown || o.Class != rota.ClassResource {
				t.Errorf("%s: %v %s after ten minutes without evidence", o.Target, o.Status, o.Reason)
			}
		}
		w.mu.Lock()
		n := len(w.started[ts[0].ID])
		w.mu.Unlock()
		if n > 64 {
			t.Errorf("%d probes in ten minutes: own failures made it hurry", n)
		}
	})
}

func TestScheduleSetKeepsStreaksAndDropsOthers(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(3)
		p.Set(ts)
		time.Sleep(30 * time.Second)
		synctest.Wait()
		before := p.Report()
		changed := p.Changed()
		p.Set([]rota.Target{ts[2], ts[1], ts[1]})
		<-changed
		after := p.Report()
		if len(after.Opinions) != 2 || after.Seq != before.Seq+1 {
			t.Fatalf("report has %d opinions and seq %d after %d", len(after.Opinions), after.Seq, before.Seq)
		}
		for _, x := range ts[1:] {
			if after.Opinion(x.ID) != before.Opinion(x.ID) {
				t.Errorf("%s: the opinion moved", x.ID)
			}
		}
		if !slices.IsSortedFunc(after.Opinions, func(a, b *rota.Opinion) int { return cmp.Compare(a.Target, b.Target) }) {
			t.Error("report is not sorted")
		}
		if len(tracesOf(p, ts[0].ID)) != 0 {
			t.Error("the history of a dropped target remains")
		}
		w.mu.Lock()
		n := len(w.started[ts[0].ID])
		w.mu.Unlock()
		time.Sleep(time.Minute)
		w.mu.Lock()
		if len(w.started[ts[0].ID]) != n {
			t.Error("a dropped target is still probed")
		}
		w.mu.Unlock()
		// Without changes of targets or results there is no new report.
		p.Set(ts[1:])
		time.Sleep(time.Hour)
		if got := p.Report(); got != after {
			t.Errorf("a report was made (seq %d) though nothing changed", got.Seq)
		}
	})
}

func TestScheduleSetWhileInFlight(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(1)
		w.took = 2 * time.Second
		w.answer = func(rota.TargetID, int) finding { return down(rota.ClassTimeout, "late") }
		p.Set(ts)
		time.Sleep(1500 * time.Millisecond) // the first probe is in flight
		w.mu.Lock()
		if w.flying[ts[0].ID] != 1 {
			t.Fatal("no probe in flight")
		}
		w.mu.Unlock()
		p.Set(nil)
		synctest.Wait()
		w.mu.Lock()
		if len(w.flying) != 0 {
			t.Error("the probe of a dropped target was not cancelled")
		}
		w.mu.Unlock()
		time.Sleep(time.Second)
		if n := len(p.Report().Opinions); n != 0 {
			t.Errorf("%d opinions remain", n)
		}
		// Removed and wanted again while a probe is in flight: its result does not count.
		p.Set(ts)
		time.Sleep(1500 * time.Millisecond)
		p.Set(nil)
		p.Set(ts)
		time.Sleep(time.Minute)
		if o := p.Report().Opinion(ts[0].ID); o == nil || o.Status != rota.Down {
			t.Errorf("opinion is %+v", o)
		}
	})
}

// Timeouts of some targets do not delay probes of others.
func TestScheduleSilentTargetsDelayNobody(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	starts := func(dark bool) map[rota.TargetID]int {
		out := map[rota.TargetID]int{}
		inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
			ts := targets(1000)
			is := map[rota.TargetID]bool{}
			for _, x := range ts[:500] {
				is[x.ID] = dark
			}
			w.wait = func(id rota.TargetID) time.Duration {
				if is[id] {
					return 3 * time.Second
				}
				return time.Millisecond
			}
			w.answer = func(id rota.TargetID, _ int) finding {
				if is[id] {
					return down(rota.ClassTimeout, "connect: not done within 3s")
				}
				return up("fine")
			}
			p.Set(ts)
			time.Sleep(5 * time.Minute)
			synctest.Wait()
			for _, k := range p.Stats().Kinds {
				for i, n := range k.Lateness.Counts[1:] {
					if n > 0 {
						t.Errorf("%d probes began more than %v s late", n, k.Lateness.Bounds[i])
					}
				}
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, x := range ts[500:] {
				out[x.ID] = len(w.started[x.ID])
			}
		})
		return out
	}
	well, dark := starts(false), starts(true)
	for id, n := range well {
		if d := dark[id] - n; d < -1 || d > 1 {
			t.Errorf("%s: %d probes when others were dark, %d when they were not", id, dark[id], n)
		}
	}
}

// If all targets time out, the number of sockets stays limited.
func TestScheduleAllSilent(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	inBubble(t, Options{Concurrency: 500}, func(p *Prober, w *fakeNetwork) {
		ts := targets(3000)
		w.took = 3 * time.Second
		w.answer = func(rota.TargetID, int) finding { return down(rota.ClassTimeout, "connect: not done within 3s") }
		p.Set(ts)
		// Expected time: interval x fall + timeout = 33 s. 500 sockets for 3 s each are 166 probes a second, so 9,000
		// probes take 54 s.
		time.Sleep(60 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.most > 500 {
			t.Errorf("%d probes in flight at once, want at most 500", w.most)
		}
		for _, o := range p.Report().Opinions {
			if o.Status != rota.Down {
				t.Fatalf("%s is %v after 60 s", o.Target, o.Status)
			}
		}
	})
}

func TestScheduleStopEndsProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeNetwork()
		w.took = time.Hour
		p := New(Options{})
		p.probe = w.probe
		p.Set(targets(100))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- p.Run(ctx) }()
		time.Sleep(5 * time.Second)
		if n := p.Stats().InFlight; n == 0 {
			t.Error("no probe is in flight")
		}
		begin := time.Now()
		if err := p.Run(ctx); err == nil {
			t.Error("a second Run is accepted")
		}
		cancel()
		if err := <-done; err != context.Canceled {
			t.Errorf("Run returned %v", err)
		}
		if took := time.Since(begin); took > time.Second {
			t.Errorf("Run took %v to stop", took)
		}
		if n := p.Stats().InFlight; n != 0 {
			t.Errorf("%d probes count as in flight when none is", n)
		}
	})
}

// A second Run keeps the targets of the first, and their traces.
func TestScheduleRunsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeNetwork()
		w.answer = func(_ rota.TargetID, n int) finding {
			if n == 0 {
				return down(rota.ClassRefused, "connect: refused")
			}
			return up("fine")
		}
		p := New(Options{})
		p.probe = w.probe
		ts := targets(3)
		p.Set(ts)
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_ = p.Run(ctx)
			cancel()
			if n := len(p.Report().Opinions); n != len(ts) {
				t.Fatalf("%d opinions of %d targets", n, len(ts))
			}
		}
		if n := len(w.started[ts[0].ID]); n < 12 {
			t.Errorf("%d probes in two runs of a minute", n)
		}
		if h := tracesOf(p, ts[0].ID); len(h) != 1+maxSuccesses || h[0].Observation.Status != rota.Down {
			t.Errorf("of the first run's failure is left: %+v", h)
		}
	})
}

// A target that was removed starts anew, even if its last probe ends after it was wanted again.
func TestScheduleReaddedTargetStartsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{})
		p.probe = newFakeNetwork().probe
		ts := targets(1)
		p.Set(ts)
		s := newScheduler(p, nil)
		s.applyTargets()
		e, _ := s.popDue(never)
		s.inFlight++
		e.inFlight, e.cancel = true, func() {}
		for _, wanted := range [][]rota.Target{nil, ts} {
			p.Set(wanted)
			s.applyTargets()
		}
		ours, theirs := net.Pipe()
		held := &keptConn{p: p, tcp: ours}
		held.state.Store(connIdle)
		e.state, e.disconnected = &probeState{sample: agentState{health: "down"}, conn: held}, true // as a probe may leave it
		s.handleFinished([]finishedProbe{{e, &Trace{Target: e.id(), Kind: rota.KindTCP, Started: time.Now(), Observation: rota.Observation{Status: rota.Up, At: time.Now()}}}})
		if s.list.entry(0) != e || e.inFlight || e.streak(timeBase{s.base, time.Now()}) != (rota.Streak{}) {
			t.Fatalf("%+v", e)
		}
		if state := e.state; state.sample != nil || state.conn != nil || e.disconnected {
			t.Errorf("it remembers its last life: %+v", e.state)
		}
		if _, err := theirs.Read(make([]byte, 1)); err != io.EOF {
			t.Error("its connection is kept")
		}
	})
}

// Without the event loop, reuse and watch do nothing. That is logged once.
func TestMissingLoopIsLogged(t *testing.T) {
	var log lines
	inBubble(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, func(p *Prober, _ *fakeNetwork) {
		said := func() (n int) {
			synctest.Wait()
			log.mu.Lock()
			defer log.mu.Unlock()
			for _, line := range log.all {
				if strings.Contains(line, "reuse and watch of checks need the event loop") {
					n++
					if !strings.Contains(line, "for_example=tcp://10.0.0.1:80") {
						t.Errorf("no example: %s", line)
					}
				}
			}
			return n
		}
		ts := targets(3)
		p.Set(ts[:1])
		time.Sleep(time.Minute)
		if n := said(); n != 0 {
			t.Errorf("said %d times although no check wants it", n)
		}
		ts[1].Check.Watch = true
		ts[2].Check.Kind, ts[2].Check.Reuse = rota.KindHTTP, true
		for n := range 2 {
			p.Set(ts[:n+2])
			time.Sleep(time.Minute)
			if n := said(); n != 1 {
				t.Errorf("said %d times, want once", n)
			}
		}
	})
}

// With very many targets, opinions on those that had none are reported together. A failure is reported sooner.
func TestFirstOpinionsAreReportedTogether(t *testing.T) {
	s := newScheduler(New(Options{}), nil)
	s.list = &targetList{opinions: make([]*rota.Opinion, 100_000)}
	target, e := targets(1)[0], &entry{}
	e.reset(target, newCheckPlan(*target.Check))
	for _, step := range []struct {
		status rota.Status
		want   time.Duration
	}{
		{rota.Up, reportGap + 2500*time.Millisecond},
		{rota.Down, reportGap + 100*time.Millisecond},
		{rota.Down, 0},
		{rota.Up, reportGap + 100*time.Millisecond},
		{rota.Unknown, reportGap + 100*time.Millisecond},
		{rota.Down, reportGap + 100*time.Millisecond},
	} {
		s.reportOutdated, s.firstOutdated = false, false
		s.updateOpinion(e, rota.Streak{Status: e.opinion.Status}, rota.Streak{Status: step.status, Since: time.Now(), Last: rota.Observation{Status: step.status}})
		if got := s.nextReportGap(); got != step.want {
			t.Errorf("%v: the next report comes after %v, want %v", step.status, got, step.want)
		}
	}
}

// The queue returns targets by due time, each once and at its last due time, whatever was changed. A map gives the
// expected order.
func TestQueue(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		const all = 60
		var q queue
		q.changePlaces(placeChange{added: make([]int, all)})
		waits := map[int]int64{}
		now := int64(0)
		for range 400 {
			if r.IntN(10) < 7 { // a target that did not wait, or gets another time
				i := r.IntN(all)
				waits[i] = now + r.Int64N(50)
				q.set(i, waits[i])
			} else {
				now += r.Int64N(20)
				for {
					i, due, ok := q.pop(now)
					if !ok {
						break
					}
					at, waited := waits[i]
					if !waited || at > now || due != at {
						t.Fatalf("seed %d: a target that does not wait, or not yet, or until another time", seed)
					}
					for _, other := range waits {
						if other < at {
							t.Fatalf("seed %d: due at %d before one due at %d", seed, at, other)
						}
					}
					delete(waits, i)
				}
				for _, at := range waits {
					if at <= now {
						t.Fatalf("seed %d: one due at %d is forgotten at %d", seed, at, now)
					}
				}
			}
			first := int64(never)
			for _, at := range waits {
				first = min(first, at)
			}
			if q.first() != first || len(q.heap) != len(waits) {
				t.Fatalf("seed %d: first is %d of %d, want %d of %d", seed, q.first(), len(q.heap), first, len(waits))
			}
		}
	}
}

// Probes 0 to 2 succeed. From probe 3 on, each takes the timeout.
func TestProbesThatConfirmATimeoutOverlap(t *testing.T) {
	const first, s, ms = 3, time.Second, time.Millisecond
	timeout := down(rota.ClassTimeout, "connect: timed out")
	for _, c := range []struct {
		name     string
		kind     rota.Kind
		fall     int
		result   finding
		answers  int             // this probe succeeds at once; 0: none does
		starts   []time.Duration // after that of the first one that fails
		downFrom time.Duration
	}{
		{"silent", rota.KindTCP, 3, timeout, 0, []time.Duration{0, 3 * s, 3250 * ms}, 6250 * ms},
		{"fall 2", rota.KindTCP, 2, timeout, 0, []time.Duration{0, 3 * s}, 6 * s},
		{"fall 7", rota.KindTCP, 7, timeout, 0, []time.Duration{0, 3 * s, 3800 * ms, 4600 * ms, 5400 * ms, 6200 * ms, 7 * s}, 10 * s},
		{"a success in between", rota.KindTCP, 3, timeout, first + 2, []time.Duration{0, 3 * s, 3250 * ms, 6 * s}, 9 * s},
		{"a slow error is no timeout", rota.KindTCP, 3, down(rota.ClassStatus, "status 500"), 0, []time.Duration{0, 3 * s, 6 * s}, 9 * s},
		{"agents, whose answers build on each other", rota.KindAgentCheck, 3, timeout, 0, []time.Duration{0, 3 * s, 6 * s}, 9 * s},
		{"commands", rota.KindExec, 3, timeout, 0, []time.Duration{0, 3 * s, 6 * s}, 9 * s},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
				succeeds := func(n int) bool { return n < first || n == c.answers }
				w.wait = func(id rota.TargetID) time.Duration {
					if succeeds(len(w.started[id]) - 1) {
						return time.Millisecond
					}
					return 3 * s
				}
				w.answer = func(_ rota.TargetID, n int) finding {
					if succeeds(n) {
						return up("fine")
					}
					return c.result
				}
				target := targets(1)[0]
				check := *target.Check
				check.Kind, check.Fall = c.kind, c.fall
				target = rota.NewTarget(target.Address, check)
				p.Set([]rota.Target{target})
				time.Sleep(2 * time.Minute)
				synctest.Wait()
				w.mu.Lock()
				defer w.mu.Unlock()
				opinion, began := p.Report().Opinions[0], w.started[target.ID][first]
				var starts []time.Duration
				for _, at := range w.started[target.ID][first:] {
					if at-began < c.downFrom {
						starts = append(starts, at-began)
					}
				}
				if from := opinion.Since.Sub(w.begin) - began; opinion.Status != rota.Down || from != c.downFrom || !slices.Equal(starts, c.starts) {
					t.Errorf("%v after %v, with probes at %v; want down after %v, with probes at %v", opinion.Status, from, starts, c.downFrom, c.starts)
				}
				if n := p.Stats().InFlight; n > 1 {
					t.Errorf("%d probes of a target that is down count as in flight", n)
				}
			})
		})
	}
}

// silentUntilOverlap sets targets whose probes take the timeout, and returns when the first of them has two in flight.
func silentUntilOverlap(p *Prober, w *fakeNetwork, n int) {
	w.took = 3 * time.Second
	w.always(down(rota.ClassTimeout, "connect: timed out"))
	p.Set(targets(n))
	time.Sleep(5500 * time.Millisecond)
	synctest.Wait()
}

func TestOverlappingProbesEndWithTheirTarget(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		silentUntilOverlap(p, w, 1)
		before := p.Stats().InFlight
		p.Set(nil)
		synctest.Wait()
		if after := p.Stats().InFlight; before != 2 || after != 0 {
			t.Errorf("%d probes in flight, and %d after the removal; want 2 and 0", before, after)
		}
	})
}

// A target that is removed and added again is probed only when all its former probes have ended.
func TestOverlappingProbesOfATargetThatIsAddedAgain(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		id := targets(1)[0].ID
		w.wait = func(rota.TargetID) time.Duration { return time.Duration(len(w.started[id])) * 3 * time.Second }
		w.ignoresCancel = true
		silentUntilOverlap(p, w, 1)
		p.Set(nil)
		synctest.Wait()
		p.Set(targets(1))
		time.Sleep(10 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		if at := w.started[id]; len(at) != 4 || at[3] < at[2]+9*time.Second {
			t.Errorf("probes at %v, want the fourth after the end of the third, which takes 9 s", at)
		}
	})
}

func TestOverlappingProbesLeaveRoomForOthers(t *testing.T) {
	inBubble(t, Options{Concurrency: 12}, func(p *Prober, w *fakeNetwork) {
		silentUntilOverlap(p, w, 6)
		if n := p.Stats().InFlight; n != 6 {
			t.Errorf("%d probes in flight, want one for each of 6 targets", n)
		}
	})
}

// The endpoint allows one request a second, and is too slow twice.
func TestOverlappingProbeMeetsARateLimit(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		limited := down(rota.ClassStatus, "status 503")
		limited.limitStatus = 503
		w.wait = func(id rota.TargetID) time.Duration {
			if n := len(w.started[id]) - 1; n == 3 || n == 4 {
				return 3 * time.Second
			}
			return time.Millisecond
		}
		w.answer = func(_ rota.TargetID, n int) finding {
			switch n {
			case 3, 4:
				return down(rota.ClassTimeout, "response: timed out")
			case 5:
				return limited
			}
			return up("fine")
		}
		p.Set(targets(1))
		time.Sleep(2 * time.Minute)
		if o := p.Report().Opinions[0]; o.Status != rota.Up || o.Since.Sub(w.begin) > 2*time.Second {
			t.Errorf("%v since %v, want up from the start", o.Status, o.Since.Sub(w.begin))
		}
	})
}

// The engine runs what was posted also while it closes. A probe that began then would delay the end by its timeout.
func TestNoOverlappingProbeStartsAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{})
		s, g := newScheduler(p, nil), &fakeEngine{jobs: map[*entry]job{}, cancelled: map[*entry]bool{}, begun: func(rota.TargetID) {}}
		s.engine = g
		p.Set(targets(1))
		s.applyTargets()
		e := s.list.needEntry(0)
		e.setStreak(timeBase{s.base, time.Now()}, rota.Streak{Failures: 1, Last: rota.Observation{Status: rota.Down, Class: rota.ClassTimeout}})
		ctx, cancel := context.WithCancel(t.Context())
		s.start(ctx, e)
		cancel()
		time.Sleep(time.Second)
		synctest.Wait()
		posted := len(g.posted)
		if g.handleEvents(); posted != 1 || s.inFlight != 1 {
			t.Errorf("%d starts were due and %d probes are in flight, want 1 and 1", posted, s.inFlight)
		}
	})
}
