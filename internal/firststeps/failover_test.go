package firststeps

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// An endpoint without a check never leaves the answer. One whose monitor has no address is the opposite.
func TestUnresolvedMonitorIsACheckWithoutResult(t *testing.T) {
	v := rota.Service{Endpoints: []rota.Endpoint{{Checks: []rota.Use{{Check: &rota.Check{}, MonitorName: "typo.test."}}}}}
	if got := (&Round{State: new(state.State)}).tally(&v); got != (tally{checked: 1, unknown: 1}) {
		t.Errorf("%+v", got)
	}
}
