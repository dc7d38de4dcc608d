package publish

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// transact sends changes together with the next fence, and returns how many of the changes the backend has sent.
// The error is provider.ErrChanged if somebody has changed an RRset, and provider.ErrFenced if somebody has taken the
// fence. If the result of the write remains unknown, transact sets z.inDoubt.
func (z *zone) transact(ctx context.Context, changes []rota.Change, start time.Time) (int, error) {
	next := z.nextFence()
	g := z.o.registry(z.name)
	batch := provider.Batch{
		Zone:      z.name,
		Fence:     rota.Change{Old: z.fenceRecord(z.fence), New: z.fenceRecord(next)},
		Changes:   changes,
		Replaces:  z.replaces,
		Retires:   z.retires,
		Subject:   g.subject,
		MayDiffer: z.mismatch.mayDiffer,
	}
	urgency := provider.UrgencyOf(ctx)
	urgency.Interruption = z.interruptionFor(g, changes)
	sent, err := z.send(provider.WithUrgency(ctx, urgency), batch)
	if err == nil {
		z.markWritten(changes[:sent], next, start)
		return sent, nil
	}
	if isConfirmed(z.o.Backend, err) {
		refusals, _ := errors.AsType[provider.NamesRefused](err)
		batch.Changes = changes[:sent]
		written, _ := batch.SplitServices(refusals)
		z.markWritten(written, next, start)
		return sent, refusals
	}
	// ErrChanged can also mean that the server has applied the request, and has then refused a duplicate of it.
	mayBeApplied := errors.Is(err, provider.ErrChanged) || provider.ReasonOf(err).InDoubt
	if mayBeApplied {
		return sent, z.checkFailedWrite(ctx, changes[:sent], next, start, err)
	}
	return sent, err
}

// send is the only function that calls Backend.Write for records. If this process was stopped meanwhile, or has no leader, send first
// confirms that it may still write.
func (z *zone) send(ctx context.Context, b provider.Batch) (int, error) {
	if r := z.writeStop(); r != nil {
		return 0, r
	}
	if n := z.o.CountLongStops(); n != z.longStops || z.alone != nil {
		if err := z.o.Confirm(ctx, z.term); err != nil {
			z.ownsFence = false
			return 0, &provider.Reason{
				Code: provider.CodeFenced, Transient: true, Zone: z.name,
				Text: text.CleanReason("this process cannot confirm that it may still write: %v", err),
			}
		}
		z.longStops = n
	}
	n, err := z.o.Backend.Write(ctx, b)
	if err == nil {
		z.o.Access.noteWrite(z.name)
	}
	z.writeRefused = err != nil && provider.ReasonOf(err).RefusesCredentials()
	return n, err
}

// isConfirmed reports whether the error of a write only lists names that were left out of a confirmed transaction.
func isConfirmed(b provider.Backend, err error) bool {
	_, onlyNamesFailed := errors.AsType[provider.NamesRefused](err)
	return onlyNamesFailed && b.Capabilities().Atomic
}

// checkFailedWrite reads the fence to find out whether a write was applied despite its error, and returns nil if so.
// For example, the response may have been lost, or the server may have refused only a duplicate of the request.
func (z *zone) checkFailedWrite(
	ctx context.Context, changes []rota.Change, sentFence provider.Fence, start time.Time, writeErr error,
) error {
	have, err := z.o.Backend.Read(ctx, z.name, []rota.Key{provider.FenceKey(z.name)})
	if err != nil {
		z.markInDoubt(changes, start)
		reason := *provider.ReasonOf(err)
		reason.InDoubt = true
		return &reason
	}
	previousSeq := z.fence.Seq
	if fenced := z.checkFence(have.Sets); fenced != nil {
		return fenced
	}

	// checkFence has set z.fence to the fence that the DNS shows.
	fenceWasWritten := z.fence.SameWriter(sentFence) && z.fence.Seq == sentFence.Seq
	refusedAsOutdated := errors.Is(writeErr, provider.ErrChanged)
	switch {
	case fenceWasWritten && (refusedAsOutdated || z.o.Backend.Capabilities().Atomic):
		// The whole write was applied: either the server has refused only a duplicate, or it writes the fence and the
		// records in one transaction.
		z.markWritten(changes, sentFence, start)
		return nil
	case fenceWasWritten:
		z.markPartlyWritten(changes, start)
		return errorOfPartialWrite(writeErr)
	case z.fence.Seq != previousSeq: // A different write has changed the fence, so the plan is outdated.
		return provider.ErrChanged
	case refusedAsOutdated: // The server may have applied the write without showing it yet.
		z.addUnverified(changes, unverifiedChange{start: start, doubt: true})
		return z.mismatch.noteFailure(changes)
	default: // The fence is unchanged, but the request may still be on its way.
		z.markInDoubt(changes, start)
		return provider.ReasonOf(writeErr)
	}
}

// errorOfPartialWrite clears InDoubt in the error of a write that is known to have reached the DNS.
// It returns a list of refused names unchanged.
func errorOfPartialWrite(err error) error {
	if refusals, ok := errors.AsType[provider.NamesRefused](err); ok {
		return refusals
	}
	reason := *provider.ReasonOf(err)
	reason.InDoubt = false
	return &reason
}

// markWritten notes that the server has accepted the changes and the new fence.
func (z *zone) markWritten(changes []rota.Change, fence provider.Fence, start time.Time) {
	z.fence = fence
	z.lastAccepted = time.Now()
	z.inDoubt = false // Earlier requests require an older fence, so the server will refuse them.
	z.addUnverified(changes, unverifiedChange{start: start})
	if z.alone != nil {
		z.noteAloneWrite(changes)
	}
	if len(changes) == 0 {
		return // The status does not count a write that changes only the fence.
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.LastWrite = time.Now()
	z.status.Writes++
}

// markPartlyWritten notes that a write of several requests has failed after it changed the fence. The next read shows
// which records were written.
func (z *zone) markPartlyWritten(changes []rota.Change, start time.Time) {
	z.addUnverified(changes, unverifiedChange{start: start, doubt: true, begun: true})
	z.lateWritesSince = time.Now()
	if z.o.Backend.Capabilities().Fence == provider.FenceServer {
		z.inDoubt = true // A new fence will make this server refuse the requests that are still on their way.
	}
}

// markInDoubt notes that the changes may have been applied, or may still reach the DNS.
func (z *zone) markInDoubt(changes []rota.Change, start time.Time) {
	z.inDoubt = true
	z.lateWritesSince = time.Now()
	z.addUnverified(changes, unverifiedChange{start: start, doubt: true})
}

// addUnverified counts the changes for the safety limits, and queues them to be read back. They replace queued changes
// of the same RRsets. The template supplies the start time and the flags of the new entries.
func (z *zone) addUnverified(changes []rota.Change, template unverifiedChange) {
	isReplaced := make(map[rota.Key]bool, len(changes))
	z.mu.Lock()
	for _, c := range changes {
		z.recentRemovals.note(c, z.o.Now())
		isReplaced[c.Key()] = true
	}
	z.mu.Unlock()
	z.unverified = slices.DeleteFunc(z.unverified, func(old unverifiedChange) bool { return isReplaced[old.change.Key()] })
	template.epoch = z.fence.Epoch
	for _, c := range changes {
		template.change = c
		z.unverified = append(z.unverified, template)
	}
}
