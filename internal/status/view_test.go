package status

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
)

// Problems, metrics and brief lists do not look at other services than the unusual ones.
func TestUsualServicesHaveNoProblem(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		walk := randomstate.Walk
		if rapid.Bool().Draw(t, "steered") {
			walk = randomstate.WalkSteered
		}
		walk(t, func(st *state.State) {
			v := (&Sources{State: func() *state.State { return st }, Now: st.At}).View()
			in, unusual := v.situation(), v.Unusual()
			limited(in.problems(in.classes())) // no state may make the texts panic
			for svc := range st.ServiceList().All() {
				if unusual[svc.Name] {
					continue
				}
				x, found := v.Service(svc), in.ownProblems(classOf(svc))
				if len(found)+len(x.Dead)+len(x.Failing) > 0 || x.Status != "up" || x.Up != len(svc.Endpoints) || v.NeedsAllMetrics(svc, st.Selection(svc.Name), nil) {
					t.Fatalf("%+v has the problems %+v", x, found)
				}
			}
		})
	})
}
