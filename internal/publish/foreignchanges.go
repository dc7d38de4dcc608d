package publish

import (
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

const (
	// foreignShownFor is how long the status shows a foreign change. A program that writes every few minutes is then one
	// lasting problem, and causes one message.
	foreignShownFor = time.Hour
	// foreignRememberedFor is how long a further change of the same RRset counts as a repetition.
	foreignRememberedFor = 25 * time.Hour // covers a daily job
	maxForeignChanges    = 100            // that are remembered of one zone
)

const repairedMessage = "somebody else changed records that rota writes; rota has restored them"

// noteForeignSets finds the RRsets that somebody else has changed between two reads of the zone. before is the earlier
// read, which includes the results of this publisher's own writes.
func (z *zone) noteForeignSets(before lastRead, now provider.Reading) {
	if z.ownWriteMayBeLate() || now.Failed != nil || now.Pending || before.have.Pending {
		return
	}
	was := indexOf(before.have.Sets)
	is := indexOf(now.Sets)
	// Each write of rota changes the fence. With another fence, a node has written or a read shows an outdated copy of the
	// zone. But programs that manage a whole zone delete the fence, because they do not know it.
	fence := provider.FenceKey(z.name)
	fenceIsDeleted := len(is[fence].Data) == 0
	if !fenceIsDeleted && !slices.Equal(was[fence].Data, is[fence].Data) {
		return
	}
	unverified := make(map[rota.Key]bool, len(z.unverified))
	for _, p := range z.unverified {
		unverified[p.change.Key()] = true
	}
	if len(z.foreignSets) == 0 {
		z.foreignSince = z.o.Now().Add(-time.Since(before.at))
	}
	for _, k := range before.keys {
		_, damaged := z.repairs[k]
		_, noted := z.foreignSets[k]
		if unverified[k] || damaged || noted {
			continue
		}
		sameData := slices.Equal(was[k].Data, is[k].Data)
		sameTTL := was[k].TTL == is[k].TTL || now.AnyTTL[k]
		if !sameData || !sameTTL {
			z.foreignSets[k] = was[k]
		}
	}
}

// ownWriteMayBeLate reports whether the DNS may still apply a request of a former leader, or one that has timed out.
func (z *zone) ownWriteMayBeLate() bool {
	refusesLateWrites := z.o.Backend.Capabilities().Fence != provider.FenceCompare
	return !refusesLateWrites && time.Since(z.lateWritesSince) < 2*provider.WriteWithin
}

// noteUndone remembers those of the written changes that have undone a foreign change, and reports whether there
// are any.
func (z *zone) noteUndone(d desire, written []rota.Change) (hasUndone bool) {
	now := z.o.Now()
	for _, c := range written {
		k := c.Key()
		own, isForeign := z.foreignSets[k]
		delete(z.foreignSets, k)
		if !isForeign || d.registry.subject(k) != k.Name {
			continue
		}
		undoesData := restoresData(c, own)
		if !undoesData && !restoresTTL(c, own) {
			continue // rota accepts the foreign change, and has written for a reason of its own
		}
		found := rota.ForeignChange{Key: k, Data: c.Old.Data, TTL: c.Old.TTL, OnlyTTL: !undoesData, Last: now}
		var failed []time.Time
		for _, data := range c.Removed() {
			m := d.member(record{k, data})
			if slices.Contains(own.Data, data) || !isTakenOut(m) {
				continue
			}
			found.BroughtBack = append(found.BroughtBack, data)
			if isDown(m) {
				found.Dead, failed = append(found.Dead, data), append(failed, m.Fell)
			}
		}
		found.Since = z.foreignSince
		if len(failed) > 0 {
			found.Since = slices.MaxFunc([]time.Time{found.Since, slices.MinFunc(failed, time.Time.Compare)}, time.Time.Compare)
		}
		z.o.Log.Warn(repairedMessage, "publisher", z.o.Name, "zone", z.name.Short(),
			"record", k.String(), "foreign", c.Old.Data, "foreign_ttl", c.Old.TTL)
		z.mu.Lock()
		z.foreignChanges = withForeignChange(z.foreignChanges, found)
		z.mu.Unlock()
		hasUndone = true
	}
	return hasUndone
}

// restoresData reports whether a change removes a record that another writer has added to own, or adds one that it has
// removed.
func restoresData(c rota.Change, own rota.RRset) bool {
	isOwn := func(data string) bool { return slices.Contains(own.Data, data) }
	isForeign := func(data string) bool { return !isOwn(data) }
	return slices.ContainsFunc(c.Removed(), isForeign) || slices.ContainsFunc(c.Added(), isOwn)
}

// restoresTTL reports whether a change replaces another writer's TTL with that of own.
func restoresTTL(c rota.Change, own rota.RRset) bool {
	keepsRecords := len(c.Old.Data) > 0 && len(c.New.Data) > 0
	return keepsRecords && c.Old.TTL != own.TTL && c.New.TTL == own.TTL
}

// withForeignChange returns the remembered changes, the newest first, with one more. It does not change all.
func withForeignChange(all []rota.ForeignChange, found rota.ForeignChange) []rota.ForeignChange {
	found.Times = 1
	found.First = found.Last
	others := make([]rota.ForeignChange, 0, len(all))
	for _, old := range all {
		age := found.Last.Sub(old.Last)
		switch {
		case age > foreignRememberedFor:
		case old.Key != found.Key:
			others = append(others, old)
		case age > foreignShownFor:
			found.Times += old.Times
		default:
			found.Times += old.Times
			found.First = old.First
		}
	}
	return append([]rota.ForeignChange{found}, others[:min(len(others), maxForeignChanges-1)]...)
}

// shownForeignChanges returns the changes that the status shows now. z.mu must be held.
func (z *zone) shownForeignChanges() []rota.ForeignChange {
	now := z.o.Now()
	isShown := func(c rota.ForeignChange) bool {
		return now.Sub(c.Last) <= foreignShownFor && !c.Last.Before(z.foreignEnded)
	}
	shown := 0
	for shown < len(z.foreignChanges) && isShown(z.foreignChanges[shown]) {
		shown++
	}
	return z.foreignChanges[:shown:shown]
}

// forgetAcceptedSets forgets the foreign changes that the plan does not undo, because rota wants the same now.
func (z *zone) forgetAcceptedSets(plan ZonePlan) {
	if len(z.foreignSets) == 0 {
		return
	}
	planned := make(map[rota.Key]bool, len(plan.Changes))
	for _, c := range plan.Changes {
		planned[c.Key()] = true
	}
	for _, h := range plan.Held {
		planned[h.Change.Key()] = true
	}
	maps.DeleteFunc(z.foreignSets, func(k rota.Key, _ rota.RRset) bool { return !planned[k] })
}

// Another program, such as a dynamic DNS client, may put back an address that rota has taken out. Clients get that
// address until rota reads the zone again. So a zone is guarded while it has such an address: it is read more often.

const (
	// guardEvery is the time between two reads of a guarded zone. With the random spread and the write, a dead address
	// is gone within 40 seconds.
	guardEvery = 30 * time.Second
	// shortestReadGap is the time between the last read and a read that a name server's answer causes.
	shortestReadGap = 2 * time.Second
	// The extra reads of all zones use at most a quarter of the provider's rate limit.
	guardLimitShare = 4
	// A large zone is being read at most a twentieth of the time.
	guardTimeShare = 20
)

// needsGuard reports whether the zone should be guarded after a round. Reads are of no use while rota may not write.
func (z *zone) needsGuard(d desire) bool {
	return !z.o.FixedReadEvery && z.writeStop() == nil && d.keepsOut(z.dns.have.Sets)
}

// keepsOut reports whether the zone lacks the address of an endpoint because it has failed, or a person has taken it out.
func (d desire) keepsOut(sets []rota.RRset) bool {
	have := indexOf(sets)
	for _, w := range d.wants {
		k := w.Set.Key()
		isAddress := k.Type == rota.TypeA || k.Type == rota.TypeAAAA
		sel := d.selection(w.Service)
		if sel == nil || w.Derived || !isAddress {
			continue
		}
		candidates := sel.Family(k.Type).Candidates
		for i := range candidates {
			m := &candidates[i]
			isKeptOut := !m.Serves() && isTakenOut(m) && !have.holds(record{k, m.Address.String()})
			if isKeptOut && !d.isDownAsExpected(w.Service, sel, m) {
				return true
			}
		}
	}
	return false
}

// isDownAsExpected reports whether expect_up explains the failure, as for the replica of a database. Such a service is
// at rest, and would otherwise keep its zone guarded for ever.
func (d desire) isDownAsExpected(service rota.Name, sel *selection.Selection, m *selection.Candidate) bool {
	v := d.state.Service(service)
	return v != nil && selection.ExpectationOf(v, sel).Down(m)
}

// setGuarded notes whether the zone is guarded, and keeps the publisher's count of such zones.
func (z *zone) setGuarded(guarded bool) {
	switch {
	case guarded && !z.guarded:
		z.guardedZones.Add(1)
	case !guarded && z.guarded:
		z.guardedZones.Add(-1)
	}
	z.guarded = guarded
}

// affordableReadGap returns the shortest time between reads that the rate limit and the size of the zone allow. For
// example, a request takes 43 seconds of deSEC's 2,000 a day, so a single zone is read there every three minutes.
func (z *zone) affordableReadGap() time.Duration {
	sharers := time.Duration(max(z.guardedZones.Load(), 1))
	byLimit := z.dns.cost * guardLimitShare * sharers
	bySize := z.dns.took * guardTimeShare
	return max(byLimit, bySize)
}

// usualReadEvery returns the time between two reads of a zone without faults.
func (z *zone) usualReadEvery() time.Duration {
	if !z.guarded {
		return z.o.ReadEvery
	}
	return min(z.o.ReadEvery, max(guardEvery, z.affordableReadGap()))
}

// NoteAnswer tells the publisher that a name server answers an RRset with other data than rota wants. Unless the
// publisher has read the same data there, it reads the zone at once. NoteAnswer does not wait.
func (p *Publisher) NoteAnswer(zone rota.Name, k rota.Key, data []string) {
	p.mu.Lock()
	z := p.zones[zone]
	p.mu.Unlock()
	if z == nil {
		return
	}
	read := z.Status().Records
	if read == nil || slices.Equal(provider.FindRRset(read, k).Data, data) {
		return
	}
	select {
	case z.otherAnswer <- struct{}{}:
	default:
	}
}

// untilExtraRead returns how long a read must wait that a name server's answer has caused.
func (z *zone) untilExtraRead() time.Duration {
	gap := max(shortestReadGap, z.affordableReadGap())
	return max(0, gap-time.Since(z.dns.at))
}
