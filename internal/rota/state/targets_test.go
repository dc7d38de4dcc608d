package state_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// Who applies each difference has the targets of the state, also if it sees only some of the states.
func TestTargetsFollowFromDifferences(t *testing.T) {
	type settings struct{ lazy, ownProbes bool }
	onlyLazy := 0
	property.Check(t, func(t *rapid.T) {
		s, seen, has := &state.State{}, state.TargetSet{}, map[rota.TargetID]settings{}
		for i := range rapid.Uint64Range(1, 40).Draw(t, "events") {
			e := randomstate.Event(t, s, false)
			if rapid.IntRange(0, 4).Draw(t, "edit") == 0 {
				e = state.Event{Kind: state.EventSpec, Spec: new(drawEdited(t, s))}
			}
			e.Index, e.At = i+1, statetest.Epoch.Add(time.Duration(i)*20*time.Second)
			for j := range e.Overrides {
				e.Overrides[j].Set, e.Overrides[j].Expires = e.At, e.At.Add(time.Minute)
			}
			if s, _ = s.Apply(e); rapid.IntRange(0, 3).Draw(t, "missed") == 0 {
				continue
			}
			x := s.TargetSet().Since(seen)
			for _, id := range x.Gone {
				delete(has, id)
			}
			for j, target := range x.Set {
				now := settings{target.Lazy, target.OwnProbes}
				if was, known := has[target.ID]; known && was == now || j > 0 && x.Set[j-1].ID >= target.ID {
					t.Fatalf("%s has not changed, or is out of order", target.ID)
				} else if known && was.lazy != now.lazy {
					onlyLazy++
				}
				has[target.ID] = now
			}
			want := map[rota.TargetID]settings{}
			for _, target := range s.Targets() {
				want[target.ID] = settings{target.Lazy, target.OwnProbes}
			}
			if seen = s.TargetSet(); !maps.Equal(has, want) || !slices.IsSorted(x.Gone) {
				t.Fatalf("after %+v: %v, want %v", x, has, want)
			}
		}
	})
	if onlyLazy == 0 {
		t.Error("no target has become lazy")
	}
}

// The table of a state has its targets, and stays the same pointer until they change.
func TestTableOfState(t *testing.T) {
	s, _ := statetest.Grown(t, 20)
	spec := s.Spec()
	spec.Quorum.Need = "all"
	next, err := s.Apply(state.Event{Index: 9, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil || !keepsTable(s, next) {
		t.Errorf("%v: another table of the same targets", err)
	}
	spec.Services = spec.Services[1:]
	next, err = s.Apply(state.Event{Index: 9, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil || keepsTable(s, next) || reportwire.TableOfSet(next.TargetSet(), nil).Fingerprint() == reportwire.TableOfSet(s.TargetSet(), nil).Fingerprint() || len(reportwire.TableOfSet(next.TargetSet(), nil).Targets()) != 10 {
		t.Errorf("%v: the same table of other targets", err)
	}
	back, err := state.Restore(s.Snapshot())
	if err != nil || reportwire.TableOfSet(back.TargetSet(), nil).Fingerprint() != reportwire.TableOfSet(s.TargetSet(), nil).Fingerprint() {
		t.Errorf("%v: another table after a restart", err)
	}
	if n := len(reportwire.TableOfSet((&state.State{}).TargetSet(), nil).Targets()); n != 0 {
		t.Errorf("%d targets of nothing", n)
	}
}

// keepsTable reports whether the table of one state is used again for the next.
func keepsTable(s, next *state.State) bool {
	table := reportwire.TableOfSet(s.TargetSet(), nil)
	return reportwire.TableOfSet(next.TargetSet(), table) == table
}

// All services have the same target, which uses only its own probes while one of them waits for a person.
func TestOwnProbesFollowThePolicies(t *testing.T) {
	manual := rota.Policy{Failback: rota.FailbackManual}
	endpoint := rota.Endpoint{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Checks: []rota.Use{{Check: &statetest.Check}}}
	s := &state.State{}
	var probed rota.Target // as a prober knows it
	for i, step := range []struct {
		policies []rota.Policy
		want     bool
	}{
		{[]rota.Policy{{}, {}}, false},
		{[]rota.Policy{{}, manual}, true},
		{[]rota.Policy{manual, manual}, true},
		{[]rota.Policy{{}, manual}, true},
		{[]rota.Policy{{}}, false},
		{[]rota.Policy{{Failback: rota.FailbackStrict, WithoutLeader: rota.WithoutLeaderFailover}}, true},
		{[]rota.Policy{{}}, false},
		{[]rota.Policy{{WithoutLeader: rota.WithoutLeaderKeep}}, true},
	} {
		spec := rota.Spec{Vantages: []rota.Vantage{{Name: "a"}}}
		for n, policy := range step.policies {
			spec.Services = append(spec.Services, rota.Service{
				Name: rota.MustParseName(fmt.Sprintf("s%d.example.org", n)), TTL: 30,
				Safety: rota.DefaultSafety(), Policy: policy, Endpoints: []rota.Endpoint{endpoint},
			})
		}
		next, err := s.Apply(state.Event{Index: uint64(i + 1), At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
		if err != nil {
			t.Fatal(err)
		}
		for _, changed := range next.TargetSet().Since(s.TargetSet()).Set {
			probed = changed
		}
		s = next
		if all := s.Targets(); all[0].OwnProbes != step.want || probed.OwnProbes != step.want {
			t.Errorf("step %d: the state has %t and the prober %t, want %t", i, all[0].OwnProbes, probed.OwnProbes, step.want)
		}
	}
}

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
