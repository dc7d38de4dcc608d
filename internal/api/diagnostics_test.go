package api

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestProbeNow(t *testing.T) {
	slow := statustest.Check()
	slow.Name, slow.Timeout = "slow", time.Minute
	f := statustest.NewLog()
	many := statustest.Service("many.example.org", "192.0.2.1")
	for i := range maxProbedNow {
		c := statustest.Check()
		c.Port = uint16(i + 1)
		many.Endpoints[0].Checks = append(many.Endpoints[0].Checks, rota.Use{Check: &c})
	}
	patient := statustest.Service("slow.example.org", "192.0.2.2")
	patient.Endpoints[0].Checks = []rota.Use{{Check: &slow}}
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{
		many, patient, statustest.Service("www.example.org", "192.0.2.10", "192.0.2.11"),
	}}})
	o := options(t, f)
	began, end := make(chan struct{}), make(chan struct{})
	o.ProbeOnce = func(_ context.Context, t rota.Target) status.Probe {
		if t.Address.String() == "192.0.2.11" {
			began <- struct{}{}
			<-end
		}
		return status.Probe{}
	}
	s := server(t, o)
	ask := func(match string) (int, string) {
		w := post(s, "/api/v1/probes?match="+match, "")
		return w.Code, w.Body.String()
	}
	if code, text := ask("www.example.org/192.0.2.10"); code != http.StatusOK || strings.Count(text, `"address"`) != 1 {
		t.Errorf("one endpoint: %d %s", code, text)
	}
	if code, text := ask("many.example.org"); code != http.StatusUnprocessableEntity || !strings.Contains(text, "too many at once") {
		t.Errorf("many probes: %d %s", code, text)
	}
	if code, text := ask("slow.example.org"); code != http.StatusUnprocessableEntity || !strings.Contains(text, "the check slow may take 1m0s") {
		t.Errorf("a slow check: %d %s", code, text)
	}
	done := make(chan int)
	for range maxProbingNow {
		go func() {
			code, _ := ask("www.example.org")
			done <- code
		}()
		<-began
	}
	if code, text := ask("www.example.org/192.0.2.10"); code != http.StatusServiceUnavailable {
		t.Errorf("one more than may probe: %d %s", code, text)
	}
	close(end)
	for range maxProbingNow {
		if code := <-done; code != http.StatusOK {
			t.Errorf("a request that probes: %d", code)
		}
	}
}

// The results of a test come before the server or a client gives up, also if a receiver is silent.
func TestSilentReceiverHasResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, statustest.NewLog())
		o.TestReceivers = func(ctx context.Context, _, _ string) []ReceiverTest {
			select {
			case <-ctx.Done():
			case <-time.After(time.Hour):
			}
			return []ReceiverTest{{Receiver: "mail", Error: "no reply came in time"}}
		}
		begun := time.Now()
		w := post(server(t, o), "/api/v1/notify/test", "{}")
		if took := time.Since(begun); took > operationTimeout || w.Code != 200 || !strings.Contains(w.Body.String(), "no reply") {
			t.Errorf("after %v: %d %s", took, w.Code, w.Body)
		}
	})
}
