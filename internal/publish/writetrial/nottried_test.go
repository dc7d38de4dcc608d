package writetrial

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestNameServersThatCannotBeSeenFailNoTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trial := Trial{Backend: rest.NewBackend(&faultyAPI{}, 0), Zone: zone, Name: name}
		trial.Await = func(context.Context, rota.RRset) (string, error) { return "only read back", ErrNotTried }
		steps := trial.Run(t.Context())
		if len(steps) != 5 || Failed.In(steps) || steps[2].Result != Skipped || steps[2].Text != "only read back" {
			t.Errorf("the steps are %+v", steps)
		}
	})
}
