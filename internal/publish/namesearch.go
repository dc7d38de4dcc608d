package publish

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// One bad name can make the DNS refuse a whole batch. rota finds such names by halving the batch repeatedly, and writes
// all other names.
//
// After a fault such as HTTP 500, however, the whole provider is usually down, and halving would only waste requests.
// rota then first sends a single name as a sample, and starts halving only if the provider accepts the sample.

// searchLimit limits how often a round halves batches that have a transient fault or were refused before.
// A batch that is refused for the first time may be halved any number of times, because many bad names would otherwise
// block the good names behind them.
const searchLimit = 40

// searchAfter is the number of failed rounds after which halving starts even though all samples have failed.
// With the default pauses, these rounds take between one and four minutes.
const searchAfter = 10

// nameSearch is the state of one round's search for bad names.
type nameSearch struct {
	halvingsLeft int
	samplesLeft  int
	sampleNumber int  // increases from round to round, so that the samples use different names
	sampling     bool // the current batch is a sample
	fenceTested  bool // the search has sent a write that changes only the fence
	hasHalved    bool
	mayHalve     bool // halving is allowed even after a fault that looks like an outage
}

// newNameSearch starts a search. The first round may send two samples, because the first sample may hit the bad name.
func newNameSearch(failedRounds int) nameSearch {
	if failedRounds == 0 {
		return nameSearch{halvingsLeft: searchLimit, samplesLeft: 2}
	}
	return nameSearch{
		halvingsLeft: searchLimit,
		samplesLeft:  1,
		sampleNumber: failedRounds + 1, // The first round has used the numbers 0 and 1.
		mayHalve:     failedRounds >= searchAfter,
	}
}

// noteSuccess notes that a batch was written. An accepted sample shows that the provider is up, so halving may begin.
func (s *nameSearch) noteSuccess() {
	if s.sampling {
		s.mayHalve = true
	}
	s.sampling = false
}

// mayBeOutage reports whether a fault could mean that the whole provider is down.
func mayBeOutage(r *provider.Reason) bool { return r.Transient && r.InDoubt }

// searchBadNames takes the next step of the search after a batch has failed. The step has one of three outcomes:
//   - If the fault may be an outage of the provider, a single name is sent next as a sample.
//   - Otherwise, a batch with one name has revealed a bad name, which is reported.
//   - A batch with several names is halved, and both halves return to the queue.
//
// If the search gives up instead, searchBadNames returns the fault as a problem of the whole zone.
func (q *writeQueue) searchBadNames(
	ctx context.Context, batch []rota.Change, fault *provider.Reason,
) (whole *provider.Reason, err error) {
	first, second := q.registry.halve(batch)
	hasSeveralNames := len(second) > 0
	refusedBefore := q.zone.refusalOf(q.registry, batch[0]) != nil
	suspectsOutage := mayBeOutage(fault) && !refusedBefore && !q.search.mayHalve
	// A sample is either split off a batch with several names, or follows a sample that has just failed.
	canSample := hasSeveralNames || q.search.sampling
	if suspectsOutage && canSample {
		return q.retryWithSample(ctx, batch, fault)
	}

	whole, err = q.testFence(ctx, fault)
	if whole != nil || err != nil {
		return whole, err
	}
	q.search.sampling = false
	if !hasSeveralNames {
		q.noteBadName(batch, fault, refusedBefore)
		return nil, nil
	}
	q.pushFront(first, second)
	return q.countHalving(fault, refusedBefore), nil
}

// testFence changes only the fence. If even this write fails, no single name is to blame, and testFence returns the
// original fault. One test is enough for a search, unless a later write is in doubt (see endDoubt).
func (q *writeQueue) testFence(ctx context.Context, fault *provider.Reason) (whole *provider.Reason, err error) {
	if q.search.fenceTested && !q.zone.inDoubt {
		return nil, nil
	}
	q.search.fenceTested = true
	whole, err = q.zone.moveFence(ctx)
	if whole != nil {
		return fault, err
	}
	return nil, err
}

// retryWithSample returns the failed batch to the queue, and arranges for a sample to be sent next.
func (q *writeQueue) retryWithSample(
	ctx context.Context, batch []rota.Change, fault *provider.Reason,
) (whole *provider.Reason, err error) {
	providerAsksForPause := fault.After > 0
	if q.search.samplesLeft == 0 || providerAsksForPause {
		q.zone.failedSearches++
		return fault, nil
	}
	whole, err = q.testFence(ctx, fault)
	if whole != nil || err != nil {
		return whole, err
	}
	if q.search.sampling && len(q.batches) > 0 {
		// The failed sample goes second, so that the next sample is a different name.
		q.batches = slices.Insert(q.batches, 1, batch)
	} else {
		q.pushFront(batch)
	}
	q.splitOffSample()
	return nil, nil
}

// splitOffSample moves one name from the first batch into a separate batch at the front of the queue.
func (q *writeQueue) splitOffSample() {
	byName := slices.Collect(q.registry.bySubject(q.batches[0]))
	if len(byName) > 1 {
		i := samplePosition(q.search.sampleNumber, len(byName))
		sample := byName[i]
		others := slices.Delete(byName, i, i+1)
		q.batches[0] = slices.Concat(others...)
		q.pushFront(sample)
	}
	q.search.sampleNumber++
	q.search.samplesLeft--
	q.search.sampling = true
}

// samplePosition chooses the name for a sample. Bad names are often neighbors, so consecutive samples lie far apart,
// in steps of the golden ratio. With 100 names, the positions are 99, 38, 76, 14, and so on.
func samplePosition(sampleNumber, names int) int {
	thousandths := (sampleNumber * 618) % 1000
	fromEnd := names * thousandths / 1000
	return names - 1 - fromEnd
}

// noteBadName reports a name that has failed in a batch of its own, and decides when the name is tried again.
func (q *writeQueue) noteBadName(changes []rota.Change, fault *provider.Reason, refusedBefore bool) {
	if fault.Disallowed() {
		rewordAsRefusedName(fault)
	}
	fault.Name = q.registry.subject(changes[0].Key())
	q.failedNames = append(q.failedNames, fault)

	u := q.registry.unitOf(changes[0])
	if mayBeOutage(fault) && !refusedBefore {
		// The provider may be at fault, so the name gets no pause. It is remembered only if an outage is no longer assumed.
		if q.search.mayHalve {
			q.zone.refuse(u, changes, fault, 0) // The next round tries this name again, but after the other names.
		}
		return
	}
	// A single transient fault may be chance. After a halving, the name has failed at least twice.
	if !fault.Transient || q.search.hasHalved {
		q.zone.refuse(u, changes, fault, q.zone.o.refusalPause())
	}
}

// rewordAsRefusedName changes a reason to say that the server refuses only this name.
func rewordAsRefusedName(r *provider.Reason) {
	text := "the server refuses to change this name, but accepts other changes in the zone"
	if r.Code == provider.CodeRefused { // The texts of the other codes would wrongly blame the key.
		text += ": " + r.Text
	}
	r.Code = provider.CodeRefused
	r.InDoubt = false
	r.Text = text
	r.Advice = "let the key change the name and records of this type " +
		"(BIND: update-policy; Knot: update-owner and update-type of the acl), " +
		"or see the server's log: it may not allow such a name (BIND: check-names)"
}

// countHalving counts a halving, and ends the search at searchLimit. If names remain that have not had their turn, it
// then returns the fault as a problem of the whole zone.
func (q *writeQueue) countHalving(fault *provider.Reason, refusedBefore bool) (whole *provider.Reason) {
	q.search.hasHalved = true
	if refusedBefore || fault.Transient {
		q.search.halvingsLeft--
	}
	if q.search.halvingsLeft > 0 {
		return nil
	}
	if refusedBefore { // Refused names come last in the queue, so the other names have had their turn.
		q.skipRemainingNames()
		return nil
	}
	q.zone.failedSearches++
	return fault
}

// skipRemainingNames empties the queue, and reports each remaining name with the reason of its last refusal.
func (q *writeQueue) skipRemainingNames() {
	for ofName := range q.registry.bySubject(slices.Concat(q.batches...)) {
		if last := q.zone.refusalOf(q.registry, ofName[0]); last != nil {
			q.failedNames = append(q.failedNames, last.reason)
		}
	}
	q.batches = nil
}
