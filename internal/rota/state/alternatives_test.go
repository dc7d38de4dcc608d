package state_test

import (
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestAlternatives(t *testing.T) {
	for _, c := range []struct {
		policy          rota.Policy
		endpoints, want int
	}{
		{rota.Policy{}, 2, 0},
		{rota.Policy{WithoutLeader: rota.WithoutLeaderKeep}, 2, 0},
		{rota.Policy{Failback: rota.FailbackManual}, 2, 2},
		{rota.Policy{Failback: rota.FailbackStrict}, 32, 32},
		{rota.Policy{Failback: rota.FailbackStrict}, 33, 0},
	} {
		service := rota.Service{Name: rota.MustParseName("db.example.org"), TTL: 30, Safety: rota.DefaultSafety(), Policy: c.policy}
		for i := range c.endpoints {
			address := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
			checks := []rota.Use{{Check: &statetest.Check}}
			service.Endpoints = append(service.Endpoints, rota.Endpoint{Address: address, Weight: 1, Checks: checks})
		}
		spec := rota.Spec{Vantages: []rota.Vantage{{Name: "a"}}, Services: []rota.Service{service}}
		s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Catalog().Alternatives(s.Targets()[0].ID); len(got) != c.want {
			t.Errorf("%+v with %d endpoints: %d alternatives, want %d", c.policy, c.endpoints, len(got), c.want)
		}
	}
}
