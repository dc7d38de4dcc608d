package publish

import (
	"context"
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// A round and its steps report failures in up to three results:
//
//   - whole is a problem of the whole zone, such as an unreachable server. It ends the attempt.
//   - names lists the problems of single names. The other names are still written.
//   - err interrupts the attempt. provider.ErrChanged asks for another attempt, and errNewerDesire for a new round.
//     Any other error means that this node must stop leading.

// maxAttempts limits the attempts of a round, because another writer could keep changing the zone forever.
const maxAttempts = 3

// round brings the zone in line with the desire. It starts again if the records or the fence change in the meantime.
func (z *zone) round(ctx context.Context, d desire) (whole *provider.Reason, names []*provider.Reason, err error) {
	z.mismatch = mismatch{}
	for range maxAttempts {
		whole, names, err = z.attempt(ctx, d)
		if errors.Is(err, provider.ErrChanged) {
			continue
		}
		lostFence := whole != nil && whole.Code == provider.CodeFenced
		if !lostFence {
			z.fenceLosses = 0
			return whole, names, err
		}
		// The count carries over to later rounds. If another writer keeps taking the fence, these rounds therefore give up
		// after their first loss.
		z.fenceLosses++
		if z.fenceLosses >= maxAttempts {
			return whole, names, nil
		}
		// Another attempt is safe, because takeFence first confirms that this node still leads.
	}
	return &provider.Reason{
		Code: provider.CodeMoving, Transient: true, Zone: z.name,
		Text:   "records change between reading and writing them",
		Advice: "find out who else changes these names",
	}, nil, nil
}

// attempt tries once to update the zone, in the way that suits this node's role and the operator's instructions.
func (z *zone) attempt(ctx context.Context, d desire) (whole *provider.Reason, names []*provider.Reason, err error) {
	start := time.Now()
	z.urgency = roundUrgency{}
	if z.alone != nil {
		return z.attemptAlone(ctx, d, start)
	}
	z.permit = z.o.Pair.permit()
	if d.instructions.release != nil {
		return z.release(ctx, d)
	}
	return z.attemptAsLeader(ctx, d, start)
}

// attemptAsLeader reads the zone, plans the changes, limits them, writes them, and reads them back.
func (z *zone) attemptAsLeader(
	ctx context.Context, d desire, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	stopped := z.writeStop()
	mayWrite := stopped == nil

	have, whole, err := z.read(ctx, d, mayWrite)
	if whole != nil || err != nil {
		return whole, nil, err
	}

	plan := z.planAndLimit(d, have)
	if !mayWrite {
		return z.finishWithoutWriting(ctx, d, have, plan, stopped), plan.Reasons, nil
	}

	whole, names, err = z.writePlanAndReadBack(ctx, d, plan, start)
	if whole != nil || err != nil {
		return whole, names, err
	}

	z.reportGone(ctx, d, have, names)
	whole, err = z.renewPermit(ctx)
	return whole, names, err
}

// reasonOf returns the Reason of an error, with the name of the zone.
func (z *zone) reasonOf(err error) *provider.Reason {
	r := *provider.ReasonOf(err)
	r.Zone = z.name
	return &r
}

// planAndLimit makes the plan that the current attempt will write.
func (z *zone) planAndLimit(d desire, have provider.Reading) ZonePlan {
	z.steps.works()
	defer z.steps.waits()
	z.mismatch.noteReading(d, have)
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
