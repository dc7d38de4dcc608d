package probe

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// named returns the entry of a target.
func named(id rota.TargetID) *entry {
	return &entry{entryState: entryState{opinion: &rota.Opinion{Target: id}}}
}

// A trace that history has removed is reused by another probe. That must not change copies that were returned earlier.
func TestHistoryReturnsCopies(t *testing.T) {
	h := newHistory(4)
	first := &Trace{Target: "a", Steps: []rota.ProbeStep{{Name: "connect"}}, Observation: rota.Observation{Status: rota.Up}}
	e := named("a")
	h.add(e, first)
	shown := e.history.traces()
	first.Steps[0].Name = "another probe's"
	if got := shown[0].Steps[0].Name; got != "connect" {
		t.Errorf("a step that was shown has become %q", got)
	}
}

// With many targets most have no trace. Nothing may remain of the removed ones.
func TestHistoryForgetsCompletely(t *testing.T) {
	h := newHistory(20)
	var es []*entry
	for i := range 100 {
		es = append(es, named(rota.TargetID(fmt.Sprintf("%02d", i))))
	}
	for i := range 1000 {
		h.add(es[i%100], &Trace{Target: es[i%100].id(), Observation: rota.Observation{Status: rota.Up}})
	}
	kept, pasts := 0, len(h.unused)
	for _, e := range es {
		if e.history == nil {
			continue
		}
		pasts++
		if n := len(e.history.traces()); n != 1 || e.history.entry != e || e.history.traces()[0].Target != e.id() {
			t.Errorf("target %s: %d traces", e.id(), n)
		}
		kept++
	}
	if kept != 10 || pasts != 10 {
		t.Errorf("%d traces and %d histories of targets, want 10 of each", kept, pasts)
	}
	h.drop(es[95])
	if es[95].history != nil || es[96].history == nil {
		t.Error("another target was dropped")
	}
}

// If the history is smaller than the limit for one target, a new trace may replace the last one of the same target.
func TestHistoryOfOneTrace(t *testing.T) {
	h := newHistory(1)
	a, b := named("a"), named("b")
	for _, e := range []*entry{a, a, b, b, a} {
		h.add(e, &Trace{Target: e.id(), Observation: rota.Observation{Status: rota.Up}})
		if e.history == nil || len(e.history.traces()) != 1 || e.history.traces()[0].Target != e.id() {
			t.Fatalf("%s: %+v", e.id(), e.history)
		}
	}
	if b.history != nil {
		t.Error("its trace gave way and it has a past")
	}
}

// A second Run keeps the traces of the first.
func TestHistoryOutlivesRun(t *testing.T) {
	h := newHistory(20)
	var old, heirs []*entry
	for _, id := range []rota.TargetID{"a", "b", "c"} {
		e := named(id)
		old = append(old, e)
		h.add(e, &Trace{Target: id, Observation: rota.Observation{Status: rota.Up}})
	}
	for _, id := range []rota.TargetID{"b", "c", "d"} {
		heirs = append(heirs, named(id))
	}
	h.transfer(old, func(id rota.TargetID) *entry {
		if i := slices.IndexFunc(heirs, func(e *entry) bool { return e.id() == id }); i >= 0 {
			return heirs[i]
		}
		return nil
	})
	h.add(heirs[0], &Trace{Target: "b", Observation: rota.Observation{Status: rota.Down}})
	for i, want := range []int{2, 1, 0} {
		n := 0
		if p := heirs[i].history; p != nil {
			n = len(p.traces())
		}
		if n != want || old[i].history != nil {
			t.Errorf("%s: %d traces, want %d; the old one: %v", heirs[i].id(), n, want, old[i].history)
		}
	}
}
