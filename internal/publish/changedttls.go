package publish

import (
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// Some servers store a different TTL than rota has requested, for example BIND with max-zone-ttl. A zone learns these
// TTLs from its writes, and then accepts them as correct.

// sameTTL reports whether the TTL that the DNS shows is acceptable for the requested RRset. For example, if the DNS is
// known to lower 300 seconds to 60, every TTL up to 60 is acceptable for a request of 300.
func (z *zone) sameTTL(have provider.Reading, requested rota.RRset, shown uint32) bool {
	if shown == requested.TTL || have.AnyTTL[requested.Key()] {
		return true
	}
	learned, ok := z.ttls[requested.TTL]
	if !ok {
		return false
	}
	if learned < requested.TTL {
		return shown <= learned
	}
	return shown == learned
}

// learnTTL remembers which TTL the DNS has stored for the requested RRset. It logs each new difference once.
func (z *zone) learnTTL(requested rota.RRset, stored uint32) {
	if stored == requested.TTL {
		delete(z.ttls, requested.TTL)
		return
	}
	if learned, ok := z.ttls[requested.TTL]; ok && learned == stored {
		return
	}
	if z.ttls == nil {
		z.ttls = map[uint32]uint32{}
	}
	z.ttls[requested.TTL] = stored
	z.o.Log.Warn("the name server changes the TTL of records; rota leaves it so",
		"publisher", z.o.Name, "zone", z.name.Short(), "name", requested.Name.Short(), "asked", requested.TTL, "ttl", stored,
		"advice", "configure a TTL that the server allows, or raise its limit (BIND: max-zone-ttl)")
}

// changedTTLs returns the actual TTL of each RRset whose wanted TTL the DNS has changed.
func (z *zone) changedTTLs(d desire, have provider.Reading) map[rota.Key]uint32 {
	changed := map[rota.Key]uint32{}
	if len(z.ttls) == 0 {
		return changed
	}
	for _, set := range have.Sets {
		want, isWanted := d.want(set.Key())
		if !isWanted || have.AnyTTL[set.Key()] {
			continue
		}
		if set.TTL != want.Set.TTL && z.sameTTL(have, want.Set, set.TTL) {
			changed[set.Key()] = set.TTL
		}
	}
	return changed
}
