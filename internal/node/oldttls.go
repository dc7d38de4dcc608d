package node

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
)

// oldTTLs remembers the names that resolvers may still hold with a longer TTL than the configured TTL. It learns from
// the events, so every node knows them. A restart loses those whose events the node no longer remembers.
type oldTTLs struct {
	events eventLog

	mu     sync.RWMutex // guards the fields below
	index  uint64       // of the last event that was read
	last   *state.State // at that time
	byName map[publishedName]readiness.OldTTL
	pruned time.Time
}

type publishedName struct {
	publisher string
	name      rota.Name
}

// current reads the new events, and returns the old TTLs.
func (o *oldTTLs) current() readiness.OldTTLs {
	o.mu.Lock()
	defer o.mu.Unlock()
	st := o.events.State()
	if st.Index() < o.index { // a replica that has lost the Lease returns to an earlier state
		o.index = 0
	}
	for _, r := range o.events.Records(o.index, 0) {
		o.index = r.Event.Index
		if r.Event.Published != nil && r.Refused == "" {
			o.noteWrite(st, r.Event)
		}
	}
	o.noteOwnAnswers(st)
	o.prune(o.events.Now())
	if len(o.byName) == 0 {
		return nil
	}
	return o.find
}

func (o *oldTTLs) find(publisher string, name rota.Name) readiness.OldTTL {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.byName[publishedName{publisher, name}]
}

var answerTypes = []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME}

// noteWrite notes the records with a longer TTL that a publisher has replaced.
func (o *oldTTLs) noteWrite(st *state.State, e state.Event) {
	for _, c := range e.Published.Changes {
		if len(c.Old.Data) == 0 || !slices.Contains(answerTypes, c.Old.Type) {
			continue
		}
		if svc := st.Service(c.Old.Name); svc != nil && c.Old.TTL > svc.TTL {
			o.note(publishedName{e.Published.Publisher, svc.Name}, c.Old.TTL, e.At)
		}
	}
}

// noteOwnAnswers notes the TTLs that an edit has lowered in rota's own name server, which has no event for a write.
func (o *oldTTLs) noteOwnAnswers(st *state.State) {
	before := o.last
	o.last = st
	if before == nil || before.ServiceList().Len() == 0 || st.SameServices(before) {
		return
	}
	for name := range state.ChangedServices(before, st) {
		was := before.Service(name)
		if was == nil || !slices.Contains(was.Publish, rota.Embedded) {
			continue
		}
		if svc := st.Service(name); svc != nil && was.TTL > svc.TTL {
			o.note(publishedName{rota.Embedded, name}, was.TTL, st.At())
		}
	}
}

func (o *oldTTLs) note(key publishedName, ttl uint32, replaced time.Time) {
	until := replaced.Add(time.Duration(ttl) * time.Second)
	if !until.After(o.byName[key].Until) {
		return
	}
	if o.byName == nil {
		o.byName = map[publishedName]readiness.OldTTL{}
	}
	o.byName[key] = readiness.OldTTL{Seconds: ttl, Until: until}
}

// prune forgets the TTLs that have passed. It looks at all names, so it does that only once a minute.
func (o *oldTTLs) prune(now time.Time) {
	if now.Sub(o.pruned) < time.Minute {
		return
	}
	o.pruned = now
	maps.DeleteFunc(o.byName, func(_ publishedName, old readiness.OldTTL) bool { return old.Left(now) == 0 })
	if len(o.byName) == 0 {
		o.byName = nil // a map keeps the memory of what was removed
	}
}
