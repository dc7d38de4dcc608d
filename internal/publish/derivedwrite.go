package publish

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// unit names the changes of a service that are refused together.
type unit struct {
	service rota.Name
	derived rota.Type // as derivedType; 0: the addresses and the CNAME
}

// addressUnit returns the unit of a service's addresses and CNAME, as opposed to its derived records.
func addressUnit(service rota.Name) unit { return unit{service: service} }

func (g registry) unitOf(c rota.Change) unit {
	if !isDerived(c) {
		return addressUnit(g.subject(c.Key()))
	}
	return unit{c.DerivedFrom, derivedType(c.DerivedFrom, g.subject(c.Key()))}
}

// byUnit yields the changes of each unit together.
func (g registry) byUnit(all []rota.Change) iter.Seq2[unit, []rota.Change] {
	return func(yield func(unit, []rota.Change) bool) {
		for rest := range g.bySubject(all) {
			for len(rest) > 0 {
				u := g.unitOf(rest[0])
				var some []rota.Change
				if some, rest = partition(rest, func(c rota.Change) bool { return g.unitOf(c) != u }); !yield(u, some) {
					return
				}
			}
		}
	}
}

// mayBeAboutType reports whether the same write might work without some types of records. Credentials can be limited to types.
func mayBeAboutType(r *provider.Reason) bool {
	return r.MayBeAboutNames() || r.Code == provider.CodeDenied || r.Code == provider.CodeNotimp
}

// derivedSearchLimit is searchLimit for derived records. It is lower, because a DNS usually refuses a type for all names.
const derivedSearchLimit = 8

// writeDerived writes the derived records that write has left, each type apart. names has the services whose addresses were refused; their derived
// records wait, too. A refusal is added to names and is never one of the whole zone, which would delay the next failover.
func (z *zone) writeDerived(ctx context.Context, d desire, changes []rota.Change, names []*provider.Reason, start time.Time) (whole *provider.Reason, _ []*provider.Reason, _ error) {
	g, limit := d.registry, d.caps.Batch
	changes = slices.DeleteFunc(changes, func(c rota.Change) bool {
		return slices.ContainsFunc(names, func(r *provider.Reason) bool { return r.Name == c.DerivedFrom })
	})
	https, srv := partition(changes, func(c rota.Change) bool { return g.unitOf(c).derived == rota.TypeSRV })
	todo := slices.Concat(g.portions(https, limit), g.portions(srv, limit))
	var partial *provider.Reason // the last refusal of a write that may be applied in part
	for budget := derivedSearchLimit; len(todo) > 0; {
		part := todo[0]
		if todo = todo[1:]; len(part) == 0 {
			continue
		}
		if z.hasNewerDesire(d) {
			return nil, nil, errNewerDesire
		}
		if whole, err := z.endDoubt(ctx); whole != nil || err != nil {
			return whole, names, err
		}
		n, err := z.transact(ctx, part, start)
		if err == nil {
			todo = slices.Insert(todo, 0, part[n:])
			continue
		} else if errors.Is(err, provider.ErrChanged) && partial != nil { // by that write; the next round plans the rest
			names = append(names, derivedRefusal(g.unitOf(part[0]), *partial))
			continue
		} else if errors.Is(err, provider.ErrChanged) {
			return nil, names, err
		}
		r := z.reasonOf(err)
		if !mayBeAboutType(r) {
			return r, names, nil
		}
		if !d.caps.Atomic {
			partial = r
		}
		if a, b := g.halve(part); len(b) > 0 && budget > 0 {
			todo, budget = slices.Insert(todo, 0, a, b), budget-1
			continue
		}
		for u, some := range g.byUnit(part) {
			one := derivedRefusal(u, *r)
			names = append(names, one)
			z.refuse(u, some, one, z.o.refusalPause())
		}
	}
	return nil, names, nil
}

// derivedRefusal returns the error of a write as the reason of one unit.
func derivedRefusal(u unit, r provider.Reason) *provider.Reason {
	r.Name, r.InDoubt = u.service, false
	r.Text = fmt.Sprintf("its %s records were refused: %s", u.derived, r.Text)
	r.Advice = "let rota write this type, for SRV also the names below the service; or remove it from the key records"
	return &r
}
