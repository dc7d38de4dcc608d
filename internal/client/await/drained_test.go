package await

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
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
		if err := Drained(t.Context(), c, "192.0.2.1", func(string) {}); err == nil || !strings.Contains(err.Error(), "no longer an endpoint") {
			t.Errorf("from %d: %v", from, err)
		}
	}
}

func TestPropagationStep(t *testing.T) {
	e := status.EndpointView{Endpoint: netip.MustParseAddr("192.0.2.1")}
	now := time.Unix(0, 0)
	for i, c := range []struct {
		publisher string
		leaving   witness.LeavingData
		want      string
	}{
		{"knot", witness.LeavingData{}, "does not check the name servers of publisher bind"},
		{"bind", witness.LeavingData{Data: "192.0.2.2", Proven: true}, "bind has not removed it yet"},
		{"bind", witness.LeavingData{Data: "192.0.2.1", Unseen: []string{"ns2"}}, "not confirmed by ns2"},
		{"bind", witness.LeavingData{Data: "192.0.2.1", Proven: true, Until: now.Add(time.Second)}, "caches may have it until 00:00:01Z"},
		{"bind", witness.LeavingData{Data: "192.0.2.1", Proven: true, Until: now}, stepDrained},
	} {
		seen := []witness.Propagation{{Publisher: c.publisher, At: now, Leaving: []witness.LeavingData{c.leaving}}}
		if got, _ := propagationStep(status.ServiceView{Publish: []string{"bind"}}, e, seen); !strings.Contains(got, c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

func TestKubernetesDrainStep(t *testing.T) {
	e := status.EndpointView{Endpoint: netip.MustParseAddr("192.0.2.1")}
	for i, c := range []struct {
		kind, has, want string
	}{
		{"rfc2136", "192.0.2.2", ""},
		{"kubernetes-service", "192.0.2.1", "removed from the answer; still in the status of the Service"},
		{"kubernetes-service", "192.0.2.2", "DRAINED: removed from the status of the Service"},
	} {
		publishers := []status.PublisherStatus{{Publisher: "p", Type: c.kind, Zones: []status.PublishedZone{{Records: []rota.RRset{{Name: "web.", Data: []string{c.has}}}}}}}
		if got, known := kubernetesDrainStep(status.ServiceView{Service: "web", Publish: []string{"p"}}, e, publishers); got != c.want || known != (got != "") {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}
