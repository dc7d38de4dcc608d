package state_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// writtenFile returns a configuration with a service and a template, in which fail_open_below and max_change are written or not.
func writtenFile(t *testing.T, written bool, ttl uint32) (rota.Spec, state.ServiceList) {
	v := rota.Service{TTL: ttl, Safety: rota.DefaultSafety(), Publish: []string{"bind"}}
	v.Safety.FailOpenBelowSet, v.Safety.MaxChangeSet = written, written
	rest := rota.Spec{Registers: []rota.RegisterTemplate{{Name: "vms", HostName: "{id}-{service}", ServiceName: "{service}.sky.example.org", Service: v, Endpoint: rota.Endpoint{Weight: 1}}}}
	rest.Quorum.Dynamic = true
	v.Name, v.Endpoints = "www.example.org.", []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1}}
	list, err := state.ListOf([]rota.Service{v})
	if err != nil {
		t.Fatal(err)
	}
	return rest, list
}

// A configuration that was stored without marks gets them from a file that is otherwise in force.
func TestMarksOfWrittenKeys(t *testing.T) {
	st := new(state.State)
	apply := func(e state.Event) {
		t.Helper()
		e.Index, e.At = st.Index()+1, time.Unix(1e9, 0)
		next, err := st.Apply(e)
		if err == nil {
			st, err = state.Restore(next.Snapshot())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	lead := func(format int) {
		apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: format}})
	}
	event := func(e *state.Event, err error) *state.Event {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	marked := func() bool {
		return st.Service("www.example.org.").Safety.FailOpenBelowSet && st.Spec().Registers[0].Service.Safety.MaxChangeSet
	}
	rest, list := writtenFile(t, true, 30)
	whole := state.SpecWith(rest, list)

	lead(6)
	apply(state.Event{Kind: state.EventSpec, Spec: new(state.UnmarkedSpec(*whole))})
	if !state.HasMarks(&whole.Services[0]) || !state.HasMarks(&rest.Registers[0].Service) {
		t.Error("the node's own configuration has lost its marks")
	}
	if same, _ := st.Revision().HasInForce(rest, list); !same {
		t.Error("the file differs from the configuration that an earlier release has stored")
	}

	lead(rota.NewestFormat)
	if event(st.Revision().EventForMarks(writtenFile(t, true, 60))) != nil {
		t.Error("an older file is put in force")
	}
	e := event(st.Revision().EventForMarks(rest, list))
	if e == nil {
		t.Fatal("the marks are not added")
	}
	if apply(*e); !marked() || event(st.Revision().EventForMarks(rest, list)) != nil {
		t.Error("the marks are not in force, or the next node changes them")
	}

	apply(*event(st.Revision().EventFor(writtenFile(t, false, 30))))
	if same, _ := st.Revision().HasInForce(rest, list); same || marked() || event(st.Revision().EventForMarks(rest, list)) != nil {
		t.Error("a person removed the keys on one node, and another node brings them back or does not say that it differs")
	}

	apply(state.Event{Kind: state.EventRestore, Spec: new(state.UnmarkedSpec(*whole)), LacksMarks: true})
	if event(st.Revision().EventForMarks(rest, list)) == nil {
		t.Error("the marks are not added to a backup of an older release")
	}
}

// The hash that earlier releases stored stays the same, and a written key is an edit all the same.
func TestHashOfWrittenKeys(t *testing.T) {
	var hashes [2]state.ListHash
	for i, written := range []bool{false, true} {
		_, list := writtenFile(t, written, 30)
		var err error
		if hashes[i], err = hashes[i].Of(list); err != nil {
			t.Fatal(err)
		}
	}
	if hashes[0].Sum != hashes[1].Sum || hashes[0].Marks == hashes[1].Marks {
		t.Errorf("without the keys %x and %x, with them %x and %x", hashes[0].Sum, hashes[0].Marks, hashes[1].Sum, hashes[1].Marks)
	}
}

func TestQuorumIsMarkedAfterAnUpgrade(t *testing.T) {
	upgrade := state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}}
	for _, from := range []int{6, 7} {
		for _, q := range []rota.Quorum{{Dynamic: true}, {Written: true}} {
			rest, list := writtenFile(t, from == 7, 30)
			rest.Quorum = q
			old := afterEvents(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: from}})
			file := state.Event{Kind: state.EventSpec, Spec: state.SpecWith(rest, list)}
			file.Spec.Quorum = rota.Quorum{}
			for name, events := range map[string][]state.Event{
				"upgrade": {file, upgrade}, "edit during the upgrade": {upgrade, file}, "old backup": {upgrade, {Kind: state.EventRestore, Spec: file.Spec}},
			} {
				s := afterEvents(t, old, events...)
				same, _ := s.Revision().HasInForce(rest, list)
				e, err := s.Revision().EventForMarks(rest, list)
				if !same || e == nil {
					t.Fatalf("%s from %d: in force %v, event %v, %v", name, from, same, e, err)
				}
				if s = afterEvents(t, s, *e); s.Spec().Quorum != q || s.Revision().LacksMarks() {
					t.Errorf("%s from %d: %+v, want %+v", name, from, s.Spec().Quorum, q)
				}
			}
		}
	}
}

// The first release let no drained endpoint serve if all others were down, so a new decision would change its answer.
func TestMarkOfTheQuorumChangesNoAnswer(t *testing.T) {
	w := afterStory(t, "service www.example.org 192.0.2.1 192.0.2.2; load; verdict all up; drain www.example.org/192.0.2.2 1h work")
	before := w.state.Snapshot().Selections
	stored := w.play("verdict 192.0.2.1 down").Snapshot()
	stored.Selections, stored.Spec.Quorum = before, rota.Quorum{}
	s, err := state.Restore(stored)
	if err != nil {
		t.Fatal(err)
	}
	spec := s.Spec()
	spec.Quorum.Dynamic = true
	if got := afterEvents(t, s, state.Event{Kind: state.EventSpec, Spec: &spec}).Selection(localName); !got.Equal(s.Selection(localName)) {
		t.Errorf("the answer is now %v", got.V4.Published())
	}
}

// Earlier releases have stored a written `on_all_down: keep` like the default.
func TestWrittenKeepAfterAnUpgrade(t *testing.T) {
	rest, list := writtenFile(t, false, 30)
	st, err := new(state.State).Apply(state.Event{Index: 1, Kind: state.EventSpec, Spec: state.SpecWith(rest, list)})
	if err != nil {
		t.Fatal(err)
	}
	for ttl, wantsEvent := range map[uint32]bool{30: true, 60: false} {
		rest, list := writtenFile(t, false, ttl)
		services := list.Services()
		services[0].Safety.OnAllDown = rota.OnAllDownWrittenKeep
		rest.Registers[0].Service.Safety.OnAllDown = rota.OnAllDownWrittenKeep
		if list, err = state.ListOf(services); err != nil {
			t.Fatal(err)
		}
		if e, err := st.Revision().EventForNewReading(rest, list); err != nil || (e != nil) != wantsEvent {
			t.Errorf("a file with the TTL %d gives the event %v, %v", ttl, e, err)
		}
	}
}
