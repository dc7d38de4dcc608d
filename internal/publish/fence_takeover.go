package publish

import (
	"context"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// An installation that has lost its data directory does not know the failovers of its predecessor. It would send the
// clients back to a main server with old data. The records are the only trace of those failovers, so they are read
// before the fence is taken: afterwards, nothing would show that the zone had another owner.

// adoptFailovers commits a hold for each name that the former owner of the zone has left at a standby. It returns
// errNewerDesire if it has committed any, because the wanted records have then changed.
func (z *zone) adoptFailovers(ctx context.Context, d desire) (*provider.Reason, error) {
	names := z.namesThatMayBeHeld(d)
	var keys []rota.Key
	for _, name := range names {
		for _, t := range rota.AnswerTypes {
			if d.caps.Takes(t) {
				keys = append(keys, rota.Key{Name: name, Type: t})
			}
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	have, err := z.o.Backend.Read(ctx, z.name, keys)
	if err != nil {
		return z.reasonOf(err), nil
	}
	inDNS := indexOf(have.Sets)
	var failovers []state.Failover
	for _, name := range names {
		if f, found := d.state.FailoverShownBy(name, asRRs(inDNS.answerOf(name))); found {
			failovers = append(failovers, f)
		}
	}
	if len(failovers) == 0 {
		return nil, nil
	}
	return z.commitHolds(ctx, failovers)
}

// namesThatMayBeHeld returns the names of the zone whose failback needs a person.
func (z *zone) namesThatMayBeHeld(d desire) (names []rota.Name) {
	mayBeHeld := func(v *rota.Service) bool {
		return v.Policy.Failback.TakesPerson() && !v.IsPlaced() && slices.Contains(v.Publish, z.o.Name)
	}
	for v := range d.state.ServiceList().Like(mayBeHeld) {
		_, isWanted := slices.BinarySearchFunc(d.wants, v.Name, compareService)
		// A name that is warming up has no wanted records yet, so its zone may not have been looked up.
		mayBeInZone := v.Zone == z.name || v.Zone == "" && v.Name.In(z.name)
		sel := d.state.Selection(v.Name)
		followsLater := mayBeInZone && sel != nil && sel.WarmingUp()
		if (isWanted || followsLater) && !z.adopted[v.Name] {
			names = append(names, v.Name)
		}
	}
	return names
}

func asRRs(records []record) []selection.RR {
	out := make([]selection.RR, len(records))
	for i, r := range records {
		if r.key.Type == rota.TypeCNAME {
			out[i].Target = rota.Name(r.data)
		} else {
			out[i].Address, _ = netip.ParseAddr(r.data) // An invalid address is no endpoint, so it causes no hold.
		}
	}
	return out
}

// commitHolds commits the failovers, and waits for the desire that has them.
func (z *zone) commitHolds(ctx context.Context, failovers []state.Failover) (*provider.Reason, error) {
	var index uint64
	for some := range slices.Chunk(failovers, state.MaxFailoversInEvent) {
		var err error
		if index, err = z.o.Hold(ctx, z.name, some); err != nil {
			return &provider.Reason{
				Code: provider.CodeConflict, Transient: true, Zone: z.name,
				Text: "rota cannot record the failovers of the zone's former owner, so it does not take the zone yet: " + err.Error(),
			}, nil
		}
		for _, f := range some {
			z.adopted[f.Service] = true
		}
	}
	for {
		if newest := z.newestDesire().state; newest == nil || newest.Index() >= index {
			return nil, errNewerDesire
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-z.newDesire:
		case <-z.newInstruction:
		}
	}
}
