package await

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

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
