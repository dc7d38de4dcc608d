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

// zone writes the wanted records to one zone.
type zone struct {
	o              Options // its Backend is dns
	name           rota.Name
	term           uint64
	newDesire      chan struct{} // receives when desired has changed
	newInstruction chan struct{} // receives when an operator has given an instruction
	otherAnswer    chan struct{} // receives when a name server's answer differs from the last read
	guardedZones   *atomic.Int64 // how many zones of the publisher are guarded
	steps          loopSteps
	alone          *aloneZone  // nil: this node leads
	withoutPermit  atomic.Bool // the fence is known to have no permit

	mu             sync.Mutex // guards this block
	desired        desire
	asked          uint64 // newest instruction in desired
	status         ZoneStatus
	unmanagedNotes []string
	foreignChanges []rota.ForeignChange // the newest first; replaced, never changed
	foreignEnded   time.Time            // when an operator last ended the warning about them
	recentRemovals removals             // records that left the DNS recently; nil until run has started

	// Only run uses the fields below.
	dns             *lastRead
	ignored         *ignoredWrites // behind dns
	lastTried       desire         // desire of the last round, without its state
	leftover        ZonePlan       // changes that the last round did not make
	wasStopped      bool           // the last round was not allowed to write
	writeRefused    bool           // the last write of this round was refused because of the credentials
	checksRight     bool           // trials ask this DNS for the right to write
	fence           provider.Fence
	permit          provider.Permit // for the fences of this round
	ownsFence       bool            // fence was in the zone when it was last read or written
	inDoubt         bool            // one of our messages may still arrive, so the fence must be changed before the records can be trusted
	staleReads      int             // reads in a row that returned an older fence than the one written
	fenceLosses     int             // how often in a row another writer took the fence
	lateWritesSince time.Time       // when a late write became possible: the fence was taken from another writer, or a request got no answer
	lastDone        desire          // last desire that the DNS had completely; only its wants
	created         time.Time
	unverified      []unverifiedChange      // written, but not read again; or in doubt
	refused         map[unit]*refusal       // what the server refuses
	failedSearches  int                     // rounds in a row that failed as a whole, although the fault may be in single names
	repairs         map[rota.Key]rota.RRset // records that were written again at once, and are still not in the DNS
	refreshed       uint64                  // newest refresh whose new records were added
	longStops       uint64                  // CountLongStops when the leadership was last confirmed
	// imported is the newest instruction when the zone was last taken over.
	imported  uint64
	replaces  map[rota.Key][]provider.RoutedRRset // of the plan that is being written
	question  ownerQuestion
	urgency   roundUrgency
	unmanaged unmanagedSearch

	guarded      bool      // see guardreads.go
	foreignSince time.Time // of the last read without foreignSets
	foreignSets  index     // RRsets that somebody else has changed, as they were before
	writeBehavior
}

func newZone(o Options, name rota.Name, term uint64) *zone {
	_, checksRight := provider.RightCheckerOf(o.Backend)
	ignored := &ignoredWrites{Backend: o.Backend, pause: o.ignoredPause()}
	dns := &lastRead{Backend: ignored}
	o.Backend = dns
	return &zone{
		o: o, name: name, term: term, newDesire: make(chan struct{}, 1), newInstruction: make(chan struct{}, 1), refused: map[unit]*refusal{}, created: o.Now(),
		dns: dns, ignored: ignored, repairs: map[rota.Key]rota.RRset{}, status: ZoneStatus{Zone: name, Reasons: []*provider.Reason{}, Held: []HeldChange{}},
		checksRight: checksRight, otherAnswer: make(chan struct{}, 1), guardedZones: new(atomic.Int64), foreignSets: index{},
	}
}

// setDesire replaces the desire and wakes run.
func (z *zone) setDesire(d desire) {
	z.mu.Lock()
	z.desired = d
	asked := d.instructions.index > z.asked
	z.asked = max(z.asked, d.instructions.index)
	z.mu.Unlock()
	signal := z.newDesire
	if asked {
		signal = z.newInstruction
	}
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
		z.leftover = ZonePlan{}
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
			if z.updateLeftover(d, reasons) && !transient {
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
