package publish

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// A server may show an update some time after it has accepted it. BIND does this with inline-signing, because it signs the zone after the
// update. So the records are read until they show the update or these times are over.
const (
	fenceWithin  = 5 * time.Second // for the new fence
	recordWithin = time.Second     // for the other records, after the new fence is visible
	lookAgain    = 10 * time.Millisecond
	lookSeldom   = 250 * time.Millisecond // lookAgain is doubled up to this
)

// readBack reads the keys, with the fence, until they show the last write or it is too late.
func (z *zone) readBack(ctx context.Context, keys []rota.Key) (provider.Reading, error) {
	return z.readUntil(ctx, keys, func(have provider.Reading) time.Duration {
		now, conflict := fenceOfZone(z.name, &z.o, nil, have.Sets)
		if conflict == nil && z.alone != nil && z.fence.Newer(now) { // the write may also have taken the fence
			return fenceWithin
		}
		if conflict != nil || !now.SameWriter(z.fence) {
			return 0
		}
		if now.Seq < z.fence.Seq {
			return fenceWithin
		}
		index := indexOf(have.Sets)
		for _, e := range z.effects(index) {
			if e >= provider.EffectDamaged {
				return 0 // no delay explains this
			}
		}
		if slices.ContainsFunc(z.unverified, func(p unverifiedChange) bool {
			now := index[p.change.Key()]
			return !p.doubt && !(slices.Equal(now.Data, p.change.New.Data) && (len(now.Data) == 0 || z.sameTTL(have, p.change.New, now.TTL)))
		}) {
			return recordWithin
		}
		return 0
	})
}

// readUntil reads the keys again and again. missing returns how long after the last write a missing change may still
// appear, or 0 if nothing is missing.
func (z *zone) readUntil(ctx context.Context, keys []rota.Key, missing func(provider.Reading) time.Duration) (provider.Reading, error) {
	for pause := lookAgain; ; pause = min(2*pause, lookSeldom) {
		have, err := z.o.Backend.Read(ctx, z.name, keys)
		if err != nil || z.o.Backend.Capabilities().Fence != provider.FenceServer {
			return have, err
		}
		within := missing(have)
		if time.Since(z.lastAccepted) >= within {
			return have, nil
		}
		select {
		case <-ctx.Done():
			return provider.Reading{}, context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

// sameTTL reports whether the TTL in the DNS is the wanted one, or the one that this DNS makes of it.
func (z *zone) sameTTL(have provider.Reading, asked rota.RRset, shown uint32) bool {
	if shown == asked.TTL || have.AnyTTL[asked.Key()] {
		return true
	}
	made, ok := z.ttls[asked.TTL]
	return ok && (shown == made || shown < made && made < asked.TTL)
}

// learnTTL stores how the DNS has changed a TTL, and logs each new value once. Some servers limit TTLs, such as BIND
// with max-zone-ttl.
func (z *zone) learnTTL(asked rota.RRset, made uint32) {
	switch was, ok := z.ttls[asked.TTL]; {
	case asked.TTL == made:
		delete(z.ttls, asked.TTL)
		return
	case ok && was == made:
		return
	}
	if z.ttls == nil {
		z.ttls = map[uint32]uint32{}
	}
	z.ttls[asked.TTL] = made
	z.o.Log.Warn("the name server changes the TTL of records; rota leaves it so", "publisher", z.o.Name, "zone", z.name.Short(),
		"name", asked.Name.Short(), "asked", asked.TTL, "ttl", made, "advice", "configure a TTL that the server allows, or raise its limit (BIND: max-zone-ttl)")
}

// changedTTLs returns the TTLs of RRsets for which the DNS has changed the wanted TTL.
func (z *zone) changedTTLs(d desire, have provider.Reading) map[rota.Key]uint32 {
	out := map[rota.Key]uint32{}
	if len(z.ttls) == 0 {
		return out
	}
	for _, s := range have.Sets {
		if w, ok := d.want(s.Key()); ok && !have.AnyTTL[s.Key()] && s.TTL != w.Set.TTL && z.sameTTL(have, w.Set, s.TTL) {
			out[s.Key()] = s.TTL
		}
	}
	return out
}
