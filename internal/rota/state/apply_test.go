package state_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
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
		if d := cmp.Diff(want, next.Snapshot(), cmp.AllowUnexported(selection.Selection{}, selection.Candidate{}),
			cmpopts.EquateComparable(netip.Addr{}, (*selection.Selection)(nil))); d != "" {
			t.Errorf("%s changed more than the index:\n%s", e.Kind, d)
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

func TestEventIDs(t *testing.T) {
	s := &state.State{}
	apply := func(id string) error {
		next, err := s.Apply(state.Event{Index: s.Index() + 1, ID: id, Kind: state.EventTick})
		s = next
		return err
	}
	for i := range state.MaxSeen + 1 {
		if err := apply(fmt.Sprint("id", i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := apply("id7"); !errors.Is(err, state.ErrDuplicate) {
		t.Errorf("the same id again: %v", err)
	}
	if at, ok := s.AppliedAt("id7"); !ok || at != 8 {
		t.Errorf("id7 was event %d, %v", at, ok)
	}
	if err := apply("id0"); err != nil {
		t.Errorf("the oldest is remembered beyond the limit: %v", err)
	}
	if len(s.Snapshot().Seen) != state.MaxSeen {
		t.Errorf("%d ids remembered", len(s.Snapshot().Seen))
	}
	if err := apply(string(make([]byte, state.MaxEventID+1))); err == nil {
		t.Error("an id of any length")
	}
	for range 2 {
		if err := apply(""); err != nil {
			t.Errorf("events without an id: %v", err)
		}
	}
	again, err := state.Restore(s.Snapshot())
	if _, ok := again.AppliedAt("id9"); err != nil || !ok {
		t.Errorf("forgotten by a restart: %v", err)
	}
	if state.EventKind("nonsense").Known() || !state.EventRestore.Known() {
		t.Error("known kinds")
	}
}

// Nodes have different files, so the known services must not change the state.
func TestKnownServicesOnlySaveMemory(t *testing.T) {
	made := func(name rota.Name, address, path string) rota.Service {
		check := &rota.Check{Kind: rota.KindHTTP, Port: 80, Host: name.Short(), Path: path, Timing: rota.DefaultTiming()}
		return rota.Service{Name: name, TTL: 30, Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr(address), Weight: 1, Checks: []rota.Use{{Check: check}}}}}
	}
	known, err := state.ListOf([]rota.Service{
		made("address.test.", "192.0.2.2", "/"), made("check.test.", "192.0.2.1", "/other"), made("removed.test.", "192.0.2.1", "/"), made("same.test.", "192.0.2.1", "/"),
	})
	if err != nil {
		t.Fatal(err)
	}
	e := state.Event{Index: 1, Kind: state.EventSpec, Spec: &rota.Spec{}}
	for _, n := range []rota.Name{"address.test.", "check.test.", "new.test.", "same.test."} {
		e.Spec.Services = append(e.Spec.Services, made(n, "192.0.2.1", "/"))
	}
	valid := func(s *state.State, err error) *state.State {
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	plain := valid(new(state.State).Apply(e))
	want, _ := json.Marshal(plain.Snapshot())
	for how, s := range map[string]*state.State{
		"applied":  valid(new(state.State).ApplySharing(e, known)),
		"restored": valid((&state.Restorer{Known: known}).Restore(plain.Snapshot())),
	} {
		if got, _ := json.Marshal(s.Snapshot()); string(got) != string(want) {
			t.Errorf("%s:\n got %s\nwant %s", how, got, want)
		}
		if s.Service("same.test.").Endpoints[0].Checks[0].Check != known.Service("same.test.").Endpoints[0].Checks[0].Check {
			t.Errorf("%s: the state has its own copy of an equal service", how)
		}
	}
}
