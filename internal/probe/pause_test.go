package probe

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// After a pause that is longer than opinions last, opinions stay: failures during the pause do not count.
func TestPauseKeepsOpinions(t *testing.T) {
	for name, spoilt := range map[string]finding{
		"failed":   down(rota.ClassTimeout, "connect: not done within 3s"),
		"overrun":  unknown(rota.ClassResource, "this process was delayed"),
		"answered": up("status 200"),
	} {
		synctest.Test(t, func(t *testing.T) {
			p := New(Options{})
			p.probe = newFakeNetwork().probe
			p.Set(targets(1))
			s := newScheduler(p, nil)
			s.applyTargets()
			probe := func(f finding, meanwhile func()) {
				e, _ := s.popDue(never)
				s.inFlight++
				e.inFlight = true
				began := time.Now()
				meanwhile()
				s.handleFinished([]finishedProbe{{e: e, trace: &Trace{Target: e.id(), Started: began, Observation: rota.Observation{
					Status: f.status, Class: f.class, Reason: f.reason, At: time.Now(),
				}}}})
			}
			for range 3 {
				probe(up("status 200"), func() { time.Sleep(time.Second) })
			}
			probe(spoilt, func() {
				time.Sleep(10 * time.Minute)
				s.detectPause(s.now() - int64(9*time.Minute))
			})
			if e := s.entries()[0]; e.opinion.Status != rota.Up || e.failures != 0 {
				t.Errorf("%s: %+v, %d failures", name, e.opinion, e.failures)
			}
		})
	}
}

func TestPauseIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{})
		p.probe = newFakeNetwork().probe
		p.Set(targets(1000))
		s := newScheduler(p, nil)
		s.applyTargets()
		time.Sleep(2 * time.Minute) // step is not called, as if the process was stopped
		s.detectPause(int64(time.Second))
		now := s.now()
		soon := 0
		for _, e := range s.shown() {
			if s.dueAt(e) < now {
				t.Fatal("an overdue probe was left overdue")
			}
			if s.dueAt(e) < now+int64(time.Second) {
				soon++
			}
		}
		if soon > 200 {
			t.Errorf("%d of 1000 probes in the first second after a stop, want about 100", soon)
		}
		e := s.entries()[0]
		p.visibility.observe(e, s.now(), rota.Observation{Status: rota.Up, At: time.Now()})
		e.opinion = &rota.Opinion{Target: e.id(), Status: rota.Up}
		e.plan = newCheckPlan(rota.Check{Kind: rota.KindTCP, Port: 1, Timing: rota.Timing{Interval: 10 * time.Second, Fall: 1, Rise: 1, OK: 1}})
		e.inFlight, e.cancel = true, func() {}
		s.inFlight++
		p.stats.started(rota.KindTCP, 0)
		s.handleFinished([]finishedProbe{{e: e, trace: &Trace{
			Target: e.id(), Kind: rota.KindTCP, Started: s.base.Add(time.Second), Observation: rota.Observation{Status: rota.Down, Class: rota.ClassTimeout},
		}}})
		last := tracesOf(p, e.id())[0].Streak
		if last.Status != rota.Up || last.Failures != 0 || last.Last.Class != rota.ClassResource || e.opinion.Status != rota.Up || e.failures != 0 {
			t.Errorf("a probe cut by a stop was judged: %+v, %d failures", last, e.failures)
		}
		if b := p.VisibilityLoss(); b.Lost != 0 || b.Seen != 1 {
			t.Errorf("it took the sight of the target: %+v", b)
		}
		if p.Stats().Pauses != 1 {
			t.Error("the stop was not counted")
		}
	})
}

// A pause while the scheduler works is detected too. Probes that became due do not start all at once.
func TestPauseDuringWorkIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		held := &pausingLog{Handler: slog.DiscardHandler}
		w := newFakeNetwork()
		p := New(Options{})
		p.log, p.probe = slog.New(held), w.probe
		p.Set(targets(1000))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		time.AfterFunc(time.Minute, func() {
			held.armed.Store(true)
			p.Set(targets(1001)) // whose opinion is logged
		})
		_ = p.Run(ctx)
		if n := p.Stats().Pauses; n != 1 || held.slept.Load() != 1 {
			t.Errorf("%d stops were noticed, want one", n)
		}
		perSecond := map[int]int{}
		for _, at := range w.started {
			for _, a := range at {
				perSecond[int(a/time.Second)]++
			}
		}
		for s := 61; s < 179; s++ {
			if n := perSecond[s]; n > 200 {
				t.Errorf("second %d has %d probes, want about 100", s, n)
			}
		}
	})
}

// The same for a pause in the engine: failures during it do not count.
func TestPauseInEngineIsDetected(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, _ *fakeNetwork) {
		p.Set(targets(10))
		time.Sleep(time.Minute)
		p.post(func(*scheduler) { time.Sleep(time.Minute) })
		time.Sleep(2 * time.Minute)
		if n := p.Stats().Pauses; n != 1 {
			t.Errorf("%d stops were noticed, want one", n)
		}
	})
}

// Adding very many targets takes longer than pauseThreshold. It is not reported as a pause, although probes in flight
// had to wait.
func TestManyTargetsAreNoPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		held := &pausingLog{Handler: slog.DiscardHandler}
		p := New(Options{})
		p.log, p.probe = slog.New(held), newFakeNetwork().probe
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		time.AfterFunc(time.Minute, func() {
			held.armed.Store(true)
			ts := targets(1)
			ts[0].Check.Watch = true // causes a warning while the targets are added
			p.Set(ts)
		})
		_ = p.Run(ctx)
		if n := p.Stats().Pauses; n != 0 || held.slept.Load() != 1 {
			t.Errorf("%d stops were noticed, want none", n)
		}
	})
}

// After a pause, targets at the slow interval are spread over it.
func TestPauseSpreadsSlowTargets(t *testing.T) {
	for name, set := range map[string]func(*entry){
		"lazy": func(e *entry) { e.lazy = true },
		"long down": func(e *entry) {
			e.opinion = &rota.Opinion{Target: e.id(), Status: rota.Down, Since: time.Now().Add(-2 * rota.SlowAfter)}
			e.status, e.lastObserved = rota.Down, 1
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := New(Options{})
			p.probe = newFakeNetwork().probe
			ts := targets(1000)
			p.Set(ts)
			s := newScheduler(p, nil)
			s.applyTargets()
			for _, e := range s.entries() {
				set(e)
			}
			time.Sleep(time.Hour)
			s.detectPause(int64(time.Second))
			now, early := s.now(), 0
			slow := int64(ts[0].Check.SlowInterval)
			for _, e := range s.shown() {
				if s.dueAt(e) < now || s.dueAt(e) >= now+slow {
					t.Fatalf("%s: due after %v", name, time.Duration(s.dueAt(e)-now))
				}
				if s.dueAt(e) < now+slow/3 {
					early++
				}
			}
			if early > 400 {
				t.Errorf("%s: %d of 1000 in the first third of the slow interval", name, early)
			}
		})
	}
}

// A pause while the first probes run does not delay the others by an interval that may be a day.
func TestPauseDoesNotDelayFirstProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{})
		p.probe = newFakeNetwork().probe
		ts := targets(1000)
		timing := rota.DefaultTiming()
		timing.Interval = 24 * time.Hour
		daily := &rota.Check{Kind: rota.KindTCP, Port: 80, Timing: timing}
		for i := range ts {
			ts[i].Check = daily
		}
		p.Set(ts)
		s := newScheduler(p, nil)
		s.applyTargets()
		time.Sleep(time.Minute)
		s.detectPause(int64(time.Second))
		for _, e := range s.shown() {
			if wait := time.Duration(s.dueAt(e) - s.now()); wait < 0 || wait > pauseSpread {
				t.Fatalf("the first probe of %s comes %v after the pause", e.id(), wait)
			}
		}
	})
}
