package rfc2136

import (
	"context"
	"fmt"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// Serial returns the serial of the zone that the updates change. The query goes to the same server as an update, and is
// signed with the same key, so a server with views chooses the same view for both.
func (b *Backend) Serial(ctx context.Context, zone rota.Name) (uint32, error) {
	answer, _, err := b.ask(ctx, b.writes, query(zone, rota.TypeSOA))
	if err != nil {
		return 0, err
	}
	for _, rr := range answer.Answer {
		if soa, ok := rr.(*dns.SOA); ok {
			return soa.Serial, nil
		}
	}
	return 0, fmt.Errorf("the answer for %s has no SOA record", zone.Short())
}
