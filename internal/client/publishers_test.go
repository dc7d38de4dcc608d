package client

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func TestPlanRemoval(t *testing.T) {
	for i, c := range []struct {
		state                  string
		services, instructions int
		begun                  bool
		code                   int
	}{
		{api.LeftKept, 1, 1, false, exitcode.OK},
		{api.LeftKept, maxNames + 1, 2, false, exitcode.OK},
		{api.LeftRemoving, 1, 0, true, exitcode.OK},
		{api.LeftUnreachable, 1, 0, false, exitcode.Held},
	} {
		services := make([]api.RemovedService, c.services)
		for n := range services {
			services[n] = api.RemovedService{Service: fmt.Sprint("s", n), Records: []api.LeftRecords{{Publisher: "bind", State: c.state}}}
		}
		if r := PlanRemoval(services, "moved"); len(r.Instructions) != c.instructions || r.Begun != c.begun || exitcode.Of(r.ByHand) != c.code {
			t.Errorf("case %d: %d instructions, begun: %v, by hand: %v", i, len(r.Instructions), r.Begun, r.ByHand)
		}
	}
}
