package state_test

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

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

// An older node reads the same events without the fields of format 8.
func TestFallFromFormat8(t *testing.T) {
	fall := func(q rota.Quorum, w rota.WithoutLeader) string {
		rest, list := writtenFile(t, true, 30)
		named := func(n rota.Name) rota.Service {
			v := list.Services()[0]
			v.Name, v.Policy.WithoutLeader = n, w
			return v
		}
		rest.Quorum, rest.Registers[0].Service.Policy.WithoutLeader = q, w
		list, _ = state.ListOf([]rota.Service{named("www.example.org.")})
		added := state.Added{Service: named("added.example.org."), Definition: state.Definition{Settings: "{}", Endpoints: []state.AddedEndpoint{{Key: "192.0.2.1"}}}}
		s := afterEvents(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 8}}, state.Event{Kind: state.EventSpec, Spec: state.SpecWith(rest, list)},
			state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "files", Services: []rota.Service{named("found.example.org.")}}},
			state.Event{Kind: state.EventService, Added: []state.AddedChange{{Added: added, OfSpec: 2}}}, state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 7}})
		text, _ := json.Marshal(s.Snapshot())

		s = afterEvents(t, s, state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 8}})
		if e, _ := s.Revision().EventForMarks(rest, list); e != nil {
			s = afterEvents(t, s, *e)
		}
		if s.Service("www.example.org.").Policy.WithoutLeader != w {
			t.Error("without_leader does not return with the next upgrade")
		}
		return string(text)
	}
	if got, want := fall(rota.Quorum{Dynamic: true}, rota.WithoutLeaderKeep), fall(rota.Quorum{}, ""); got != want {
		t.Errorf("this node has\n%s\nand an older one\n%s", got, want)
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
