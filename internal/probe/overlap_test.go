package probe

import (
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

// Removing a target ends all of its probes. If it is added again at once, their results do not count.
func TestOverlappingProbesEndWithTheirTarget(t *testing.T) {
	for _, again := range []bool{false, true} {
		inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
			w.took = 3 * time.Second
			w.always(down(rota.ClassTimeout, "connect: timed out"))
			p.Set(targets(1))
			time.Sleep(5500 * time.Millisecond)
			synctest.Wait()
			if n := p.Stats().InFlight; n != 2 {
				t.Fatalf("%d probes in flight, want 2", n)
			}
			p.Set(nil)
			if again {
				p.Edit(rota.TargetEdit{Set: targets(1)})
			}
			synctest.Wait()
			if n := p.Stats().InFlight; n != 0 {
				t.Errorf("%d probes of a removed target are in flight", n)
			}
			w.always(up("fine"))
			time.Sleep(5 * time.Second)
			if o := p.Report().Opinions; again && o[0].Status != rota.Up || !again && len(o) != 0 {
				t.Errorf("added again: %v; opinions: %v", again, o)
			}
		})
	}
}
