package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestNoSuchPath(t *testing.T) {
	for answer, want := range map[string]bool{
		`{"code": "no_such_path", "detail": "in other words"}`: true,
		`{"code": "not_added", "detail": "in other words"}`:    false,
		// from an older node
		`{"detail": "no such path; /openapi.json lists them"}`: true,
		`{"detail": "no such service"}`:                        false,
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, answer)
		}))
		c := &Client{http: s.Client(), base: s.URL, Where: s.URL}
		if err := c.Get(t.Context(), "/api/v1/new", nil, new(any)); NoSuchPath(err) != want {
			t.Errorf("%s: want %v for %v", answer, want, err)
		}
		s.Close()
	}
}
