package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// ShortNegativeTTL is the longest time that resolvers may keep the answer that a name does not exist without a warning
// (RFC 2308).
const ShortNegativeTTL = time.Minute

// hadAlias reports whether the changes remove an alias from a name. Then the name existed before.
func hadAlias(changes []rota.Change, name rota.Name) bool {
	return slices.ContainsFunc(changes, func(c rota.Change) bool {
		return c.Key() == rota.Key{Name: name, Type: rota.TypeCNAME} && len(c.Old.Data) > 0
	})
}

// mayBeEmptied reports whether a service has no records while all its endpoints are down.
func mayBeEmptied(v *rota.Service) bool { return v.Safety.OnAllDown == rota.OnAllDownNone }

// keepsDenialLong reports whether resolvers may keep for long that a name in the zone does not exist.
func keepsDenialLong(z witness.ZoneStatus) bool {
	return time.Duration(z.Denial)*time.Second > ShortNegativeTTL
}

// negativeTTLWarning warns of such services if the zone's SOA lets resolvers keep for long that a name does not exist.
func negativeTTLWarning(emptied []*rota.Service, z witness.ZoneStatus) []string {
	var names []string
	keep := time.Duration(z.Denial) * time.Second
	for _, v := range emptied {
		if keepsDenialLong(z) && z.Denial > v.TTL && v.Name.In(z.Name) && slices.Contains(v.Publish, z.Publisher) {
			names = append(names, v.Name.Short())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: with on_all_down: none the name has no records during an outage, and resolvers cache this for %s (the minimum in the zone's SOA record). After an outage "+
		"clients may get no address for this time: lower the minimum to 60, or choose on_all_down: keep", humanize.Few(names, ", "), humanize.Span(keep))}
}
