package state_test

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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

// withAcceptedRisks returns a state of format 10 in which a configured, a discovered and an added service, and a
// template, accept the risks.
func withAcceptedRisks(t *testing.T, risks ...rota.FailoverCondition) *state.State {
	rest, list := writtenFile(t, true, 30)
	named := func(n rota.Name) []rota.Service {
		v := list.Services()[0]
		v.Name, v.AcceptRisks = n, risks
		return []rota.Service{v}
	}
	rest.Services, rest.Registers[0].Service.AcceptRisks = named("www.example.org."), risks
	added := state.Added{
		Service:    named("added.example.org.")[0],
		Definition: state.Definition{Settings: "{}", Endpoints: []state.AddedEndpoint{{Key: "192.0.2.1"}}},
	}
	return afterEvents(t, new(state.State),
		state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 10}},
		state.Event{Kind: state.EventSpec, Spec: &rest},
		state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "files", Services: named("found.example.org.")}},
		state.Event{Kind: state.EventService, Added: []state.AddedChange{{Added: added, OfSpec: 2}}})
}

// An older node reads the same events without the fields of format 10.
func TestFallFromFormat10(t *testing.T) {
	fall := state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 9}}
	got := asJSON(t, afterEvents(t, withAcceptedRisks(t, rota.ConditionNode), fall).Snapshot())
	want := asJSON(t, afterEvents(t, withAcceptedRisks(t), fall).Snapshot())
	if !bytes.Equal(got, want) {
		t.Errorf("this node has\n%s\nand an older one\n%s", got, want)
	}
}

// Services that are otherwise alike share their settings in memory, and an edit has only the services that differ.
func TestAcceptedRisksTellServicesApart(t *testing.T) {
	s := withAcceptedRisks(t)
	spec := s.Spec()
	other := spec.Services[0]
	other.Name, other.AcceptRisks = "other.example.org.", []rota.FailoverCondition{rota.ConditionTTL}
	spec.Services = []rota.Service{spec.Services[0], other}
	spec.Services[0].AcceptRisks = []rota.FailoverCondition{rota.ConditionNode}
	s = afterEvents(t, s, state.Event{Kind: state.EventSpec, Spec: &spec})
	for _, v := range spec.Services {
		if got := s.Service(v.Name).AcceptRisks; !slices.Equal(got, v.AcceptRisks) {
			t.Errorf("%s accepts %v, want %v", v.Name, got, v.AcceptRisks)
		}
	}
}
