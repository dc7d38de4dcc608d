package publish

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Each zone has 50 names with two addresses, so max_change allows 30 removals.
func TestLimitCountsCauses(t *testing.T) {
	shared := func(int) []string { return []string{"192.0.2.1", "198.51.100.1"} }
	own := func(i int) []string { return []string{fmt.Sprint("192.0.2.", i+1), fmt.Sprint("198.51.100.", i+1)} }
	fail := func(unreachable bool, endpoints ...int) func(*publishtest.Source) {
		return func(w *publishtest.Source) {
			e := state.Event{Kind: state.EventVerdicts}
			for _, v := range w.State().ServiceList().Services() {
				for _, i := range endpoints {
					x := publishtest.Verdict(rota.Down, v.Endpoints[i].Address.String())
					x.Unreachable = unreachable
					e.Verdicts = append(e.Verdicts, x)
				}
			}
			w.Apply(e)
		}
	}
	keep := func(n int) func(*publishtest.Source) {
		return func(w *publishtest.Source) {
			w.ChangeSpec(func(s *rota.Spec) {
				for i := range s.Services {
					s.Services[i].Endpoints = s.Services[i].Endpoints[:n]
				}
			})
		}
	}
	for _, c := range []struct {
		name          string
		addresses     func(int) []string
		safety        func(*rota.Safety)
		happens       func(*publishtest.Source)
		removed, held int
	}{
		{"one host", shared, nil, fail(false, 0), 50, 0},
		{"one host, and max_change is written", shared, func(s *rota.Safety) { s.MaxChangeSet = true }, fail(true, 0), 30, 20},
		{"one site", own, nil, fail(true, 0), 50, 0},
		{"errors at one site", own, nil, fail(false, 0), 50, 0},
		{"errors in all pools, and no site is lost", func(i int) []string { return append(own(i), fmt.Sprint("203.0.113.", i+1)) }, nil, fail(false, 0), 45, 5},
		{"all probes are blocked, and names would be empty", own, func(s *rota.Safety) { s.OnAllDown = rota.OnAllDownNone }, fail(true, 0, 1), 30, 70},
		{"an edit removes one host", shared, nil, keep(1), 50, 0},
		{"an edit removes many hosts", own, nil, keep(1), 30, 20},
		{"an edit removes the only host", func(int) []string { return []string{"192.0.2.1"} }, nil, keep(0), 15, 35},
	} {
		t.Run(c.name, func(t *testing.T) {
			var services []rota.Service
			var all []string
			for i := range 50 {
				v := publishtest.Service(fmt.Sprintf("s%02d.example.test", i), c.addresses(i)...)
				if v.Safety = rota.DefaultSafety(); c.safety != nil {
					c.safety(&v.Safety)
				}
				for j := range v.Endpoints {
					v.Endpoints[j].Site = []string{"ams", "fra"}[j%2]
				}
				services, all = append(services, v), append(all, c.addresses(i)...)
			}
			w := publishtest.NewSource(t, services...)
			w.Apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
			have := publishtest.Wanted(w.Up(all...))
			c.happens(w)
			if p := planned(w, have, removals{}); gone(p.Changes) != c.removed || heldOf(p) != c.held {
				t.Errorf("%d removed and %d held, want %d and %d", gone(p.Changes), heldOf(p), c.removed, c.held)
			}
		})
	}
}
