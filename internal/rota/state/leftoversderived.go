package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Service returns the name to which the records belong for people.
func (l Leftover) Service() rota.Name { return cmp.Or(l.DerivedFrom, l.Key.Name) }

func (l Leftover) isDerived() bool { return l.DerivedFrom != "" }

func (l Leftover) derivedWant() selection.Want {
	return selection.Want{Service: l.DerivedFrom, Zone: l.Zone, Set: rota.RRset{Name: l.Key.Name, Type: l.Key.Type, TTL: l.TTL}, Drop: l.Data, Empty: selection.EmptyConfigured, Derived: true}
}

// leaveDerived makes leftovers of the DerivedRecords that services lose by an edit: nothing would keep them up to date. It is called before the edit is
// in force. A service that returns to the configuration loses those that it had then.
func (t *transaction) leaveDerived(e *edit) {
	if p := &t.state.publishing; !feature.DerivedRecords.In(t.state.Format()) { // older nodes do not know them, and all nodes must have the same state
		p.leftovers, p.unmanaged = immutable.WithoutFunc(p.leftovers, Leftover.isDerived), immutable.WithoutFunc(p.unmanaged, Leftover.isDerived)
		return
	}
	var had []Leftover
	for _, n := range e.changed {
		if p := serviceNamed(t.state.Catalog().services, n); p != nil && p.kind.like.Records != nil {
			had = append(had, derivedLeftovers(t.state.Service(n), t.now)...)
		}
	}
	for _, l := range t.state.publishing.unmanaged {
		if l.Since = t.now; l.isDerived() {
			had = append(had, l)
		}
	}
	// A publisher that loses the whole service keeps all its records.
	lost := Publishing{leftovers: slices.DeleteFunc(had, func(l Leftover) bool { return !e.next.Publishes(l.DerivedFrom, l.Publisher) })}
	if lost.dropClaimedLeftovers(e.next, &t.state.hosts); len(lost.leftovers) > 0 {
		t.state.publishing.leftovers = joinLeftovers(t.state.publishing.leftovers, lost.leftovers)
	}
}

func derivedLeftovers(v *rota.Service, now time.Time) []Leftover {
	var out []Leftover
	for _, s := range possibleDerived(v) {
		out = append(out, leave(v.Publish, now, Leftover{Zone: v.Zone, Key: s.Key(), TTL: v.TTL, Data: s.Data, DerivedFrom: v.Name})...)
	}
	return out
}

// possibleDerived returns the RRsets of the DerivedRecords, with the data by which Want.Drops knows them, whatever is up.
func possibleDerived(v *rota.Service) []rota.RRset {
	var out []rota.RRset
	if v.Records != nil && v.Records.HTTPS != nil {
		out = append(out, rota.RRset{Name: v.Name, Type: rota.TypeHTTPS, Data: []string{v.Records.HTTPS.Data(nil)}})
	}
	if !v.HasSRVNames() {
		return out
	}
	for _, r := range v.Records.SRV {
		set := rota.RRset{Name: r.Owner(v.Name), Type: rota.TypeSRV}
		add := func(e rota.Endpoint, target rota.Name) {
			set.Data = append(set.Data, fmt.Sprintf("%d %d %d %s", e.Priority, e.Weight, r.Port, target))
		}
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			if e.Alias || r.NamesHost(&e) {
				add(e, e.Name)
			} else if e.Address.IsValid() && e.Address.Zone() == "" {
				add(e, rota.SRVTarget(v.Name, e.Address))
			}
		}
		if v.Safety.Fallback != "" || len(set.Data) == 0 {
			add(rota.Endpoint{}, cmp.Or(v.Safety.Fallback, v.Name))
		}
		out = append(out, set.Normalized())
	}
	return append(out, v.SRVTargets()...)
}
