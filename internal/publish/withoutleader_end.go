package publish

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// This file has what a leader does after nodes have written alone.

// keepWorking is for a leader while a node still decides alone. That node may have orders, holds or newer probes, so a name stays as it is while all its
// records work. held and wanted are as in keepUnconfirmed.
func (d desire) keepWorking(name rota.Name, held, wanted []rota.RRset) (now []rota.RRset, waits []HeldChange) {
	if !d.unsettled || d.instructions.released[name] {
		return wanted, nil
	}
	v, records := d.state.Service(name), indexOf(held).answerOf(name)
	if v == nil || len(records) == 0 {
		return wanted, nil
	}
	mustGo := func(r record) bool {
		confirmed := func(a netip.Addr) bool { return !slices.Contains(d.unconfirmed[name], a) } // an old verdict is no failure
		addresses := addressesOf(v, r.data)
		return len(addresses) == 0 || slices.ContainsFunc(addresses, confirmed) && causeToRemove(d.state, v, r.data) != causeBetter
	}
	// A strict hold may be on its way, and it also keeps a standby that has failed.
	mayEndStrictHold := v.Policy.Failback.IsStrict() && hasBetterPriority(v, indexOf(wanted).answerOf(name), records)
	if slices.ContainsFunc(records, mustGo) && !mayEndStrictHold {
		return wanted, nil
	}
	for _, c := range rota.Diff(held, wanted) {
		waits = append(waits, HeldChange{Change: c, Forceable: true, Why: "a node still decides alone, so working records stay until the leader has its orders and new probes"})
	}
	return held, waits
}

// removedAlone returns the removals that nodes may have made without a leader: records that are missing although they are wanted, or were until recently.
func (d desire) removedAlone(have provider.Reading, known removals, now time.Time) (out []rota.Change) {
	sets := indexOf(have.Sets)
	for _, w := range d.wants {
		sel, k := d.selection(w.Service), w.Set.Key()
		if sel == nil || w.Derived || k.Type != rota.TypeA && k.Type != rota.TypeAAAA || !sets.answers(k.Name) {
			continue
		}
		c := rota.Change{Old: sets.get(k), New: sets.get(k), Why: rota.WhyWrittenAlone}
		for _, m := range sel.Family(k.Type).Candidates {
			r := record{k, m.Address.String()}
			if !m.IsAlias() && !sets.holds(r) && known[r].removed.IsZero() && (slices.Contains(w.Set.Data, r.data) || now.Sub(m.Left) < rota.MaxChangePer) {
				c.Old.Data = slices.Sorted(slices.Values(append(slices.Clone(c.Old.Data), r.data)))
			}
		}
		if len(c.Removed()) > 0 {
			out = append(out, c)
		}
	}
	return out
}

// learnAloneWrites records what nodes have removed without a leader, for the limits. The event also proves that this leader commits. Confirm does not:
// a node with a full disk still answers heartbeats, and then the old verdicts would return.
func (z *zone) learnAloneWrites(ctx context.Context, d desire, fence provider.Fence) *provider.Reason {
	have, err := z.o.Backend.Read(ctx, z.name, d.keysToRead())
	if err != nil {
		return z.reasonOf(err)
	}
	z.mu.Lock()
	changes := d.removedAlone(have, z.recentRemovals, z.o.Now())
	z.mu.Unlock()
	if err := z.o.Record(ctx, state.Published{Publisher: z.o.Name, Zone: z.name, Epoch: fence.Epoch, Changes: changes}); err != nil {
		return &provider.Reason{
			Code: provider.CodeMoving, Transient: true, Zone: z.name, Advice: "see rota cluster status",
			Text: "a node writes the zone alone, and this one does not take it back while it cannot commit: " + err.Error(),
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, c := range changes {
		z.recentRemovals.note(c, z.o.Now())
	}
	return nil
}
