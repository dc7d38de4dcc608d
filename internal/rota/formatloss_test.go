package rota

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

func TestFormatLosses(t *testing.T) {
	check := func(c Check) []Use { c.Port, c.Timing = 53, DefaultTiming(); return []Use{{Check: &c}} }
	for _, x := range []struct {
		needs int
		want  string
		use   func(*Spec, *Service) []Event
	}{
		{1, "", func(s *Spec, _ *Service) []Event { s.Offer = "unused"; return nil }},
		{8, "[policy.without_leader (www.example.org)]", func(_ *Spec, v *Service) []Event { v.Policy.WithoutLeader = WithoutLeaderKeep; return nil }},
		{7, "[policy.failback (www.example.org)]", func(_ *Spec, v *Service) []Event { v.Policy.Failback = FailbackManual; return nil }},
		{7, "[newer settings of checks or registration (www.example.org)]", func(_ *Spec, v *Service) []Event {
			v.Endpoints[0].Checks = check(Check{Name: "udp", Kind: KindUDP})
			return nil
		}},
		{7, "[services and endpoints from the API (api.example.org)]", func(_ *Spec, v *Service) []Event {
			added := Added{*v, Definition{Settings: "{}", Endpoints: []AddedEndpoint{{Key: "192.0.2.1"}}}}
			added.Service.Name = "api.example.org."
			return []Event{{Kind: EventService, Added: []AddedChange{{Added: added, OfSpec: 2}}}}
		}},
		{7, "[records from dynamic updates (txt.example.org)]", func(*Spec, *Service) []Event {
			change := UpdateChange{Key: Key{Name: "txt.example.org.", Type: TypeTXT}, Data: []byte{0}}
			return []Event{{Kind: EventUpdate, Update: &Update{UpdateID: UpdateID{Signed: epoch.Unix()}, Zone: "example.org.", Changes: []UpdateChange{change}}}}
		}},
	} {
		spec, list := writtenFile(t, true, 30)
		spec.Quorum.Dynamic, spec.Services = true, list.Services()
		more := x.use(&spec, &spec.Services[0])
		s := afterEvents(t, new(State), append([]Event{{Kind: EventLead, Lead: &Lead{Format: NewestFormat}}, {Kind: EventSpec, Spec: &spec}}, more...)...)
		for format := 1; format <= NewestFormat; format++ {
			if got := FormatLosses(s, format); (len(got) > 0) != (format < x.needs) || format == x.needs-1 && fmt.Sprint(got) != x.want {
				t.Errorf("format %d loses %v; want %s below %d", format, got, x.want, x.needs)
			}
		}
	}
}

// A renamed field would become a loss, and forbid harmless downgrades.
func TestNoLossNamesFields(t *testing.T) {
	var fields []string
	var walk func(reflect.Type)
	walk = func(x reflect.Type) {
		for x.Kind() == reflect.Pointer || x.Kind() == reflect.Slice {
			x = x.Elem()
		}
		for i := 0; x.Kind() == reflect.Struct && i < x.NumField(); i++ {
			if name := x.Name() + "." + x.Field(i).Name; !slices.Contains(fields, name) {
				fields = append(fields, name)
				walk(x.Field(i).Type)
			}
		}
	}
	walk(reflect.TypeFor[Snapshot]())
	for _, name := range noLoss {
		if !slices.Contains(fields, name) {
			t.Errorf("no snapshot has %s", name)
		}
	}
}
