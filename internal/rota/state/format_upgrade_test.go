package state_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// writtenFile returns a configuration with a service and a template, in which fail_open_below and max_change are written or not.
func writtenFile(t *testing.T, written bool, ttl uint32) (rota.Spec, state.ServiceList) {
	v := rota.Service{TTL: ttl, Safety: rota.DefaultSafety(), Publish: []string{"bind"}}
	v.Safety.FailOpenBelowSet, v.Safety.MaxChangeSet = written, written
	rest := rota.Spec{Registers: []rota.RegisterTemplate{{Name: "vms", HostName: "{id}-{service}", ServiceName: "{service}.sky.example.org", Service: v, Endpoint: rota.Endpoint{Weight: 1}}}}
	v.Name, v.Endpoints = "www.example.org.", []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1}}
	list, err := state.ListOf([]rota.Service{v})
	if err != nil {
		t.Fatal(err)
	}
	return rest, list
}

// Written keys stop no upgrade, and count as soon as all nodes know them.
func TestMarksOfWrittenKeys(t *testing.T) {
	st := new(state.State)
	apply := func(e state.Event) {
		t.Helper()
		if e = st.Revision().ForAllNodes(e); e.Format() > st.Format() {
			t.Fatalf("an event %s of format %d in format %d", e.Kind, e.Format(), st.Format())
		}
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
	found := &rota.Discovered{Source: "files", Services: list.Services()}
	found.Services[0].Name = "found.example.org."

	lead(6)
	apply(state.Event{Kind: state.EventSpec, Spec: whole})
	apply(state.Event{Kind: state.EventSpec, Edit: &state.SpecEdit{Of: st.Revision().Index(), Services: whole.Services, Rest: &rest}})
	apply(state.Event{Kind: state.EventDiscover, Discovered: found})
	apply(state.Event{Kind: state.EventRestore, Spec: whole, LacksMarks: true})
	if !state.HasMarks(&whole.Services[0]) || !state.HasMarks(&rest.Registers[0].Service) {
		t.Error("the node's own configuration has lost its marks")
	}
	if event(st.Revision().EventFor(rest, list)) != nil || event(st.Revision().EventForMarks(rest, list)) != nil {
		t.Error("the file differs from the configuration in force while older nodes run")
	}
	if d := state.Differences("files", st.Revision().AssumeMarks([]rota.Service{st.Catalog().Discovered()[0].Service}, found.Services[0].Safety), found.Services); d != nil {
		t.Errorf("a source sees changes: %+v", d)
	}

	lead(7)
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

// The keys of format 7 leave the state while an older node is a member. Nobody edits the file afterwards, so they have to return by themselves.
func TestKeysReturnAfterAnOlderNode(t *testing.T) {
	rest, list := writtenFile(t, true, 30)
	services := list.Services()
	for i := range services {
		services[i].Policy.ExpectUp = 1
	}
	list, err := state.ListOf(services)
	if err != nil {
		t.Fatal(err)
	}
	st := new(state.State)
	apply := func(e state.Event) {
		e.Index, e.At = st.Index()+1, statetest.Epoch
		if st, err = st.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 7}})
	apply(state.Event{Kind: state.EventSpec, Spec: state.SpecWith(rest, list)})
	apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 6}})
	apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 7}})
	e, err := st.Revision().EventForMarks(rest, list)
	if e == nil {
		t.Fatalf("no event: %v", err)
	}
	if apply(*e); st.Service("www.example.org.").Policy.ExpectUp != 1 {
		t.Error("expect_up is not in force")
	}
}

func TestQuorumIsMarkedAfterAnUpgrade(t *testing.T) {
	upgrade := state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 8}}
	for _, from := range []int{6, 7} {
		for _, q := range []rota.Quorum{{Dynamic: true}, {Written: true}} {
			rest, list := writtenFile(t, from == 7, 30)
			rest.Quorum = q
			old := afterEvents(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: from}})
			file := old.Revision().ForAllNodes(state.Event{Kind: state.EventSpec, Spec: state.SpecWith(rest, list)})
			if e, _ := afterEvents(t, old, file).Revision().EventFor(rest, list); e != nil || file.Format() > from {
				t.Fatalf("format %d gets the mark of %+v", from, q)
			}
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

func TestWritingTheQuorumIsAnEdit(t *testing.T) {
	for had, want := range map[string]bool{"": false, "written=true": false, "written=false": true} {
		if got := (state.ConfigHashes{Files: "new", Quorum: "written=true"}).EditedSince(state.ConfigHashes{Files: "old", Quorum: had}); got != want {
			t.Errorf("after %q: edited %v", had, got)
		}
	}
}

// Since format 2 a drained endpoint serves if no other is up, so a new decision would change this answer.
func TestMarkOfTheQuorumChangesNoAnswer(t *testing.T) {
	s, _ := counting(t, rota.Quorum{}, "up")
	spec := s.Spec()
	v, drained := &spec.Services[0], netip.MustParseAddr("192.0.2.2")
	spec.Sites, v.Endpoints = nil, append(v.Endpoints, rota.Endpoint{Address: drained, Weight: 1})
	verdict := func(status rota.Status) state.Event {
		return state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: s.Targets()[0].ID, Status: status}}}
	}
	drain := rota.Override{Endpoint: rota.EndpointID{Service: v.Name, Address: drained}, Action: rota.ActionDrain, Author: "tom", Reason: "work", Set: statetest.Epoch, Expires: statetest.Epoch.Add(time.Hour)}
	s = afterEvents(t, new(state.State), state.Event{Kind: state.EventSpec, Spec: &spec}, verdict(rota.Up), state.Event{Kind: state.EventOverride, Overrides: []rota.Override{drain}}, verdict(rota.Down),
		state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 8}})
	spec.Quorum.Dynamic = true
	if got := afterEvents(t, s, state.Event{Kind: state.EventSpec, Spec: &spec}).Selection(v.Name); !got.Equal(s.Selection(v.Name)) {
		t.Errorf("the answer is now %v", got.V4.Published())
	}
}
