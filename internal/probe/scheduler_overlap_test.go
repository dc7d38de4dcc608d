package probe

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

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
