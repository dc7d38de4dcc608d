package page

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestIncidentsOnPages(t *testing.T) {
	var journal incident.Journal
	src, h := siteWith(t, 2, func(o *api.Options) { o.Incidents = &journal })
	sources := status.Sources{State: src.State, Now: func() time.Time { return start }}
	journal.Observe(sources.OwnView())
	link := "incidents/" + journal.List(incident.Query{Service: "s00000.example.org."}, start)[0].ID
	for path, texts := range map[string][]string{
		"":                                   {link, "Ongoing"},
		"services/s00000.example.org":        {link + "?service=s00000.example.org"},
		link + "?service=s00000.example.org": {"rota get incidents s00000.example.org"},
		"events":                             {link, "The failure is confirmed"},
		"events?q=s00000":                    {link},
		"events?q=elsewhere":                 {"!" + link, "No recorded incident"},
		link:                                 {"Incident: ", "As text for a report", "Duration:"},
		"incidents/0":                        {"no incident has the id"},
	} {
		statustest.Mentions(t, ask(h, http.MethodGet, "/"+path, nil).Body, append(texts, "!<script>alert")...)
	}
}

func TestListedIncidentNamesItsServices(t *testing.T) {
	www := incident.ServiceImpact{Service: "www.test", Impact: incident.ImpactNone}
	both := []incident.ImpactGroup{
		{Text: "Outage for 60s", Services: []string{"shop.test"}},
		{Text: "No impact", Services: []string{"www.test"}},
	}
	for _, c := range []struct {
		listed incident.Incident
		want   []string
	}{
		{incident.Incident{Services: []string{"shop.test"}, ServiceCount: 1}, []string{"shop.test"}},
		{incident.Incident{Groups: both}, []string{"Outage for", ": shop.test", "No impact: www.test", "!Further names"}},
		{incident.Incident{Groups: both, ServiceCount: 50}, []string{"Further names: 48 more"}},
		{incident.Incident{Groups: both, ServiceImpact: &www}, []string{"!shop.test"}},
	} {
		var page strings.Builder
		if err := latestIncidents(&frame{}, []incident.Incident{c.listed}).Render(t.Context(), &page); err != nil {
			t.Fatal(err)
		}
		statustest.Mentions(t, textOf(page.String()), c.want...)
	}
}
