package publish

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// zone keeps one DNS zone up to date. Its loop is in zoneloop.go, and the steps of a round are in zoneround.go.
type zone struct {
	o     Options // o.Backend is readState.dns
	name  rota.Name
	term  uint64
	alone *aloneZone // nil if this node is the leader

	// Other goroutines use these fields without a lock.
	newDesire      chan struct{} // signals that the desire has changed
	newInstruction chan struct{} // signals that an operator has given an instruction
	otherAnswer    chan struct{} // signals that a name server's answer differs from the last read
	guardedZones   *atomic.Int64 // how many zones of the publisher are guarded; see guardreads.go
	withoutPermit  atomic.Bool   // the fence is known not to permit writes without a leader
	steps          loopSteps

	mu sync.Mutex // protects sharedState
	sharedState

	// Only the goroutine of the loop uses the remaining fields.
	loopState
	fenceState
	readState
	planState
	writeState
	readBackState
}

// sharedState contains the input and the results of the loop, which other goroutines set or read.
type sharedState struct {
	desired        desire
	asked          uint64 // the index of the newest instruction that the zone has received
	status         ZoneStatus
	unmanagedNotes []string
	foreignChanges []rota.ForeignChange // newest first; readers share the slice, so do not modify it
	foreignEnded   time.Time            // when an operator last dismissed the warning about foreign changes
	recentRemovals removals             // the removals that the safety limits count; nil until the loop starts
}

// loopState is what the loop remembers in order to decide when the next round is needed.
type loopState struct {
	lastTried  desire   // the desire of the last round, without its state
	unwritten  ZonePlan // the changes that the last round did not make
	wasStopped bool     // a freeze or a dry run kept the last round from writing
	guarded    bool     // the zone is read more often than usual; see guardreads.go
}

// fenceState is what this node knows about the fence record, which says who may write the zone.
type fenceState struct {
	fence       provider.Fence
	ownsFence   bool            // the zone had this node's fence at the last read or write
	unseenFence provider.Fence  // a fence that the DNS has accepted, but has not shown yet
	permit      provider.Permit // the permit that this round writes into the fence
	staleReads  int             // how many consecutive reads have returned an outdated fence
	fenceLosses int             // how many consecutive attempts have lost the fence to another writer
	longStops   uint64          // the result of CountLongStops when the leadership was last confirmed
	imported    uint64          // the index of the newest instruction when this node last took over the zone
	question    ownerQuestion
}

// readState is what the reads have found in the zone.
type readState struct {
	dns          *lastRead
	unmanaged    unmanagedSearch
	foreignSets  index     // the former content of the RRsets that somebody else has changed
	foreignSince time.Time // the time of the last read before those changes
}

// planState is what the zone remembers from its plans.
type planState struct {
	lastDone desire                              // the last desire that was completely published; only its field wants is set
	replaces map[rota.Key][]provider.RoutedRRset // the provider's routing records that the current plan replaces
}

// writeState is what the zone remembers from its writes.
type writeState struct {
	ignored        *ignoredWrites
	urgency        roundUrgency
	refused        map[unit]*refusal
	failedSearches int       // how many consecutive rounds have given up the search for refused names
	refreshed      uint64    // the index of the newest refresh instruction whose records have been added
	lastAccepted   time.Time // when the DNS last accepted a write
	writeRefused   bool      // the DNS has refused the credentials for the last write of this round
	checksRight    bool      // the backend can test its right to write without changing a record

	// inDoubt is true while an unanswered request may still reach the DNS. Changing the fence ends the doubt.
	inDoubt bool
	// lateWritesSince is when a request last went unanswered, or this node took the fence from another writer.
	// In both cases, an old write may still arrive.
	lateWritesSince time.Time
}

// readBackState is what the zone needs in order to check and count the results of its writes.
type readBackState struct {
	unverified []unverifiedChange
	repairs    map[rota.Key]rota.RRset // RRsets that were written a second time, and have not appeared yet
	ttls       map[uint32]uint32       // maps a requested TTL to the TTL that the DNS stores instead
	created    time.Time               // decisions from before this time do not count for ZoneStatus.Lag
}

func newZone(o Options, name rota.Name, term uint64) *zone {
	z := &zone{
		o:              o,
		name:           name,
		term:           term,
		newDesire:      make(chan struct{}, 1),
		newInstruction: make(chan struct{}, 1),
		otherAnswer:    make(chan struct{}, 1),
		guardedZones:   new(atomic.Int64),
	}
	z.status = ZoneStatus{Zone: name, Reasons: []*provider.Reason{}, Held: []HeldChange{}}
	z.foreignSets = index{}
	z.refused = map[unit]*refusal{}
	z.repairs = map[rota.Key]rota.RRset{}
	z.created = o.Now()
	_, z.checksRight = provider.RightCheckerOf(o.Backend)

	// Every request passes through lastRead and ignoredWrites before it reaches the real backend.
	z.ignored = &ignoredWrites{Backend: o.Backend, pause: o.ignoredPause()}
	z.dns = &lastRead{Backend: z.ignored}
	z.o.Backend = z.dns
	return z
}

// setDesire replaces the desire and wakes the loop.
func (z *zone) setDesire(d desire) {
	signal := z.newDesire
	z.mu.Lock()
	z.desired = d
	if d.instructions.index > z.asked {
		z.asked = d.instructions.index
		signal = z.newInstruction
	}
	z.mu.Unlock()
	select {
	case signal <- struct{}{}:
	default:
	}
}

func (z *zone) newestDesire() desire {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.desired
}

// run writes the newest desire to the zone until ctx ends. It returns an error only if this node can no longer lead.
func (z *zone) run(ctx context.Context) error {
	past := removalsOf(z.o.Name, z.name, z.o.Recent(z.name))
	if z.alone != nil && z.alone.inherited != nil {
		past = z.alone.inherited
	}
	z.mu.Lock()
	z.recentRemovals = past
	z.mu.Unlock()
	z.adoptInterruptedWrites()
	defer z.leaveInterruptedWrites()
	w := zoneBackoff{soon: newBackoff(z.o.MinBackoff, z.o.MaxBackoff), late: z.o.slowBackoff()}
	due := false // the round starts only because it is time for the next read
	defer z.steps.waits()
	defer z.setGuarded(false)
	for {
		z.steps.works()
		d := z.newestDesire()
		due = due && !z.needsRound(d)
		if d.instructions.index > z.lastTried.instructions.index { // an operator may have corrected the cause
			clear(z.refused)
			z.ignored.endPause()
			z.endWarningsAboutPast()
		}
		z.lastTried = desire{wants: d.wants, caps: d.caps, instructions: d.instructions, registry: d.registry, unconfirmed: d.unconfirmed, unsettled: d.unsettled}
		z.unwritten = ZonePlan{}
		next := pause{max: -1} // no records are wanted: wait for a new desire
		if len(d.wants) > 0 || d.instructions.release != nil {
			start := time.Now()
			z.dns.routine = due
			z.writeRefused = false
			z.steps.waits() // for the name server, which has a time limit, and for the event log
			whole, names, err := z.round(ctx, d)
			z.steps.works()
			switch {
			case ctx.Err() != nil:
				return nil
			case errors.Is(err, errNewerDesire):
				due = false
				continue
			case err != nil:
				return err
			}
			z.o.Access.noteRound(z.name, roundEnd{whole: whole, writeRefused: z.writeRefused, endsTrial: !z.checksRight})
			reasons := z.noteOutcome(d, whole, names)
			z.setGuarded(z.needsGuard(d))
			next = z.pauseAfter(&w, start, whole, reasons)
			transient := slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return r.Transient })
			due = !transient && !w.retry.retrying || z.dns.routine
			z.wasStopped = z.writeStop() != nil || slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return r.Code == provider.CodeFrozen })
			if z.updateUnwritten(d, reasons) && !transient {
				next.max, due = z.o.MinGap, false
			}
			z.steps.waits()
			z.endLeftoversIfAbsent(ctx, d, whole)
			z.reportUnmanaged(ctx, d)
		} else {
			z.setGuarded(false)
			z.clearStatus()
		}
		z.steps.waits()
		timely, ok := z.sleep(ctx, next)
		if !ok {
			return nil
		}
		due = due && timely
	}
}

// replans is how often a round starts again at once after somebody else changed the records.
const replans = 3

// round writes d to the zone once, and tries again if somebody else changes the records meanwhile. whole is a reason
// for the whole zone, names has reasons for single names. After err this node must stop leading.
func (z *zone) round(ctx context.Context, d desire) (whole *provider.Reason, names []*provider.Reason, err error) {
	for range replans {
		whole, names, err = z.attempt(ctx, d)
		if errors.Is(err, provider.ErrChanged) {
			continue
		}
		if whole != nil && whole.Code == provider.CodeFenced {
			// takeFence first confirms that this node leads.
			if z.fenceLosses++; z.fenceLosses < replans {
				continue
			}
			return whole, names, nil
		}
		z.fenceLosses = 0
		return whole, names, err
	}
	return &provider.Reason{
		Code: provider.CodeMoving, Transient: true, Zone: z.name, Text: "records change between reading and writing them",
		Advice: "find out who else changes these names",
	}, nil, nil
}

// attempt reads the zone, plans the changes, writes them and reads them again.
func (z *zone) attempt(ctx context.Context, d desire) (*provider.Reason, []*provider.Reason, error) {
	start := time.Now()
	z.urgency = roundUrgency{}
	if z.alone != nil {
		return z.attemptAlone(ctx, d, start)
	}
	z.withoutPermit.Store(false)
	z.permit = z.o.Pair.permit()
	if d.instructions.release != nil {
		return z.release(ctx, d)
	}
	stopped := z.writeStop()
	earlier := *z.dns
	keptFence := z.ownsFence
	z.dns.forget()
	keys := append(d.keysToRead(), provider.FenceKey(z.name))
	if stopped == nil && !z.ownsFence {
		z.dns.after = keys // read all keys together with the fence, which saves a request
		if whole, err := z.takeFence(ctx, d); whole != nil || err != nil {
			return whole, nil, err
		}
	}
	if !z.dns.knows(keys) {
		if _, err := z.o.Backend.Read(ctx, z.name, keys); err != nil {
			return z.reasonOf(err), nil, nil
		}
	}
	have := z.dns.have
	z.unmanaged.read = &have
	if have.Failed != nil {
		z.showDamage("an accepted write has failed", have.Failed)
	}
	z.updateRecords(nil, d.keys(), have.Sets)
	if keptFence {
		z.noteForeignSets(earlier, have)
	}
	if z.ownsFence {
		if whole := z.checkFence(have.Sets); whole != nil {
			if _, conflict := d.fenceOwner(z.name, &z.o, have.Sets, z.imported); whole.Code == provider.CodeConflict && conflict == nil {
				return nil, nil, provider.ErrChanged // another owner has the zone, and an operator told this one to take it over
			}
			return whole, nil, nil
		}
	}
	z.verifyChanges(ctx, d, have)
	z.steps.works()
	plan := z.plan(d, have)
	z.forgetAcceptedSets(plan)
	z.replaces = plan.replaces
	z.steps.waits()
	if stopped != nil {
		if whole, err := z.withdrawWhileFrozen(ctx, have.Sets); whole != nil || err != nil {
			return whole, plan.Reasons, err
		}
		z.answerQuestion(ctx, have.Sets)
		if _, conflict := d.fenceOwner(z.name, &z.o, have.Sets, z.imported); conflict != nil {
			return conflict, plan.Reasons, nil
		}
		return withUnwritten(stopped, plan.Changes), plan.Reasons, nil
	}
	todo, names := z.withoutRefused(plan, d.registry)
	if whole, err := z.endDoubt(ctx); whole != nil || err != nil {
		return whole, names, err
	}
	if add, newest := d.refreshAdditions(todo, z.refreshed); newest > 0 {
		whole, bad, err := z.writeAndReadBack(ctx, d, add, start)
		if whole != nil || err != nil || len(bad) > 0 {
			return whole, append(names, bad...), err
		}
		z.refreshed = newest
		if len(add) > 0 {
			return nil, nil, provider.ErrChanged // plan the removals from the records as they are now
		}
	}
	whole, bad, err := z.writeFailoversFirst(ctx, d, todo, plan.freed, start)
	names = append(names, bad...)
	if whole == nil && err == nil {
		z.reportGone(ctx, d, have, names)
		whole, err = z.renewPermit(ctx)
	}
	return whole, names, err
}

// reasonOf returns the Reason of an error, with the name of the zone.
func (z *zone) reasonOf(err error) *provider.Reason {
	r := *provider.ReasonOf(err)
	r.Zone = z.name
	return &r
}
