package hetzner

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
)

func TestProtectionIsKnownBeforeTheFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = publishtest.AppName
		f := newFakeHetzner(t, "other.example.test. 60 IN A 192.0.2.9")
		v := publishtest.Service(string(name), publishtest.IP1, publishtest.IP2)
		w := publishtest.NewSource(t, v).Up(publishtest.IP1, publishtest.IP2)
		p := providertest.Run(t, providertest.DefaultOptions(w, f.Backend(t)), 1)
		time.Sleep(time.Minute)
		for _, step := range []struct {
			protected  string
			isForeseen bool
		}{
			{"app.example.test. A", true},
			{"other.example.test. A", false},
			{"_rota.example.test. TXT", true},
			{"", false},
		} {
			f.protected.Store(step.protected)
			time.Sleep(2 * time.Minute)
			if got := p.Status().Zones[0].Foreseen[name]; (got != nil) != step.isForeseen {
				t.Errorf("with a protection of %q, rota foresees: %v", step.protected, got)
			}
		}
	})
}
