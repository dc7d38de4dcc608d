package api

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestShiftRequests(t *testing.T) {
	x := statustest.Newest(t)
	o := optionsOf(x)
	o.Tokens[1].Names = auth.NameLimit{"api.example.org."}
	registry := gathererOf(NewCollector(CollectorOptions{Source: o.Source, Now: o.Now}))
	o.Registry = registry
	s, limited := server(t, o), operatorToken
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) { all.Services[2].Publish = []string{"bind"} })
	const (
		own   = `"service":"api.example.org","to":["192.0.2.22"],"percent":5`
		other = `"service":"www.example.org","to":["198.51.100.10"],"reason":"move"`
	)
	for _, c := range []struct {
		token, request, body string
		code                 int
		says                 string
		changes              bool
	}{
		{limited, "POST shift", own, 422, "needs a reason", false},
		{limited, "POST shift", own + `,"dry_run":true`, 200, "is at 5 %", false},
		{limited, "POST shift", own + `,"reason":"x","over":"soon"`, 422, "over", false},
		{limited, "POST shift", own + `,"reason":"x","here":true`, 422, "here", false},
		{limited, "POST shift", other + `,"percent":100`, 403, "limited", false},
		{limited, "DELETE shift?service=www.example.org", "", 403, "limited", false},
		{adminToken, "DELETE shift?service=typo.example.org", "", 404, "no service", false},
		{adminToken, "POST shift", other + `,"percent":5`, 409, "shift 100% without --over, or delegate", false},
		{adminToken, "POST shift", other + `,"percent":100`, 200, "is at 100 %", true},
		{limited, "POST shift", own + `,"reason":"canary"`, 200, "canary", true},
		{limited, "DELETE shift?service=api.example.org&dry_run=true", "", 200, "took it back", false},
		{limited, "GET services/api.example.org", "", 200, `"running"`, false},
		{limited, "DELETE shift?service=api.example.org", "", 200, "took it back", true},
		{limited, "GET services/api.example.org", "", 200, "ended at 5 %", false},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		r := httptest.NewRequest(method, "/api/v1/"+path, nil)
		if c.body != "" {
			r = httptest.NewRequest(method, "/api/v1/"+path, strings.NewReader("{"+c.body+"}"))
			r.Header.Set("Content-Type", "application/json")
		}
		r.Header.Set("Authorization", "Bearer "+c.token)
		before := x.State()
		w := call(s, r)
		if changed := x.State() != before; w.Code != c.code || !strings.Contains(w.Body.String(), c.says) || changed != c.changes {
			t.Errorf("%s %s: %d, changed: %v\n%s", c.request, c.body, w.Code, changed, w.Body)
		}
	}
	metrics := get(s, "/metrics").Body.String()
	for _, want := range []string{
		`rota_service_shift_share{service="www.example.org"} 1`,
		`rota_service_shift_share{service="api.example.org"} 0`,
		`rota_service_shift_aborted{service="api.example.org"} 0`,
	} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
}
