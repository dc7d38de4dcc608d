package state_test

import (
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// Verdicts with equal votes share one slice, also after a restart.
func TestVotesAreShared(t *testing.T) {
	a, b, c := rota.NewTarget(netip.MustParseAddr("192.0.2.1"), statetest.Check), rota.NewTarget(netip.MustParseAddr("192.0.2.2"), statetest.Check), rota.NewTarget(netip.MustParseAddr("192.0.2.3"), statetest.Check)
	v := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety()}
	for _, x := range []rota.Target{a, b, c} {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: x.Address, Weight: 1, Checks: []rota.Use{{Check: &statetest.Check}}})
	}
	st, err := (&state.State{}).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	if err != nil {
		t.Fatal(err)
	}
	verdicts := []rota.Verdict{statetest.Verdict(a.ID, rota.Up, statetest.Epoch), statetest.Verdict(b.ID, rota.Up, statetest.Epoch), statetest.Verdict(c.ID, rota.Down, statetest.Epoch)}
	if st, err = st.Apply(state.Event{Index: 2, At: statetest.Epoch, Kind: state.EventVerdicts, Verdicts: verdicts}); err != nil {
		t.Fatal(err)
	}
	again, err := state.Restore(st.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*state.State{st, again} {
		if x, y, z := s.Verdict(a.ID).Votes, s.Verdict(b.ID).Votes, s.Verdict(c.ID).Votes; &x[0] != &y[0] || &x[0] == &z[0] || z[0].Status != rota.Down {
			t.Errorf("votes at %p, %p and %p: %v", x, y, z, z)
		}
	}
}
