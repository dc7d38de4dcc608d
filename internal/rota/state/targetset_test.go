package state_test

import (
	"maps"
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
