package api

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestIncidentsOfALimitedToken(t *testing.T) {
	x := statustest.WithPolicy(t, rota.Policy{})
	x.FailAll(time.Second, "192.0.2.20", "203.0.113.24")
	o := optionsOf(x)
	o.Incidents = new(incident.Journal)
	o.Incidents.Observe(x.Sources.OwnView())
	id := o.Incidents.List(incident.Query{Service: "api.example.org."}, o.Now())[0].ID
	for _, c := range []struct {
		limit       rota.Name
		query, want string
		code        int
	}{
		{"api.example.org.", "", "192.0.2.20 failed", 200},
		{"api.example.org.", "?id=" + id, "192.0.2.20 failed", 200},
		{"*.example.org.", "?service=api.example.org", `"service_impact"`, 200},
		{"www.example.org.", "", "!" + id, 200},
		{"www.example.org.", "?id=" + id, "no incident has the id", 404},
		{"www.example.org.", "?service=api.example.org", "limited to some names", 403},
	} {
		o.Tokens[1].Names = auth.NameLimit{c.limit}
		o.Registry = nil
		r := httptest.NewRequest("GET", "/api/v1/incidents"+c.query, nil)
		r.Header.Set("Authorization", "Bearer "+operatorToken)
		w := call(server(t, o), r)
		if w.Code != c.code {
			t.Errorf("%s asks %q: %d %s", c.limit, c.query, w.Code, w.Body)
		}
		statustest.Mentions(t, w.Body.String(), c.want, "!cdn.example", "!203.0.113.24")
	}
}
