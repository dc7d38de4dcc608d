package client

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func TestPlanRemoval(t *testing.T) {
	for i, c := range []struct {
		state                  string
		services, instructions int
		begun                  bool
		code                   int
	}{
		{status.LeftKept, 1, 1, false, exitcode.OK},
		{status.LeftKept, maxNames + 1, 2, false, exitcode.OK},
		{status.LeftRemoving, 1, 0, true, exitcode.OK},
		{status.LeftUnreachable, 1, 0, false, exitcode.Held},
	} {
		services := make([]status.RemovedService, c.services)
		for n := range services {
			services[n] = status.RemovedService{Service: fmt.Sprint("s", n), Records: []status.LeftRecords{{Publisher: "bind", State: c.state}}}
		}
		if r := PlanRemoval(services, "moved"); len(r.Instructions) != c.instructions || r.Begun != c.begun || exitcode.Of(r.ByHand) != c.code {
			t.Errorf("case %d: %d instructions, begun: %v, by hand: %v", i, len(r.Instructions), r.Begun, r.ByHand)
		}
	}
}
