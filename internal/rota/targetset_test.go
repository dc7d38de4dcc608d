package rota

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// Who applies each difference has the targets of the state, also if it sees only some of the states.
func TestTargetsFollowFromDifferences(t *testing.T) {
	onlyLazy := 0
	rapid.Check(t, func(t *rapid.T) {
		s, seen, has := &State{}, TargetSet{}, map[TargetID]bool{} // whether it is lazy
		for i := range rapid.Uint64Range(1, 40).Draw(t, "events") {
			e := drawEvent(t, s, false)
			if rapid.IntRange(0, 4).Draw(t, "edit") == 0 {
				e = Event{Kind: EventSpec, Spec: new(drawEdited(t, s))}
			}
			e.Index, e.At = i+1, epoch.Add(time.Duration(i)*20*time.Second)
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
				if lazy, known := has[target.ID]; known && lazy == target.Lazy || j > 0 && x.Set[j-1].ID >= target.ID {
					t.Fatalf("%s has not changed, or is out of order", target.ID)
				} else if known {
					onlyLazy++
				}
				has[target.ID] = target.Lazy
			}
			want := map[TargetID]bool{}
			for _, target := range s.Targets() {
				want[target.ID] = target.Lazy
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
