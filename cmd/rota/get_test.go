package main

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
)

// Every kind of event has a text.
func TestEventText(t *testing.T) {
	for _, c := range []struct {
		event state.Event
		want  string
	}{
		{state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: make([]rota.Service, 2)}}, "configuration of 2 services"},
		{state.Event{Kind: state.EventSpec, Edit: &state.SpecEdit{
			Services: []rota.Service{{Name: "a.example.org."}}, Gone: []rota.Name{"b.example.org."}, Rest: &rota.Spec{},
		}}, "edited a.example.org, b.example.org (removed), settings for all services"},
		{state.Event{Kind: state.EventVantages, Vantages: make([]rota.Vantage, 3), Reason: "who votes: a, b, c"}, "3 vantages (who votes: a, b, c)"},
		{state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "a", Site: "ams"}, {ID: "2", Name: "b", Site: "b"}}}, "node a in ams; node b"},
		{state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Gone: true}}}, "node 1 removed"},
		{state.Event{Kind: state.EventRestore, Spec: &rota.Spec{Services: make([]rota.Service, 1)}}, "restored the configuration of 1 service and 0 overrides"},
		{state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 7}}, "a leads, term 7"},
	} {
		if got := eventtext.Summary(explain.Record{Event: c.event}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.event.Kind, got, c.want)
		}
	}
}

// The tables show noisy vantages, draining endpoints, and the percentage of a weight that is used.
func TestTableRows(t *testing.T) {
	now := time.Now()
	if unheard := strings.Join(vantageRow(status.VantageView{State: "unknown", Checks: 3, Up: 3}, now), "|"); strings.ContainsAny(unheard, "03") {
		t.Errorf("counts of a vantage whose report is not known: %s", unheard)
	}
	noisy := strings.Join(vantageRow(status.VantageView{Vantage: "fra", State: "voting", Up: 9, Failing: 4, Noisy: true}, now), "|")
	if !strings.Contains(noisy, "|NOISY: 4 targets that it reports as up had failed probes lately|") {
		t.Error(noisy)
	}
	drains := strings.Join(endpointRow(status.EndpointView{Verdict: rota.Draining, Last: rota.Draining, Took: 12 * time.Millisecond, Weight: 3, Share: 10}, now), "|")
	if !strings.Contains(drains, "|DRAINING|") || !strings.Contains(drains, "|3 (10 %)|") || !strings.Contains(drains, "|12ms|") {
		t.Error(drains)
	}
	tried := strings.Join(endpointRow(status.EndpointView{Verdict: rota.Down, Trial: true}, now), "|")
	if !strings.Contains(tried, "|DOWN (on trial)|") {
		t.Error(tried)
	}
	blind := strings.Join(endpointRow(status.EndpointView{Verdict: rota.Up, Votes: status.VotesView{Of: 2, Against: []string{
		"fra down", "here no permission for ICMP: set sysctl net.ipv4.ping_group_range to include this group, or give CAP_NET_RAW",
	}}}, now), "|")
	if !strings.Contains(blind, "|0/2 (fra down, here no permission for ICMP: set sysctl …)|") {
		t.Error(blind)
	}
	for on, want := range map[string]string{"": "|DOWN|", "a": "|DOWN (on trial in a)|", "a b": "|DOWN (on trial)|"} {
		if got := strings.Join(checkRow(status.CheckView{Verdict: rota.Down, Services: []string{"a", "b"}, Trials: strings.Fields(on)}, now), "|"); !strings.Contains(got, want) {
			t.Errorf("on trial in %q: %s", on, got)
		}
	}
	if w := view.ServiceStatusText(status.ServiceView{Status: "disabled"}); w != "DISABLED" {
		t.Error(w)
	}
}

// The list of publishers shows why one fails, also without -o wide.
func TestPublisherErrorIsShown(t *testing.T) {
	for in, want := range map[string]bool{
		`{"items": [{"publisher": "bind", "zones": [{"zone": "example.org", "state": "failing", "error": "connection refused"}]}]}`: true,
		`{"items": [{"publisher": "bind", "zones": [{"zone": "example.org", "state": "in-step"}]}]}`:                                false,
	} {
		tab, err := publisherTable([]byte(in), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		tab.Write(&b, false, true)
		if got := strings.Contains(b.String(), "ERROR"); got != want || strings.Contains(b.String(), "connection refused") != want {
			t.Errorf("%s:\n%s", in, &b)
		}
	}
}

func TestListOfServicesWarnsOfTheLastResort(t *testing.T) {
	const answer = `{"items": [
		{"service": "a.example.org", "status": "up", "served": {"gets": "planned"}},
		{"service": "b.example.org", "status": "panic", "served": {"gets": "standby", "drained": ["192.0.2.1"]}}]}`
	var out, warnings strings.Builder
	ui := &console{out: &out, err: &warnings, now: time.Now, hints: func() view.Hints { return view.Hints{} }}
	if err := writeResource(ui, resources()[0], []byte(answer), formatTable, false); err != nil {
		t.Fatal(err)
	}
	if want := "b.example.org: only the drained 192.0.2.1 can serve: do not stop it\n"; warnings.String() != want {
		t.Errorf("got %q, want %q", warnings.String(), want)
	}
	if strings.Count(out.String(), "\n") != 2 || strings.Contains(out.String(), "do not stop") {
		t.Errorf("scripts would see the warning:\n%s", out.String())
	}
}
