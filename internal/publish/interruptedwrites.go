package publish

import (
	"context"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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
