package probe

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func TestFirstFailure(t *testing.T) {
	for _, c := range []struct {
		probes     string // u: up; d: down; capital letters: the trace is gone
		fall, want int    // want counts from 1; 0: not known
	}{
		{"uuddd", 3, 3},
		{"UUddd", 3, 3},
		{"uDdd", 3, 0},
		{"uDDd", 3, 0},
		{"ddd", 3, 0},
		{"ududd", 3, 2},
		{"udUUddd", 3, 5},
		{"uddduu", 3, 0},
		{"udd", 1, 2},
		{"uDd", 1, 0},
		{"dd", 1, 0},
	} {
		var l LastProbes
		var want time.Time
		for i, p := range c.probes {
			o := rota.Observation{Status: rota.Up, At: time.Unix(int64(i), 0)}
			if p == 'd' || p == 'D' {
				o.Status = rota.Down
			}
			if l.Streak = l.Streak.Observe(o, rota.Timing{Fall: c.fall, Rise: 2, OK: 2}); p >= 'a' {
				l.Traces = append(l.Traces, Trace{Observation: o, Started: o.At, Streak: l.Streak})
			}
			if i+1 == c.want {
				want = o.At
			}
		}
		if got := l.FirstFailure(); !got.Equal(want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
