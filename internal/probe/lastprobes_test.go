package probe

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func tracesOf(p *Prober, id rota.TargetID) []Trace {
	last, _ := p.LastProbes(id)
	return last.Traces
}

// With many targets most have no trace, or only one from before their last change. The last result is known all the same.
func TestLastProbesWithoutTraces(t *testing.T) {
	inBubble(t, Options{History: 8}, func(p *Prober, w *fakeNetwork) {
		ts := targets(30)
		p.Set(ts)
		if _, ok := p.LastProbes("unknown"); ok {
			t.Error("an unknown target was probed")
		}
		for _, f := range []finding{up("fine"), down(rota.ClassRefused, "connect: refused"), up("fine")} {
			w.mu.Lock()
			w.answer = func(rota.TargetID, int) finding { return f }
			w.mu.Unlock()
			time.Sleep(5 * time.Minute)
			synctest.Wait()
			without := 0
			for _, x := range ts {
				got, ok := p.LastProbes(x.ID)
				last := got.Streak.Last
				if !ok || got.Streak.Status != f.status || last.Status != f.status || last.Class != f.class || time.Since(last.At) > 2*x.Check.Interval {
					t.Fatalf("all are %v, and %s has %+v", f.status, x.ID, got.Streak)
				}
				hasTrace := len(got.Traces) > 0 && got.Traces[len(got.Traces)-1].Observation.Status == f.status
				if (hasTrace || f.status == rota.Down) && last.Reason != f.reason {
					t.Fatalf("%s has the reason %q, want %q", x.ID, last.Reason, f.reason)
				}
				if !hasTrace {
					without++
				}
			}
			if without == 0 {
				t.Fatal("all targets have traces")
			}
		}
	})
}

// Failures that are too few in a row to change the opinion are not forgotten at once. Those of an outage that is over do not count.
func TestUnstable(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(3)
		w.answer = func(id rota.TargetID, n int) finding {
			if id == ts[0].ID && n%8 == 7 && n < 80 || id == ts[1].ID && n > 5 && n < 15 || n == 20 {
				return down(rota.ClassRefused, "connect: refused")
			}
			return up("fine")
		}
		p.Set(ts)
		time.Sleep(55 * ts[0].Check.Interval)
		if got := p.Unstable(); len(got) != 1 || got[ts[0].ID] < unstableFailures {
			t.Errorf("got %v, want only %s", got, ts[0].ID)
		}
		time.Sleep(100 * ts[0].Check.Interval)
		if got := p.Unstable(); len(got) > 0 {
			t.Errorf("long after the last failure: %v", got)
		}
	})
}
