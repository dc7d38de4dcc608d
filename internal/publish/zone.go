package publish

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// zone keeps one DNS zone up to date. Its loop is zone.run, and the steps of a round are in zone_round.go.
type zone struct {
	o     Options // o.Backend is readState.dns
	name  rota.Name
	term  uint64
	alone *aloneZone // nil if this node is the leader

	// Other goroutines use these fields without a lock.
	newDesire      chan struct{} // signals that the desire has changed
	newInstruction chan struct{} // signals that an operator has given an instruction
	otherAnswer    chan struct{} // signals that a name server's answer differs from the last read
	guardedZones   *atomic.Int64 // how many zones of the publisher are guarded; see foreignchanges.go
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
	hurry          hurry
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
	guarded    bool     // the zone is read more often than usual; see foreignchanges.go

	failoverEndedPause bool // a failover has cut the last pause short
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

	adopted map[rota.Name]bool // the names whose hold was taken over from the former owner; each gets only one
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
	mismatch       mismatch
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
	z.hurry.reset()
	z.foreignSets = index{}
	z.refused = map[unit]*refusal{}
	z.repairs = map[rota.Key]rota.RRset{}
	z.adopted = map[rota.Name]bool{}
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
	mayFailOver := d.mayFailOverSince(z.newestDesire())
	z.mu.Lock()
	z.desired = d
	if mayFailOver {
		z.hurry.begin()
	}
	if d.instructions.index > z.asked {
		z.asked = d.instructions.index
		signal = z.newInstruction
	}
	z.mu.Unlock()
	select {
	case signal <- struct{}{}:
	default: // A signal is already waiting for the loop.
	}
}

func (z *zone) newestDesire() desire {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.desired
}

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
		d, hurry := z.newestDesireAndHurry()
		isRoutine := routineReadIsDue && !z.needsRound(d)
		next, err := z.publish(provider.WithUrgency(ctx, provider.Urgency{Failover: hurry.signal}), d, isRoutine, &backoffs)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errNewerDesire):
			routineReadIsDue = false
			continue
		case err != nil:
			return err
		}

		z.endHurry(hurry)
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
