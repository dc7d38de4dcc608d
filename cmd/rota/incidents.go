package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/incident"
)

// incidents is what `rota get incidents` shows.
func incidents() resource {
	r := listOf("incidents", "/api/v1/incidents", 6,
		[]string{"ID", "BEGAN", "DURATION", "IMPACT", "WHAT", "SERVICES", "CAUSE"},
		func(x incident.Incident, _ time.Time) []string {
			what := x.Title
			if x.Failures > 1 {
				what += fmt.Sprintf(" (%d times)", x.Failures)
			}
			return []string{x.ID, x.Began.UTC().Format(time.DateTime + "Z"), x.Length(), string(x.Shown().Impact), what, x.ServicesText(1), x.Cause}
		}, func(x incident.Incident) string { return x.ID }).limited()
	r.detail = &detail{
		argument: "ID|SERVICE", help: "If you give an incident's id or a service's name, the command prints each matching incident with its timeline.\nYou can paste the text into a report.",
		query: selectIncidents, text: incidentReports,
	}
	return r
}

func selectIncidents(q url.Values, argument string) {
	if incident.IsID(argument) {
		q.Set("id", argument)
	} else {
		q.Set("service", argument)
	}
}

func incidentReports(answer []byte) (string, error) {
	var l api.List[incident.Incident]
	if err := json.Unmarshal(answer, &l); err != nil {
		return "", err
	}
	var texts []string
	for _, x := range l.Items {
		texts = append(texts, view.Printable(x.Text()))
	}
	return cmp.Or(strings.Join(texts, "\n"), "rota has no recorded incidents for this service.\n"), nil
}
