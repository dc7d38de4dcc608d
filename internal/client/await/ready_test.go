package await

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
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
		{&api.Plan{Reasons: []api.PlanReason{{Code: api.CodeNameInUse, Text: "mail is in use"}}}, false, "of publisher bind"},
		{&api.Plan{Changes: []rota.Change{{New: has}}, Reasons: []api.PlanReason{{Code: "released"}}}, true, "writes nothing to this zone"},
	} {
		step, done := readyStep(e, progress.Reached(""), time.Time{}, func(string, string) *api.Plan { return c.plan })
		if done != c.done || !strings.Contains(step, c.want) || strings.Contains(step, "mail") {
			t.Errorf("with the plan %+v: %q %v, want %q %v", c.plan, step, done, c.want, c.done)
		}
	}
}

func TestReadyStepOfAReplica(t *testing.T) {
	before := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	later := before.Add(time.Second)
	old := status.ObservedView{Checks: 1, Probed: true, Passed: before}
	works := status.ObservedView{Checks: 1, Probed: true, Passed: later}
	for name, c := range map[string]struct {
		expected bool
		observed status.ObservedView
		done     bool
		want     string
	}{
		"it is back":           {true, works, true, "READY"},
		"no such check":        {true, status.ObservedView{}, true, "no check with `role: observe`"},
		"only agents probe it": {true, status.ObservedView{Checks: 1}, true, "READY"},
		"an old verdict":       {true, old, false, "waiting for a new probe"},
		"it has just stopped":  {true, status.ObservedView{Checks: 1, Probed: true}, false, "the last probe failed"},
		"it is dead":           {true, status.ObservedView{Checks: 1, Failing: []string{"runs"}}, false, "does not pass runs"},
		"there is no primary":  {false, works, false, "not up yet"},
	} {
		e := status.EndpointView{Verdict: rota.Down, Expected: c.expected, Observed: c.observed}
		step, done := readyStep(e, progress.Reached(""), later, nil)
		if done != c.done || !strings.Contains(step, c.want) {
			t.Errorf("%s: %q %v, want %q %v", name, step, done, c.want, c.done)
		}
	}
}
