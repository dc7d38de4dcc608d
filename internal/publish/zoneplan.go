package publish

import (
	"maps"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// planAndLimit makes the plan that the current attempt will write.
func (z *zone) planAndLimit(d desire, have provider.Reading) ZonePlan {
	z.steps.works()
	defer z.steps.waits()
	plan := z.plan(d, have)
	z.forgetAcceptedSets(plan)
	z.replaces = plan.replaces
	return plan
}

// plan compares the records with the desire, applies the safety limits, and shows the result in the status.
// It sends no request, so the loop also uses it to find out whether a round is needed.
func (z *zone) plan(d desire, have provider.Reading) ZonePlan {
	if z.alone != nil && d.alone == nil {
		// There is no leader, and the desire has not been adapted to that yet.
		d = z.aloneDesire(d, have)
	}
	now := z.o.Now()
	d.lastDone = z.lastDone.wants
	z.mu.Lock()
	defer z.mu.Unlock()
	// Removals stop counting when their records have returned. While a write is unverified, however, the reading may
	// still show the records that this write removes.
	if len(z.unverified) == 0 && len(z.recentRemovals) > 0 {
		z.recentRemovals.forget(indexOf(have.Sets), now)
	}

	changedTTLs := z.changedTTLs(d, have)
	plan := d.decide(z.name, acceptingTTLs(have, changedTTLs), z.recentRemovals, now)
	setOldTTLs(plan.Changes, changedTTLs)
	setHeldSince(plan.Held, z.status.Held, now)

	z.status.ChangedTTLs = changedTTLs
	z.showPlan(d, have, plan)
	return plan
}

// acceptingTTLs returns a reading in which the TTLs of the given RRsets count as correct. If the DNS enforces its own
// TTL, every round would otherwise try to change that TTL again.
func acceptingTTLs(have provider.Reading, ttls map[rota.Key]uint32) provider.Reading {
	if len(ttls) == 0 {
		return have
	}
	anyTTL := make(map[rota.Key]bool, len(have.AnyTTL)+len(ttls))
	maps.Copy(anyTTL, have.AnyTTL)
	for key := range ttls {
		anyTTL[key] = true
	}
	have.AnyTTL = anyTTL
	return have
}

// setOldTTLs gives the old RRsets the TTLs that the DNS really serves, because resolvers have cached those TTLs.
func setOldTTLs(changes []rota.Change, ttls map[rota.Key]uint32) {
	for i, c := range changes {
		if ttl, ok := ttls[c.Key()]; ok {
			changes[i].Old.TTL = ttl
		}
	}
}

// setHeldSince notes when each held change began to wait. A change that was already waiting keeps its time.
func setHeldSince(held, previous []HeldChange, now time.Time) {
	previousSince := make(map[rota.Key]time.Time, len(previous))
	for _, h := range previous {
		previousSince[h.Change.Key()] = h.Since
	}
	for i := range held {
		since := previousSince[held[i].Change.Key()]
		if since.IsZero() {
			since = now
		}
		held[i].Since = since
	}
}

// showPlan copies the findings of a plan into the status. The caller must lock z.mu.
func (z *zone) showPlan(d desire, have provider.Reading, plan ZonePlan) {
	z.status.AnyTTL = have.AnyTTL
	z.status.Drift = plan.drift()
	z.status.Held = plan.Held
	z.status.Settling = plan.Settling
	z.status.Unproven = plan.Unproven
	z.status.Foreseen = plan.Foreseen
	notes := notesOn(plan.strangers)
	notes = append(notes, d.notesOnAliases(z.name, d.refusedAliases(have))...)
	z.setNotes(&z.status.Notes, notes)
}
