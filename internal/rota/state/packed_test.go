package state_test

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// sameSelection reports whether two states have the same selection of a service, because it was not decided anew in between.
func sameSelection(a, b *state.State, n rota.Name) bool {
	return a.PackedSelection(n) == b.PackedSelection(n)
}

// Selections that one event decides alike share memory, and so do verdicts.
func TestAlikeShareMemory(t *testing.T) {
	s, ids := statetest.Grown(t, 100)
	a, b := s.PackedSelection("s000000.example.org."), s.PackedSelection("s000001.example.org.")
	if kindOf(a) == 0 || kindOf(a) != kindOf(b) {
		t.Error("two selections do not share memory")
	}
	if a == b {
		t.Error("two services have the same addresses")
	}
	x, y := s.PackedVerdict(ids[0]), s.PackedVerdict(ids[99])
	if x == nil || x != y {
		t.Error("two verdicts do not share memory")
	}
	again, err := state.Restore(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	if c := again.PackedSelection("s000000.example.org."); !reflect.DeepEqual(c, a) {
		t.Errorf("after a restart: %+v", c)
	}
}

// Who asks for a service with many endpoints again and again gets the same copy, and another one after a change.
func TestRecentCopies(t *testing.T) {
	s, _ := statetest.Grown(t, 10)
	v := *s.Service("s000000.example.org.")
	v.Endpoints = nil
	for i := range 200 {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{10, 9, 0, byte(i)}), Weight: 1})
	}
	apply := func(e state.Event) {
		e.Index, e.At = s.Index()+1, statetest.Epoch.Add(time.Hour)
		next, err := s.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		s = next
	}
	apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	if a, b := s.Service(v.Name), s.Service(v.Name); a != b || len(a.Endpoints) != 200 {
		t.Error("the service was copied twice")
	}
	was := s.Selection(v.Name)
	if was != s.Selection(v.Name) || len(was.V4.Candidates) != 200 {
		t.Error("the selection was copied twice")
	}
	drain := rota.Override{Endpoint: rota.EndpointID{Service: v.Name, Address: v.Endpoints[7].Address}, Action: rota.ActionDrain, Set: statetest.Epoch.Add(time.Hour), Expires: statetest.Epoch.Add(2 * time.Hour)}
	apply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{drain}})
	if is := s.Selection(v.Name); is == was || len(is.V4.Serving()) != 199 || len(was.V4.Serving()) != 200 {
		t.Error("after a change there is still the old selection")
	}
	v.Endpoints = slices.Clone(v.Endpoints)
	v.Endpoints[0].Address = numberedAddress(1)
	apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	restored, err := state.Restore(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*state.State{s, restored} {
		if s.Service(v.Name).Endpoints[0].Address != numberedAddress(1) || s.Selection(v.Name).Candidate(numberedAddress(1)) == nil {
			t.Error("after an edit there is still the old address")
		}
		if n := testing.AllocsPerRun(10, func() { _, _ = s.Service(v.Name), s.Selection(v.Name) }); n != 0 {
			t.Errorf("reading takes %v allocations", n)
		}
	}
}

// kindOf returns the address of what a selection may share with others.
func kindOf(p selection.Packed) uintptr { return reflect.ValueOf(p).FieldByName("like").Pointer() }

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
