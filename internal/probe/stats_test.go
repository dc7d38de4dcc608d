package probe

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func TestLatenessForetellsTheFailover(t *testing.T) {
	inBubble(t, Options{Concurrency: 1}, func(p *Prober, w *fakeNetwork) {
		w.took = 200 * time.Millisecond
		p.Set(targets(20)) // their first probes are late, but only once
		for range 120 {
			time.Sleep(time.Second)
			if worst, late := p.Lateness(); late {
				t.Fatalf("a prober that keeps up is called late: %+v", worst)
			}
		}

		p.Set(targets(100)) // twice as many as it can probe
		time.Sleep(3 * time.Minute)
		worst, late := p.Lateness()
		if !late || worst.Usual != 16*time.Second {
			t.Fatalf("late: %t, %+v", late, worst)
		}
		w.always(down(rota.ClassStatus, "status 500"))
		began := time.Now()
		time.Sleep(3 * time.Minute)
		var took time.Duration
		for _, o := range p.Report().Opinions {
			took = max(took, o.Since.Sub(began))
		}
		if took > worst.Expected || took < worst.Expected/2 {
			t.Errorf("the last target was down after %v, but %v were foretold", took, worst.Expected)
		}

		p.Set(targets(5))
		time.Sleep(90 * time.Second)
		if worst, late := p.Lateness(); late {
			t.Errorf("the warning outlasts its cause: %+v", worst)
		}
	})
}
