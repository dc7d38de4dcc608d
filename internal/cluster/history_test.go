package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestHistoryBounds(t *testing.T) {
	h := &history{limit: 3}
	for i := range 10 {
		h.add(Record{Event: state.Event{Index: uint64(i + 1)}}, 10)
	}
	h.add(Record{Event: state.Event{Index: 4}}, 10) // again: nothing
	index := func(rs []Record) (out []uint64) {
		for _, r := range rs {
			out = append(out, r.Event.Index)
		}
		return out
	}
	for _, c := range []struct {
		after uint64
		limit int
		want  string
	}{{0, 0, "[8 9 10]"}, {8, 0, "[9 10]"}, {0, 2, "[9 10]"}, {10, 0, "[]"}, {99, 5, "[]"}} {
		if got := fmt.Sprint(index(h.after(c.after, c.limit))); got != c.want {
			t.Errorf("after %d, at most %d: %s, want %s", c.after, c.limit, got, c.want)
		}
	}
	h.add(Record{Event: state.Event{Index: 11}}, maxHistory/3)
	h.add(Record{Event: state.Event{Index: 12}}, maxHistory/3)
	h.add(Record{Event: state.Event{Index: 13}}, maxHistory/2)
	if got := fmt.Sprint(index(h.after(0, 0))); got != "[12 13]" || h.bytes > maxHistory {
		t.Errorf("above the limit of their size: %s, %d bytes", got, h.bytes)
	}
}

// A large event takes no place of others. It is shortened after a while, and stays so after a restart.
func TestLargeEventInHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{limit: 4}
		large := Record{Event: state.Event{Index: 2, Spec: spec(150, 1), Verdicts: make([]rota.Verdict, 130)}, Transitions: make([]explain.Transition, 120)}
		h.add(Record{Event: state.Event{Index: 1}}, 10)
		h.add(large, 2*maxHistory)
		h.add(Record{Event: state.Event{Index: 3, Reason: strings.Repeat("x", largeRecord)}}, largeRecord+20)
		h.add(Record{Event: state.Event{Index: 4}}, 10)
		if got := h.after(0, 0); len(got) != 4 || got[1].Omitted != (explain.Omitted{Services: 50}) || len(got[1].Transitions) != 120 {
			t.Errorf("at first: %d events, without %+v", len(got), got[1].Omitted)
		}
		want := explain.Omitted{Services: 50, Verdicts: 30, Transitions: 20}
		if notes := h.notes(4); len(notes) != 1 || notes[0].Omitted != want || len(notes[0].Shortened.Verdicts) != 100 {
			t.Errorf("notes: %d", len(notes))
		}
		time.Sleep(largeRecordTime + time.Second)
		got := h.after(0, 0)
		if len(got) != 3 || got[1].Omitted != want || len(got[1].Transitions) != 100 || got[2].Event.Index != 4 || h.bytes != 20+jsonSize(&got[1]) {
			t.Errorf("later: %d events, %d bytes, without %+v", len(got), h.bytes, got[1].Omitted)
		}
		if len(large.Event.Spec.Services) != 150 {
			t.Error("the event itself was changed")
		}
	})
}

// Old verdicts are shortened, so that the writes of publishers before them stay.
func TestLongListsTakeNoPlaceOfWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{limit: 100}
		h.add(Record{Event: state.Event{Index: 1, Kind: state.EventPublished}}, largeRecord)
		for i := range uint64(10) {
			h.add(Record{Event: state.Event{Index: 2 + i, Verdicts: make([]rota.Verdict, 500)}}, maxLongLists/4)
			time.Sleep(largeRecordTime + time.Second)
		}
		var lengths []int
		for _, r := range h.after(0, 0) {
			lengths = append(lengths, len(r.Event.Verdicts))
		}
		if got := fmt.Sprint(lengths); got != "[0 100 100 100 100 100 100 500 500 500 500]" {
			t.Errorf("verdicts of the records: %s", got)
		}
	})
}

func TestLargeEventAfterRestart(t *testing.T) {
	dir := t.TempDir()
	n := mustOpen(t, dir)
	large := spec(200, 1)
	large.Services[199].Labels = map[string]string{"a": strings.Repeat("x", largeRecord)}
	e, err := n.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: large, Reason: "large"})
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, n)
	n = mustOpen(t, dir)
	defer mustClose(t, n)
	got := n.Records(e.Index-1, 0)[0]
	if got.Event.Index != e.Index || got.Event.Reason != "large" || got.Omitted.Services != 100 || len(got.Event.Spec.Services) != 100 || n.State().ServiceList().Len() != 200 {
		t.Errorf("event %d (%s) without %+v", got.Event.Index, got.Event.Reason, got.Omitted)
	}
}

// What receivers of notifications were told takes no place of other events.
func TestHistoryOfNotifications(t *testing.T) {
	h := &history{limit: 1000}
	h.add(Record{Event: state.Event{Index: 1, Kind: state.EventOverride}}, 100)
	told := &state.Told{Receiver: "ops", Memory: strings.Repeat("x", state.MaxToldMemory)}
	for i := range 100 {
		h.add(Record{Event: state.Event{Index: uint64(i + 2), Kind: state.EventTold, Told: told}}, state.MaxToldMemory)
	}
	if all := h.after(0, 0); len(all) != 101 || all[100].Event.Told.Receiver != "ops" || all[100].Event.Told.Memory != "" || told.Memory == "" {
		t.Errorf("%d events are left", len(all))
	}
}

// max_change counts the removals in the history. Moving shares must not push them out, neither in memory nor over snapshots and restarts.
func TestRemovalsOutlastMovingShares(t *testing.T) {
	write := func(typ rota.Type, old, next string) state.Event {
		set := func(data string) rota.RRset { return rota.RRset{Name: "a.test.", Type: typ, Data: []string{data}} }
		return state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: "p", Zone: "test.", Changes: []rota.Change{{Old: set(old), New: set(next)}}}}
	}
	weighted := write(rota.TypeA, "192.0.2.2", "192.0.2.2")
	weighted.Published.Changes[0].Old.Variants = []rota.Variant{{Weight: 1, Data: []string{"192.0.2.2"}}}
	weighted.Published.Changes[0].New.Variants = []rota.Variant{{Weight: 2, Data: []string{"192.0.2.2"}}}
	for name, move := range map[string]state.Event{"load": {Kind: state.EventLoad}, "SRV": write(rota.TypeSRV, "1 9 80 b.test.", "1 8 80 b.test."), "variants": weighted} {
		for _, snapshot := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ",snapshot=", snapshot), func(t *testing.T) {
				dir := t.TempDir()
				synctest.Test(t, func(t *testing.T) {
					var removal uint64
					for start := range 3 {
						n, err := Open(Options{Dir: dir, Node: "a", History: 20})
						if err != nil {
							t.Fatal(err)
						}
						waitForLeader(t, n)
						mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(1, 2+start)})
						if start == 0 {
							mustAppend(t, n, write(rota.TypeA, "192.0.2.1", "192.0.2.2"))
							removal = n.State().Index()
							for i := range 25 {
								if snapshot && i == 24 {
									n.fsm.eventsSinceSnapshot.Store(snapshotEvents)
								}
								mustAppend(t, n, move)
								time.Sleep(30 * time.Second)
							}
						}
						if !slices.ContainsFunc(n.Records(0, 0), func(r Record) bool { return r.Event.Index == removal && r.Event.Published != nil }) {
							t.Errorf("the removal is forgotten after %d restarts", start)
						}
						mustClose(t, n)
					}
				})
			})
		}
	}
}
