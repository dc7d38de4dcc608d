package dnswatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// Proof returns what the witness found, for the API.
func (w *Watch) Proof() status.Proof {
	out := status.Proof{Disagreements: w.Disagreements()}
	mayEmpty := sync.OnceValue(func() []*rota.Service { return slices.Collect(w.o.Committed().ServiceList().Like(mayBeEmptied)) })
	for _, z := range w.Status() {
		if keepsDenialLong(z) {
			z.Notes = append(z.Notes, negativeTTLWarning(mayEmpty(), z)...)
		}
		out.Zones = append(out.Zones, z.ProofZone)
	}
	return out
}

// Propagation asks every name server for a name now.
func (w *Watch) Propagation(ctx context.Context, name rota.Name, gone string) ([]witness.Propagation, error) {
	out, err := w.Ask(ctx, name, gone)
	if errors.Is(err, witness.ErrUnwatched) {
		return nil, fmt.Errorf("%w: %w (it has no publisher with propagation checks, or its zone is not known yet)", api.ErrUnseen, err)
	}
	return out, err
}

// mayBeEmptied reports whether a service has no records while all its endpoints are down.
func mayBeEmptied(v *rota.Service) bool { return v.Safety.OnAllDown == rota.OnAllDownNone }

// keepsDenialLong reports whether resolvers may keep for long that a name in the zone does not exist.
func keepsDenialLong(z witness.ZoneStatus) bool {
	return time.Duration(z.Denial)*time.Second > witness.ShortNegativeTTL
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
