package direct

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/witness"
)

// Before rota's first write, a zone has no fence. Then only its serial shows whether the secondaries have got the
// changes of a trial, and whether clients see the view that the publisher's key selects.

// serial returns the serial of the zone that the publisher writes. It returns false if the publisher cannot tell.
func (p *Provider) serial(ctx context.Context, zone rota.Name) (uint32, bool) {
	u, ok := p.updater()
	if !ok {
		return 0, false
	}
	serial, err := u.Serial(ctx, zone) // the trial of the rights reports a server that does not answer
	return serial, err == nil
}

// serialsAround runs a trial, and notes whether the zone has changed meanwhile. The result is nil without serials.
func (p *Provider) serialsAround(ctx context.Context, zone rota.Name, trial func()) *witness.KeyedSerials {
	old, hasOld := p.serial(ctx, zone)
	trial()
	if !hasOld {
		return nil
	}
	now, ok := p.serial(ctx, zone)
	if !ok {
		return nil
	}
	return &witness.KeyedSerials{Before: now, AreNew: now != old}
}

// addKeyedSerials completes what the witness has seen. It reads each serial again, because a running node or another
// program may have changed the zone while the witness asked.
func addKeyedSerials(ctx context.Context, seen []witness.ZoneStatus, tried []triedZone) {
	type zoneKey struct {
		publisher string
		zone      rota.Name
	}
	reaches := map[zoneKey]*witness.Reach{}
	for i, z := range seen {
		reaches[zoneKey{z.Publisher, z.Name}] = &seen[i].Reach
	}
	var group errgroup.Group
	group.SetLimit(zonesAtOnce)
	for _, z := range tried {
		reach := reaches[zoneKey{z.provider.Name, z.Zone}]
		if reach == nil || z.serials == nil {
			continue
		}
		group.Go(func() error {
			if after, ok := z.provider.serial(ctx, z.Zone); ok {
				reach.Keyed = &witness.KeyedSerials{Before: z.serials.Before, After: after, AreNew: z.serials.AreNew}
			}
			return nil
		})
	}
	_ = group.Wait() // they return no error
}
