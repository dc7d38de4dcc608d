package publish

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// losesDefault is a DNS whose second write loses the variant for all other clients.
type losesDefault struct{ *fake }

func (f losesDefault) Write(ctx context.Context, b provider.Batch) (int, error) {
	if f.written() == 1 {
		c := b.Changes[0]
		others, _ := partition(c.New.Variants, func(v rota.Variant) bool { return v.Area == rota.AreaDefault })
		b.Changes = []rota.Change{{Old: c.Old, New: c.New.WithVariants(others)}}
	}
	return f.fake.Write(ctx, b)
}

func TestLostVariantIsRepairedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := newFake(t), publishtest.TwoSites(t)
		f.caps.Routes, f.caps.RouteLimits = true, routeLimits
		p := run(t, defaultOptions(w, losesDefault{f}), 1)
		time.Sleep(5 * time.Second)
		w.Down(publishtest.IP2)
		time.Sleep(time.Second)
		if z := p.Status().Zones[0]; len(z.Records[0].Variants) != 4 || z.Damage == nil {
			t.Errorf("%v, damage: %v", z.Records[0].Variants, z.Damage)
		}
	})
}
