package desec

import (
	"context"
	"maps"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
)

// Each domain has a minimum TTL of its own, which only the list of domains shows. deSEC refuses a whole write if one
// TTL is lower, and it allows few requests. So rota keeps these minimums, and asks for them rarely.

const (
	domainsEvery  = 6 * time.Hour
	domainsWithin = 5 * time.Second // because the read of the zone waits for the list
)

// MinTTL makes this a rest.MinTTLDriver.
func (d *driver) MinTTL(zone rota.Name) uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.minTTLs[zone]
}

// Forget makes the next read list the domains, because the refusal may mean that the minimum has risen.
func (d *driver) Forget(rota.Name) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mustAsk = true
}

// learnMinTTL brings the minimum of a zone up to date. records is the list of that zone.
func (d *driver) learnMinTTL(ctx context.Context, zone rota.Name, records []rest.Record) {
	d.mu.Lock()
	if _, isKnown := d.minTTLs[zone]; !isKnown {
		// deSEC has accepted the TTL of the fence. A new leader can use that TTL for its failover, and need not ask.
		d.minTTLs[zone] = fenceTTL(zone, records)
		d.mustAsk = d.mustAsk || d.minTTLs[zone] == 0
		d.domainsAsked = time.Time{}
	}
	isDue := provider.UrgencyOf(ctx).IsRoutine() && time.Since(d.domainsAsked) >= domainsEvery
	asks := d.mustAsk || isDue
	d.mu.Unlock()
	if asks {
		ctx, cancel := context.WithTimeout(ctx, domainsWithin)
		defer cancel()
		_, _ = d.Zones(ctx) // After an error the former minimum stays. If it is too low, the refusal leads here again.
	}
}

// noteDomains stores the result of a request for the list of domains. After an error there are no minimums.
func (d *driver) noteDomains(minTTLs map[rota.Name]uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.domainsAsked, d.mustAsk = time.Now(), false
	maps.Copy(d.minTTLs, minTTLs)
}

// fenceTTL returns 0 if the zone has no fence.
func fenceTTL(zone rota.Name, records []rest.Record) uint32 {
	fence := provider.FenceKey(zone)
	for _, r := range records {
		if r.Key == fence {
			return r.TTL
		}
	}
	return 0
}
