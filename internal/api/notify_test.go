package api

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/status/statustest"
)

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
