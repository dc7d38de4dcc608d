package api

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestHealth(t *testing.T) {
	o := options(t, statustest.Night(t))
	missing := errors.New("first round of probes: 3 of 5 done")
	o.Ready = func() error { return missing }
	s := server(t, o)
	for path, code := range map[string]int{"/livez": 200, "/health": 200, "/healthz": 200, "/-/healthy": 200, "/readyz": 503, "/-/ready": 503, "/startupz": 503} {
		if w := get(s, path); w.Code != code {
			t.Errorf("%s: %d, want %d", path, w.Code, code)
		}
	}
	if w := get(s, "/readyz"); !strings.Contains(w.Body.String(), "3 of 5") {
		t.Errorf("no reason: %s", w.Body)
	}
	if w := call(s, httptest.NewRequest("GET", "/readyz", nil)); strings.Contains(w.Body.String(), "3 of 5") {
		t.Errorf("details for everybody: %s", w.Body)
	}
	wrong := httptest.NewRequest("GET", "/readyz", nil)
	wrong.Header.Set("Authorization", "Bearer nobody-0123456789abcdef")
	if w := call(s, wrong); w.Code != 503 || strings.Contains(w.Body.String(), "3 of 5") {
		t.Errorf("a wrong token: %d %s", w.Code, w.Body)
	}
	missing = nil
	if get(s, "/readyz").Code != 200 {
		t.Error("not ready")
	}
	missing = errors.New("lost")
	if get(s, "/readyz").Code != 503 || get(s, "/startupz").Code != 200 {
		t.Error("startup does not stay, or readiness does")
	}
}
