package publish

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// reportApplied counts and logs the changes that were seen in the DNS, and records them as an event.
func (z *zone) reportApplied(ctx context.Context, d desire, applied state.Published) {
	isRepairLogged := z.noteUndone(d, applied.Changes)
	z.countWrite(d, applied, isRepairLogged)
	if err := z.recordWrite(ctx, applied); err != nil {
		z.o.Log.Warn("the DNS was changed, but the event could not be recorded",
			"publisher", z.o.Name, "zone", z.name.Short(), "changes", fmt.Sprint(applied.Changes), "err", err)
	}
}

// countWrite adds the applied changes to the counters of the status, and logs them.
func (z *zone) countWrite(d desire, applied state.Published, isRepairLogged bool) {
	isRepair := z.isRepair(d, applied.Changes)
	decided := z.newestDecision(d, applied.Changes)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Changes += uint64(len(applied.Changes))
	z.status.Drift = max(0, z.status.Drift-len(applied.Changes))
	// A decision from before this zone's loop existed says nothing about the speed of the publisher.
	if decided.After(z.created) {
		z.status.Lag = z.o.Now().Sub(decided)
	}
	if isRepair {
		z.status.Repairs++
		if !isRepairLogged {
			z.o.Log.Warn(repairedMessage, "publisher", z.o.Name, "zone", z.name.Short(), "repairs", z.status.Repairs)
		}
	}
	for _, c := range applied.Changes {
		z.o.Log.Info("changed the DNS", "publisher", z.o.Name, "zone", z.name.Short(), "change", c.String(), "why", c.Why,
			"epoch", applied.Epoch, "took", applied.Took)
	}
}

// isRepair reports whether the changes only restore records that somebody else has edited.
func (z *zone) isRepair(d desire, changes []rota.Change) bool {
	if z.alone != nil {
		return false // Without a leader, the other node may change the records too.
	}
	for _, c := range changes {
		if d.registry.isOwnershipRecord(c.Key()) {
			// An ownership record comes or goes when rota claims or gives up an RRset, which is not a repair.
			createsOrDeletes := len(c.Old.Data) == 0 || len(c.New.Data) == 0
			if createsOrDeletes {
				return false
			}
		} else if !z.wasPublished(d, c.Key()) {
			return false
		}
	}
	return true
}

// newestDecision returns the time of the newest selection that has caused one of the changes.
func (z *zone) newestDecision(d desire, changes []rota.Change) (newest time.Time) {
	for _, c := range changes {
		if d.registry.isOwnershipRecord(c.Key()) || z.wasPublished(d, c.Key()) {
			continue
		}
		if selected := d.state.Selection(serviceOf(c)); selected != nil && selected.At.After(newest) {
			newest = selected.At
		}
	}
	return newest
}

// wasPublished reports whether the last successful round had already published the RRset as it is wanted now.
func (z *zone) wasPublished(d desire, key rota.Key) bool {
	before, found := z.lastDone.want(key)
	if !found {
		return false
	}
	current, _ := d.want(key)
	return before.Set.Equal(current.Set) && slices.Equal(before.Drop, current.Drop) && before.Unproven == current.Unproven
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
