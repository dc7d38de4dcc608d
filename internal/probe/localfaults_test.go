package probe

import (
	"context"
	"log/slog"
	"slices"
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

// If this machine fails, targets that were seen before are no longer visible. Targets that were never seen do not
// count, nor do unreadable answers.
func TestVisibilityLoss(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(20)
		answer := func(f func(i int) finding) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.answer = func(id rota.TargetID, _ int) finding {
				return f(slices.IndexFunc(ts, func(t rota.Target) bool { return t.ID == id }))
			}
		}
		check := func(what string, want VisibilityLoss) {
			t.Helper()
			time.Sleep(15 * time.Second)
			synctest.Wait()
			if got := p.VisibilityLoss(); got != want {
				t.Errorf("%s: %+v, want %+v", what, got, want)
			}
		}
		noRoute := unknown(rota.ClassUnroutable, "no route")
		answer(func(i int) finding {
			switch {
			case i < 8:
				return noRoute
			case i < 10:
				return draining("it leaves")
			case i < 15:
				return down(rota.ClassRefused, "refused")
			}
			return up("fine")
		})
		p.Set(ts)
		check("eight were never within reach", VisibilityLoss{Seen: 12})
		full := unknown(rota.ClassResource, "no descriptor left")
		answer(func(int) finding { return full })
		check("nothing can be opened", VisibilityLoss{12, 12, rota.ClassResource, "no descriptor left"})
		answer(func(int) finding { return missingLocally("client_key: no such file") })
		check("what checks need is missing", VisibilityLoss{Seen: 12, Reason: "no descriptor left"})
		answer(func(i int) finding {
			switch {
			case i < 16:
				return unknown(rota.ClassPermission, "not permitted")
			case i < 18:
				return unknown(rota.ClassExporter, "it cannot be read")
			}
			return full
		})
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if b := p.VisibilityLoss(); b.Seen != 12 || b.Lost != 10 || b.Class != rota.ClassPermission {
			t.Errorf("most may not: %+v", b)
		}
		p.Set(ts[:12])
		synctest.Wait()
		if b := p.VisibilityLoss(); b.Seen != 4 || b.Lost != 4 {
			t.Errorf("fewer are watched: %+v", b)
		}
		answer(func(int) finding { return up("fine") })
		check("all is well", VisibilityLoss{Seen: 12, Reason: p.VisibilityLoss().Reason})
	})
}

// Targets that went down during a failure of this machine stay down until they are probed again, whether they are up
// then or not.
func TestRecheckPending(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(20)
		answer := func(f func(rota.TargetID) finding) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.answer = func(id rota.TargetID, _ int) finding { return f(id) }
		}
		dead := func(is ...rota.Target) func(rota.TargetID) finding {
			return func(id rota.TargetID) finding {
				if slices.ContainsFunc(is, func(t rota.Target) bool { return t.ID == id }) {
					return down(rota.ClassTimeout, "no answer")
				}
				return up("fine")
			}
		}
		answer(dead(ts[0]))
		p.Set(ts)
		time.Sleep(time.Minute)
		from := time.Now()
		if p.RecheckPending(from, from) {
			t.Error("what was down before is left over")
		}
		answer(dead(ts...))
		time.Sleep(time.Minute)
		answer(dead(ts[:2]...))
		to := time.Now()
		for p.RecheckPending(from, to) {
			time.Sleep(100 * time.Millisecond)
		}
		for _, o := range p.Report().Opinions {
			if gone := o.Target == ts[0].ID || o.Target == ts[1].ID; gone != (o.Status == rota.Down) {
				t.Errorf("%v after %v: %s", o.Status, time.Since(to), o.Target)
			}
		}
		if d := time.Since(to); d < 5*time.Second || d > 25*time.Second {
			t.Errorf("it took %v, want an interval or two", d)
		}
	})
}

// An unknown result is no second look: the target is still a stale failure.
func TestRecheckPendingWhileUnknown(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		p.Set(targets(20))
		time.Sleep(time.Minute)
		from := time.Now()
		w.always(down(rota.ClassTimeout, "no answer"))
		time.Sleep(time.Minute)
		to := time.Now()
		w.always(noCapacity("command: too many others are running"))
		time.Sleep(25 * time.Second)
		if !p.RecheckPending(from, to) {
			t.Error("what is held down was not seen since, and is not left over")
		}
		w.always(up("fine"))
		time.Sleep(25 * time.Second)
		if p.RecheckPending(from, to) {
			t.Error("what is up again is left over")
		}
	})
}

// A lost uplink also ends the contact. If the recheck ended when the votes are withheld, a probe during the next loss would fail, and they would count.
func TestRecheckPendingWhileWithheld(t *testing.T) {
	for name, tc := range map[string]struct {
		downBefore bool
		after      finding
	}{
		"works":                 {false, up("fine")},
		"has died in the fault": {false, down(rota.ClassTimeout, "no answer")},
		"was dead before":       {true, down(rota.ClassTimeout, "no answer")},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
				ts := targets(1)
				if tc.downBefore {
					w.always(tc.after)
				}
				p.Set(ts)
				time.Sleep(time.Minute)
				from := time.Now()
				w.always(down(rota.ClassTimeout, "no answer"))
				p.SetContact(rota.Contact{Lost: true, Last: from})
				time.Sleep(time.Minute)

				w.mu.Lock()
				w.took = 2 * time.Second
				w.mu.Unlock()
				w.always(tc.after)
				to := time.Now()
				p.SetContact(rota.Contact{Last: to})
				p.Recheck(from)
				time.Sleep(time.Second)
				if o, pending := p.Report().Opinion(ts[0].ID), p.RecheckPending(from, to); !o.IsWithheld() || pending == tc.downBefore {
					t.Errorf("opinion: %+v, pending: %v", o, pending)
				}
				time.Sleep(40 * time.Second)
				if p.RecheckPending(from, to) {
					t.Error("it is still pending after new probes")
				}
			})
		})
	}
}

// After a failure of this machine its targets are up again within seconds, at any interval. Others keep their schedule.
func TestRecheck(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(1000)
		for i := range ts {
			ts[i].Check.Interval = 10 * time.Minute
			ts[i] = rota.NewTarget(ts[i].Address, *ts[i].Check)
		}
		p.Set(ts)
		time.Sleep(time.Hour)
		from := time.Now()
		w.always(down(rota.ClassTimeout, "no answer"))
		w.mu.Lock()
		w.took = 3 * time.Second
		w.mu.Unlock()
		time.Sleep(time.Minute)
		p.Recheck(from) // the failure was not over
		time.Sleep(3 * time.Second)
		w.always(up("fine")) // for probes that begin now, not for those in flight
		to := time.Now()
		fallen := func() (n int) {
			for _, o := range p.Report().Opinions {
				if o.Status == rota.Down {
					n++
				}
			}
			return n
		}
		started := func() (n int) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, at := range w.started {
				n += len(at)
			}
			return n
		}
		n, probes := fallen(), started()
		if n < 20 || !p.RecheckPending(from, to) {
			t.Fatalf("%d fell", n)
		}
		p.Recheck(from)
		time.Sleep(15 * time.Second)
		if fallen() > 0 || p.RecheckPending(from, to) {
			t.Errorf("of %d that fell %d are down still", n, fallen())
		}
		if more := started() - probes; more > 10*n+50 {
			t.Errorf("%d probes to look again at %d targets", more, n)
		}
	})
}

// A target that failed once during the failure may go down when its probe in flight ends.
func TestRecheckPendingWithProbeInFlight(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(1)
		p.Set(ts)
		time.Sleep(time.Minute)
		from := time.Now()
		w.always(down(rota.ClassTimeout, "no answer"))
		for len(tracesOf(p, ts[0].ID)) == 0 || tracesOf(p, ts[0].ID)[len(tracesOf(p, ts[0].ID))-1].Observation.Status != rota.Down {
			time.Sleep(10 * time.Millisecond)
		}
		w.always(up("fine"))
		if o := p.Report().Opinion(ts[0].ID); o.Status != rota.Up || !p.RecheckPending(from, time.Now()) {
			t.Errorf("it is %v, and nothing is left over", o.Status)
		}
		to := time.Now()
		time.Sleep(15 * time.Second)
		if p.RecheckPending(from, to) {
			t.Error("it is up, and left over")
		}
	})
}

// The result of a probe that began before a target was removed and added again does not count.
func TestVisibilityOfReaddedTarget(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(1)
		p.Set(ts)
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if p.VisibilityLoss().Seen != 1 {
			t.Fatal("it was not seen")
		}
		// A slow probe that fails.
		w.mu.Lock()
		w.took, w.answer = 2*time.Second, func(rota.TargetID, int) finding { return down(rota.ClassTimeout, "no answer") }
		w.mu.Unlock()
		for w.inFlight() == 0 {
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
		}
		p.Set(nil)
		p.Set(ts)
		synctest.Wait()
		w.mu.Lock()
		w.took, w.answer = time.Millisecond, func(rota.TargetID, int) finding { return up("fine") }
		w.mu.Unlock()
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if o := p.Report().Opinion(ts[0].ID); o.Status != rota.Up || p.VisibilityLoss().Seen != 1 || p.RecheckPending(time.Time{}, time.Now()) {
			t.Errorf("%+v, %+v", o, p.VisibilityLoss())
		}
	})
}

func (w *fakeNetwork) inFlight() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.flying)
}
