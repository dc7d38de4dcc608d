package publish

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Pair lets each of two voters write while they have no leader. Findings and FailedOver are for RunAlone, and
// Unsettled is for Run.
type Pair struct {
	Node    string        // tells this node from the other one in fences
	ReadGap time.Duration // as settings.PublisherKind.AloneReadGap

	// Permit returns what this node would write into the fence as the leader. It is zero unless it is one of exactly two voters.
	Permit func() provider.Permit
	// Findings returns false unless this node decides alone, and nothing can be committed.
	Findings func() (Findings, bool)
	// FailedOver is told of new failovers under an old hold. Findings has them when the call returns.
	FailedOver func([]state.Failover)
	// Unsettled reports to a leader whether one of the two nodes may still decide alone.
	Unsettled func() bool
}

func (p *Pair) permit() provider.Permit {
	if p == nil {
		return provider.Permit{}
	}
	return p.Permit()
}

// WritesAlone reports whether RunAlone may be called.
func (p *Publisher) WritesAlone() bool { return p.o.Pair != nil }

// RunAlone is Run for a node without a leader. The Source has to report changes of Options.Pair, too.
func (p *Publisher) RunAlone(ctx context.Context, period *AlonePeriod) error {
	return p.run(ctx, 0, period)
}

// AlonePeriod is one time without a leader. It passes waits and counted removals from a publisher that has stopped to the next one of its name,
// as after a reload. The zero value is ready.
type AlonePeriod struct {
	zones sync.Map // the last *zone, by the names of publisher and zone
}

// aloneZone is the part of a zone that only a node without a leader has.
type aloneZone struct {
	*aloneMemory
	readEvery   time.Duration
	inherited   removals  // from the publisher before a reload
	leaderWrote time.Time // when a new fence of a leader was last seen
	desired     *desire   // the last one; guarded by the mu of the zone
	desiredAt   time.Time
	plannedOn   index // the DNS for which desired was made, without what was written since; nil after the next read
	readFailed  bool  // the last attempt could not read the zone, so it sent no write
}

var errNotAlone = errors.New("this node no longer decides alone")

// writeAlone prepares a new zone for RunAlone.
func (z *zone) writeAlone(period *AlonePeriod, zones int) {
	every := AloneReadEvery(z.o.Pair.ReadGap, z.o.ReadEvery, zones)
	z.alone = &aloneZone{aloneMemory: newAloneMemory(every), readEvery: every}
	if last, ok := period.zones.Swap([2]string{z.o.Name, z.name.String()}, z); ok {
		z.alone.inherit(last.(*zone))
	}
	z.o.Record = func(context.Context, state.Published) error { return nil } // see learnAloneWrites
	z.o.Confirm = func(ctx context.Context, _ uint64) error {
		if _, alone := z.o.Pair.Findings(); !alone {
			return errNotAlone
		}
		return ctx.Err()
	}
}

// inherit continues with what a zone knows whose loop has ended.
func (a *aloneZone) inherit(last *zone) {
	last.mu.Lock()
	defer last.mu.Unlock()
	last.alone.firstWait = a.firstWait
	a.aloneMemory, a.inherited = last.alone.aloneMemory, maps.Clone(last.recentRemovals)
}

// attemptAlone is attempt without a leader. It takes the fence only together with a change.
func (z *zone) attemptAlone(ctx context.Context, d desire, start time.Time) (*provider.Reason, []*provider.Reason, error) {
	if d.instructions.release != nil {
		return releasedBy(z.name, d.instructions.release), nil, nil
	}
	z.dns.forget()
	have, err := z.o.Backend.Read(ctx, z.name, append(d.keysToRead(), provider.FenceKey(z.name)))
	z.alone.readFailed = err != nil
	if err != nil {
		return z.reasonOf(err), nil, nil
	}
	z.unmanaged.read = &have
	z.updateRecords(nil, d.keys(), have.Sets)
	if whole := z.followFence(d, have); whole != nil {
		z.dns.forget() // so that no new desire is planned with these records
		return whole, nil, nil
	}
	z.verifyChanges(ctx, d, have)
	d = z.aloneDesire(d, have)
	z.mismatch.noteReading(d, have)
	plan := z.plan(d, have)
	if stopped := z.writeStop(); stopped != nil {
		z.answerQuestion(ctx, have.Sets)
		return withUnwritten(stopped, plan.Changes), plan.Reasons, nil
	}
	todo, names := z.withoutRefused(plan, d.registry)
	if whole, err := z.endDoubt(ctx); whole != nil || err != nil {
		return whole, names, err
	}
	whole, bad, err := z.writeFailoversFirst(ctx, d, todo, plan.freed, start)
	return whole, append(names, bad...), err
}

// followFence accepts the fence of a read, whoever of the installation wrote it, or returns why this node may not write.
func (z *zone) followFence(d desire, have provider.Reading) *provider.Reason {
	f, conflict := fenceOfZone(z.name, &z.o, nil, have.Sets)
	switch {
	case conflict != nil:
		return conflict
	case f.Offer != "" || !f.Permit.Covers(z.o.Pair.Permit()):
		return &provider.Reason{
			Code: provider.CodeRefused, Zone: z.name, Text: "the last leader had other voters, a newer configuration or without_leader: keep, so this node does not write alone",
			Advice: "start the other nodes, or see rota cluster recover",
		}
	case z.fence.Newer(f) && z.staleReads < maxStaleReads:
		z.staleReads++
		return &provider.Reason{Code: provider.CodeMoving, Transient: true, Zone: z.name, Text: "the server shows an older fence than before"}
	}
	byOther, moved := f.Alone != z.o.Pair.Node, f != z.fence
	if moved && f.Alone == "" && z.fence.Owner != "" {
		z.alone.leaderWrote = time.Now()
	}
	if moved && byOther { // it may have replaced the last changes of this node, whose messages are now refused
		z.unverified, z.inDoubt = nil, false
	}
	if byOther && f.Alone != "" {
		if z.alone.seen == nil {
			z.doubtEarlierFailbacks(d, indexOf(have.Sets))
		}
		z.alone.assumeCommitted(d.wants)
	}
	if !byOther { // a write that has failed, or has got no answer, may still have changed records
		z.reportFailovers(removedRecords(z.alone.plannedOn, indexOf(have.Sets)))
	}
	z.alone.plannedOn = nil
	if moved || byOther { // otherwise a change is from a write during the read, whose fence the next read shows
		z.alone.observe(indexOf(have.Sets), byOther, z.o.Now())
	}
	z.fence, z.ownsFence, z.staleReads, z.inDoubt = f, !byOther, 0, z.inDoubt || f.Ask != ""
	return nil
}

// aloneDesire returns what this node wants in place of the committed desire d.
func (z *zone) aloneDesire(d desire, have provider.Reading) desire {
	f, alone := z.o.Pair.Findings()
	if !alone || time.Since(z.alone.leaderWrote) < leader.LocalAfter { // a follower hears late that its leader works again
		d.alone = &aloneDesire{}
		return d
	}
	z.alone.desiredAt, z.alone.plannedOn = z.o.Now(), indexOf(have.Sets)
	d = z.alone.desire(d, f, indexOf(have.Sets), z.alone.desiredAt)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Waits, z.alone.desired = d.alone.waits, new(d)
	z.status.SignsOfLife = z.alone.signsOfLife()
	return d
}

// noteAloneWrite notes the changes of the last plan that the DNS has accepted.
func (z *zone) noteAloneWrite(changes []rota.Change) {
	z.alone.noteWrite(changes, z.o.Now())
	var removed []record
	for _, c := range changes {
		for _, data := range c.Removed() {
			removed = append(removed, record{c.Key(), data})
		}
		delete(z.alone.plannedOn, c.Key())
	}
	z.reportFailovers(removed)
}

// reportFailovers reports a new failover for each service from which this node has removed a held endpoint. The hold
// itself may be old, because the node may have missed a failback. That failback must not move the clients back again.
func (z *zone) reportFailovers(removed []record) {
	d := z.alone.desired
	if d == nil {
		return
	}
	if failovers := d.state.RenewedFailovers(d.heldAmong(removed), z.alone.desiredAt); len(failovers) > 0 {
		z.o.Pair.FailedOver(failovers)
	}
}

// doubtEarlierFailbacks is for a first read that shows a write of the other node. A failback from before this node's
// restart may be older than that write, so a service whose clients are at the standby waits for a person again. d is
// the committed desire.
func (z *zone) doubtEarlierFailbacks(d desire, have index) {
	f, alone := z.o.Pair.Findings()
	if !alone {
		return
	}
	var services []rota.Name
	for wants := range byService(d.wants) {
		name := wants[0].Service
		answer := have.answerOf(name)
		if len(answer) == 0 || !f.State.FailedBackAloneBefore(name, f.Started) {
			continue
		}
		if isAtStandby := len(d.heldAmong(answer)) == 0; isAtStandby {
			services = append(services, name)
		}
	}
	if failovers := f.State.Committed().RenewedFailovers(services, z.o.Now()); len(failovers) > 0 {
		z.o.Log.Warn("a failback from before the restart no longer counts, because the other node may have moved clients "+
			"to the standby since; repeat it if the main server has the current data", "services", services)
		z.o.Pair.FailedOver(failovers)
	}
}

// aloneDesireOf returns the last result of aloneDesire for a zone, or nil if the publisher does not run alone.
func (p *Publisher) aloneDesireOf(name rota.Name) *desire {
	p.mu.Lock()
	defer p.mu.Unlock()
	z := p.zones[name]
	if p.alone == nil || z == nil {
		return nil
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.alone.desired
}

// nextFence returns the fence for the next write.
func (z *zone) nextFence() provider.Fence {
	next := z.fence.Next()
	switch {
	case z.alone == nil:
		next.Permit = z.permit
	case next.Alone != z.o.Pair.Node:
		next = z.o.sign(z.name, z.fence.Take(z.o.Owner(), 0), z.fence)
		next.Permit, next.Alone = z.fence.Permit, z.o.Pair.Node
	}
	return next
}

// renewPermit writes the leader's permit into the fence, unless a write of the round has done so. Once a third node
// votes, the permit is zero, which shuts out a second voter that has never heard of the third.
func (z *zone) renewPermit(ctx context.Context) (whole *provider.Reason, err error) {
	if z.fence.Permit == z.permit {
		return nil, nil
	}
	return z.moveFence(ctx)
}
