package publish

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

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

// zoneBackoff has the pauses of a zone after failed rounds.
type zoneBackoff struct {
	soon, late backoff.BackOff // soon: after transient faults; late: after others
	failed     time.Time
	retry      refusalRetry
}

// pause is the time until the next round of a zone.
type pause struct {
	max time.Duration // until the next round starts in any case; below 0: never
	min time.Duration // until a new desire may start it earlier; an instruction of an operator always can

	failoverEnds    bool // a failover need not wait for min
	allowsExtraRead bool // the pause is not one after a failure of the whole zone, or one that the provider has asked for
	routineFollows  bool // if the pause runs to its end, the next read is routine
}

// pauseAfter returns the pause after a round that started at start and ended with these reasons. whole is the reason
// for the whole zone.
func (z *zone) pauseAfter(w *zoneBackoff, start time.Time, whole *provider.Reason, reasons []*provider.Reason) pause {
	if again := w.retry.after(reasons); len(again) > 0 {
		z.endRefusals(again)
		return pause{}
	}
	transient := slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return r.Transient })
	asked := longestAfter(reasons...)
	p := pause{max: z.o.spread(z.name, z.readEvery(), 0.1)}
	if listed := z.dns.have.Listed; !listed.IsZero() { // zones that share a list become due together
		p.max = max(0, z.readEvery()-time.Since(listed))
	}
	switch {
	case transient:
		p.max = z.o.spread(z.name, w.soon.NextBackOff(), 0.5)
		w.failed = time.Now()
		if z.alone != nil && z.alone.readFailed && !isLimited(whole, asked) {
			// Only a read shows that the line is back, and a failed read costs no more than the usual one.
			p.max = min(p.max, z.readEvery())
		}
	case slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return !isIntended(r) }):
		p.max = z.o.spread(z.name, w.late.NextBackOff(), 0.1)
	case len(reasons) > 0:
	default:
		w.late.Reset()
		if z.wrote(start) || time.Since(w.failed) > z.o.MaxBackoff {
			// Without a write it is not known whether the DNS accepts writes again.
			w.soon.Reset()
		}
	}
	p.max = max(p.max, asked)
	p.allowsExtraRead = whole == nil && asked == 0
	p.failoverEnds = z.failoverMayEndPause(whole, asked)
	switch {
	case z.dns.routine: // the failure of a routine read does not delay new desires
	case whole == nil || isIntended(whole):
		p.min = min(asked, p.max)
	case transient:
		p.min = p.max
	default:
		p.min = max(min(p.max, z.o.spread(z.name, z.o.MaxBackoff, 0.1)), asked)
	}
	return p
}

// failoverMayEndPause reports whether a new failover may end the pause after a round. asked is the pause that the
// provider has asked for.
func (z *zone) failoverMayEndPause(whole *provider.Reason, asked time.Duration) bool {
	if z.urgency.canWait { // Only other changes have failed.
		return asked == 0 || whole != nil && whole.Reserved
	}
	if whole == nil || !whole.Transient {
		return false
	}
	// The fault may be over, for example because this node has its line again. If that try fails too, the next pause runs
	// to its end, so that failovers at most double the rounds that a provider in trouble gets.
	return !isLimited(whole, asked) && !z.failoverEndedPause
}

// isLimited reports whether the provider wants fewer requests.
func isLimited(whole *provider.Reason, asked time.Duration) bool {
	return asked > 0 || whole != nil && whole.Code == provider.CodeRateLimited
}

// wrote reports whether the DNS has accepted a write since start.
func (z *zone) wrote(start time.Time) bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	return !z.status.LastWrite.Before(start)
}

// lateWriteReadEvery is the time between two reads while a late write may still arrive.
const lateWriteReadEvery = 15 * time.Second

// readEvery returns the time until the next routine read. With FenceCompare the DNS does not refuse a late request,
// of a former leader or one that timed out. While such a request may still arrive, the zone is read more often, so
// that its changes are undone soon. So it is while a recent write may still fail.
func (z *zone) readEvery() time.Duration {
	if z.alone != nil {
		return z.alone.readEvery
	}
	writeMayFail := z.dns.have.Pending && z.wrote(time.Now().Add(-2*provider.WriteWithin))
	if z.ownWriteMayBeLate() || writeMayFail {
		return min(z.o.ReadEvery, lateWriteReadEvery)
	}
	return z.usualReadEvery()
}

// sleep waits until the next round, and returns ok = false if ctx ends. A newer desire ends it only after p.min, so
// that a DNS in trouble gets one write with the newest records instead of one for each change. due is true if only
// p.max has ended the wait.
func (z *zone) sleep(ctx context.Context, p pause) (due, ok bool) {
	var look, firm, freed, extraRead <-chan time.Time
	if p.max >= 0 {
		look = time.After(p.max)
	}
	if p.min > 0 {
		firm = time.After(p.min)
	}
	postponed := false // a desire has come before p.min
	z.failoverEndedPause = false
	for called := false; !called; {
		if freed == nil && firm == nil && !z.unwritten.freed.IsZero() {
			freed = time.After(max(z.unwritten.freed.Sub(z.o.Now()), z.o.MinGap))
		}
		select {
		case <-ctx.Done():
			return false, false
		case <-look:
			return true, true
		case <-z.otherAnswer:
			if p.allowsExtraRead && extraRead == nil {
				extraRead = time.After(z.untilExtraRead())
			}
		case <-extraRead:
			return true, true
		case <-z.newInstruction:
			called = z.newestDesire().instructions.index > z.lastTried.instructions.index
		case <-firm:
			firm, called = nil, postponed && z.needsRound(z.newestDesire())
		case <-z.newDesire:
			d := z.newestDesire()
			postponed = firm != nil
			called = (!postponed || p.failoverEnds && d.mayFailOverSince(z.lastTried)) && z.needsRound(d)
			z.failoverEndedPause = called && postponed
		case <-freed:
			freed, called = nil, z.needsRound(z.newestDesire())
		}
	}
	z.mu.Lock()
	gap := z.o.MinGap - time.Since(z.status.LastWrite)
	z.mu.Unlock()
	if gap <= 0 {
		return false, true
	}
	select {
	case <-ctx.Done():
		return false, false
	case <-time.After(gap):
		return false, true
	}
}

// isIntended reports whether the DNS has no fault, and rota does not write because of its own configuration or an operator.
func isIntended(r *provider.Reason) bool {
	switch r.Code {
	case provider.CodeHeld, provider.CodeFrozen, provider.CodeDryRun, provider.CodeReleased:
		return true
	}
	return false
}

// sameReason reports whether two reasons are equal except for After.
func sameReason(r *provider.Reason, o *provider.Reason) bool {
	x, y := *r, *o
	x.After, y.After = 0, 0
	return x == y
}

// longestAfter returns the longest After of the reasons.
func longestAfter(reasons ...*provider.Reason) time.Duration {
	var wait time.Duration
	for _, r := range reasons {
		if r != nil {
			wait = max(wait, min(r.After, provider.MaxAfter))
		}
	}
	return wait
}

// The defaults of Options.MinBackoff and Options.MaxBackoff.
const (
	DefaultMinBackoff = 500 * time.Millisecond
	DefaultMaxBackoff = 30 * time.Second
)

// newBackoff returns pauses that double from the shortest to the longest. The caller adds a random part.
func newBackoff(shortest, longest time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{InitialInterval: shortest, Multiplier: 2, MaxInterval: longest}
}

// slowBackoff returns the pauses after faults that somebody has to correct elsewhere. They grow up to ReadEvery,
// since each try costs as many requests as a normal read.
func (o *Options) slowBackoff() *backoff.ExponentialBackOff {
	return newBackoff(o.MaxBackoff, max(o.MaxBackoff, o.ReadEvery))
}

// spread returns d with a random deviation of up to ±share. The name separates pauses that begin at the same time.
func (o *Options) spread(name rota.Name, d time.Duration, share float64) time.Duration {
	key := crc32.ChecksumIEEE([]byte(o.Name + " " + string(name)))
	return d + time.Duration((2*o.Jitter.Float64(uint64(key))-1)*share*float64(d))
}

// refusalRetry allows one more try at once after a new refusal. Providers refuse single requests by mistake, and a
// backend gets its credentials and the id of the zone anew. Only a refusal that is repeated needs a person.
type refusalRetry struct {
	known    map[rota.Name]bool // what the last try was refused; the empty name stands for the whole zone
	retrying bool               // so that refusals which differ each time cause no tries without a pause
}

// after gets the reasons of a try, and returns those that are to be tried again at once.
func (r *refusalRetry) after(reasons []*provider.Reason) map[*provider.Reason]bool {
	known, again := map[rota.Name]bool{}, map[*provider.Reason]bool{}
	allowed := !r.retrying && longestAfter(reasons...) == 0
	for _, why := range reasons {
		if why.IsRefusal() {
			if known[why.Name] = true; allowed && !r.known[why.Name] {
				again[why] = true
			}
		}
	}
	r.known, r.retrying = known, len(again) > 0
	return again
}

// endRefusals lets the next round write the names that are left out for these reasons.
func (z *zone) endRefusals(reasons map[*provider.Reason]bool) {
	for _, r := range z.refused {
		if reasons[r.reason] {
			r.until = time.Now()
		}
	}
}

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
	if d.alone != nil && d.alone.committed != nil {
		d = *d.alone.committed // What this node has selected alone always differs from the newest desire.
	}
	newest := z.newestDesire()
	if newest.state == d.state {
		return false
	}
	return newest.instructions.index != d.instructions.index || !newest.sameWants(d)
}
