package state_test

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// A change gives a new serial to the zone of the service alone; one of the static records gives it to all.
func TestZoneSerials(t *testing.T) {
	st := &state.State{}
	step := func(e state.Event) {
		t.Helper()
		e.Index, e.At = st.Index()+1, statetest.Epoch.Add(time.Duration(st.Index())*time.Minute)
		next, err := st.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		if st, err = state.Restore(next.Snapshot()); err != nil {
			t.Fatal(err)
		}
	}
	grown := func(was *state.State) (out string) {
		for _, zone := range []rota.Name{"a.test.", "b.test.", "c.test."} {
			switch now := st.ZoneSerial(zone); {
			case now == was.ZoneSerial(zone):
			case int32(now-was.ZoneSerial(zone)) > 0 && now == st.Serial():
				out += string(zone[:1])
			default:
				t.Errorf("serial %d after %d", now, was.ZoneSerial(zone))
			}
		}
		return out
	}
	spec := func(static string, services ...string) state.Event {
		s := &rota.Spec{Static: static}
		for _, n := range services {
			name := rota.MustParseName(n)
			s.Services = append(s.Services, rota.Service{Name: name, Zone: name.Parent(), TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1}, {Address: netip.MustParseAddr("192.0.2.2"), Weight: 1}}})
		}
		return state.Event{Kind: state.EventSpec, Spec: s}
	}
	drain := func(n rota.Name) state.Event {
		return state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{Endpoint: rota.EndpointID{Service: n, Address: netip.MustParseAddr("192.0.2.1")}, Action: rota.ActionForceDown, Set: statetest.Epoch, Expires: statetest.Epoch.Add(24 * time.Hour)}}}
	}
	step(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "x", Term: 1, Format: rota.NewestFormat}})
	step(spec("1", "www.a.test", "www.b.test"))
	for _, tt := range []struct {
		name string
		e    state.Event
		want string
	}{
		{"an endpoint leaves", drain("www.a.test."), "a"},
		{"nothing changes", state.Event{Kind: state.EventTick}, ""},
		{"a service is added", spec("1", "www.a.test", "www.b.test", "mail.b.test"), "b"},
		{"a service is removed", spec("1", "www.a.test", "www.b.test"), "b"},
		{"static records", spec("2", "www.a.test", "www.b.test"), "abc"},
		{"again one alone", drain("www.b.test."), "b"},
	} {
		was := st
		step(tt.e)
		if got := grown(was); got != tt.want {
			t.Errorf("%s: new serials for %q, want %q", tt.name, got, tt.want)
		}
	}
}

// Services are decided in any order, and all nodes must have the same state, whether or not they started again meanwhile.
func TestZoneSerialsOfAllNodes(t *testing.T) {
	spec := &rota.Spec{Vantages: []rota.Vantage{{Name: "v"}}}
	for _, v := range []rota.Service{
		{Name: "www.a.test.", Zone: "a.test.", Publish: []string{rota.Embedded}},
		{Name: "www.b.test.", Publish: []string{rota.Embedded}},
		{Name: "www.c.test.", Publish: []string{"bind"}},
		{Name: "mail.a.test.", Zone: "a.test.", Publish: []string{"bind", rota.Embedded}},
	} {
		v.TTL, v.Safety = 30, rota.DefaultSafety()
		for _, a := range []string{"192.0.2.1", "192.0.2.2"} {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1})
		}
		spec.Services = append(spec.Services, v)
	}
	down := func(names ...rota.Name) state.Event {
		e := state.Event{Kind: state.EventOverride}
		for _, n := range names {
			e.Overrides = append(e.Overrides, rota.Override{Endpoint: rota.EndpointID{Service: n, Address: netip.MustParseAddr("192.0.2.1")}, Action: rota.ActionForceDown, Set: statetest.Epoch, Expires: statetest.Epoch.Add(time.Hour)})
		}
		return e
	}
	events := []state.Event{
		{Kind: state.EventLead, Lead: &state.Lead{Node: "x", Term: 1, Format: rota.NewestFormat}},
		{Kind: state.EventSpec, Spec: spec},
		down("www.c.test."), down("www.a.test."),
		down("www.b.test.", "mail.a.test."),
		{Kind: state.EventLift, Lift: []rota.EndpointID{{Service: "www.a.test.", Address: netip.MustParseAddr("192.0.2.1")}}},
	}
	var want string
	for try := range 50 {
		st := &state.State{}
		var text []byte // of all states
		for i, e := range events {
			e.Index, e.At = uint64(i+1), statetest.Epoch.Add(time.Duration(i)*time.Minute)
			next, err := st.Apply(e)
			if err != nil {
				t.Fatal(err)
			}
			if st = next; try%(i+2) == 1 {
				if st, err = state.Restore(st.Snapshot()); err != nil {
					t.Fatal(err)
				}
			}
			one, err := json.Marshal(st.Snapshot())
			if err != nil {
				t.Fatal(err)
			}
			text = append(append(text, one...), '\n')
		}
		if want == "" {
			want = string(text)
		}
		if string(text) != want {
			t.Fatalf("try %d:\n%s\nwant\n%s", try, text, want)
		}
	}
}

func TestSerialsAfterRollback(t *testing.T) {
	const zone, date = "example.org.", 2026123001
	s := new(state.State)
	apply := func(after time.Duration, e state.Event) uint32 {
		var err error
		e.Index, e.At = s.Index()+1, statetest.Epoch.Add(after)
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
		return s.ZoneSerial(zone)
	}
	lead := state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}}
	apply(0, lead)
	copied := apply(0, state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{
		Zones: []rota.StaticZone{{Name: zone, Hash: "h", Records: make([]byte, 11), Transferred: true}}, Serials: []state.ZoneSerial{{Zone: zone, Serial: date}},
	}})
	if got := apply(time.Hour, lead) - copied; got != 3601 {
		t.Errorf("a copy that is an hour old adds %d", got)
	}
	for ahead, passed := range map[int32]bool{-1: false, 0: false, 1: true, 1e6: true, 15e8: false} {
		want := s.ZoneSerial(zone)
		seen := state.ZoneSerial{Zone: zone, Serial: want + uint32(ahead)}
		if passed {
			want = seen.Serial + 1
		}
		if got := apply(time.Hour, state.Event{Kind: state.EventSerial, Serial: &seen}); got != want {
			t.Errorf("a secondary is ahead by %d: serial %d, want %d", ahead, got, want)
		}
	}
}

// Changed static records increase the serial once.
func TestSerialFollowsStaticRecords(t *testing.T) {
	spec := func(static string) *rota.Spec {
		return &rota.Spec{Static: static, Services: []rota.Service{{
			Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1}},
		}}}
	}
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	st := &state.State{}
	var serials []uint32
	for i, static := range []string{"a", "a", "b", "b", "a"} {
		next, err := st.Apply(state.Event{Index: uint64(i + 1), At: at, Kind: state.EventSpec, Spec: spec(static)})
		if err != nil {
			t.Fatal(err)
		}
		st = next
		serials = append(serials, st.Serial())
	}
	first := serials[0]
	if want := []uint32{first, first, first + 1, first + 1, first + 2}; !slices.Equal(serials, want) {
		t.Errorf("serials %v, want %v", serials, want)
	}
}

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
	st := appliedAndStored(t, &state.State{}, state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "x", Term: 1, Format: rota.NewestFormat}})
	for _, file := range files {
		st = appliedAndStored(t, st, state.Event{Kind: state.EventSpec, Zones: &file})
	}
	return st
}

func TestNewLeaderUnderALeaseRaisesTransferredSerials(t *testing.T) {
	st := withZones(t, zoneFile("", true, "a=1! b=1"))
	next := appliedAndStored(t, st, state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "y", Term: 2, Format: rota.NewestFormat}})
	if next.ZoneSerial("a.test.") <= st.ZoneSerial("a.test.") || next.ZoneSerial("b.test.") != st.ZoneSerial("b.test.") {
		t.Error("want a new serial only for the transferred zone")
	}
}
