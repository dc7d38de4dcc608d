package publish

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// writePlanAndReadBack writes the changes of a plan, except those that the DNS has refused recently.
func (z *zone) writePlanAndReadBack(
	ctx context.Context, d desire, plan ZonePlan, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	changes, names := z.withoutRefused(plan, d.registry)
	whole, err = z.endDoubt(ctx)
	if whole != nil || err != nil {
		return whole, names, err
	}
	whole, failed, err := z.addRefreshedRecords(ctx, d, changes, start)
	if whole != nil || err != nil || len(failed) > 0 {
		return whole, append(names, failed...), err
	}
	whole, failed, err = z.writeFailoversFirst(ctx, d, changes, plan.freed, start)
	return whole, append(names, failed...), err
}

// unverifiedChange is a change that was sent and not yet seen in the DNS.
type unverifiedChange struct {
	change rota.Change
	start  time.Time
	epoch  uint64
	doubt  bool // the server has not confirmed it
	begun  bool // it is in doubt, but the fence of its write is in the DNS
}

// refusal is a name that the server refuses to change. It is left out for some time, so that the others can be
// written. After that it is tried behind the others, until it is written or needs no change.
type refusal struct {
	reason  *provider.Reason
	changes string
	until   time.Time
}

func (z *zone) writeAndReadBack(ctx context.Context, d desire, changes []rota.Change, start time.Time) (whole *provider.Reason, names []*provider.Reason, err error) {
	if len(changes) == 0 {
		z.failedSearches = 0
		return nil, nil, nil
	}
	z.unverified = slices.Grow(z.unverified, len(changes))
	whole, names, err = z.write(ctx, d, changes, start)
	cut := errors.Is(err, errNewerDesire)
	if err != nil && !cut || len(z.unverified) == 0 {
		return whole, names, err
	}
	keys := []rota.Key{provider.FenceKey(z.name)}
	for _, p := range z.unverified {
		keys = append(keys, p.change.Key())
	}
	back, err := z.readBack(ctx, keys)
	if err != nil {
		if whole == nil {
			whole = z.reasonOf(err)
		}
		return whole, names, nil
	}
	if fenced := z.checkFence(back.Sets); fenced != nil {
		return fenced, names, nil
	}
	z.mu.Lock()
	before := z.status.Records
	z.mu.Unlock()
	z.updateRecords(before, slices.DeleteFunc(keys, func(k rota.Key) bool { return k == provider.FenceKey(z.name) || d.registry.subject(k) != k.Name }), back.Sets)
	missed, repair := z.verifyChanges(ctx, d, back)
	switch {
	case cut:
		return nil, nil, errNewerDesire
	case repair:
		return nil, nil, provider.ErrChanged // plan again at once
	}
	return whole, append(names, missed...), nil
}

// withoutRefused leaves out names whose changes the server has refused recently, if the changes are still the same.
func (z *zone) withoutRefused(plan ZonePlan, g registry) (todo []rota.Change, names []*provider.Reason) {
	if len(z.refused) == 0 {
		return plan.Changes, plan.Reasons
	}
	names, todo = plan.Reasons, make([]rota.Change, 0, len(plan.Changes))
	now, waits := time.Now(), map[unit]bool{} // for each unit of the plan
	for changes := range g.bySubject(plan.Changes) {
		for u, some := range g.byUnit(changes) {
			r := z.refused[u]
			if waits[u] = r != nil && now.Before(r.until) && r.changes == fmt.Sprint(some); waits[u] {
				names = append(names, r.reason)
			}
		}
		for _, c := range changes {
			if u := g.unitOf(c); !waits[u] && !waits[unit{service: u.service}] {
				todo = append(todo, c)
			}
		}
	}
	maps.DeleteFunc(z.refused, func(u unit, r *refusal) bool {
		_, planned := waits[u]
		return !planned && !now.Before(r.until)
	})
	return todo, names
}

// refusalOf returns the last refusal of the service that a change belongs to, or nil.
func (z *zone) refusalOf(g registry, c rota.Change) *refusal {
	return z.refused[unit{service: g.unitOf(c).service}]
}

// writeOrder divides changes into writes. Names that were refused before come last and apart from the others, the oldest refusal first, so that
// each of them has its turn within searchLimit.
func (z *zone) writeOrder(d desire, changes []rota.Change, limit int) (todo [][]rota.Change) {
	g := d.registry
	changes, again := partition(changes, func(c rota.Change) bool { return z.refusalOf(g, c) != nil })
	slices.SortStableFunc(again, func(a, b rota.Change) int { return z.refusalOf(g, a).until.Compare(z.refusalOf(g, b).until) })
	for _, some := range [][]rota.Change{changes, again} {
		if len(some) > 0 {
			todo = append(todo, g.portions(some, limit)...)
		}
	}
	return todo
}

// halve divides changes into two halves of about the same size. The changes of a name stay together; if there is only
// one name, b is empty.
func (g registry) halve(changes []rota.Change) (a, b []rota.Change) {
	for names := range g.bySubject(changes) {
		if len(a) > 0 && len(a)+len(names) > (len(changes)+1)/2 {
			break
		}
		a = changes[:len(a)+len(names)]
	}
	return a, changes[len(a):]
}

// portions divides changes into parts of at most limit changes. The changes of a name stay together, even if there
// are more. 0: no limit.
func (g registry) portions(changes []rota.Change, limit int) [][]rota.Change {
	if limit <= 0 {
		return [][]rota.Change{changes}
	}
	var out [][]rota.Change
	n := 0
	for names := range g.bySubject(changes) {
		if n > 0 && n+len(names) > limit {
			out = append(out, changes[:n:n])
			changes, n = changes[n:], 0
		}
		n += len(names)
	}
	return append(out, changes)
}

// write writes the changes in as few transactions as the backend allows. Between two of them it stops with
// errNewerDesire if a failover waits, or after freshEvery if other records are wanted. If a transaction fails, but the server accepts a change of the
// fence alone, the fault is in single names. write finds them by halving the changes (nameSearch), and writes the others. Derived
// records are written last after a refusal or without transactions, so that they cannot delay addresses.
func (z *zone) write(ctx context.Context, d desire, changes []rota.Change, start time.Time) (whole *provider.Reason, names []*provider.Reason, err error) {
	g := d.registry
	caps := z.o.Backend.Capabilities()
	var later []rota.Change
	if !caps.Atomic { // a refused write may be applied in part, so it could not be repeated without them
		changes, later = partition(changes, isDerived)
	}
	todo := z.writeOrder(d, changes, caps.Batch)
	search := newNameSearch(z.failedSearches)
	if z.failedSearches > 0 && !search.mayHalve && len(todo) > 0 {
		todo = search.withProbe(g, todo)
	}
	fresh, accepted := time.Now(), false
	for len(todo) > 0 {
		// Each round makes some progress, or a flapping endpoint would stop all other changes.
		if (accepted || len(names) > 0) && z.canWait(g, todo[0]) && z.failoverWaits() {
			return nil, nil, errNewerDesire
		}
		if time.Since(fresh) >= freshEvery {
			if z.hasNewerDesire(d) {
				return nil, nil, errNewerDesire
			}
			fresh = time.Now()
		}
		part := todo[0]
		todo = todo[1:]
		n, err := z.transact(ctx, part, start)
		if refusals, some := errors.AsType[provider.NamesRefused](err); some || err == nil {
			written, refused := part[:n], map[*provider.Reason][]rota.Change(nil)
			if some {
				written, refused = provider.Batch{Changes: written, Subject: g.subject}.SplitRefused(refusals)
			}
			for _, c := range written {
				delete(z.refused, g.unitOf(c))
			}
			for _, given := range refusals {
				if own := refused[given]; own != nil {
					r := *z.reasonOf(given)
					r.Name, r.InDoubt = g.subject(own[0].Key()), false
					names = append(names, &r)
					if !r.Transient { // otherwise the next round tries again, which delays no other name
						z.refuse(g.unitOf(own[0]), own, &r, z.o.MaxBackoff/2)
					}
				}
			}
			err = nil
		}
		switch {
		case err == nil:
			accepted = true
			search.mayHalve, search.probing = search.mayHalve || search.probing, false
			if n < len(part) {
				todo = slices.Insert(todo, 0, part[n:])
			}
			continue
		case errors.Is(err, provider.ErrChanged):
			return nil, names, err
		case errors.Is(err, provider.ErrFenced):
			return provider.ReasonOf(err), names, nil
		}
		r := z.reasonOf(err)
		if own, derived := partition(part, isDerived); len(derived) > 0 && mayBeAboutType(r) {
			if later = append(later, derived...); len(own) > 0 {
				todo = slices.Insert(todo, 0, own)
			}
			if whole, err := z.endDoubt(ctx); whole != nil || err != nil {
				return whole, names, err
			}
			continue
		}
		if !r.MayBeAboutNames() {
			return r, names, nil
		}
		a, b := g.halve(part)
		known := z.refusalOf(g, part[0]) != nil
		needsProbe := mayBeOutage(r) && !known && !search.mayHalve && (len(b) > 0 || search.probing)
		if needsProbe && (search.probes == 0 || r.After > 0) {
			z.failedSearches++
			return r, names, nil
		}
		if !search.started || z.inDoubt { // see endDoubt
			search.started = true
			if whole, err := z.moveFence(ctx); err != nil || whole != nil {
				if whole != nil {
					whole = r // the first error explains more
				}
				return whole, names, err
			}
		}
		if needsProbe { // a probe that has failed goes behind the names from which the next one is taken
			todo = search.withProbe(g, slices.Insert(todo, min(rota.OneIf(search.probing), len(todo)), part))
			continue
		}
		search.probing = false
		if len(b) == 0 {
			if r.Disallowed() {
				refuseOnlyName(r)
			}
			r.Name = g.subject(part[0].Key())
			names = append(names, r)
			switch {
			case mayBeOutage(r) && !known: // the next round tries again, behind the other names
				if search.mayHalve {
					z.refuse(g.unitOf(part[0]), part, r, 0)
				}
			case !r.Transient || search.halved: // one transient fault does not show that it is about this name
				z.refuse(g.unitOf(part[0]), part, r, z.o.MaxBackoff/2)
			}
			continue
		}
		todo, search.halved = slices.Insert(todo, 0, a, b), true
		if search.budget -= rota.OneIf(known || r.Transient); search.budget > 0 {
			continue
		}
		if !known {
			z.failedSearches++
			return r, names, nil
		}
		for rest := range g.bySubject(slices.Concat(todo...)) {
			if last := z.refusalOf(g, rest[0]); last != nil {
				names = append(names, last.reason)
			}
		}
		break
	}
	z.failedSearches = 0
	if whole, names, err = z.writeDerived(ctx, d, later, names, start); whole != nil || err != nil {
		return whole, names, err
	}
	whole, err = z.endDoubt(ctx)
	return whole, names, err
}

// refuseOnlyName changes the text of a refusal for the case that the server refuses only this name.
func refuseOnlyName(r *provider.Reason) {
	said := ""
	if r.Code == provider.CodeRefused { // the texts of the other codes blame the key
		said = ": " + r.Text
	}
	r.Code, r.InDoubt = provider.CodeRefused, false
	r.Text = "the server refuses to change this name, but accepts other changes in the zone" + said
	r.Advice = "let the key change the name and records of this type (BIND: update-policy; Knot: update-owner and update-type of the acl), " +
		"or see the server's log: it may not allow such a name (BIND: check-names)"
}

func (z *zone) refuse(u unit, changes []rota.Change, r *provider.Reason, pause time.Duration) {
	z.refused[u] = &refusal{reason: r, changes: fmt.Sprint(changes), until: time.Now().Add(pause)}
}

// transact writes one transaction and finds out whether it was applied. It returns ErrChanged if somebody changed an
// RRset, ErrFenced if somebody took the fence, or another *Reason. If the result is unknown, it sets z.inDoubt.
func (z *zone) transact(ctx context.Context, changes []rota.Change, start time.Time) (int, error) {
	next, g := z.nextFence(), z.o.registry(z.name)
	n, err := z.send(ctx, provider.Batch{
		Zone: z.name, Fence: rota.Change{Old: z.fenceRecord(z.fence), New: z.fenceRecord(next)}, Changes: changes,
		Replaces: z.replaces, Retires: z.retires, Subject: g.subject, Interruption: z.interruptionFor(g, changes),
	})
	if err == nil {
		z.markWritten(changes[:n], next, start)
		return n, nil
	}
	moved := errors.Is(err, provider.ErrChanged)
	if !moved && !provider.ReasonOf(err).InDoubt {
		return n, err
	}
	// The transaction may have been applied although the answer was lost, or although a repeated message was refused. The fence shows it.
	have, rerr := z.o.Backend.Read(ctx, z.name, []rota.Key{provider.FenceKey(z.name)})
	if rerr != nil {
		z.markInDoubt(changes[:n], start)
		r := *provider.ReasonOf(rerr)
		r.InDoubt = true // this is the error of the read; the result of the write is still unknown
		return n, &r
	}
	was := z.fence
	if fenced := z.checkFence(have.Sets); fenced != nil {
		return n, fenced
	}
	switch applied := z.fence.SameWriter(next) && z.fence.Seq == next.Seq; {
	case applied && err != nil && !moved && !z.o.Backend.Capabilities().Atomic:
		// The fence was written, and a later step failed. The next read shows which records were written.
		z.remember(changes[:n], start, true)
		for i := len(z.unverified) - n; i < len(z.unverified); i++ {
			z.unverified[i].begun = true
		}
		z.lateWritesSince = time.Now()
		z.inDoubt = z.inDoubt || z.o.Backend.Capabilities().Fence == provider.FenceServer // then the next change of the fence ends the later steps
		if refusals, ok := errors.AsType[provider.NamesRefused](err); ok {
			return n, refusals
		}
		r := *provider.ReasonOf(err)
		r.InDoubt = false
		return n, &r
	case applied:
		z.markWritten(changes[:n], next, start)
		return n, nil
	case moved || z.fence.Seq != was.Seq:
		if z.fence.Seq == was.Seq { // it may have been applied, and not be visible yet
			z.remember(changes[:n], start, true)
		}
		return n, provider.ErrChanged
	}
	z.markInDoubt(changes[:n], start)
	return n, provider.ReasonOf(err)
}

// markWritten stores changes that the server has accepted.
func (z *zone) markWritten(changes []rota.Change, next provider.Fence, start time.Time) {
	z.fence, z.lastAccepted = next, time.Now()
	z.inDoubt = false // older messages require an older fence, so they are refused
	z.remember(changes, start, false)
	if z.alone != nil {
		z.alone.noteWrite(changes, z.o.Now())
	}
	if len(changes) == 0 {
		return
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.LastWrite = time.Now()
	z.status.Writes++
}

// markInDoubt stores changes that may have been written.
func (z *zone) markInDoubt(changes []rota.Change, start time.Time) {
	z.inDoubt, z.lateWritesSince = true, time.Now()
	z.remember(changes, start, true)
}

func (z *zone) remember(changes []rota.Change, start time.Time, doubt bool) {
	again := make(map[rota.Key]bool, len(changes))
	z.mu.Lock()
	for _, c := range changes {
		z.recentRemovals.note(c, z.o.Now())
		again[c.Key()] = true
	}
	z.mu.Unlock()
	z.unverified = slices.DeleteFunc(z.unverified, func(p unverifiedChange) bool { return again[p.change.Key()] })
	for _, c := range changes {
		z.unverified = append(z.unverified, unverifiedChange{change: c, start: start, epoch: z.fence.Epoch, doubt: doubt})
	}
}

// verifyChanges looks for the written changes in the records that were read, and records those that it finds. A
// change that the server accepted and did not apply becomes a reason, or sets repair if it has to be written again at
// once. A change in doubt that was not applied is dropped, because the next plan has it again.
func (z *zone) verifyChanges(ctx context.Context, d desire, have provider.Reading) (names []*provider.Reason, repair bool) {
	if len(z.unverified) == 0 {
		return nil, false
	}
	index := indexOf(have.Sets)
	effects := z.effects(index)
	var missed []rota.Change
	out := state.Published{Publisher: z.o.Name, Zone: z.name, Changes: make([]rota.Change, 0, len(z.unverified))}
	start := time.Now()
	var open []unverifiedChange
	for _, p := range z.unverified {
		c := p.change
		now, ok := index[c.Key()]
		if !ok {
			now = rota.RRset{Name: c.Key().Name, Type: c.Key().Type}
		}
		if have.AnyTTL[c.Key()] {
			now.TTL = c.New.TTL
		}
		if slices.Equal(now.Data, c.New.Data) && len(now.Data) > 0 && (!p.doubt || z.sameTTL(have, c.New, now.TTL)) {
			if !p.doubt {
				z.learnTTL(c.New, now.TTL)
			}
			c.New.TTL = now.TTL
		}
		if now.Equal(c.New) && have.Blocked[c.Key().Name] == nil {
			delete(z.repairs, c.Key())
			if c.New.Equal(c.Old) {
				continue // only the TTL should change, and the DNS uses its own
			}
			out.Changes = append(out.Changes, c)
			out.Epoch = p.epoch
			start = minTime(start, p.start)
			continue
		}
		if p.doubt && effects[c.Key().Name] < provider.EffectDamaged {
			if z.inDoubt {
				open = append(open, p)
			}
			continue
		}
		if r := have.Blocked[c.Key().Name]; r != nil {
			if !slices.Contains(names, r) {
				names = append(names, r)
			}
			continue
		}
		missed = append(missed, rota.Change{Old: now, New: c.New, DerivedFrom: c.DerivedFrom})
	}
	z.unverified = open
	for u, changes := range d.registry.byUnit(missed) {
		worst := provider.EffectOld
		for _, c := range changes {
			worst = max(worst, effects[c.Key().Name])
		}
		if r := z.repairOrPause(u, changes, worst); r != nil {
			names = append(names, r)
		} else {
			repair = true
		}
	}
	if len(out.Changes) == 0 {
		return names, repair
	}
	out.Took = time.Since(start)
	isRepairLogged := z.noteUndone(d, out.Changes)
	z.countWrite(d, out, isRepairLogged)
	if err := z.recordWrite(ctx, out); err != nil {
		z.o.Log.Warn("the DNS was changed, but the event could not be recorded", "publisher", z.o.Name, "zone", z.name.Short(),
			"changes", fmt.Sprint(out.Changes), "err", err)
	}
	return names, repair
}

// reportGone reports leftovers that were not in the DNS when the round began, so that nobody waits for their removal, and the same records stay
// if a person adds them later. names has the reasons of this round.
func (z *zone) reportGone(ctx context.Context, d desire, have provider.Reading, names []*provider.Reason) {
	index := indexOf(have.Sets)
	out := state.Published{Publisher: z.o.Name, Zone: z.name, Epoch: z.fence.Epoch}
	for _, l := range d.state.Publishing().Leftovers() {
		w, ok := d.want(l.Key)
		if l.Publisher != z.o.Name || !ok || have.Blocked[l.Key.Name] != nil || len(affectedData(w, index[l.Key])) > 0 ||
			slices.ContainsFunc(names, func(r *provider.Reason) bool { return r.Name == l.Key.Name }) {
			continue
		}
		s := index[l.Key]
		s.Name, s.Type = l.Key.Name, l.Key.Type
		out.Changes = append(out.Changes, rota.Change{Old: s, New: s})
	}
	if len(out.Changes) == 0 {
		return
	}
	if err := z.o.Record(ctx, out); err != nil {
		z.o.Log.Warn("records are gone from the DNS, but the event could not be recorded", "publisher", z.o.Name, "zone", z.name.Short(), "err", err)
	}
}

func minTime(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// countWrite counts changes that were seen in the DNS. The lag starts with the newest decision among them, if it was
// made after this node began to lead. If the same records were already wanted and present before, somebody else had
// changed the DNS. That also holds for repairs that noteUndone cannot attribute, such as those of ownership records.
func (z *zone) countWrite(d desire, out state.Published, isRepairLogged bool) {
	var decided time.Time
	edited := z.alone == nil
	for _, c := range out.Changes {
		if d.registry.subject(c.Key()) != c.Key().Name {
			edited = edited && len(c.Old.Data) > 0 && len(c.New.Data) > 0
			continue
		}
		was, known := z.lastDone.want(c.Key())
		if is, _ := d.want(c.Key()); known && was.Set.Equal(is.Set) && slices.Equal(was.Drop, is.Drop) && was.Unproven == is.Unproven {
			continue
		}
		edited = false
		if sel := d.state.Selection(serviceOf(c)); sel != nil && sel.At.After(decided) {
			decided = sel.At
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Changes += uint64(len(out.Changes))
	z.status.Drift = max(0, z.status.Drift-len(out.Changes))
	if edited {
		z.status.Repairs++
	}
	if decided.After(z.created) {
		z.status.Lag = z.o.Now().Sub(decided)
	}
	if edited && !isRepairLogged {
		z.o.Log.Warn(repairedMessage, "publisher", z.o.Name, "zone", z.name.Short(), "repairs", z.status.Repairs)
	}
	for _, c := range out.Changes {
		z.o.Log.Info("changed the DNS", "publisher", z.o.Name, "zone", z.name.Short(), "change", c.String(), "why", c.Why,
			"epoch", out.Epoch, "took", out.Took)
	}
}
