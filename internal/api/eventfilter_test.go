package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// Events can be selected by time and by what they are about; of an event about several endpoints only their part is shown.
func TestEventFilter(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10", "198.51.100.11")
	x.Fail(5*time.Minute, "192.0.2.20", "connect: refused", "ams", "fra", "nyc")
	s := serverOf(x)
	for query, want := range map[string]string{
		"":         "lead spec verdicts override/2 verdicts/1",
		"since=6m": "verdicts/1",
		"since=" + statustest.Start.Add(2*time.Minute).UTC().Format(time.RFC3339): "verdicts/1",
		"since=02:16Z":                     "verdicts/1",
		"since=23:59Z":                     "lead spec verdicts override/2 verdicts/1", // yesterday
		"match=198.51.100.11":              "spec verdicts/1 override/1",               // the first answer, too
		"match=api.example.org":            "spec verdicts/4 verdicts/1",
		"match=api.example.org&limit=1":    "verdicts/1",
		"match=api.example.org/192.0.2.21": "spec verdicts/1",
		"match=www.example.org&since=1m":   "",
	} {
		var got []string
		for _, r := range decode[List[explain.Record]](t, get(s, "/api/v1/events?"+query)).Items {
			text := string(r.Event.Kind)
			if n := len(r.Event.Verdicts) + len(r.Event.Overrides); n > 0 && n < 10 {
				text += fmt.Sprintf("/%d", n)
			}
			got = append(got, text)
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("%q selects %q, want %q", query, text, want)
		}
	}
	for _, query := range []string{"since=yesterday", "match=no.example.org"} {
		if w := get(s, "/api/v1/events?"+query); w.Code/100 != 4 {
			t.Errorf("%s: status %d", query, w.Code)
		}
	}
}

// The events of a service can still be selected after it was removed.
func TestEventsOfRemovedService(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10")
	x.Fail(5*time.Minute, "192.0.2.20", "connect: refused", "ams", "fra", "nyc") // of another service
	x.RemoveServices("www.example.org")
	var got []string
	for _, r := range decode[List[explain.Record]](t, get(serverOf(x), "/api/v1/events?match=www.example.org")).Items {
		got = append(got, fmt.Sprintf("%s/%d", r.Event.Kind, len(r.Event.Overrides)))
	}
	if text := strings.Join(got, " "); text != "spec/0 verdicts/0 override/1 spec/0" {
		t.Errorf("selected is %q", text)
	}
}

// Overrides of an endpoint that was removed belong to the events of its service, but not to those of the endpoint that remains.
func TestEventsOfRemovedEndpoint(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10")
	spec := x.Spec()
	for i := range spec.Services {
		if v := &spec.Services[i]; v.Name == "www.example.org." {
			v.Endpoints = slices.DeleteFunc(slices.Clone(v.Endpoints), func(e rota.Endpoint) bool { return e.Address.String() != "198.51.100.11" })
		}
	}
	x.Must(t, state.Event{At: statustest.Start.Add(2 * time.Minute), Kind: state.EventSpec, Actor: "tom", Spec: spec})
	for match, want := range map[string]bool{"www.example.org": true, "198.51.100.11": false} {
		records := decode[List[explain.Record]](t, get(serverOf(x), "/api/v1/events?match="+match)).Items
		if got := slices.ContainsFunc(records, func(r explain.Record) bool { return len(r.Event.Overrides) > 0 }); got != want {
			t.Errorf("%s: the override is listed: %v", match, got)
		}
	}
}

// An edit of the configuration is shown with the selected services only.
func TestFilterEdit(t *testing.T) {
	edit := func(changed, gone string) explain.Record {
		return explain.Record{Event: state.Event{Kind: state.EventSpec, Edit: &state.SpecEdit{
			Services: []rota.Service{statustest.Service(changed, "192.0.2.1"), statustest.Service("cdn.example.net", "192.0.2.2")}, Gone: []rota.Name{rota.MustParseName(gone)},
		}}}
	}
	f := &eventFilter{endpoints: map[rota.EndpointID]bool{}, services: map[rota.Name]bool{"www.example.org.": false}} // false: some of its endpoints
	var got []string
	for _, r := range f.pick([]explain.Record{edit("www.example.org", "old.example.org"), edit("api.example.org", "old.example.org"), edit("api.example.org", "www.example.org")}, 0) {
		got = append(got, status.EventText(r))
	}
	if text := strings.Join(got, "; "); text != "edited www.example.org; edited www.example.org (removed)" {
		t.Errorf("shown is %q", text)
	}
}
