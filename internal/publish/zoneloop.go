package publish

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
)

// run alternates between a round and a pause until ctx ends. It returns an error only if this node can no longer lead.
// The calls of z.steps tell other goroutines whether the loop is computing, or is waiting for a request or a timer.
func (z *zone) run(ctx context.Context) error {
	z.loadRecentRemovals()
	z.adoptInterruptedWrites()
	defer z.leaveInterruptedWrites()
	defer z.steps.waits()
	defer z.setGuarded(false)

	backoffs := zoneBackoff{soon: newBackoff(z.o.MinBackoff, z.o.MaxBackoff), late: z.o.slowBackoff()}
	routineReadIsDue := false
	for {
		z.steps.works()
		d := z.newestDesire()
		isRoutine := routineReadIsDue && !z.needsRound(d)
		next, err := z.publish(ctx, d, isRoutine, &backoffs)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errNewerDesire):
			routineReadIsDue = false
			continue
		case err != nil:
			return err
		}

		z.steps.waits()
		timeIsUp, ok := z.sleep(ctx, next)
		if !ok {
			return nil
		}
		routineReadIsDue = timeIsUp && next.routineFollows
	}
}

// loadRecentRemovals loads the removals from before the start of the loop, because the safety limits count them too.
func (z *zone) loadRecentRemovals() {
	past := removalsOf(z.o.Name, z.name, z.o.Recent(z.name))
	if z.alone != nil && z.alone.inherited != nil {
		// Without a leader, writes cannot be recorded as events, so a reload hands the removals over in memory.
		past = z.alone.inherited
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.recentRemovals = past
}

// publish runs a round for the desire, reports the outcome, and returns the pause before the next round.
// A round is routine if it only checks that the records are still correct.
func (z *zone) publish(ctx context.Context, d desire, isRoutine bool, backoffs *zoneBackoff) (pause, error) {
	z.adoptDesire(d)
	hasNothingToDo := len(d.wants) == 0 && d.instructions.release == nil
	if hasNothingToDo {
		z.setGuarded(false)
		z.clearStatus()
		return pause{max: -1}, nil // Only a new desire ends this pause.
	}

	start := time.Now()
	z.dns.routine = isRoutine
	z.writeRefused = false
	z.steps.waits()
	whole, names, err := z.round(ctx, d)
	z.steps.works()
	if ctx.Err() != nil {
		return pause{}, ctx.Err()
	}
	if err != nil {
		return pause{}, err
	}

	// Access collects the evidence on whether this node can write to the DNS.
	z.o.Access.noteRound(z.name, roundEnd{whole: whole, writeRefused: z.writeRefused, endsTrial: !z.checksRight})
	reasons := z.noteOutcome(d, whole, names)
	next := z.scheduleNextRound(d, backoffs, start, whole, reasons)
	z.steps.waits()
	z.endLeftoversIfAbsent(ctx, d, whole)
	z.reportUnmanaged(ctx, d)
	return next, nil
}

// adoptDesire remembers the desire of the round that begins, so that later desires can be compared with it.
func (z *zone) adoptDesire(d desire) {
	hasNewInstruction := d.instructions.index > z.lastTried.instructions.index
	if hasNewInstruction { // The operator may have corrected the cause of earlier failures.
		clear(z.refused)
		z.ignored.endPause()
		z.endWarningsAboutPast()
	}
	z.lastTried = desire{
		wants: d.wants, caps: d.caps, instructions: d.instructions,
		registry: d.registry, unconfirmed: d.unconfirmed, unsettled: d.unsettled,
	}
	z.unwritten = ZonePlan{}
}

// scheduleNextRound updates the loopState after a round, and returns the pause before the next round.
func (z *zone) scheduleNextRound(
	d desire, backoffs *zoneBackoff, start time.Time, whole *provider.Reason, reasons []*provider.Reason,
) pause {
	z.setGuarded(z.needsGuard(d))
	next := z.pauseAfter(backoffs, start, whole, reasons)

	// A retry is routine only if the failed round was routine.
	hasTransientFault := slices.ContainsFunc(reasons, isTransient)
	retryFollows := hasTransientFault || backoffs.retry.retrying
	next.routineFollows = !retryFollows || z.dns.routine

	z.wasStopped = z.writeStop() != nil || slices.ContainsFunc(reasons, isFrozen)
	limitsAllowMore := z.updateUnwritten(d, reasons)
	if limitsAllowMore && !hasTransientFault {
		next.max = z.o.MinGap // The changes that are no longer held should be written as soon as possible.
		next.routineFollows = false
	}
	return next
}

func isTransient(r *provider.Reason) bool { return r.Transient }

func isFrozen(r *provider.Reason) bool { return r.Code == provider.CodeFrozen }
