package rota

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"
)

func TestQuorumIsMarkedAfterAnUpgrade(t *testing.T) {
	upgrade := Event{Kind: EventLead, Lead: &Lead{Format: 8}}
	for _, from := range []int{6, 7} {
		for _, q := range []Quorum{{Dynamic: true}, {Written: true}} {
			rest, list := writtenFile(t, from == 7, 30)
			rest.Quorum = q
			old := afterEvents(t, new(State), Event{Kind: EventLead, Lead: &Lead{Format: from}})
			file := old.Revision().ForAllNodes(Event{Kind: EventSpec, Spec: rest.With(list)})
			if e, _ := afterEvents(t, old, file).Revision().EventFor(rest, list); e != nil || file.Format() > from {
				t.Fatalf("format %d gets the mark of %+v", from, q)
			}
			for name, events := range map[string][]Event{
				"upgrade": {file, upgrade}, "edit during the upgrade": {upgrade, file}, "old backup": {upgrade, {Kind: EventRestore, Spec: file.Spec}},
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
	fall := func(q Quorum, w WithoutLeader) string {
		rest, list := writtenFile(t, true, 30)
		named := func(n Name) Service {
			v := list.Services()[0]
			v.Name, v.Policy.WithoutLeader = n, w
			return v
		}
		rest.Quorum, rest.Registers[0].Service.Policy.WithoutLeader = q, w
		list, _ = ListOf([]Service{named("www.example.org.")})
		added := Added{named("added.example.org."), Definition{Settings: "{}", Endpoints: []AddedEndpoint{{Key: "192.0.2.1"}}}}
		s := afterEvents(t, new(State), Event{Kind: EventLead, Lead: &Lead{Format: 8}}, Event{Kind: EventSpec, Spec: rest.With(list)},
			Event{Kind: EventDiscover, Discovered: &Discovered{Source: "files", Services: []Service{named("found.example.org.")}}},
			Event{Kind: EventService, Added: []AddedChange{{Added: added, OfSpec: 2}}}, Event{Kind: EventLead, Lead: &Lead{Format: 7}})
		text, _ := json.Marshal(s.Snapshot())

		s = afterEvents(t, s, Event{Kind: EventLead, Lead: &Lead{Format: 8}})
		if e, _ := s.Revision().EventForMarks(rest, list); e != nil {
			s = afterEvents(t, s, *e)
		}
		if s.Service("www.example.org.").Policy.WithoutLeader != w {
			t.Error("without_leader does not return with the next upgrade")
		}
		return string(text)
	}
	if got, want := fall(Quorum{Dynamic: true}, WithoutLeaderKeep), fall(Quorum{}, ""); got != want {
		t.Errorf("this node has\n%s\nand an older one\n%s", got, want)
	}
}

func TestWritingTheQuorumIsAnEdit(t *testing.T) {
	for had, want := range map[string]bool{"": false, "written=true": false, "written=false": true} {
		if got := (ConfigHashes{Files: "new", Quorum: "written=true"}).EditedSince(ConfigHashes{Files: "old", Quorum: had}); got != want {
			t.Errorf("after %q: edited %v", had, got)
		}
	}
}

// Since format 2 a drained endpoint serves if no other is up, so a new decision would change this answer.
func TestMarkOfTheQuorumChangesNoAnswer(t *testing.T) {
	s, _ := counting(t, Quorum{}, "up")
	spec := s.Spec()
	v, drained := &spec.Services[0], netip.MustParseAddr("192.0.2.2")
	spec.Sites, v.Endpoints = nil, append(v.Endpoints, Endpoint{Address: drained, Weight: 1})
	verdict := func(status Status) Event {
		return Event{Kind: EventVerdicts, Verdicts: []Verdict{{Target: s.Targets()[0].ID, Status: status}}}
	}
	drain := Override{Endpoint: EndpointID{v.Name, drained}, Action: ActionDrain, Author: "tom", Reason: "work", Set: epoch, Expires: epoch.Add(time.Hour)}
	s = afterEvents(t, new(State), Event{Kind: EventSpec, Spec: &spec}, verdict(Up), Event{Kind: EventOverride, Overrides: []Override{drain}}, verdict(Down),
		Event{Kind: EventLead, Lead: &Lead{Format: 8}})
	spec.Quorum.Dynamic = true
	if got := afterEvents(t, s, Event{Kind: EventSpec, Spec: &spec}).Selection(v.Name); !got.equal(s.Selection(v.Name)) {
		t.Errorf("the answer is now %v", got.V4.Published())
	}
}
