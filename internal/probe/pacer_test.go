package probe

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
