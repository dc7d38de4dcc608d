package publish

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// writePlanAndReadBack writes the changes of a plan, except those that the DNS has refused recently. It first calls
// endDoubt, so that an unanswered earlier request cannot undo the new changes.
func (z *zone) writePlanAndReadBack(
	ctx context.Context, d desire, plan ZonePlan, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	changes, names := z.withoutRefused(plan, d.registry)
	whole, err = z.endDoubt(ctx)
	if whole != nil || err != nil {
		return whole, names, err
	}
	whole, failed, err := z.addRefreshedRecords(ctx, d, changes, start)
	if whole != nil || err != nil || len(failed) > 0 {
		return whole, append(names, failed...), err
	}
	whole, failed, err = z.writeFailoversFirst(ctx, d, changes, plan.freed, start)
	return whole, append(names, failed...), err
}

// writeAndReadBack writes the changes, and checks that they have taken effect. It also checks after a failed or
// interrupted write, because some of the changes may have been applied.
func (z *zone) writeAndReadBack(
	ctx context.Context, d desire, changes []rota.Change, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	if len(changes) == 0 {
		z.failedSearches = 0
		return nil, nil, nil
	}
	z.unverified = slices.Grow(z.unverified, len(changes))
	whole, names, err = z.write(ctx, d, changes, start)
	interrupted := errors.Is(err, errNewerDesire)
	mustAbort := err != nil && !interrupted
	if mustAbort || len(z.unverified) == 0 {
		return whole, names, err
	}

	keys := z.keysToReadBack()
	have, err := z.readBack(ctx, keys)
	if err != nil {
		return cmp.Or(whole, z.reasonOf(err)), names, nil
	}
	if fenced := z.checkFence(have.Sets); fenced != nil {
		return fenced, names, nil
	}
	z.showReadBack(d.registry, keys, have)
	notApplied, needsRepair := z.verifyChanges(ctx, d, have)
	switch {
	case interrupted:
		return nil, nil, errNewerDesire
	case needsRepair:
		return nil, nil, provider.ErrChanged // The next attempt writes the damaged names again.
	}
	return whole, append(names, notApplied...), nil
}

// write sends the changes in as few batches as the backend allows. Between two batches, it may stop with errNewerDesire.
func (z *zone) write(
	ctx context.Context, d desire, changes []rota.Change, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	queue := z.newWriteQueue(d.registry, changes, start)
	for len(queue.batches) > 0 {
		if queue.mustGiveWay(d) {
			return nil, nil, errNewerDesire
		}
		whole, err = queue.sendNext(ctx)
		if whole != nil || err != nil {
			return whole, queue.failedNames, err
		}
	}
	z.failedSearches = 0

	whole, names, err = z.writeDerived(ctx, d, queue.postponed, queue.failedNames, start)
	if whole != nil || err != nil {
		return whole, names, err
	}
	whole, err = z.endDoubt(ctx)
	return whole, names, err
}
