package randomstate

import (
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// addShifts replaces some events by shifts. A shift needs a healthy target, so it replaces others by good verdicts.
func addShifts(t *rapid.T, s *state.State, e *state.Event) {
	services := slices.DeleteFunc(s.ServiceList().Services(), func(v rota.Service) bool {
		return len(v.Endpoints) < 2 || v.Policy.Failback.TakesPerson()
	})
	if len(services) == 0 {
		return
	}
	switch rapid.IntRange(0, 5).Draw(t, "shift") {
	case 3:
		*e = state.Event{Kind: state.EventVerdicts}
		for _, target := range s.Targets() {
			e.Verdicts = append(e.Verdicts, rota.Verdict{Target: target.ID, Status: rota.Up})
		}
	case 4, 5:
		v := services[rapid.IntRange(0, len(services)-1).Draw(t, "shifted service")]
		to := v.Endpoints[rapid.IntRange(0, len(v.Endpoints)-1).Draw(t, "shifted to")]
		*e = state.Event{Kind: state.EventShift, Actor: "bob", Reason: "canary", Shift: &rota.ShiftOrder{
			Service: v.Name,
			To:      []string{rapid.SampledFrom([]string{to.Key(), "site:" + to.Site}).Draw(t, "target")},
			Percent: rapid.SampledFrom([]int{50, 100, 5}).Draw(t, "percent"),
			Over:    rapid.SampledFrom([]time.Duration{0, 0, 10 * time.Second}).Draw(t, "over"),
			For:     rapid.SampledFrom([]time.Duration{0, 10 * time.Minute}).Draw(t, "for"),
			Back:    rapid.IntRange(0, 7).Draw(t, "back") == 7,
		}}
	}
}
