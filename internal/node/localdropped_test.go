package node

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestStatusSaysIfAPartOfAnOrderCounts(t *testing.T) {
	for endpoints, want := range map[int]string{1: "does not count", 2: "counts only in part"} {
		s := &localSync{log: slog.New(slog.DiscardHandler)}
		s.noteDropped(state.Event{Kind: state.EventOverride, Overrides: make([]rota.Override, endpoints)}, []string{"www.example.org/192.0.2.1"}, nil)
		if got := s.troubles()[0].Cause; !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
