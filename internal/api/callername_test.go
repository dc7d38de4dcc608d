package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rota-dns/rota/internal/status/statustest"
)

// A reload knows who asked for it.
func TestCallerName(t *testing.T) {
	o := options(t, statustest.Night(t))
	name := ""
	o.Reload = func(ctx context.Context) error {
		name = CallerName(ctx)
		return nil
	}
	r := httptest.NewRequest(http.MethodPost, "/api/v1/reload", nil)
	r.Header.Set("Authorization", "Bearer "+adminToken)
	if w := call(server(t, o), r); w.Code != 200 || name != "root" {
		t.Errorf("%d %s, by %q", w.Code, w.Body, name)
	}
	if got := CallerName(t.Context()); got != "" {
		t.Errorf("without a request: %q", got)
	}
}
