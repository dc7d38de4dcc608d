package node

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
)

// A name that a write has damaged is right again, so its zone is in step, and people still learn what happened.
func TestDamageIsShown(t *testing.T) {
	now := time.Now()
	damage := &provider.Reason{Code: provider.CodeDamaged, Name: "www.example.org.", Text: "a write left it empty"}
	z := publishedZone(publish.Status{Leading: true}, publish.ZoneStatus{LastTry: now, Damage: damage, Damaged: now})
	if z.State != "in-step" || z.Damage != damage.Error() || !z.Damaged.Equal(now) || !slices.Contains(z.Notes, z.Damage) {
		t.Errorf("%+v", z)
	}
}
