package probe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// A trace has the request and both addresses, whichever way the probe ran.
func TestTraceIsComplete(t *testing.T) {
	bothWays(t, func(t *testing.T) {
		at := serve(t, answers(page200))
		for host, want := range map[string]string{"": at.String(), "www.example.org": "www.example.org"} {
			tr := ask(t, Options{}, at, rota.Check{Kind: rota.KindHTTP, Path: "/live", Host: host})
			if want := fmt.Sprintf("GET /live HTTP/1.1\nHost: %s\n", want); !strings.HasPrefix(tr.Sent, want) || !strings.Contains(tr.Sent, "User-Agent: rota\n") {
				t.Errorf("sent %q, want it to begin with %q", tr.Sent, want)
			}
			if s := tr.Steps[0]; s.Name != "connect" || !strings.HasPrefix(s.Note, at.Addr().String()+":") || !strings.HasSuffix(s.Note, " to "+at.String()) {
				t.Errorf("%+v", s)
			}
		}
	})
}

// Each trace shows the head that its target sent, although equal heads share memory.
func TestTraceShowsHeads(t *testing.T) {
	r := &run{plan: newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: 80})}
	for _, want := range []string{"HTTP/1.1 200 OK\nServer: a", "HTTP/1.1 200 OK\nServer: a", "HTTP/1.1 200 OK\nServer: b", "HTTP/1.1 200 OK\nServer: a"} {
		if got := r.redactedHead([]byte(strings.ReplaceAll(want, "\n", "\r\n") + "\r\n\r\n")); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
