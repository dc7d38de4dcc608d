package state_test

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestFormatLosses(t *testing.T) {
	check := func(c rota.Check) []rota.Use {
		c.Port, c.Timing = 53, rota.DefaultTiming()
		return []rota.Use{{Check: &c}}
	}
	for _, x := range []struct {
		needs int
		want  string
		use   func(*rota.Spec, *rota.Service) []state.Event
	}{
		{1, "", func(s *rota.Spec, _ *rota.Service) []state.Event { s.Offer = "unused"; return nil }},
		{10, "[accept_risks (www.example.org)]", func(_ *rota.Spec, v *rota.Service) []state.Event {
			v.AcceptRisks = []rota.FailoverCondition{rota.ConditionNode}
			return nil
		}},
		{8, "[policy.without_leader (www.example.org)]", func(_ *rota.Spec, v *rota.Service) []state.Event {
			v.Policy.WithoutLeader = rota.WithoutLeaderKeep
			return nil
		}},
		{7, "[policy.failback (www.example.org)]", func(_ *rota.Spec, v *rota.Service) []state.Event { v.Policy.Failback = rota.FailbackManual; return nil }},
		{7, "[newer settings of checks or registration (www.example.org)]", func(_ *rota.Spec, v *rota.Service) []state.Event {
			v.Endpoints[0].Checks = check(rota.Check{Name: "udp", Kind: rota.KindUDP})
			return nil
		}},
		{7, "[services and endpoints from the API (api.example.org)]", func(_ *rota.Spec, v *rota.Service) []state.Event {
			added := state.Added{Service: *v, Definition: state.Definition{Settings: "{}", Endpoints: []state.AddedEndpoint{{Key: "192.0.2.1"}}}}
			added.Service.Name = "api.example.org."
			return []state.Event{{Kind: state.EventService, Added: []state.AddedChange{{Added: added, OfSpec: 2}}}}
		}},
		{7, "[records from dynamic updates (txt.example.org)]", func(*rota.Spec, *rota.Service) []state.Event {
			change := state.UpdateChange{Key: rota.Key{Name: "txt.example.org.", Type: rota.TypeTXT}, Data: []byte{0}}
			return []state.Event{{Kind: state.EventUpdate, Update: &state.Update{UpdateID: state.UpdateID{Signed: statetest.Epoch.Unix()}, Zone: "example.org.", Changes: []state.UpdateChange{change}}}}
		}},
	} {
		spec, list := writtenFile(t, true, 30)
		spec.Quorum.Dynamic, spec.Services = true, list.Services()
		more := x.use(&spec, &spec.Services[0])
		s := afterEvents(t, new(state.State), append([]state.Event{{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}}, {Kind: state.EventSpec, Spec: &spec}}, more...)...)
		for format := 1; format <= rota.NewestFormat; format++ {
			if got := s.FormatLosses(format); (len(got) > 0) != (format < x.needs) || format == x.needs-1 && fmt.Sprint(got) != x.want {
				t.Errorf("format %d loses %v; want %s below %d", format, got, x.want, x.needs)
			}
		}
	}
}
