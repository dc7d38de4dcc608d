package publish

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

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

// refusal remembers that the server has refused the changes of a name. rota skips these changes for a while, so that
// the other names can be written.
type refusal struct {
	reason  *provider.Reason
	changes string // the refused changes as text, for comparison with later plans
	until   time.Time
}

// refusalPause returns how long rota skips changes that the server has refused.
func (o *Options) refusalPause() time.Duration { return o.MaxBackoff / 2 }

// refuse makes later rounds skip the changes until the pause is over.
func (z *zone) refuse(u unit, changes []rota.Change, r *provider.Reason, pause time.Duration) {
	z.refused[u] = &refusal{reason: r, changes: fmt.Sprint(changes), until: time.Now().Add(pause)}
}

// refusalOf returns the last refusal of the addresses of the service that a change belongs to, or nil.
func (z *zone) refusalOf(g registry, c rota.Change) *refusal {
	return z.refused[addressUnit(g.unitOf(c).service)]
}

// appliesTo reports whether the changes must still be skipped. The refusal may be nil. Changes that differ from the
// refused changes are tried at once, because the server may accept them.
func (r *refusal) appliesTo(changes []rota.Change, now time.Time) bool {
	return r != nil && now.Before(r.until) && r.changes == fmt.Sprint(changes)
}

// withoutRefused returns the changes of a plan, except those that the server has refused recently. It also returns the
// reasons of the plan, followed by the reasons of these refusals.
func (z *zone) withoutRefused(plan ZonePlan, g registry) (changes []rota.Change, names []*provider.Reason) {
	if len(z.refused) == 0 {
		return plan.Changes, plan.Reasons
	}
	now := time.Now()
	names = plan.Reasons
	changes = make([]rota.Change, 0, len(plan.Changes))
	planned := map[unit]bool{}
	skipped := map[unit]bool{}
	for ofService := range g.bySubject(plan.Changes) {
		for u, ofUnit := range g.byUnit(ofService) {
			planned[u] = true
			skipped[u] = z.refused[u].appliesTo(ofUnit, now)
			if skipped[u] {
				names = append(names, z.refused[u].reason)
			}
		}
		for _, c := range ofService {
			u := g.unitOf(c)
			addresses := addressUnit(u.service) // Derived records also wait for the addresses of their service.
			if !skipped[u] && !skipped[addresses] {
				changes = append(changes, c)
			}
		}
	}
	z.forgetExpiredRefusals(planned, now)
	return changes, names
}

// forgetExpiredRefusals forgets the expired refusals of names that no longer need a change. The other refusals stay,
// because writeOrder uses them to put the refused names last.
func (z *zone) forgetExpiredRefusals(planned map[unit]bool, now time.Time) {
	for u, r := range z.refused {
		if !planned[u] && !now.Before(r.until) {
			delete(z.refused, u)
		}
	}
}

// unit names the changes of a service that are refused together.
type unit struct {
	service rota.Name
	derived rota.Type // as derivedType; 0: the addresses and the CNAME
}

// addressUnit returns the unit of a service's addresses and CNAME, as opposed to its derived records.
func addressUnit(service rota.Name) unit { return unit{service: service} }

func (g registry) unitOf(c rota.Change) unit {
	if !isDerived(c) {
		return addressUnit(g.subject(c.Key()))
	}
	return unit{c.DerivedFrom, derivedType(c.DerivedFrom, g.subject(c.Key()))}
}

// byUnit yields the changes of each unit together.
func (g registry) byUnit(all []rota.Change) iter.Seq2[unit, []rota.Change] {
	return func(yield func(unit, []rota.Change) bool) {
		for rest := range g.bySubject(all) {
			for len(rest) > 0 {
				u := g.unitOf(rest[0])
				var some []rota.Change
				if some, rest = partition(rest, func(c rota.Change) bool { return g.unitOf(c) != u }); !yield(u, some) {
					return
				}
			}
		}
	}
}

// mayBeAboutType reports whether the same write might work without some types of records. Credentials can be limited to types.
func mayBeAboutType(r *provider.Reason) bool {
	return r.MayBeAboutNames() || r.Code == provider.CodeDenied || r.Code == provider.CodeNotimp
}

// derivedSearchLimit is searchLimit for derived records. It is lower, because a DNS usually refuses a type for all names.
const derivedSearchLimit = 8

// writeDerived writes what write has left, each type apart: the removals of dead AAAA records, and the derived records.
// names has the services whose addresses were refused; their other changes wait, too.
// A refusal is added to names and is never one of the whole zone, which would delay the next failover.
func (z *zone) writeDerived(ctx context.Context, d desire, deadIPv6, changes []rota.Change, names []*provider.Reason, start time.Time) (whole *provider.Reason, _ []*provider.Reason, _ error) {
	g, limit := d.registry, d.caps.Batch
	waits := func(c rota.Change) bool {
		return slices.ContainsFunc(names, func(r *provider.Reason) bool { return r.Name == g.unitOf(c).service })
	}
	deadIPv6, changes = slices.DeleteFunc(deadIPv6, waits), slices.DeleteFunc(changes, waits)
	https, srv := partition(changes, func(c rota.Change) bool { return g.unitOf(c).derived == rota.TypeSRV })
	todo := slices.Concat(g.portions(deadIPv6, limit), g.portions(https, limit), g.portions(srv, limit))
	var partial *provider.Reason // the last refusal of a write that may be applied in part
	for budget := derivedSearchLimit; len(todo) > 0; {
		part := todo[0]
		if todo = todo[1:]; len(part) == 0 {
			continue
		}
		if z.hasNewerDesire(d) {
			return nil, nil, errNewerDesire
		}
		if whole, err := z.endDoubt(ctx); whole != nil || err != nil {
			return whole, names, err
		}
		n, err := z.transact(ctx, part, start)
		if err == nil {
			todo = slices.Insert(todo, 0, part[n:])
			continue
		} else if errors.Is(err, provider.ErrChanged) && partial != nil { // by that write; the next round plans the rest
			names = append(names, derivedRefusal(g.unitOf(part[0]), *partial))
			continue
		} else if errors.Is(err, provider.ErrChanged) {
			return nil, names, err
		}
		r := z.reasonOf(err)
		if !mayBeAboutType(r) {
			return r, names, nil
		}
		if !d.caps.Atomic {
			partial = r
		}
		if a, b := g.halve(part); len(b) > 0 && budget > 0 {
			todo, budget = slices.Insert(todo, 0, a, b), budget-1
			continue
		}
		for u, some := range g.byUnit(part) {
			one := derivedRefusal(u, *r)
			names = append(names, one)
			isBriefFault := u.derived == 0 && r.Transient // Clients wait for this removal, so it gets no pause.
			if !isBriefFault {
				z.refuse(u, some, one, z.o.refusalPause())
			}
		}
	}
	return nil, names, nil
}

// derivedRefusal returns the error of a write as the reason of one unit.
func derivedRefusal(u unit, r provider.Reason) *provider.Reason {
	r.Name, r.InDoubt = u.service, false
	if u.derived == 0 {
		r.Text = "its dead AAAA records could not be removed: " + r.Text
		if !r.Transient {
			r.Advice = "let rota change the AAAA records of this name"
		}
		return &r
	}
	r.Text = fmt.Sprintf("its %s records were refused: %s", u.derived, r.Text)
	r.Advice = "let rota write this type, for SRV also the names below the service; or remove it from the key records"
	return &r
}
