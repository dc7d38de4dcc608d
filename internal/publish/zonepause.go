package publish

import (
	"context"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/rota-dns/rota/internal/provider"
)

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

	failoverEnds    bool // a failover need not wait for min, because only other changes have failed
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
	p := pause{max: spread(z.readEvery(), 0.1)}
	if listed := z.dns.have.Listed; !listed.IsZero() { // zones that share a list become due together
		p.max = max(0, z.readEvery()-time.Since(listed))
	}
	switch {
	case transient:
		p.max = spread(w.soon.NextBackOff(), 0.5)
		w.failed = time.Now()
	case slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return !isIntended(r) }):
		p.max = spread(w.late.NextBackOff(), 0.1)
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
	p.failoverEnds = z.urgency.canWait && (asked == 0 || whole != nil && whole.Reserved)
	switch {
	case z.dns.routine: // the failure of a routine read does not delay new desires
	case whole == nil || isIntended(whole):
		p.min = min(asked, p.max)
	case transient:
		p.min = p.max
	default:
		p.min = max(min(p.max, spread(z.o.MaxBackoff, 0.1)), asked)
	}
	return p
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
