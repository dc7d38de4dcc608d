package publish

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// reportApplied counts and logs the changes that were seen in the DNS, and records them as an event.
func (z *zone) reportApplied(ctx context.Context, d desire, applied state.Published) {
	isRepairLogged := z.noteUndone(d, applied.Changes)
	z.countWrite(d, applied, isRepairLogged)
	if err := z.recordWrite(ctx, applied); err != nil {
		z.o.Log.Warn("the DNS was changed, but the event could not be recorded",
			"publisher", z.o.Name, "zone", z.name.Short(), "changes", fmt.Sprint(applied.Changes), "err", err)
	}
}

// countWrite adds the applied changes to the counters of the status, and logs them.
func (z *zone) countWrite(d desire, applied state.Published, isRepairLogged bool) {
	isRepair := z.isRepair(d, applied.Changes)
	decided := z.newestDecision(d, applied.Changes)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Changes += uint64(len(applied.Changes))
	z.status.Drift = max(0, z.status.Drift-len(applied.Changes))
	// A decision from before this zone's loop existed says nothing about the speed of the publisher.
	if decided.After(z.created) {
		z.status.Lag = z.o.Now().Sub(decided)
	}
	if isRepair {
		z.status.Repairs++
		if !isRepairLogged {
			z.o.Log.Warn(repairedMessage, "publisher", z.o.Name, "zone", z.name.Short(), "repairs", z.status.Repairs)
		}
	}
	for _, c := range applied.Changes {
		z.o.Log.Info("changed the DNS", "publisher", z.o.Name, "zone", z.name.Short(), "change", c.String(), "why", c.Why,
			"epoch", applied.Epoch, "took", applied.Took)
	}
}

// isRepair reports whether the changes only restore records that somebody else has edited.
func (z *zone) isRepair(d desire, changes []rota.Change) bool {
	if z.alone != nil {
		return false // Without a leader, the other node may change the records too.
	}
	for _, c := range changes {
		if d.registry.isOwnershipRecord(c.Key()) {
			// An ownership record comes or goes when rota claims or gives up an RRset, which is not a repair.
			createsOrDeletes := len(c.Old.Data) == 0 || len(c.New.Data) == 0
			if createsOrDeletes {
				return false
			}
		} else if !z.wasPublished(d, c.Key()) {
			return false
		}
	}
	return true
}

// newestDecision returns the time of the newest selection that has caused one of the changes.
func (z *zone) newestDecision(d desire, changes []rota.Change) (newest time.Time) {
	for _, c := range changes {
		if d.registry.isOwnershipRecord(c.Key()) || z.wasPublished(d, c.Key()) {
			continue
		}
		if selected := d.state.Selection(serviceOf(c)); selected != nil && selected.At.After(newest) {
			newest = selected.At
		}
	}
	return newest
}

// wasPublished reports whether the last successful round had already published the RRset as it is wanted now.
func (z *zone) wasPublished(d desire, key rota.Key) bool {
	before, found := z.lastDone.want(key)
	if !found {
		return false
	}
	current, _ := d.want(key)
	return before.Set.Equal(current.Set) && slices.Equal(before.Drop, current.Drop) && before.Unproven == current.Unproven
}

// recordGrace is how long a publisher that is stopped still waits for the event of a write. An event normally takes
// milliseconds. The limit keeps a hanging disk from delaying a reload or a shutdown for longer.
const recordGrace = time.Second

// recordWrite records changes that were read back, even if the publisher is being stopped.
func (z *zone) recordWrite(ctx context.Context, written state.Published) error {
	recording, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-recording.Done():
		case <-time.After(recordGrace):
			cancel()
		}
	})
	defer stop()
	return z.o.Record(recording, written)
}

// InterruptedWrites passes the changes that a publisher has sent, but not yet read back, to the publisher that replaces
// it in a reload. Otherwise no event would record them, because the new publisher finds nothing to change. The change
// limit would then miss their removals, and readiness would miss a lowered TTL. The zero value is ready.
type InterruptedWrites struct {
	mu     sync.Mutex
	byZone map[publisherZone]interruption
}

type publisherZone struct {
	publisher string
	zone      rota.Name
}

// interruption is what the loop of a zone has left.
type interruption struct {
	at      time.Time
	term    uint64
	changes []unverifiedChange
	ttls    map[uint32]uint32 // see readBackState; without them, a change whose TTL the DNS limits looks unapplied
}

// adoptWithin is how long interrupted writes wait for a publisher. If a reload removes the publisher and a much later
// reload restores it, an event would present the old change as new.
const adoptWithin = 5 * time.Minute

func (w *InterruptedWrites) put(key publisherZone, left interruption) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byZone == nil {
		w.byZone = map[publisherZone]interruption{}
	}
	w.byZone[key] = left
}

// take removes and returns the interrupted writes of a zone. It reports false if there are none, or if they were left
// more than adoptWithin (five minutes) ago. It also reports false for writes of another term, because another leader
// may have written and recorded the same changes since then.
func (w *InterruptedWrites) take(key publisherZone, term uint64) (interruption, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	left, found := w.byZone[key]
	delete(w.byZone, key)
	isCurrent := left.term == term && time.Since(left.at) <= adoptWithin
	return left, found && isCurrent
}

// leaveInterruptedWrites is called when the loop of the zone ends. A node without a leader records no writes.
func (z *zone) leaveInterruptedWrites() {
	if z.alone != nil || len(z.unverified) == 0 {
		return
	}
	left := interruption{at: time.Now(), term: z.term, changes: z.unverified, ttls: z.ttls}
	z.o.InterruptedWrites.put(publisherZone{z.o.Name, z.name}, left)
}

// adoptInterruptedWrites lets the first round record the changes of the previous publisher that it finds in the DNS.
// They are all in doubt, because the reload may have named another server.
func (z *zone) adoptInterruptedWrites() {
	left, found := z.o.InterruptedWrites.take(publisherZone{z.o.Name, z.name}, z.term)
	if !found {
		return
	}
	z.ttls = left.ttls
	isRead := map[rota.Key]bool{}
	for _, key := range z.newestDesire().keysToRead() {
		isRead[key] = true
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, p := range left.changes {
		if !isRead[p.change.Key()] {
			continue // the reload has removed its service, and an RRset that is not read would look deleted
		}
		p.doubt = true
		p.begun = false
		z.unverified = append(z.unverified, p)
		z.recentRemovals.note(p.change, z.o.Now())
	}
}
