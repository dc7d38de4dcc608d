package hetzner

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
)

func errorBody(code string) string {
	return fmt.Sprintf(`{"error": {"code": %q, "message": "no"}}`, code)
}

// The rows are all general error codes of Hetzner's API reference, with their statuses.
func TestErrorCodes(t *testing.T) {
	connect := func(t *testing.T, c http.RoundTripper) (provider.Backend, error) { return newFakeHetzner(t).connect(c) }
	providertest.ErrorCodes(t, connect, []providertest.ErrorCase{
		{Status: 400, Body: errorBody("json_error"), Code: provider.CodeUnsupported},
		{Status: 401, Body: errorBody("unauthorized"), Code: provider.CodeDenied, Advice: "token of the project"},
		{Status: 401, Body: errorBody("token_readonly"), Code: provider.CodeDenied, Advice: "Read & Write"},
		{Status: 403, Body: errorBody("forbidden"), Code: provider.CodeDenied, Advice: "Read & Write"},
		{Status: 403, Body: errorBody("maintenance"), Code: provider.CodeServfail, Transient: true, Advice: "maintenance"},
		{Status: 403, Body: errorBody("resource_limit_exceeded"), Code: provider.CodeQuota},
		{Status: 404, Body: errorBody("not_found"), Code: provider.CodeNoZone},
		{Status: 405, Body: errorBody("method_not_allowed"), Code: provider.CodeUnsupported},
		{Status: 409, Body: errorBody("uniqueness_error"), Code: provider.CodeUnsupported},
		{Status: 409, Body: errorBody("conflict"), Code: provider.CodeMoving, Transient: true},
		{Status: 410, Body: errorBody("deprecated_api_endpoint"), Code: provider.CodeUnsupported, Advice: "upgrade rota"},
		{Status: 412, Body: errorBody("resource_unavailable"), Code: provider.CodeServfail, Transient: true},
		{Status: 422, Body: errorBody("invalid_input"), Code: provider.CodeUnsupported},
		{Status: 422, Body: errorBody("service_error"), Code: provider.CodeServfail, Transient: true},
		{Status: 422, Body: errorBody("unsupported_error"), Code: provider.CodeUnsupported},
		{Status: 423, Body: errorBody("locked"), Code: provider.CodeMoving, Transient: true},
		{Status: 423, Body: errorBody("protected"), Code: provider.CodeDenied, Advice: "protection"},
		{Status: 429, Body: errorBody("rate_limit_exceeded"), Code: provider.CodeRateLimited, Transient: true},
		{Status: 500, Body: errorBody("server_error"), Code: provider.CodeServfail, Transient: true},
		{Status: 503, Body: errorBody("unavailable"), Code: provider.CodeServfail, Transient: true},
		{Status: 504, Body: errorBody("timeout"), Code: provider.CodeServfail, Transient: true},

		// Only Hetzner's own client names this code, without a status.
		{Status: 423, Body: errorBody("resource_locked"), Code: provider.CodeUnsupported, Advice: "support"},
	})
}

// A server fails while Hetzner is doing maintenance. rota does not blame the token, and fails over soon after the end.
func TestFailoverAfterMaintenance(t *testing.T) {
	for _, c := range []struct {
		what          string
		readsWork     bool
		lasts, within time.Duration
	}{
		{"short", false, 5 * time.Second, 15 * time.Second},
		{"long", false, 4 * time.Minute, 70 * time.Second},
		{"short, of writes", true, 5 * time.Second, 15 * time.Second},
		{"long, of writes", true, 4 * time.Minute, 70 * time.Second},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeHetzner(t, providertest.Foreign...)
				var maintenance atomic.Bool
				f.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if !maintenance.Load() || c.readsWork && r.Method == http.MethodGet {
						f.ServeHTTP(w, r)
						return
					}
					w.WriteHeader(http.StatusForbidden)
					fmt.Fprint(w, errorBody("maintenance"))
				})
				service := providertest.Service("app.example.test", providertest.Addr1, providertest.Addr2)
				w := publishtest.NewSource(t, service).Up(providertest.Addr1, providertest.Addr2)
				p := providertest.Run(t, providertest.DefaultOptions(w, f.Backend(t)), 1)
				time.Sleep(10 * time.Minute)

				maintenance.Store(true)
				w.Down(providertest.Addr1)
				time.Sleep(c.lasts)
				reasons := p.Status().Zones[0].Reasons
				if len(reasons) != 1 || reasons[0].RefusesCredentials() || !strings.Contains(reasons[0].Advice, "maintenance") {
					t.Errorf("the status says %v", reasons)
				}

				maintenance.Store(false)
				time.Sleep(c.within)
				got := providertest.AddressesIn(providertest.LinesOf(f.Records(""), "app.example.test."))
				if !slices.Equal(got, []string{providertest.Addr2}) {
					t.Errorf("%v after the maintenance the name has %q", c.within, got)
				}
			})
		})
	}
}
