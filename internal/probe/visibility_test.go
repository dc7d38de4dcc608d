package probe

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Targets that were up and have failed since are counted. Targets that were never up, or had unknown results, are not.
func TestVisibilityCounts(t *testing.T) {
	s, e := &entry{}, &visibilityCounts{}
	for i, c := range []struct {
		see      rota.Status
		moved    int
		up, down int64 // offsets; 0: not set
	}{
		{rota.Down, 0, 0, 0}, // was never up
		{rota.Unknown, 0, 0, 0},
		{rota.Up, 0, 3, 0},
		{rota.Unknown, 0, 3, 0},
		{rota.Down, 1, 3, 5},
		{rota.Down, 0, 3, 5}, // the first failure counts
		{rota.Unknown, 0, 3, 5},
		{rota.Up, -1, 8, 0},
		{rota.Up, 0, 9, 0},
		{rota.Draining, 0, 10, 0}, // was seen, and has not failed
		{rota.Down, 1, 10, 11},
		{rota.Draining, -1, 12, 0},
	} {
		was := e.failed
		e.observe(s, int64(i+1), rota.Observation{Status: c.see})
		if got := e.failed - was; got != c.moved {
			t.Errorf("%d: %v moved %d, want %d", i+1, c.see, got, c.moved)
		}
		if s.lastUp != c.up || s.firstDown != c.down {
			t.Errorf("%d: up %v, down %v, want %d, %d", i+1, s.lastUp, s.firstDown, c.up, c.down)
		}
	}
}

// countFailed computes what CountFailed returns from the report.
func countFailed(p *Prober) int {
	n := 0
	for _, s := range p.Sights(func(rota.TargetID) bool { return false }) {
		if !s.Down.IsZero() {
			n++
		}
	}
	return n
}

func TestSights(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(20)
		dead := ts[:0:0]
		w.answer = func(id rota.TargetID, _ int) finding {
			if slices.ContainsFunc(dead, func(t rota.Target) bool { return t.ID == id }) {
				return down(rota.ClassTimeout, "no answer")
			}
			return up("fine")
		}
		kill := func(ts []rota.Target) {
			w.mu.Lock()
			dead = ts
			w.mu.Unlock()
		}
		check := func(what string, want, of int) {
			t.Helper()
			synctest.Wait()
			all := p.Sights(func(rota.TargetID) bool { return false })
			if p.CountFailed() != want || countFailed(p) != want || len(all) != of {
				t.Errorf("%s: %d fallen, %d by hand, of %d; want %d of %d", what, p.CountFailed(), countFailed(p), len(all), want, of)
			}
		}
		p.Set(ts)
		time.Sleep(15 * time.Second)
		check("all are up", 0, 20)
		kill(ts[:12])
		time.Sleep(12 * time.Second)
		check("twelve failed", 12, 20)

		// shared is called only for targets that failed.
		asked := 0
		shared := 0
		for _, s := range p.Sights(func(id rota.TargetID) bool { asked++; return id == ts[3].ID }) {
			if s.Shared {
				shared++
				if s.Address != ts[3].Address || s.Up.IsZero() || !s.Down.After(s.Up) {
					t.Errorf("%+v", s)
				}
			}
		}
		if asked != 12 || shared != 1 {
			t.Errorf("asked of %d, %d shared", asked, shared)
		}

		p.Set(ts[2:])
		check("two of those that fell are gone", 10, 18)
		p.Set(ts)
		check("they came back and were not seen up since", 10, 20)
		time.Sleep(30 * time.Second)
		check("nor seen at all", 10, 20)
		kill(nil)
		time.Sleep(12 * time.Second)
		check("all are up again", 0, 20)
		p.Set(nil)
		check("nothing is left", 0, 0)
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
		old := p.Sights(func(rota.TargetID) bool { return false })[0]
		if old.Up.IsZero() {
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
		if now := p.Sights(func(rota.TargetID) bool { return false }); len(now) != 1 || p.CountFailed() != 0 || !now[0].Down.IsZero() {
			t.Errorf("%+v, %d fallen", now, p.CountFailed())
		}
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if now := p.Sights(func(rota.TargetID) bool { return false })[0]; !now.Up.After(old.Up) || !now.Down.IsZero() || p.CountFailed() != 0 {
			t.Errorf("%+v after %+v, %d fallen", now, old, p.CountFailed())
		}
	})
}

func (w *fakeNetwork) inFlight() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.flying)
}

// BenchmarkSights measures Sights, which runs twice a second after many failures, and its memory.
func BenchmarkSights(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			p := New(Options{})
			s := newScheduler(p, nil)
			p.Set(targets(n))
			s.applyTargets()
			now := time.Now()
			for _, e := range s.entries() {
				p.visibility.observe(e, s.now(), rota.Observation{Status: rota.Up})
				p.visibility.observe(e, s.now()+int64(time.Second), rota.Observation{Status: rota.Down})
			}
			b.ReportAllocs()
			for b.Loop() {
				rota.MassFailure(p.Sights(func(rota.TargetID) bool { return false }), now.Add(2*time.Second))
			}
		})
	}
}
