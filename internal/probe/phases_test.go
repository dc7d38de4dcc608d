package probe

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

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
