package probe

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// gaps returns the times between the probes of a target in whole seconds, for probes that began between from and to.
func (w *fakeNetwork) gaps(id rota.TargetID, from, to time.Duration) []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []int
	last := time.Duration(-1)
	for _, at := range w.started[id] {
		if at < from || at > to {
			continue
		}
		if last >= 0 {
			out = append(out, int((at-last).Round(time.Second)/time.Second))
		}
		last = at
	}
	return out
}

// all reports whether there are values and all are in the range.
func all(vs []int, least, most int) bool {
	return len(vs) > 0 && slices.Min(vs) >= least && slices.Max(vs) <= most
}

// A target that was down for long is probed at the slow interval, and at the normal interval after its first success.
func TestScheduleSlowAfterLongDown(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(50)
		began, back := time.Now(), 40*time.Minute
		w.answer = func(rota.TargetID, int) finding {
			if at := time.Since(began); at > time.Minute && at < back {
				return down(rota.ClassRefused, "connect: refused")
			}
			return up("fine")
		}
		p.Set(ts)
		time.Sleep(45 * time.Minute)
		synctest.Wait()
		perSecond := map[time.Duration]int{}
		for _, target := range ts {
			if g := w.gaps(target.ID, 2*time.Minute, 11*time.Minute); !all(g, 9, 11) {
				t.Fatalf("in the first ten minutes down: %v", g)
			}
			if g := w.gaps(target.ID, 13*time.Minute, back); !all(g, 28, 32) {
				t.Fatalf("long down: %v", g)
			}
			// A probe that begins just before the target is back can already succeed.
			if g := w.gaps(target.ID, back-time.Second, back+35*time.Second); !slices.Contains(g, 1) {
				t.Fatalf("back: %v, want the fast interval while that is proven", g)
			}
			if g := w.gaps(target.ID, back+45*time.Second, 45*time.Minute); !all(g, 9, 11) {
				t.Fatalf("up again: %v", g)
			}
			for _, at := range w.started[target.ID] {
				if at > 20*time.Minute && at < 39*time.Minute {
					perSecond[at.Truncate(10*time.Second)%(30*time.Second)]++
				}
			}
		}
		for at, n := range perSecond { // 50 targets over 38 slow intervals: about 630 in each third
			if n < 200 {
				t.Errorf("%d probes in the third of the slow interval at %v: those that fell at once stay together", n, at)
			}
		}
	})
}

// A lazy target is probed at the slow interval, whatever it answers. It keeps its streak when it is no longer lazy.
func TestScheduleLazy(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		began := time.Now()
		w.answer = func(rota.TargetID, int) finding {
			if at := time.Since(began); at > 10*time.Minute && at < 15*time.Minute && at.Truncate(time.Minute)%(2*time.Minute) == 0 {
				return down(rota.ClassRefused, "connect: refused")
			}
			return up("fine")
		}
		ts := targets(30)
		p.Set(ts)
		time.Sleep(5 * time.Minute)
		lazy := slices.Clone(ts)
		for i := range lazy {
			lazy[i].Lazy = true
		}
		before := p.Report()
		p.Set(lazy)
		time.Sleep(time.Minute)
		synctest.Wait()
		if !slices.Equal(p.Report().Opinions, before.Opinions) {
			t.Error("another opinion although only the rate is another")
		}
		time.Sleep(14 * time.Minute)
		synctest.Wait()
		for _, o := range p.Report().Opinions {
			if g := w.gaps(o.Target, 6*time.Minute, 20*time.Minute); !all(g, 28, 32) {
				t.Fatalf("while nothing depends on it: %v", g)
			}
		}
		p.Set(ts)
		synctest.Wait()
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		for _, target := range ts {
			g := w.gaps(target.ID, 20*time.Minute, 25*time.Minute)
			w.mu.Lock()
			first := w.started[target.ID][slices.IndexFunc(w.started[target.ID], func(at time.Duration) bool { return at >= 20*time.Minute })]
			w.mu.Unlock()
			// After the first probe it moves to its slot, which may come soon.
			if first > 20*time.Minute+11*time.Second || g[0] > 11 || !all(g[1:], 9, 11) {
				t.Fatalf("something depends on it again: first %v after, then %v", first-20*time.Minute, g)
			}
		}
	})
}

// targetsOf returns targets of one address, on the ports from first on.
func targetsOf(address string, first, count int, interval time.Duration) []rota.Target {
	timing := rota.DefaultTiming()
	timing.Interval = interval
	out := make([]rota.Target, count)
	for i := range out {
		out[i] = rota.NewTarget(netip.MustParseAddr(address), rota.Check{Kind: rota.KindTCP, Port: uint16(first + i), Timing: timing})
	}
	return out
}

// leastGap returns the shortest time between two probes of the targets that began after from.
func (w *fakeNetwork) leastGap(t *testing.T, of []rota.Target, from time.Duration) time.Duration {
	t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []time.Duration
	for _, x := range of {
		at := slices.DeleteFunc(slices.Clone(w.started[x.ID]), func(at time.Duration) bool { return at < from })
		if len(at) == 0 {
			t.Fatalf("%s was not probed", x.ID)
		}
		all = append(all, at...)
	}
	slices.Sort(all)
	least := time.Hour
	for i := 1; i < len(all); i++ {
		least = min(least, all[i]-all[i-1])
	}
	return least
}

func TestProbesOfAnAddressKeepApart(t *testing.T) {
	t.Parallel()
	const ten = 10 * time.Second
	eight := targetsOf("192.0.2.1", 1, 8, ten)
	lazy := slices.Clone(eight)
	for i := range 4 {
		lazy[2*i].Lazy = true
	}
	for name, c := range map[string]struct {
		before, targets []rota.Target
		gap             time.Duration
	}{
		"eight":           {nil, eight, ten / 8},
		"IPv6":            {nil, targetsOf("2001:db8::1", 1, 8, ten), ten / 8},
		"a thousand":      {nil, targetsOf("192.0.2.1", 1, 1000, ten), ten / 1000},
		"some are added":  {eight[:3], eight, ten / 8},
		"some are gone":   {eight, eight[:2], ten / 2},
		"some are lazy":   {nil, lazy, ten / 8},
		"other intervals": {nil, slices.Concat(eight[:2], targetsOf("192.0.2.1", 100, 3, 3*ten)), ten / 4},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{History: 1}, func(p *Prober, w *fakeNetwork) {
				p.Set(slices.Concat(c.before, targets(20)))
				time.Sleep(time.Minute)
				p.Set(slices.Concat(c.targets, targets(20)))
				time.Sleep(3 * time.Minute)
				if got := w.leastGap(t, c.targets, 100*time.Second); got < c.gap*8/10 {
					t.Errorf("two probes are %v apart, want about %v", got, c.gap)
				}
			})
		})
	}
}

// With many targets on each address, a start still finds within an interval that all are down, and later failures are found as soon as those of one target.
func TestSharedAddressIsFoundDownInTime(t *testing.T) {
	t.Parallel()
	timing := rota.DefaultTiming()
	for _, count := range []int{2, 7, 10, 13, 300} {
		inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
			expect := func(want rota.Status, after time.Duration) {
				t.Helper()
				time.Sleep(after)
				synctest.Wait()
				for _, o := range p.Report().Opinions {
					if o.Status != want {
						t.Fatalf("%d targets: %s is %v after %v, want %v", count, o.Target, o.Status, after, want)
					}
				}
			}
			w.always(down(rota.ClassRefused, "refused"))
			p.Set(targetsOf("192.0.2.1", 1, count, timing.Interval))
			expect(rota.Down, timing.Interval)
			w.always(up("fine"))
			expect(rota.Up, 2*time.Minute)
			w.always(down(rota.ClassRefused, "refused"))
			expect(rota.Down, timing.DetectionTime())
		})
	}
}

// First probes keep apart from each other, and the fast probes of a target from the regular ones of the others.
func TestEarlyProbesOfAnAddressKeepApart(t *testing.T) {
	t.Parallel()
	for _, count := range []int{4, 5, 8, 10} {
		inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
			all := targetsOf("192.0.2.1", 1, count, 10*time.Second)
			w.always(unknown(rota.ClassResource, "no fast probe follows"))
			p.Set(all)
			time.Sleep(30 * time.Second)
			if got := w.leastGap(t, all, 0); got < 600*time.Millisecond {
				t.Errorf("%d targets: at the start two probes are %v apart", count, got)
			}
			w.always(up("fine"))
			time.Sleep(time.Minute)
			w.mu.Lock()
			w.answer = func(id rota.TargetID, _ int) finding {
				if id == all[0].ID {
					return down(rota.ClassRefused, "refused")
				}
				return up("fine")
			}
			w.mu.Unlock()
			time.Sleep(30 * time.Second)
			// A fast probe moves by half a fast interval at most, which leaves a quarter, less the jitter of a regular probe.
			if got := w.leastGap(t, all, 90*time.Second); got < 180*time.Millisecond {
				t.Errorf("%d targets: while one fails two probes are %v apart", count, got)
			}
		})
	}
}

// If very many targets are probed at the fast interval, at the start or after a failure of all, the rate stays near the
// normal one. No probe is late, and the rate is even soon afterwards.
func TestPacerWithManyTargets(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		const n, interval = 15_000, 5 * time.Second // 3,000 a second normally, and 4,500 fast ones
		const fall = 20 * time.Second
		w.answer = func(rota.TargetID, int) finding {
			if time.Since(w.begin) >= fall {
				return down(rota.ClassRefused, "connect: refused")
			}
			return up("fine")
		}
		ts := targets(n)
		for i := range ts {
			ts[i].Check.Interval = interval
		}
		p.Set(ts)
		known := func(want rota.Status) bool {
			synctest.Wait()
			os := p.Report().Opinions
			return len(os) == n && !slices.ContainsFunc(os, func(o *rota.Opinion) bool { return o.Status != want })
		}
		time.Sleep(interval * 3 / 2)
		if !known(rota.Up) {
			t.Error("a round and a half after the start some target is not known to be up")
		}
		time.Sleep(fall + 3*interval - time.Since(w.begin))
		if !known(rota.Down) {
			t.Error("three intervals after all fell some target is not known to be down")
		}
		time.Sleep(2 * interval)
		synctest.Wait()
		w.mu.Lock()
		defer w.mu.Unlock()
		perSecond := make([]int, 46)
		for id, at := range w.started {
			if at[0] > interval {
				t.Fatalf("%s was first probed after %v, want within an interval", id, at[0])
			}
			for _, a := range at {
				perSecond[int(a/time.Second)]++
			}
		}
		for s, got := range perSecond[:45] {
			least, most := 0, 8600
			if s >= 15 && s < 20 || s >= 40 {
				least, most = 2500, 3500
			}
			if got < least || got > most {
				t.Errorf("%d probes in second %d, want %d to %d", got, s, least, most)
			}
		}
		for _, k := range p.Stats().Kinds {
			for i, late := range k.Lateness.Counts[1:] {
				if late > 0 {
					t.Errorf("%d probes began more than %v s late", late, k.Lateness.Bounds[i])
				}
			}
		}
	})
}

func TestPacer(t *testing.T) {
	timing := rota.Timing{Interval: 10 * time.Second, FastInterval: time.Second}
	for _, c := range []struct {
		name     string
		steady   float64
		hurrying int
		want     time.Duration
	}{
		{"nobody hurries", 10_000, 0, time.Second},
		{"few, and all of them", 100, 1000, time.Second},
		{"as many as may always", 100, minFastRate, time.Second},
		{"twice as many", 100, 2 * minFastRate, 2 * time.Second},
		{"a tenth of very many", 10_000, 10_000, time.Second},
		{"half of very many", 10_000, 45_000, 3 * time.Second},
		{"more than ever will", 10_000, 1_000_000, 10 * time.Second},
	} {
		p := pacer{steadyRate: c.steady, fastTargets: c.hurrying}
		if got := p.fastInterval(timing); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// Each fast target is counted once, and no longer after it is removed.
func TestPacerCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{})
		s := newScheduler(p, nil)
		for _, want := range []int{100, 40, 70, 0} {
			p.Set(targets(want))
			s.applyTargets()
			if s.pacer.fastTargets != want {
				t.Errorf("%d hurry, want %d", s.pacer.fastTargets, want)
			}
			if got := s.pacer.steadyRate; got < float64(want)/10-.001 || got > float64(want)/10+.001 {
				t.Errorf("%v probes a second of %d targets every 10s", got, want)
			}
		}
	})
}
