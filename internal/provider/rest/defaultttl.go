package rest

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// DefaultTTLDriver is a driver that lists a record with the TTL 0 if resolvers get the default TTL of its zone.
type DefaultTTLDriver interface {
	DefaultTTL(ctx context.Context, zone rota.Name) (uint32, error)
}

// defaultTTL is the last known default TTL of a zone, or 0.
type defaultTTL struct {
	seconds uint32
	asked   time.Time
}

// defaultTTLWithin is short, because a failover may be waiting for the read to end.
const defaultTTLWithin = 2 * time.Second

// fillDefaultTTLs gives RRsets without a TTL the one that resolvers get. It asks only if there is such an RRset, and at most once in zonesAge. An error
// does not fail the read: a TTL of 0 only makes rota write the wanted one.
func (l *Backend) fillDefaultTTLs(ctx context.Context, zone rota.Name, sets []rota.RRset) {
	d, ok := l.Driver.(DefaultTTLDriver)
	if !ok || !slices.ContainsFunc(sets, func(s rota.RRset) bool { return s.TTL == 0 }) {
		return
	}
	stored, _ := l.defaultTTLs.Load(zone)
	known, _ := stored.(defaultTTL)
	if time.Since(known.asked) >= zonesAge {
		ctx, cancel := context.WithTimeout(ctx, defaultTTLWithin)
		defer cancel()
		if seconds, err := d.DefaultTTL(ctx, zone); err == nil {
			known.seconds = seconds
		}
		known.asked = time.Now()
		l.defaultTTLs.Store(zone, known)
	}
	for i := range sets {
		if sets[i].TTL == 0 {
			sets[i].TTL = known.seconds
		}
	}
}

// ShowsStoredTTL reports whether a record is the fence of the zone, listed with a TTL. Then the provider stores the TTLs that rota sends, and a record
// without one has a default that rota should replace. Otherwise the provider may have no TTLs at all, and rota would write in vain.
func ShowsStoredTTL(zone rota.Name, e Record) bool {
	return e.TTL > 0 && e.Key == provider.FenceKey(zone)
}
