package await

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/client"
)

// The command waits until the node is ready, even without services.
func TestAwaitFirstState(t *testing.T) {
	var asked atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/readyz" && asked.Add(1) < 3:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			_, _ = io.WriteString(w, "{}")
		}
	}))
	defer server.Close()
	cl, err := client.New(client.Options{Addr: server.URL, Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	if err := FirstState(t.Context(), cl, func() time.Time { return time.Time{} }); err != nil || asked.Load() != 3 {
		t.Errorf("asked %d times whether it is ready, want 3: %v", asked.Load(), err)
	}
}
