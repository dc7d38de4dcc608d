package status

import (
	"reflect"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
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
