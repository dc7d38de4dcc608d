package status

import (
	"maps"
	"slices"
	"testing"
)

func TestEveryZoneStateHasTraits(t *testing.T) {
	words, _ := ZoneState("").Enum()
	ranks := map[int]ZoneState{unknownZoneState.rank: "an unknown state"}
	for _, word := range words {
		state := ZoneState(word)
		traits, hasRow := zoneStates[state]
		if !hasRow {
			t.Errorf("zoneStates has no row for %s", state)
			continue
		}
		if other, isTaken := ranks[traits.rank]; isTaken {
			t.Errorf("%s and %s have the same rank", state, other)
		}
		ranks[traits.rank] = state
	}
	if len(zoneStates) > len(words) {
		t.Errorf("zoneStates has the rows %v, want %v", slices.Sorted(maps.Keys(zoneStates)), words)
	}
}
