package zonekeys

import (
	"encoding/json"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// A follower gets a key that the state does not have, and is restarted twice.
func TestRestoredKeySigns(t *testing.T) {
	for name, x := range map[string]struct {
		algorithm       uint8
		namedAfter      time.Duration
		bothNamed, want bool
		steps           []dnssec.KeyStep
	}{
		"after a rollover":      {dns.ECDSAP256SHA256, 0, false, true, []dnssec.KeyStep{dnssec.KeyActive}},
		"the registrar is slow": {dns.ECDSAP256SHA256, 48 * time.Hour, false, true, []dnssec.KeyStep{dnssec.KeyActive}},
		"during a rollover":     {dns.ECDSAP256SHA256, 0, true, true, []dnssec.KeyStep{dnssec.KeyRetiring, dnssec.KeyActive}},
		"another algorithm":     {dns.ED25519, 0, true, true, []dnssec.KeyStep{dnssec.KeyRetiring, dnssec.KeyRetiring, dnssec.KeyActive}},
		"restored long ago":     {dns.ECDSAP256SHA256, restoredFor + time.Hour, false, false, []dnssec.KeyStep{dnssec.KeyActive}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				restored, dir, log := must(generate(x.algorithm)), t.TempDir(), slog.New(slog.DiscardHandler)
				must(Restore(dir, must(json.Marshal(keysByZone{zone: {restored}}))))
				must(OpenForNode(dir, log))
				c := clusterOf(t, must(Open(t.TempDir())), must(OpenForNode(dir, log)))
				c.lead(0, 2*time.Hour, dnssec.KeyActive)
				c.setDS(c.zone().CDS())
				go func() { _ = c.nodes[1].UseRestored(t.Context(), c.askParent, c.append) }()
				time.Sleep(x.namedAfter)
				c.lead(0, time.Minute, dnssec.KeyActive)
				if c.setDS([]dnssec.PublicKey{restored.public}); x.bothNamed {
					c.setDS(append(c.zone().CDS(), restored.public))
				}
				c.lead(0, 27*time.Hour, x.steps...)
				if slices.Contains(c.zone().Signing(), restored.public) != x.want || c.nodes[0].Missing(c.State()) != nil {
					t.Errorf("key %d was restored: %v", restored.public.Tag(), c.zone())
				}
			})
		})
	}
}
