package state_test

import (
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func numberedAddress(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
}

// An edit of a large service, and its explanation, allocate about the same for each endpoint as those of a small one.
func TestLargeServiceCostsLinearly(t *testing.T) {
	allocations := func(n int) float64 {
		v := rota.Service{Name: "www.example.org.", TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety()}
		for i := range n {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: numberedAddress(i + 1), Weight: 1, Checks: []rota.Use{{Check: &statetest.Check}}})
		}
		s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
		if err != nil {
			t.Fatal(err)
		}
		v.Endpoints = v.Endpoints[1:]
		return testing.AllocsPerRun(1, func() {
			next, err := s.Apply(state.Event{Index: 2, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
			if x, _ := explain.Answer(next, v.Name, rota.TypeA); err != nil || len(x.Endpoints) != n-1 || len(explain.Transitions(s, next)) != 1 {
				t.Fatalf("%d of %d endpoints are left: %v", len(x.Endpoints), n, err)
			}
		}) / float64(n)
	}
	if few, many := allocations(100), allocations(1000); many > 2*few {
		t.Errorf("%.0f allocations for each of 1,000 endpoints, %.0f for each of 100", many, few)
	}
}
