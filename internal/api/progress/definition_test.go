package progress

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
)

func TestRolesOfEndpoints(t *testing.T) {
	type addresses = []status.EndpointView
	drain := &rota.Override{Action: rota.ActionDrain}
	for what, c := range map[string]struct {
		addresses addresses
		done      bool
	}{
		"up":                       {addresses{{Verdict: rota.Up, InAnswer: true}}, true},
		"answered while it boots":  {addresses{{Verdict: rota.Unknown, InAnswer: true}}, false},
		"up, but in min_hold":      {addresses{{Verdict: rota.Up, Step: selection.StepEligible}}, false},
		"a healthy standby":        {addresses{{Verdict: rota.Up, Step: selection.StepPriority}}, true},
		"a dead standby":           {addresses{{Verdict: rota.Down, Step: selection.StepPriority}}, false},
		"a replica":                {addresses{{Verdict: rota.Down, Expected: true}}, true},
		"drained and down":         {addresses{{Verdict: rota.Down, Override: drain}}, true},
		"drained, but the last":    {addresses{{Verdict: rota.Up, Override: drain, InAnswer: true}}, false},
		"a host that is not found": {nil, false},
		"half of a host":           {addresses{{Verdict: rota.Up, InAnswer: true}, {Verdict: rota.Down}}, false},
		"half of an alias":         {addresses{{Alias: true}, {Alias: true, Verdict: rota.Up, InAnswer: true}}, true},
	} {
		if got := allInRole(c.addresses); got.Done != c.done {
			t.Errorf("%s: %+v", what, got)
		}
	}
}
