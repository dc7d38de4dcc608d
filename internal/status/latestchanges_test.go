package status

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The same change of several services is one row, but an address that left twice is not.
func TestLatestChanges(t *testing.T) {
	at := time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)
	var records []explain.Record
	for _, c := range [][3]string{{"a.", "x y", "y"}, {"a.", "y", "x y"}, {"b.", "x z", "z"}, {"a.", "x y", "y"}} {
		records = append(records, explain.Record{
			Event:       state.Event{At: at},
			Transitions: []explain.Transition{{Service: rota.Name(c[0]), Before: strings.Fields(c[1]), After: strings.Fields(c[2])}},
		})
	}
	want := []LatestChange{{at, "x removed", []string{"a", "b"}}, {at, "x added", []string{"a"}}, {at, "x removed", []string{"a"}}}
	for most := 1; most <= len(want); most++ {
		if diff := cmp.Diff(want[:most], latestChanges(&state.State{}, records, "", most)); diff != "" {
			t.Error(diff)
		}
	}
}

func TestFirstStartRemovesNoStandby(t *testing.T) {
	change := explain.Transition{
		Was: selection.ModeWarmup, Mode: selection.ModeNormal, Before: []string{"main", "standby"}, After: []string{"main"},
	}
	if got, _ := transitionText(&change, "checks pass"); got != "first checked answer: main" {
		t.Error(got)
	}
}

// The first order alone does not explain the change: here a lift seems to remove an address.
func TestChangeBySeveralOrdersSaysSo(t *testing.T) {
	r := explain.Record{
		Event: state.Event{Kind: state.EventLift}, Following: 2,
		Transitions: []explain.Transition{{Service: "a.", Before: []string{"x", "y"}, After: []string{"y"}}},
	}
	if got := latestChanges(&state.State{}, []explain.Record{r}, "", 1); !strings.Contains(got[0].Text, "several changes that waited for a leader") {
		t.Errorf("the change: %v", got)
	}
	if got := EventText(r); !strings.Contains(got, "applied together with 2 later events") {
		t.Errorf("the event: %s", got)
	}
}
