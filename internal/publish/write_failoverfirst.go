package publish

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// writeFailoversFirst writes the changes of a round. Other changes cost no time in a transaction, so they fill it. Without transactions they
// begin only when the failovers are complete: a write removes old addresses last, and derived records follow still later.
func (z *zone) writeFailoversFirst(ctx context.Context, d desire, changes []rota.Change, freed, start time.Time) (*provider.Reason, []*provider.Reason, error) {
	failovers, others := d.splitFailovers(changes)
	z.urgency = roundUrgency{failingOver: map[rota.Name]bool{}, freed: freed}
	for _, c := range failovers {
		z.urgency.failingOver[d.registry.unitOf(c).service] = true
	}
	if d.caps.Atomic || len(failovers) == 0 || len(others) == 0 {
		return z.writeAndReadBack(ctx, d, append(failovers, others...), start)
	}
	whole, failed, err := z.writeAndReadBack(ctx, d, failovers, start)
	if whole != nil || err != nil {
		return whole, failed, err
	}
	z.urgency.retry = slices.ContainsFunc(failed, func(r *provider.Reason) bool { return r.Transient })
	whole, names, err := z.writeAndReadBack(ctx, d, others, start)
	return whole, append(failed, names...), err
}

// isTakenOut reports whether clients should leave an endpoint, because of its health or an override.
func isTakenOut(m *selection.Candidate) bool { return isDown(m) || byHealth(m) || byPerson(m) }

// isFailover reports whether a change moves clients away from an endpoint that is taken out, or to another alias or fallback, or ends an outage in
// which the name was empty. A standby that is added counts even if a limit keeps the dead address.
func (d desire) isFailover(c rota.Change) bool {
	k := c.Key()
	if c.Old.TTL = c.New.TTL; c.Old.Equal(c.New) {
		return false
	}
	sel := d.selection(k.Name)
	has := func(s rota.RRset, test func(*selection.Candidate) bool) bool {
		return slices.ContainsFunc(s.Data, func(data string) bool { return test(memberOf(sel, record{k, data})) })
	}
	if len(c.Old.Data) == 0 {
		return has(c.New, func(m *selection.Candidate) bool { return m != nil && !m.Fell.IsZero() })
	}
	return k.Type == rota.TypeCNAME && sel != nil || has(c.Old, isTakenOut)
}

// splitFailovers separates the changes of the services that fail over from the others.
func (d desire) splitFailovers(changes []rota.Change) (failovers, others []rota.Change) {
	for service := range d.registry.bySubject(changes) {
		if slices.ContainsFunc(service, d.isFailover) {
			failovers = append(failovers, service...)
		} else {
			others = append(others, service...)
		}
	}
	return failovers, others
}

// mayFailOverSince reports whether d may need a failover that an older desire did not. Only a read can tell, because the name may be new to rota.
func (d desire) mayFailOverSince(old desire) bool {
	if d.instructions.index > old.instructions.index { // it may release a held removal
		return true
	}
	return !d.sameWants(old) && slices.ContainsFunc(d.wants, func(w selection.Want) bool {
		was, _ := old.want(w.Set.Key())
		if sameWant(was, w) && slices.Equal(old.unconfirmed[w.Service], d.unconfirmed[w.Service]) {
			return false
		}
		sel := d.selection(w.Service)
		return sel != nil && (d.isFailover(rota.Change{Old: was.Set, New: w.Set}) ||
			slices.ContainsFunc(sel.Candidates(), func(m selection.Candidate) bool { return isTakenOut(&m) }))
	})
}

// roundUrgency says what the running round, or else the last one, has to give way to.
type roundUrgency struct {
	failingOver map[rota.Name]bool // services
	canWait     bool               // the last write with changes had none of them
	retry       bool               // a failover has failed, and may work at the next try
	freed       time.Time          // as in ZonePlan
}

// canWait reports whether a write has no change of a service that fails over.
func (z *zone) canWait(g registry, changes []rota.Change) bool {
	return !slices.ContainsFunc(changes, func(c rota.Change) bool { return z.urgency.failingOver[g.unitOf(c).service] })
}

// failoverWaits reports whether a new round may write a failover that the running one will not.
func (z *zone) failoverWaits() bool {
	u := z.urgency
	return u.retry || !u.freed.IsZero() && !z.o.Now().Before(u.freed) || z.newestDesire().mayFailOverSince(z.lastTried)
}

// interruptionFor returns the Interruption of a write, which is nil if it must not give way.
func (z *zone) interruptionFor(g registry, changes []rota.Change) *provider.Interruption {
	if len(changes) == 0 {
		return nil
	}
	if z.urgency.canWait = z.canWait(g, changes); !z.urgency.canWait {
		return nil
	}
	return &provider.Interruption{Due: z.failoverWaits}
}

// hurry lets the requests of a zone go before those of other zones, from a desire that may need a failover until the end
// of its round. It also covers a round that is still running then, because the failover has to wait for that round.
type hurry struct {
	signal    context.Context // for provider.Urgency.Failover
	fire      context.CancelFunc
	failovers uint64 // how many desires have fired the signal
}

func (h *hurry) reset() { h.signal, h.fire = context.WithCancel(context.Background()) }

func (h *hurry) begin() {
	h.failovers++
	h.fire()
}

func (z *zone) newestDesireAndHurry() (desire, hurry) {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.desired, z.hurry
}

// endHurry is called after a round. The hurry goes on if a further failover has come since the round began, or if a
// transient fault of the whole zone makes it try again.
func (z *zone) endHurry(atStart hurry) {
	z.mu.Lock()
	defer z.mu.Unlock()
	stopsZone := func(r *provider.Reason) bool { return r.Transient && r.Name == "" }
	isDone := z.hurry.failovers == atStart.failovers && !slices.ContainsFunc(z.status.Reasons, stopsZone)
	if isDone && z.hurry.signal.Err() != nil {
		z.hurry.reset()
	}
}
