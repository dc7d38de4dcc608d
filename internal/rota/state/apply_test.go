package state_test

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestApplyRefuses(t *testing.T) {
	s, err := (&state.State{}).Apply(state.Event{Index: 5, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{}})
	if err != nil {
		t.Fatal(err)
	}
	if same, err := s.Apply(state.Event{Index: 5, At: statetest.Epoch, Kind: state.EventTick}); err == nil || same != s {
		t.Errorf("an event of old: %v", err)
	}
	silent := rota.Endpoint{Address: netip.MustParseAddr("192.0.2.1"), Checks: []rota.Use{{}}}
	for _, e := range []state.Event{
		{Kind: "of a later version"},
		{Kind: state.EventSpec},
		{Kind: state.EventLead},
		{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{{Name: "www.example.org.", Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{silent}}}}},
		{Kind: state.EventSpec, Spec: &rota.Spec{Registers: []rota.RegisterTemplate{{Name: "hosts", HostName: "*", HostRecord: "{host}.example.org", Endpoint: rota.Endpoint{Checks: []rota.Use{{}}}}}}},
	} {
		e.Index, e.At = 6, statetest.Epoch.Add(time.Hour)
		next, err := s.Apply(e)
		if err == nil || next.Index() != 6 {
			t.Errorf("%s: index %d, %v", e.Kind, next.Index(), err)
		}
		want := s.Snapshot()
		want.Index = 6
		if d := cmp.Diff(want, next.Snapshot(), cmp.AllowUnexported(selection.Selection{}),
			cmpopts.EquateComparable(netip.Addr{}, (*selection.Selection)(nil))); d != "" {
			t.Errorf("%s changed more than the index:\n%s", e.Kind, d)
		}
	}
}

func TestOverrideBounds(t *testing.T) {
	v := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1")}}}
	s, err := (&state.State{}).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name         string
		address      string
		action       rota.Action
		set, expires time.Time
		ok           bool
	}{
		{"a day", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(rota.DefaultOverride), true},
		{"the longest", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(rota.MaxOverride), true},
		{"too long", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(rota.MaxOverride + 1), false},
		{"short, but in far years", "192.0.2.1", rota.ActionDrain, statetest.Epoch.Add(2 * rota.MaxOverride), statetest.Epoch.Add(2*rota.MaxOverride + time.Hour), false},
		{"nothing", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch, false},
		{"no action", "192.0.2.1", "", statetest.Epoch, statetest.Epoch.Add(time.Hour), false},
		{"no endpoint", "192.0.2.2", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(time.Hour), false},
	} {
		id := rota.EndpointID{Service: v.Name, Address: netip.MustParseAddr(c.address)}
		o := rota.Override{Endpoint: id, Action: c.action, Set: c.set, Expires: c.expires}
		next, err := s.Apply(state.Event{Index: 2, At: statetest.Epoch, Kind: state.EventOverride, Overrides: []rota.Override{o}})
		if ok := err == nil; ok != c.ok || ok != (next.Override(id) != nil) {
			t.Errorf("%s: %v, override %v", c.name, err, next.Override(id))
		}
	}
}

// FuzzApplyJSON applies any event to a state. It may be refused, but must do no harm.
func FuzzApplyJSON(f *testing.F) {
	w := &scenario{t: nil, now: statetest.Epoch, state: &state.State{}}
	for _, line := range []string{
		"service www 192.0.2.1 192.0.2.2 2001:db8::1 fe80::1%eth0 on_all_down fallback fallback sorry", "vantages a b", "load",
		"verdict 192.0.2.1 up", "verdict 192.0.2.2 down", "drain www/192.0.2.1 1h why", "freeze why", "verdict 192.0.2.1 down", "thaw",
	} {
		if err := w.do(line); err != nil {
			f.Fatal(err)
		}
	}
	for _, e := range w.log {
		raw, err := json.Marshal(e)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	f.Add([]byte(`{"kind":"spec","spec":{"services":[{"name":"","endpoints":[{}]}]}}`))
	f.Add([]byte(`{"kind":"instruct","instruction":{"verb":"apply","names":["b.","a.","a."],"until":"2026-01-01T01:00:00Z"}}`))
	f.Add([]byte(`{"kind":"restore","spec":{},"frozen":{},"instructed":[{"verb":"release","publisher":"p","zone":"."}]}`))
	f.Add([]byte(`{"kind":"spec","at":"9999-01-01T00:00:00Z","spec":{"services":[{"name":"a.","endpoints":[{"address":"::1%x"}]}]}}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		var e state.Event
		if json.Unmarshal(raw, &e) != nil {
			return
		}
		e.Index = w.state.Index() + 1
		before := snapshotBytes(t, w.state)
		next, err := w.state.Apply(e)
		if !bytes.Equal(before, snapshotBytes(t, w.state)) {
			t.Fatal("the state before changed")
		}
		if err != nil {
			return
		}
		for _, v := range next.ServiceList().Services() {
			explain.Answer(next, v.Name, rota.TypeA)
			explain.Answer(next, v.Name, rota.TypeAAAA)
		}
		for range next.Wants("bind") {
		}
		explain.Transitions(w.state, next)
		next.Deadline()
		if _, err := state.Restore(next.Snapshot()); err != nil {
			t.Fatal(err)
		}
	})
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
