package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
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

// writeAndReadBack writes the changes, and checks that they have taken effect. It also checks after a failed or
// interrupted write, because some of the changes may have been applied.
func (z *zone) writeAndReadBack(
	ctx context.Context, d desire, changes []rota.Change, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	if len(changes) == 0 {
		z.failedSearches = 0
		return nil, nil, nil
	}
	z.unverified = slices.Grow(z.unverified, len(changes))
	whole, names, err = z.write(ctx, d, changes, start)
	interrupted := errors.Is(err, errNewerDesire)
	mustAbort := err != nil && !interrupted
	if mustAbort || len(z.unverified) == 0 {
		return whole, names, err
	}

	keys := z.keysToReadBack()
	have, err := z.readBack(ctx, keys)
	if err != nil {
		return cmp.Or(whole, z.reasonOf(err)), names, nil
	}
	if fenced := z.checkFence(have.Sets); fenced != nil {
		return fenced, names, nil
	}
	z.showReadBack(d.registry, keys, have)
	notApplied, needsRepair := z.verifyChanges(ctx, d, have)
	switch {
	case interrupted:
		return nil, nil, errNewerDesire
	case needsRepair:
		return nil, nil, provider.ErrChanged
	}
	return whole, append(names, notApplied...), nil
}

// refusal is a name that the server refuses to change. It is left out for some time, so that the others can be
// written. After that it is tried behind the others, until it is written or needs no change.
type refusal struct {
	reason  *provider.Reason
	changes string
	until   time.Time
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
