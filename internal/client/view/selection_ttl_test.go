package view

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status"
)

func TestAnswerHasTheTTLThatClientsGet(t *testing.T) {
	for served, want := range map[uint32]string{0: "(ttl 900)", 3600: "(ttl 3600)"} {
		var b strings.Builder
		writeAnswer(&b, &status.ServiceView{TTL: 900, Served: status.Served{TTL: served}}, "up", time.Time{})
		if !strings.Contains(b.String(), want) {
			t.Errorf("got %q, want %s", b.String(), want)
		}
	}
}
