package selection

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func TestServiceStatusIsTheWorstThatIsTrue(t *testing.T) {
	selection := func(v4, v6 Mode) *Selection { return &Selection{V4: FamilyPick{Mode: v4}, V6: FamilyPick{Mode: v6}} }
	disabled := selection(ModeKeep, ModeNormal)
	disabled.DisabledSince = time.Unix(1, 0)
	for _, c := range []struct {
		want       string
		selection  *Selection
		endpoints  rota.StatusCounts
		overridden int
	}{
		{"empty", disabled, rota.StatusCounts{}, 0},
		{"disabled", disabled, rota.StatusCounts{Down: 2}, 0},
		{"down", selection(ModeKeep, ModeNormal), rota.StatusCounts{Down: 1, Draining: 1}, 0},
		{"panic", selection(ModeNormal, ModeKeep), rota.StatusCounts{Up: 1, Down: 3}, 0},
		{"panic", selection(ModeKeep, ModeWarmup), rota.StatusCounts{Draining: 1}, 0},
		{"warmup", selection(ModeNormal, ModeWarmup), rota.StatusCounts{Up: 1, Unknown: 1}, 0},
		{"degraded", selection(ModeNormal, ModeNormal), rota.StatusCounts{Up: 1, Unknown: 1}, 0},
		{"degraded", selection(ModeNormal, ModeNormal), rota.StatusCounts{Up: 2}, 1},
		{"up", selection(ModeNormal, ModeNormal), rota.StatusCounts{Up: 2}, 0},
	} {
		if got := ServiceStatus(c.selection, c.endpoints, c.overridden); string(got) != c.want {
			t.Errorf("%+v, %d overridden: %s, want %s", c.endpoints, c.overridden, got, c.want)
		}
	}
}
