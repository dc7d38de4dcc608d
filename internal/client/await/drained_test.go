package await

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
)

// If an endpoint is removed from the configuration during `rota drain --wait`, the command fails.
func TestDrainOfRemovedEndpoint(t *testing.T) {
	replies := []string{
		`{"items": [{"service": "a.example.org", "endpoint": "192.0.2.1", "in_answer": true}, {"service": "b.example.org", "endpoint": "192.0.2.1", "in_answer": true}]}`,
		`{"items": [{"service": "b.example.org", "endpoint": "192.0.2.1", "in_answer": true}]}`,
	}
	for _, from := range []int{0, 2} {
		i := from
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			reply := `{"items": []}`
			if i < len(replies) {
				reply = replies[i]
			}
			i++
			_, _ = w.Write([]byte(reply))
		}))
		defer srv.Close()
		c, err := client.New(client.Options{Addr: srv.URL, Getenv: func(string) string { return "" }})
		if err != nil {
			t.Fatal(err)
		}
		drain := Drain{Client: c, Match: "192.0.2.1"}
		if err := drain.Wait(t.Context(), func(string) {}); err == nil || !strings.Contains(err.Error(), "no longer an endpoint") {
			t.Errorf("from %d: %v", from, err)
		}
	}
}

// A released node lacks the path of the progress, and the command still follows the drain.
func TestDrainAtOlderNode(t *testing.T) {
	replies := map[string]string{
		"/api/v1/endpoints":              `{"items": [{"service": "a.example.org", "endpoint": "192.0.2.1"}]}`,
		"/api/v1/services/a.example.org": `{"service": {"publish": ["bind"]}}`,
		"/api/v1/propagation":            `{"items": [{"publisher": "bind", "leaving": [{"data": "192.0.2.1", "proven": true}]}]}`,
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reply, known := replies[r.URL.Path]; known {
			_, _ = w.Write([]byte(reply))
		} else {
			api.Refuse(w, r, http.StatusNotFound, "no such path; /openapi.json lists them")
		}
	}))
	defer srv.Close()
	c, err := client.New(client.Options{Addr: srv.URL, Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	drain, said := Drain{Client: c, Match: "192.0.2.1"}, ""
	if err := drain.Wait(t.Context(), func(line string) { said += line }); err != nil || !strings.Contains(said, "DRAINED") {
		t.Errorf("%q, %v", said, err)
	}
	if err := drain.Until(t.Context(), "/connections < 5"); err == nil || !strings.Contains(err.Error(), "too old") {
		t.Errorf("with a condition: %v", err)
	}
}
