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
	changes, deadIPv6 := partition(changes, d.removesDeadIPv6)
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

	whole, names, err = z.writeDerived(ctx, d, deadIPv6, queue.postponed, queue.failedNames, start)
	if whole != nil || err != nil {
		return whole, names, err
	}
	whole, err = z.endDoubt(ctx)
	return whole, names, err
}

// removesDeadIPv6 reports whether a change removes AAAA records, or their registry record, because only IPv4 works.
// Such a change is written after the A records. A key that may not change AAAA would otherwise prevent the failover.
//
// A strict failback needs both changes at once, and so does a CNAME, which cannot exist beside an address.
func (d desire) removesDeadIPv6(c rota.Change) bool {
	if len(c.New.Data) > 0 || !d.registry.isAboutIPv6(c.Key()) {
		return false
	}
	name := d.registry.subject(c.Key())
	v, sel := d.state.Service(name), d.selection(name)
	if v == nil || sel == nil || v.Policy.Failback.IsStrict() {
		return false
	}
	cname, _ := d.want(rota.Key{Name: name, Type: rota.TypeCNAME})
	return sel.LostFamily() == rota.FamilyName(rota.TypeAAAA) && len(cname.Set.Data) == 0
}

// writeQueue contains the batches of changes that zone.write still has to send, and the results so far.
type writeQueue struct {
	zone     *zone
	registry registry
	start    time.Time // when the attempt began

	batches   [][]rota.Change
	postponed []rota.Change // derived records that are written last, so that they cannot delay the addresses
	search    nameSearch

	failedNames   []*provider.Reason
	hasWritten    bool
	desireChecked time.Time // when the queue last looked for a newer desire
}

func (z *zone) newWriteQueue(g registry, changes []rota.Change, start time.Time) *writeQueue {
	q := &writeQueue{zone: z, registry: g, start: start, search: newNameSearch(z.failedSearches)}
	caps := z.o.Backend.Capabilities()
	if !caps.Atomic {
		// This backend may apply a part of a refused batch, so the batch could not be repeated without its derived records.
		changes, q.postponed = partition(changes, isDerived)
	}
	q.batches = z.writeOrder(g, changes, caps.Batch)
	providerMayBeDown := z.failedSearches > 0 && !q.search.mayHalve
	if providerMayBeDown && len(q.batches) > 0 {
		q.splitOffSample()
	}
	q.desireChecked = time.Now()
	return q
}

func (q *writeQueue) pushFront(batches ...[]rota.Change) {
	q.batches = slices.Insert(q.batches, 0, batches...)
}

// mustGiveWay reports whether the round should end before the next batch, because a failover is waiting or the desire
// is outdated.
func (q *writeQueue) mustGiveWay(d desire) bool {
	// Each round must make some progress, or a flapping endpoint would block all other changes.
	madeProgress := q.hasWritten || len(q.failedNames) > 0
	if madeProgress && q.zone.canWait(q.registry, q.batches[0]) && q.zone.failoverWaits() {
		return true
	}
	if time.Since(q.desireChecked) < freshEvery {
		return false
	}
	q.desireChecked = time.Now()
	return q.zone.hasNewerDesire(d)
}

// sendNext sends the first batch. Changes that need another try return to the queue.
func (q *writeQueue) sendNext(ctx context.Context) (whole *provider.Reason, err error) {
	batch := q.batches[0]
	q.batches = q.batches[1:]
	sent, err := q.zone.transact(ctx, batch, q.start)
	refusals, onlySomeRefused := errors.AsType[provider.NamesRefused](err)
	switch {
	case err == nil:
		q.noteWritten(batch[:sent])
	case onlySomeRefused:
		q.notePartlyRefused(batch[:sent], refusals)
	case errors.Is(err, provider.ErrChanged):
		return nil, err
	case errors.Is(err, provider.ErrFenced):
		return provider.ReasonOf(err), nil
	default:
		return q.handleFailure(ctx, batch, q.zone.reasonOf(err))
	}
	if sent < len(batch) {
		q.pushFront(batch[sent:]) // The backend has sent only the first part of the batch.
	}
	return nil, nil
}

func (q *writeQueue) noteWritten(changes []rota.Change) {
	for _, c := range changes {
		delete(q.zone.refused, q.registry.unitOf(c))
	}
	q.hasWritten = true
	q.search.noteSuccess()
}

// notePartlyRefused handles a batch in which the backend has refused some names, and has written all other names.
func (q *writeQueue) notePartlyRefused(changes []rota.Change, refusals provider.NamesRefused) {
	batch := provider.Batch{Changes: changes, Subject: q.registry.subject}
	written, changesByRefusal := batch.SplitRefused(refusals)
	q.noteWritten(written)
	for _, nameError := range refusals {
		refused := changesByRefusal[nameError]
		if refused == nil {
			continue
		}
		reason := q.zone.reasonOf(nameError)
		reason.Name = q.registry.subject(refused[0].Key())
		reason.InDoubt = false // The backend has named this refusal, so the result is known.
		q.failedNames = append(q.failedNames, reason)
		q.pauseRefusedName(refused, reason)
	}
}

// pauseRefusedName decides when a name is tried again that the backend has left out of a batch.
func (q *writeQueue) pauseRefusedName(changes []rota.Change, reason *provider.Reason) {
	z := q.zone
	u := q.registry.unitOf(changes[0])
	changes = slices.DeleteFunc(slices.Clone(changes), func(c rota.Change) bool { return q.registry.unitOf(c) != u })
	ignoredAgain := reason.Code == provider.CodeNotApplied && z.refused[u] != nil // Each try empties the name briefly.
	switch {
	case !reason.Transient || ignoredAgain:
		z.refuse(u, changes, reason, z.o.refusalPause())
	case z.o.Backend.Capabilities().Atomic:
		z.refuse(u, changes, reason, 0) // The next round tries the name again, after the transaction of the other names.
	}
}

// handleFailure narrows down the cause of a failed batch. It suspects the derived records first, and then single names.
func (q *writeQueue) handleFailure(
	ctx context.Context, batch []rota.Change, fault *provider.Reason,
) (whole *provider.Reason, err error) {
	others, derived := partition(batch, isDerived)
	if len(derived) > 0 && mayBeAboutType(fault) {
		q.postponed = append(q.postponed, derived...)
		if len(others) > 0 {
			q.pushFront(others)
		}
		return q.zone.endDoubt(ctx)
	}
	if fault.MayBeAboutNames() {
		return q.searchBadNames(ctx, batch, fault)
	}
	return fault, nil
}

// writeOrder divides the changes into batches. Names that were refused before come last, in separate batches.
// Among these names, the oldest refusal comes first, so that every name gets its turn despite searchLimit.
func (z *zone) writeOrder(g registry, changes []rota.Change, batchSize int) (batches [][]rota.Change) {
	wasRefused := func(c rota.Change) bool { return z.refusalOf(g, c) != nil }
	ordinary, refused := partition(changes, wasRefused)
	slices.SortStableFunc(refused, func(a, b rota.Change) int {
		return z.refusalOf(g, a).until.Compare(z.refusalOf(g, b).until)
	})
	if len(ordinary) > 0 {
		batches = g.portions(ordinary, batchSize)
	}
	if len(refused) > 0 {
		batches = append(batches, g.portions(refused, batchSize)...)
	}
	return batches
}

// portions divides the changes into batches of at most limit changes, where 0 means no limit. The changes of a name
// stay together, even if they exceed the limit.
func (g registry) portions(changes []rota.Change, limit int) (batches [][]rota.Change) {
	if limit <= 0 {
		return [][]rota.Change{changes}
	}
	rest := changes
	batchSize := 0
	for ofName := range g.bySubject(changes) {
		if batchSize > 0 && batchSize+len(ofName) > limit {
			batches = append(batches, slices.Clip(rest[:batchSize]))
			rest = rest[batchSize:]
			batchSize = 0
		}
		batchSize += len(ofName)
	}
	return append(batches, rest)
}

// halve divides the changes into two batches of about the same size. The changes of a name stay together, so the second
// batch is empty if there is only one name.
func (g registry) halve(changes []rota.Change) (first, second []rota.Change) {
	half := (len(changes) + 1) / 2
	size := 0
	for ofName := range g.bySubject(changes) {
		if size > 0 && size+len(ofName) > half {
			break
		}
		size += len(ofName)
	}
	return changes[:size], changes[size:]
}
