package state

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// zoneFile returns zones such as "a=1 b=2": names below test, and records. With a ! at their end they are transferred.
func zoneFile(node string, edited bool, text string) NodeZones {
	file := NodeZones{Node: node, Edited: edited}
	for zone := range strings.FieldsSeq(text) {
		name, _, _ := strings.Cut(zone, "=")
		file.Zones = append(file.Zones, rota.StaticZone{Name: rota.Name(name + ".test."), Hash: zone, Records: []byte(zone), Transferred: strings.HasSuffix(zone, "!")})
	}
	return file
}

func recordsText(zones []rota.StaticZone) string {
	var out []string
	for _, z := range zones {
		if len(z.Records) > 0 {
			out = append(out, string(z.Records))
		}
	}
	return strings.Join(out, " ")
}

// appliedAndStored returns the next state, as a restart reads it.
func appliedAndStored(t *testing.T, st *State, e Event) *State {
	t.Helper()
	e.Index, e.At = st.Index()+1, epoch
	before, _ := json.Marshal(st.Snapshot())
	next, err := st.Apply(e)
	if after, _ := json.Marshal(st.Snapshot()); err != nil || string(before) != string(after) {
		t.Fatalf("%v; the old state was %s, and is %s", err, before, after)
	}
	if next, err = Restore(next.Snapshot()); err != nil {
		t.Fatal(err)
	}
	return next
}

func TestSharedZones(t *testing.T) {
	st := appliedAndStored(t, &State{}, Event{Kind: EventLead, Lead: &Lead{Node: "x", Term: 1, Format: rota.NewestFormat}})
	for _, tt := range []struct {
		name    string
		file    NodeZones
		sent    string
		want    string // on the nodes x, y and z
		serials string // that grow
	}{
		{"a single node", zoneFile("", true, "a=0"), "a=0", "||", "ab"},
		{"it begins a cluster", zoneFile("x", true, "a=1 b=1"), "a=1 b=1", "a=1 b=1||", "ab"},
		{"an edit", zoneFile("x", true, "a=2 b=1"), "a=2", "a=2 b=1||", "a"},
		{"a node joins with the old file", zoneFile("y", false, "a=1 b=1"), "a=1", "a=2 b=1|a=2 b=1|", "ab"},
		{"it starts again", zoneFile("y", false, "a=1 b=1"), "", "a=2 b=1|a=2 b=1|", ""},
		{"it gets a copy", zoneFile("y", true, "a=2 b=1"), "", "a=2 b=1|a=2 b=1|", ""},
		{"an edit on a node without dns", zoneFile("z", true, ""), "", "a=2 b=1|a=2 b=1|", ""},
		{"another view", zoneFile("z", true, "a=7"), "a=7", "a=2 b=1|a=2 b=1|a=7", "a"},
		{"an edit of that view", zoneFile("z", true, "a=8"), "a=8", "a=2 b=1|a=2 b=1|a=8", "a"},
		{"an edit of the first view", zoneFile("y", true, "a=3 b=1"), "a=3", "a=3 b=1|a=3 b=1|a=8", "a"},
		{"the views become one", zoneFile("z", true, "a=3"), "", "a=3 b=1|a=3 b=1|a=3", "a"},
		{"and stay one", zoneFile("z", true, "a=4"), "a=4", "a=4 b=1|a=4 b=1|a=4", "a"},
		{"a zone below another", zoneFile("x", true, "a=4 b=1 c.b=1"), "c.b=1", "a=4 b=1 c.b=1|a=4 b=1|a=4", "b"},
		{"a node loses zones", zoneFile("x", true, "a=4"), "", "a=4|a=4 b=1|a=4", ""},
	} {
		was, change := st, st.zones.Change(tt.file)
		st = appliedAndStored(t, st, Event{Kind: EventSpec, Spec: &rota.Spec{Static: tt.name}, Zones: change})
		var sent, serials string
		if change != nil {
			sent = recordsText(change.Zones)
		}
		for _, n := range []rota.Name{"a.test.", "b.test."} {
			if st.ZoneSerial(n) > was.ZoneSerial(n) {
				serials += n.Label()
			}
		}
		got := recordsText(st.zones.Of("x")) + "|" + recordsText(st.zones.Of("y")) + "|" + recordsText(st.zones.Of("z"))
		if got != tt.want || sent != tt.sent || serials != tt.serials {
			t.Errorf("%s: zones %q, sent %q, new serials %q; want %q, %q, %q", tt.name, got, sent, serials, tt.want, tt.sent, tt.serials)
		}
	}
	if len(st.zones) != 2 {
		t.Errorf("zones without a node stay: %v", st.zones)
	}
}

func TestZonesWithOtherEvents(t *testing.T) {
	edit := func(st *State, node, text string) *State {
		return appliedAndStored(t, st, Event{Kind: EventSpec, Zones: st.zones.Change(zoneFile(node, true, text))})
	}
	empty := appliedAndStored(t, &State{}, Event{Kind: EventLead, Lead: &Lead{Node: "x", Term: 1, Format: rota.NewestFormat}})
	old := edit(edit(empty, "x", "a=1 b=1"), "y", "a=7")
	st := edit(old, "x", "a=2 b=2")
	restore := func(backup *State) Event {
		return Event{Kind: EventRestore, Spec: &rota.Spec{}, SharedZones: backup.zones}
	}
	for _, tt := range []struct {
		name, want string
		e          Event
		grows      bool
	}{
		{"a backup", "a=1 b=1|a=7", restore(old), true},
		{"a backup of a release", "a=2 b=2|a=7", restore(empty), false},
		{"a backup of another cluster", "a=2 b=5|a=7", restore(edit(empty, "other", "a=5 b=5")), true},
	} {
		next := appliedAndStored(t, st, tt.e)
		got, grows := recordsText(next.zones.Of("x"))+"|"+recordsText(next.zones.Of("y")), next.ZoneSerial("b.test.") > st.ZoneSerial("b.test.")
		if got != tt.want || grows != tt.grows {
			t.Errorf("%s: %q, a new serial: %v; want %q, %v", tt.name, got, grows, tt.want, tt.grows)
		}
	}
	late := Event{Index: 99, Kind: EventSpec, Zones: old.zones.Change(zoneFile("x", true, "a=1 b=3"))}
	if _, err := st.Apply(late); !errors.Is(err, ErrSpecChanged) {
		t.Errorf("an event that needs records of an earlier state: %v", err)
	}
	inherited := *st
	inherited.zones = st.zones.Within(0)
	if next := edit(&inherited, "x", "a=2 b=2"); recordsText(next.zones.Of("x")) != "a=2 b=2" || next.Serial() != st.Serial() {
		t.Errorf("records that were left out return as %v, with serial %d after %d", next.zones, next.Serial(), st.Serial())
	}
}

func withZones(t *testing.T, files ...NodeZones) *State {
	t.Helper()
	st := appliedAndStored(t, &State{}, Event{Kind: EventLead, Lead: &Lead{Node: "x", Term: 1, Format: rota.NewestFormat}})
	for _, file := range files {
		st = appliedAndStored(t, st, Event{Kind: EventSpec, Zones: &file})
	}
	return st
}

func TestTransferredZonesHaveOneView(t *testing.T) {
	st := withZones(t, zoneFile("x", true, "a=1 b=1"), zoneFile("x", true, "a=1 b=2!"), zoneFile("y", true, "a=7"))
	for _, tt := range []struct {
		file NodeZones
		want error
	}{
		{zoneFile("x", true, "a=1! b=2!"), ErrSeveralViews},
		{zoneFile("y", true, "a=7 b=7"), ErrSeveralViews},
		{zoneFile("z", false, "b=7!"), ErrSeveralViews},
		{zoneFile("z", false, "b=1"), nil},
		{zoneFile("y", true, "a=8 b=2!"), nil},
	} {
		_, err := st.Apply(Event{Index: 99, Kind: EventSpec, Zones: &tt.file})
		if checked := st.CheckZones(&tt.file); !errors.Is(err, tt.want) || !errors.Is(checked, tt.want) {
			t.Errorf("%s: %v and %v, want %v", recordsText(tt.file.Zones), err, checked, tt.want)
		}
	}
	st = appliedAndStored(t, st, Event{Kind: EventRestore, Spec: &rota.Spec{}, SharedZones: withZones(t, zoneFile("x", true, "a=0! b=0!")).zones})
	if got := recordsText(st.zones.Of("x")); got != "a=1 b=0!" {
		t.Errorf("after a restore: %s", got)
	}
}
