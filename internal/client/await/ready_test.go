package await

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

func TestReadyStep(t *testing.T) {
	e := status.EndpointView{
		Service: "www.example.test", Endpoint: netip.MustParseAddr("192.0.2.1"), Verdict: rota.Up, InAnswer: true,
		Published: []status.PublishedIn{{Publisher: "bind", State: "unread"}},
	}
	has := rota.RRset{Name: "www.example.test.", Type: rota.TypeA, Data: []string{"192.0.2.1"}}
	lacks := rota.RRset{Name: has.Name, Type: has.Type, Data: []string{"192.0.2.2"}}
	for _, c := range []struct {
		plan *api.Plan
		done bool
		want string
	}{
		{nil, false, "rota has not yet read the DNS of publisher bind"},
		{&api.Plan{Unchanged: []rota.RRset{has}}, true, "READY"},
		{&api.Plan{Changes: []rota.Change{{Old: has, New: lacks}}}, true, "READY"},
		{&api.Plan{Changes: []rota.Change{{Old: lacks, New: has}}}, false, "of publisher bind"},
		{&api.Plan{Reasons: []api.PlanReason{{Code: "unreachable", Text: "no answer"}}}, false, "of publisher bind: no answer"},
		{&api.Plan{Changes: []rota.Change{{New: has}}, Reasons: []api.PlanReason{{Code: "released"}}}, true, "writes nothing to this zone"},
	} {
		step, done := readyStep(e, time.Time{}, func(string, string) *api.Plan { return c.plan })
		if done != c.done || !strings.Contains(step, c.want) {
			t.Errorf("with the plan %+v: %q %v, want %q %v", c.plan, step, done, c.want, c.done)
		}
	}
}
