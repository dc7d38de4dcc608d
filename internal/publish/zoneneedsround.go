package publish

import (
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/provider"
)

// updateUnwritten plans again after a round, and stores the changes that remain. It reports whether the held changes
// are different now. That happens when the round has restored records, so that a safety limit allows more removals.
func (z *zone) updateUnwritten(d desire, reasons []*provider.Reason) bool {
	mayHaveUnwritten := len(reasons) > 0 && d.instructions.release == nil
	if !mayHaveUnwritten || !z.dns.knows(d.keysToRead()) {
		return false
	}
	heldBefore := ZonePlan{Held: z.status.Held}
	z.unwritten = z.plan(d, z.dns.have)
	z.updateHeldReasons(z.unwritten)
	heldNow := ZonePlan{Held: z.unwritten.Held}
	return !heldBefore.same(heldNow)
}

// needsRound reports whether a new desire needs a round. It sends no request, because most new states change no record.
// If no round is needed, needsRound brings the status up to date.
func (z *zone) needsRound(d desire) bool {
	if d.unsettled { // Remember this, because a round is needed when the other node stops deciding alone.
		z.lastTried.unsettled = true
	}
	if z.hasNewWork(d) {
		return true
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if len(z.status.Reasons) == 0 && !z.status.LastSuccess.IsZero() {
		z.status.LastRight = time.Now()
	}
	return false
}

// hasNewWork reports whether a round would do anything that the last round has not already tried.
func (z *zone) hasNewWork(d desire) bool {
	if d.instructions.index > z.lastTried.instructions.index {
		return true
	}
	isReleased := d.instructions.release != nil
	wasReleased := z.lastTried.instructions.release != nil
	if isReleased || wasReleased {
		return isReleased != wasReleased // A released zone ignores the wanted records.
	}
	mayWriteAgain := z.wasStopped && z.writeStop() == nil
	permitChanged := z.alone == nil && z.permit != z.o.Pair.permit()
	if mayWriteAgain || permitChanged {
		return len(d.wants) > 0
	}
	otherNodeMayHaveWritten := z.lastTried.unsettled && !d.unsettled
	return otherNodeMayHaveWritten || z.planChanged(d)
}

// planChanged plans the desire against the last reading, and compares the plan with the changes that the last round
// left unwritten. If they are the same, the zone accepts the desire without a round.
func (z *zone) planChanged(d desire) bool {
	sameWants := d.sameWants(z.lastTried)
	// With held changes, or without a leader, the plan can change although the wanted records stay the same.
	dependsOnlyOnWants := len(z.unwritten.Held) == 0 && z.alone == nil
	if sameWants && dependsOnlyOnWants {
		return false
	}
	canPlan := len(d.wants) > 0 && z.dns.knows(d.keysToRead())
	if !canPlan {
		return !sameWants
	}
	plan := z.plan(d, z.dns.have)
	if !plan.same(z.unwritten) {
		return true
	}
	z.acceptWithoutRound(d, plan)
	return false
}

// acceptWithoutRound updates the zone's memory and status as if a round had run for the desire, and had written
// nothing.
func (z *zone) acceptWithoutRound(d desire, plan ZonePlan) {
	z.unwritten = plan
	z.lastTried.wants = d.wants
	z.lastTried.unconfirmed = d.unconfirmed
	z.updateRecords(nil, d.keys(), z.dns.have.Sets)
	z.updateHeldReasons(plan)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.RRsets = len(d.wants)
	if len(z.status.Reasons) == 0 {
		z.lastDone = desire{wants: d.wants}
	}
}

// errNewerDesire means that a round stopped before it had written all changes, because there is a newer desire.
var errNewerDesire = errors.New("something else is wanted now")

// freshEvery is how long a round writes before it checks for a newer desire. Some APIs need an hour for a thousand
// changes.
const freshEvery = 30 * time.Second

// hasNewerDesire reports whether the wanted records or the instructions have changed since d.
func (z *zone) hasNewerDesire(d desire) bool {
	newest := z.newestDesire()
	if newest.state == d.state {
		return false
	}
	return newest.instructions.index != d.instructions.index || !newest.sameWants(d)
}
