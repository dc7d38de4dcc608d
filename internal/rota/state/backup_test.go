package state_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/util/text"
)

// notRestored are the fields of a Snapshot that stay those of the cluster. The property expects all others from the backup, also new ones.
var notRestored = []string{
	"Index", "At", "Lead", "Seen", "LastOrders", "SpecIndex", "LeasesSince", "Serial", "Zones", "OtherZones",
	"Nodes", "Removed", "Keys", "Joins", "Recoveries", "Authority", "Inputs", "Told", "Signed",
}

type failer interface {
	Helper()
	Fatalf(string, ...any)
}

func textOf(t failer, v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return string(b)
}

func throughJSON[T any](t failer, v T) (out T) {
	if err := json.Unmarshal([]byte(textOf(t, v)), &out); err != nil {
		t.Fatalf("%v", err)
	}
	return out
}

// withEvents applies events, by default at the time of the state.
func withEvents(t failer, s *state.State, events ...state.Event) *state.State {
	t.Helper()
	for _, e := range events {
		if e.Index = s.Index() + 1; e.At.IsZero() {
			e.At = s.At()
		}
		var err error
		if s, err = s.Apply(throughJSON(t, e)); err != nil {
			t.Fatalf("%v", err)
		}
	}
	return s
}

func emptyMachine(t failer, at time.Time) *state.State {
	return withEvents(t, new(state.State), state.Event{Kind: state.EventLead, At: at, Lead: &state.Lead{Node: "new", Term: 1, Format: rota.NewestFormat}})
}

func withBackup(t failer, s, backup *state.State) *state.State {
	t.Helper()
	e, err := state.RestoreEvent(backup, false)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return withEvents(t, s, e)
}

// restoredParts returns the answers and all fields of the state, without the exceptions and the indexes of events.
func restoredParts(t failer, s *state.State) map[string]string {
	snap, out := throughJSON(t, s.Snapshot()), map[string]string{}
	snap.Updates.Results = nil
	snap.Instructed = slices.DeleteFunc(snap.Instructed, func(x state.Instructed) bool { return x.Verb != state.VerbRelease })
	for i := range snap.Instructed {
		snap.Instructed[i].Index = 0
	}
	for i := range snap.SharedZones {
		snap.SharedZones[i].Former = nil
	}
	for _, x := range snap.Discovered {
		for i := 0; x.Added != nil && i < len(x.Added.Endpoints); i++ {
			x.Added.Version, x.Added.Endpoints[i].Version = 0, 0
		}
	}
	for i := range snap.Selections {
		sel := &snap.Selections[i]
		sel.At, sel.Index = time.Time{}, 0
		for p := range s.Catalog().SiteMap().Places() {
			out[fmt.Sprint("answer of ", sel.Service, p)] = fmt.Sprint(s.RecordsFor(sel.Service, p))
		}
	}
	for field, value := range reflect.ValueOf(throughJSON(t, snap)).Fields() {
		if !slices.Contains(notRestored, field.Name) {
			out[field.Name] = textOf(t, value.Interface())
		}
	}
	out["targets"] = textOf(t, s.Targets())
	return out
}

func someStates(t *rapid.T) (earlier, last *state.State) {
	var all []*state.State
	randomstate.WalkAll(t, func(s *state.State) {
		if !s.IsEmpty() {
			all = append(all, s)
		}
	})
	if all == nil {
		t.Skip()
	}
	return all[rapid.IntRange(0, len(all)-1).Draw(t, "earlier")], all[len(all)-1]
}

func TestRestoreOnAnEmptyMachine(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		_, old := someStates(t)
		old = withEvents(t, old, state.Event{Kind: state.EventTick})
		s := emptyMachine(t, old.At())
		for _, z := range old.Revision().Zones() { // a node answers for the zones that its file names
			s = withEvents(t, s, state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Zones: []rota.StaticZone{{Name: z.Name, Hash: "new"}}}})
		}
		s = withBackup(t, s, old)
		got := restoredParts(t, s)
		for part, want := range restoredParts(t, old) {
			if got[part] != want {
				t.Fatalf("%s:\n got %s\nwant %s", part, got[part], want)
			}
		}
		if s.ZoneSerial("example.org.") <= old.Serial() {
			t.Fatalf("serial %d after %d", s.ZoneSerial("example.org."), old.Serial())
		}
	})
}

// A node that has restarted gets the same state as the others, and what was observed or stopped since the backup still counts.
func TestRestoreOverALaterState(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		backup, present := someStates(t)
		restarted := func(s *state.State) *state.State {
			s, err := state.Restore(throughJSON(t, s.Snapshot()))
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		whole := func(s *state.State) string {
			return textOf(t, []any{s.Snapshot(), s.Targets(), s.Deadline(), s.ServiceList().Services()})
		}
		before := whole(present)
		s := withBackup(t, present, backup)
		for _, other := range []*state.State{withBackup(t, restarted(present), backup), restarted(s)} {
			if whole(s) != whole(other) {
				t.Fatalf("nodes differ:\n got %s\nwant %s", whole(s), whole(other))
			}
		}
		explain.Transitions(present, s)
		if whole(present) != before || s.ZoneSerial("example.org.") <= present.Serial() || present.Frozen() != nil && s.Frozen() == nil {
			t.Fatal("the former state has changed, the serial has not grown, or the freeze has ended")
		}
		for _, x := range s.Targets() {
			if want := present.Verdict(x.ID).Status; want != rota.Unknown && s.Verdict(x.ID).Status != want {
				t.Fatalf("%s is not %s", x.ID, want)
			}
		}
	})
}

func TestAnswersAfterARestore(t *testing.T) {
	const name = "shop.example.org."
	now := time.Date(2026, 12, 28, 0, 0, 0, 0, time.UTC)
	main, standby, v6 := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("2001:db8::1")
	check := rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: rota.DefaultTiming()}
	services := func(addresses ...netip.Addr) []rota.Service {
		v := rota.Service{Name: name, TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety(), Policy: rota.Policy{Failback: rota.FailbackManual}}
		v.Safety.MinHold = 0
		for i, a := range addresses {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: a, Weight: 1, Priority: uint16(i + 1), Checks: []rota.Use{{Check: &check}}})
		}
		return []rota.Service{v}
	}
	file := func(all []rota.Service) state.Event {
		return state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: all, Vantages: []rota.Vantage{{Name: "new"}}}}
	}
	source := func(addresses ...netip.Addr) state.Event {
		return state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "targets", Services: services(addresses...)}}
	}
	is := func(a netip.Addr, status rota.Status) state.Event {
		return state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(a, check).ID, Status: status}}}
	}
	drain := state.Event{Kind: state.EventOverride, Overrides: []rota.Override{
		{Endpoint: rota.EndpointID{Service: name, Address: main}, Action: rota.ActionDrain, Set: now, Expires: now.Add(time.Hour)},
	}}
	type events = []state.Event
	failover := events{is(main, rota.Down), is(main, rota.Up)}
	failback := state.Event{Kind: state.EventFailback, At: now.Add(time.Minute), Failback: []rota.Name{name}}
	for what, x := range map[string]struct {
		backup, present events
		want            string
	}{
		"a drain":                 {backup: events{drain}, present: nil, want: "[192.0.2.2] absent"},
		"an expired drain":        {backup: events{drain}, present: events{{Kind: state.EventTick, At: now.Add(time.Hour)}}, want: "[192.0.2.1] absent"},
		"a drained host has left": {backup: events{source(main, standby), file(nil), drain}, present: events{source(standby), file(nil)}, want: "[192.0.2.2] absent"},
		"a host has left":         {backup: events{source(main, standby), file(nil)}, present: events{source(standby), file(nil)}, want: "[192.0.2.2] absent"},
		"a saved failover":        {backup: failover, present: nil, want: "[192.0.2.2] absent"},
		"a later failover":        {backup: nil, present: failover, want: "[192.0.2.2] absent"},
		"a later failback":        {backup: failover, present: append(failover, failback), want: "[192.0.2.1] absent"},
		"an earlier failback":     {backup: append(events{failback}, failover...), present: events{failback}, want: "[192.0.2.2] absent"},
		"a later family":          {backup: nil, present: events{file(services(main, standby, v6)), is(v6, rota.Up)}, want: "[192.0.2.1] withdrawn"},
		"a later service":         {backup: events{file(nil)}, present: nil, want: "1 left"},
	} {
		s := withEvents(t, emptyMachine(t, now), file(services(main, standby)), is(main, rota.Up), is(standby, rota.Up))
		s = withBackup(t, withEvents(t, s, x.present...), withEvents(t, s, x.backup...))
		got := fmt.Sprint(len(s.Publishing().Unmanaged()), " left")
		if sel := s.Selection(name); sel != nil {
			got = fmt.Sprint(sel.V4.Serving(), sel.V6.Mode)
		}
		if f, waits := s.FailoverOf(name); waits { // as with --here
			withEvents(t, s, state.Event{Kind: state.EventFailback, Failback: failback.Failback, Failovers: []state.Failover{f}})
		}
		if got != x.want {
			t.Errorf("%s: %s, want %s", what, got, x.want)
		}
	}
	empty := emptyMachine(t, now)
	newer := state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "new", Term: 1, Format: rota.NewestFormat + 1}}
	for _, backup := range []*state.State{empty, withEvents(t, empty, newer, file(nil))} {
		if _, err := state.RestoreEvent(backup, true); err == nil {
			t.Errorf("an empty or newer backup of format %d is accepted", backup.Format())
		}
	}
}

func TestSerialIsAboveThatOfTheZoneFile(t *testing.T) {
	const zone = "example.org."
	now := time.Date(2026, 12, 28, 0, 0, 0, 0, time.UTC)
	for _, written := range []uint32{7, uint32(now.Unix()), uint32(now.Unix()) + 5, 2026122801, 3940000000, 4200000000} {
		file := state.NodeZones{Zones: []rota.StaticZone{{Name: zone, Hash: "a"}}, Serials: []state.ZoneSerial{{Zone: zone, Serial: written}}}
		start := state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Vantages: []rota.Vantage{{Name: "new"}}}, Zones: &file}
		first := withEvents(t, emptyMachine(t, now), start)
		if int32(first.ZoneSerial(zone)-written) <= 0 || len(first.SerialsAhead(file.Serials)) > 0 {
			t.Errorf("serial %d with %d in the file", first.ZoneSerial(zone), written)
		}
		const changes = 100 // that only secondaries have, when the disk is lost
		later := emptyMachine(t, now.Add(time.Hour))
		for _, s := range []*state.State{withEvents(t, later, start), withBackup(t, later, first)} {
			if int32(s.ZoneSerial(zone)-first.ZoneSerial(zone)) <= changes {
				t.Errorf("serial %d on a new disk, after %d", s.ZoneSerial(zone), first.ZoneSerial(zone))
			}
		}
	}
}

func TestRestoreEvent(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	at := func(i uint64, e state.Event) state.Event { e.Index, e.At = i, now; return e }
	name := rota.MustParseName("www.example.org")
	spec := func(as ...string) *rota.Spec {
		v := rota.Service{Name: name, TTL: 30, Safety: rota.DefaultSafety()}
		for _, a := range as {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1})
		}
		return &rota.Spec{Services: []rota.Service{v}}
	}
	o := rota.Override{Endpoint: rota.EndpointID{Service: name, Address: netip.MustParseAddr("192.0.2.1")}, Action: rota.ActionDrain, Set: now, Expires: now.Add(time.Hour)}
	s := &state.State{}
	for _, e := range []state.Event{
		at(1, state.Event{Kind: state.EventSpec, Spec: spec("192.0.2.1", "192.0.2.2")}),
		at(2, state.Event{Kind: state.EventOverride, Overrides: []rota.Override{o}}),
	} {
		var err error
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	backup, serial := s.Snapshot(), s.Serial()
	s, err := s.Apply(at(3, state.Event{Kind: state.EventSpec, Spec: spec("192.0.2.9")}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Apply(at(4, state.Event{Kind: state.EventRestore})); err == nil {
		t.Error("a restore of nothing")
	}
	if s, err = s.Apply(at(4, state.Event{Kind: state.EventRestore, Spec: &backup.Spec, Overrides: backup.Overrides})); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(text.Strings(s.Selection(name).V4.Published())); got != "[192.0.2.2]" || s.Override(o.Endpoint) == nil {
		t.Errorf("after the restore: %s, override %v", got, s.Override(o.Endpoint))
	}
	if int32(s.Serial()-serial) < 2 {
		t.Errorf("serial %d after %d: it must grow with every change", s.Serial(), serial)
	}
}
