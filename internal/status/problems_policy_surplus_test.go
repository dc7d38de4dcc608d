package status_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestAReturnedPrimaryIsNoReasonToFailBack(t *testing.T) {
	for _, c := range []struct {
		name     string
		expectUp int
		stopped  bool // The standby is stopped, as in a planned move back.
		surplus  []string
	}{
		{name: "two primaries", expectUp: 1, surplus: []string{first}},
		{name: "only the main server is a primary", expectUp: 1, stopped: true},
		{name: "both servers are meant to be up", expectUp: 2},
		{name: "without expect_up"},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := withLayout(t, func(s *rota.Service) {
				withStrict(s)
				s.Policy.ExpectUp = c.expectUp
				s.Safety.MinHold = 0
			})
			if c.expectUp == 1 { // The standby is a replica until shortly before the failover.
				x.FailAll(time.Minute, second)
				x.Recover(110*time.Second, second)
			}
			x.FailAll(2*time.Minute, first)
			if c.stopped {
				x.FailAll(3*time.Minute, second)
			}
			x.Recover(4*time.Minute, first)

			view := viewOfAPI(x)
			isDue := len(c.surplus) == 0
			if !slices.Equal(view.Unexpected, c.surplus) || view.AwaitsFailback != isDue {
				t.Errorf("unexpected: %v, awaits a failback: %v", view.Unexpected, view.AwaitsFailback)
			}
			if isDue {
				statustest.Mentions(t, x.List(), "[rota failback api.example.org]", "!as the primary")
				return
			}
			statustest.Mentions(t, x.List(), "as the primary", "leaves out "+first, "Do not fail back", "!rota failback")
			oldPrimary := rota.EndpointID{Service: statustest.API + ".", Address: netip.MustParseAddr(first)}
			statustest.Mentions(t, explain.Why(x.State(), oldPrimary), "do not fail back", "!rota failback")
			statustest.Mentions(t, view.Notes, "do not fail back", "!rota failback")
			statustest.Mentions(t, x.Sources.View().Summary(nil).Headline(), "!All servers pass", "!failback is waiting")
		})
	}
}
