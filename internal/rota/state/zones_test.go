package state_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// zoneFile returns zones such as "a=1 b=2": names below test, and records. With a ! at their end they are transferred.
func zoneFile(node string, edited bool, text string) state.NodeZones {
	file := state.NodeZones{Node: node, Edited: edited}
	for zone := range strings.FieldsSeq(text) {
		name, _, _ := strings.Cut(zone, "=")
		file.Zones = append(file.Zones, rota.StaticZone{Name: rota.Name(name + ".test."), Hash: zone, Records: []byte(zone), Transferred: strings.HasSuffix(zone, "!")})
	}
	return file
}

// appliedAndStored returns the next state, as a restart reads it.
func appliedAndStored(t *testing.T, st *state.State, e state.Event) *state.State {
	t.Helper()
	e.Index, e.At = st.Index()+1, statetest.Epoch
	before, _ := json.Marshal(st.Snapshot())
	next, err := st.Apply(e)
	if after, _ := json.Marshal(st.Snapshot()); err != nil || string(before) != string(after) {
		t.Fatalf("%v; the old state was %s, and is %s", err, before, after)
	}
	if next, err = state.Restore(next.Snapshot()); err != nil {
		t.Fatal(err)
	}
	return next
}

func withZones(t *testing.T, files ...state.NodeZones) *state.State {
	t.Helper()
	st := appliedAndStored(t, &state.State{}, state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "x", Term: 1, Format: 7}})
	for _, file := range files {
		st = appliedAndStored(t, st, state.Event{Kind: state.EventSpec, Zones: &file})
	}
	return st
}

func TestNewLeaderUnderALeaseRaisesTransferredSerials(t *testing.T) {
	st := withZones(t, zoneFile("", true, "a=1! b=1"))
	next := appliedAndStored(t, st, state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "y", Term: 2, Format: 7}})
	if next.ZoneSerial("a.test.") <= st.ZoneSerial("a.test.") || next.ZoneSerial("b.test.") != st.ZoneSerial("b.test.") {
		t.Error("want a new serial only for the transferred zone")
	}
}
