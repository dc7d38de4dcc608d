package probe

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func TestFirstFailure(t *testing.T) {
	for _, c := range []struct {
		probes     string // u: up; d: down
		fall, want int    // want counts from 1; 0: not known
	}{
		{"uuddd", 3, 3},
		{"ddd", 3, 0},
		{"ududd", 3, 2},
		{"uduuddd", 3, 5},
		{"uddduu", 3, 0},
		{"udd", 1, 2},
		{"dd", 1, 0},
	} {
		var e entry
		var streak rota.Streak
		for i, p := range c.probes {
			o := rota.Observation{Status: rota.Up, At: time.Unix(int64(i), 0)}
			if p == 'd' {
				o.Status = rota.Down
			}
			was := streak
			streak = was.Observe(o, rota.Timing{Fall: c.fall, Rise: 2, OK: 2})
			e.noteFirstFailure(was, streak, int64(i+1)*coarseUnit)
		}
		if e.firstFailure != coarseOffset(c.want) {
			t.Errorf("%+v: %v", c, e.firstFailure)
		}
	}
}

func TestNamesOfAServerShareTheirFirstFailureOnlyIfItsPortIsClosed(t *testing.T) {
	for mode, isShared := range map[serverMode]bool{serverRefuses: true, serverIsSilent: true, serverAnswers500: false} {
		all := namesOnServer(20)
		withCrowdedServer(t, all, func(t *testing.T, s *crowdedServer) {
			began := time.Now()
			s.runs(mode, 2*time.Minute)
			times := map[int64]bool{}
			for _, target := range all {
				at := s.prober.FirstFailure(target.ID)
				if began.Sub(at) > time.Duration(coarseUnit) || isShared && at.Sub(began) > 5*time.Second {
					t.Errorf("mode %d: the first failure is %v after the server's", mode, at.Sub(began))
				}
				times[at.UnixMilli()] = true
			}
			if isShared != (len(times) == 1) {
				t.Errorf("mode %d: the names have %d different times", mode, len(times))
			}
			s.runs(serverWorks, 2*time.Minute)
			if at := s.prober.FirstFailure(all[0].ID); !at.IsZero() {
				t.Errorf("mode %d: a target that is up has the first failure %v", mode, at)
			}
		})
	}
}
