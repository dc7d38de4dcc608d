package publish

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The state keeps the leftovers of a deleted service until the publisher reports that they are gone. If the service had
// a mistyped domain, no zone exists in which a round could see that. So a zone that the DNS does not have counts as empty.

// endLeftoversWithoutZone reports the leftovers of those names as gone for which the DNS has no zone.
func (p *Publisher) endLeftoversWithoutZone(ctx context.Context) {
	written := p.o.WrittenFences.zonesOf(p.o.Name) // such a zone exists, but the credentials may have lost it
	p.mu.Lock()
	absent := map[rota.Name]bool{}
	for name, r := range p.zoneless {
		if r.Absent && !slices.ContainsFunc(written, name.In) && p.alone == nil { // only a leader can record events
			absent[name] = true
		}
	}
	p.mu.Unlock()
	if len(absent) > 0 {
		p.o.endLeftovers(ctx, p.o.Source.State(), func(l state.Leftover) bool { return l.Zone == "" && absent[l.Service()] })
	}
}

// endLeftoversIfAbsent does the same for a zone that services name themselves. whole is the result of a round.
func (z *zone) endLeftoversIfAbsent(ctx context.Context, d desire, whole *provider.Reason) {
	neverWritten := z.fence.Owner == "" && z.alone == nil
	inZone := func(l state.Leftover) bool { return l.Publisher == z.o.Name && l.Zone == z.name }
	if whole == nil || whole.Code != provider.CodeNoZone || !neverWritten || !slices.ContainsFunc(d.state.Publishing().Leftovers(), inZone) {
		return
	}
	if slices.Contains(z.o.WrittenFences.zonesOf(z.o.Name), z.name) { // before a reload, or in an earlier term
		return
	}
	// The code is also that of any HTTP 404, so the search for the zone has to confirm it.
	found, err := z.o.Backend.Zone(provider.ForRemoval(ctx), z.name)
	if err == nil && found != z.name || err != nil && provider.ReasonOf(err).Absent {
		z.o.endLeftovers(ctx, d.state, inZone)
	}
}

// endLeftovers reports some leftovers of this publisher as gone. The event has no zone, because nothing was written.
func (o *Options) endLeftovers(ctx context.Context, st *state.State, meant func(state.Leftover) bool) {
	out := state.Published{Publisher: o.Name}
	for _, l := range st.Publishing().Leftovers() {
		if l.Publisher == o.Name && meant(l) {
			none := rota.RRset{Name: l.Key.Name, Type: l.Key.Type}
			out.Changes = append(out.Changes, rota.Change{Old: none, New: none})
		}
	}
	if len(out.Changes) == 0 {
		return
	}
	if err := o.Record(ctx, out); err != nil {
		o.Log.Warn("records need no removal, but the event could not be recorded", "publisher", o.Name, "err", err)
		return
	}
	for _, c := range out.Changes {
		o.Log.Info("records need no removal, because the DNS has no zone for them", "publisher", o.Name, "records", c.Key().String())
	}
}

// retires reports whether an RRset is removed because its service was deleted. It is for provider.Batch.
func (z *zone) retires(k rota.Key) bool {
	st := z.newestDesire().state
	return st != nil && slices.ContainsFunc(st.Publishing().Leftovers(), func(l state.Leftover) bool {
		return l.Key == k && l.Publisher == z.o.Name && l.Host == "" // a host that has left may be dead
	})
}

// reportGone records an event for the leftovers, such as the records of a deleted service, that were already absent
// from the DNS. Without this event, rota would keep waiting for their removal, and would delete the same records if a
// person added them later.
func (z *zone) reportGone(ctx context.Context, d desire, have provider.Reading, problems []*provider.Reason) {
	records := indexOf(have.Sets)
	gone := state.Published{Publisher: z.o.Name, Zone: z.name, Epoch: z.fence.Epoch}
	for _, leftover := range d.state.Publishing().Leftovers() {
		key := leftover.Key
		want, isInZone := d.want(key)
		if leftover.Publisher != z.o.Name || !isInZone {
			continue
		}
		set := records[key]
		stillExists := len(affectedData(want, set)) > 0
		isAboutName := func(r *provider.Reason) bool { return r.Name == key.Name }
		if stillExists || have.Blocked[key.Name] != nil || slices.ContainsFunc(problems, isAboutName) {
			continue
		}
		set.Name, set.Type = key.Name, key.Type // The set is the zero value if the DNS has no such RRset.
		// Old and New are equal, because nothing was written. The event only ends the wait for the removal.
		gone.Changes = append(gone.Changes, rota.Change{Old: set, New: set})
	}
	if len(gone.Changes) == 0 {
		return
	}
	if err := z.o.Record(ctx, gone); err != nil {
		z.o.Log.Warn("records are gone from the DNS, but the event could not be recorded",
			"publisher", z.o.Name, "zone", z.name.Short(), "err", err)
	}
}
