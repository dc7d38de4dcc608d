package node

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestWorkGivesWayToASurge(t *testing.T) {
	small, _ := statetest.Grown(t, 100)
	large, _ := statetest.Grown(t, surgeEndpoints+10)
	for name, c := range map[string]struct {
		state     *state.State
		perSecond int // verdicts
		seconds   uint64
		failing   uint64 // for so many of these seconds the verdicts are down, and then up
		waits     time.Duration
	}{
		"a small installation":     {small, 3000, 20, 20, 0},
		"a few servers fail":       {large, 100, 20, 20, 0},
		"a site fails":             {large, 3000, 20, 20, 19*time.Second + surgeWindow},
		"a site fails and returns": {large, 3000, 20, 8, 8 * time.Second},
		"failures without an end":  {large, 3000, 3600, 3600, maxSurgeLag},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := &surge{state: func() *state.State { return c.state }}
			s.records = func(after uint64, _ int) (all []explain.Record) {
				newest := min(uint64(time.Since(began)/time.Second)+1, c.seconds)
				for index := after + 1; index <= newest; index++ {
					status := rota.Up
					if index <= c.failing {
						status = rota.Down
					}
					verdicts := slices.Repeat([]rota.Verdict{{Status: status}}, c.perSecond)
					all = append(all, explain.Record{Event: state.Event{Index: index, Verdicts: verdicts}})
				}
				return all
			}
			s.giveWay(t.Context())
			if got := time.Since(began); got != c.waits {
				t.Errorf("%s: the work waited %v, want %v", name, got, c.waits)
			}
		})
	}
}
