package status_test

import (
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestSingleForeignChangeIsToldToNobody(t *testing.T) {
	after := func(times int, broughtBack ...string) *status.Finding {
		x := statustest.Newest(t)
		set := statustest.Addresses(statustest.API, "203.0.113.9")
		change := rota.ForeignChange{Key: set.Key(), Data: set.Data, BroughtBack: broughtBack, Times: times, First: ago(0), Last: ago(0)}
		x.InBind(status.PublishedZone{State: "in-step", Foreign: []rota.ForeignChange{change}})
		return findingOf(x, "overwritten")
	}
	note := after(1)
	if note.Level != problem.LevelNote || !note.OnlyContinues {
		t.Errorf("a single change: level %s, muted %v", note.Level, note.OnlyContinues)
	}
	for _, warning := range []*status.Finding{after(2), after(1, "203.0.113.9")} {
		if warning.OnlyContinues || slices.Equal(warning.About, note.About) {
			t.Errorf("%s: muted %v, about %v", warning.Text, warning.OnlyContinues, warning.About)
		}
	}
}
