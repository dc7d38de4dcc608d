package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// All services with another definition or another selection are listed, and no other ones.
func TestChangedServices(t *testing.T) {
	spec := func(change func(v []rota.Service)) state.Event {
		services := []rota.Service{}
		for i := range 4 {
			services = append(services, rota.Service{Name: rota.Name(fmt.Sprintf("s%d.example.org.", i)), TTL: 30, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{
				{Address: pool[0], Weight: 1, Checks: []rota.Use{{Check: new(asking(fmt.Sprintf("/%d", i)))}}},
				{Address: pool[1], Weight: 1, Checks: []rota.Use{{Check: new(asking(fmt.Sprintf("/%d", i)))}}},
			}})
		}
		change(services)
		return state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: services[:3]}}
	}
	verdict := func(a int, path string, s rota.Status) state.Event {
		return state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(pool[a], asking(path)).ID, Status: s}}}
	}
	s := &state.State{}
	for _, c := range []struct {
		what string
		e    state.Event
		want []rota.Name
	}{
		{"first configuration", spec(func([]rota.Service) {}), []rota.Name{"s0.example.org.", "s1.example.org.", "s2.example.org."}},
		{"the same configuration", spec(func([]rota.Service) {}), nil},
		{"a label", spec(func(v []rota.Service) { v[1].Labels = map[string]string{"a": "b"} }), []rota.Name{"s1.example.org."}},
		{"up", verdict(0, "/0", rota.Up), []rota.Name{"s0.example.org."}},
		{"a tick", state.Event{Kind: state.EventTick}, nil},
		{"another TTL", spec(func(v []rota.Service) { v[1].Labels = map[string]string{"a": "b"}; v[2].TTL = 60 }), []rota.Name{"s2.example.org."}},
		{"one removed, one new", spec(func(v []rota.Service) { v[1].Labels = map[string]string{"a": "b"}; v[2] = v[3] }), []rota.Name{"s2.example.org.", "s3.example.org."}},
	} {
		c.e.Index, c.e.At = s.Index()+1, statetest.Epoch
		next, err := s.Apply(c.e)
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(state.ChangedServices(s, next)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.what, got, c.want)
		}
		s = next
	}
}
