package status

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
)

// The last change of an answer is the last one in the list of all.
func TestLastAnswerChange(t *testing.T) {
	var records []explain.Record
	for i, name := range []rota.Name{"a.example.org.", "b.example.org.", "a.example.org."} {
		records = append(records, explain.Record{
			Event:       state.Event{Index: uint64(i + 1)},
			Transitions: []explain.Transition{{Service: name, Type: rota.TypeA}, {Service: name, Type: rota.TypeAAAA}},
		})
	}
	last := map[rota.Key]ChangeView{}
	for _, c := range Changes(records) {
		if c.What == "answer" {
			last[rota.Key{Name: rota.MustParseName(c.Service), Type: c.Type}] = c
		}
	}
	if len(last) == 0 {
		t.Fatal("no answer was changed")
	}
	for k, want := range last {
		if got := lastAnswerChange(records, k.Name, k.Type, want.Event); got == nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("%v: got %+v, want %+v", k, got, want)
		}
		shortened := explain.Record{Event: state.Event{Index: 1 << 20}, Omitted: explain.Omitted{Transitions: 1}}
		if got := lastAnswerChange(append(slices.Clip(records), shortened), k.Name, k.Type, shortened.Event.Index); got != nil {
			t.Errorf("%v: its last change is no longer known, and an earlier one is shown: %+v", k, got)
		}
	}
	if got := lastAnswerChange(records, "none.example.org.", rota.TypeA, 0); got != nil {
		t.Errorf("a change of another service: %+v", got)
	}
}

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
	if got := eventtext.Summary(r); !strings.Contains(got, "applied together with 2 later events") {
		t.Errorf("the event: %s", got)
	}
}
