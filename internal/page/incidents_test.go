package page

import (
	"net/http"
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
	journal.Observe(sources.View())
	link := "incidents/" + journal.List(src.State().Service("s00000.example.org."), start)[0].ID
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
