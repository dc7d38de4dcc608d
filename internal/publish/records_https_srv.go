package publish

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// Derived records (rota.DerivedRecords) have no limits of their own. They follow what the limits have left of the changes of their service's addresses.

func isDerived(c rota.Change) bool { return c.DerivedFrom != "" }

func serviceOf(c rota.Change) rota.Name { return cmp.Or(c.DerivedFrom, c.Key().Name) }

// derivedType returns the type for which a service has derived records at a name. The addresses of targets count as SRV.
func derivedType(service, name rota.Name) rota.Type {
	if name == service {
		return rota.TypeHTTPS
	}
	return rota.TypeSRV
}

func splitDerived(wants []selection.Want) (own, derived []selection.Want) {
	return partition(wants, func(w selection.Want) bool { return w.Derived })
}

// partition divides a list by a test. If no element passes, no is the list itself.
func partition[T any](all []T, test func(T) bool) (no, yes []T) {
	if !slices.ContainsFunc(all, test) {
		return all, nil
	}
	for _, x := range all {
		if test(x) {
			yes = append(yes, x)
		} else {
			no = append(no, x)
		}
	}
	return no, yes
}

// derive adds the changes of derived records to a plan.
func (d desire) derive(p ZonePlan, have provider.Reading) ZonePlan {
	if !slices.ContainsFunc(d.wants, func(w selection.Want) bool { return w.Derived }) {
		return p
	}
	x := deriver{desire: d, plan: &p, blocked: have.Blocked, anyTTL: have.AnyTTL, before: indexOf(have.Sets), after: indexOf(have.Sets)}
	for _, c := range p.Changes {
		x.after[c.Key()] = c.New
	}
	for wants := range byService(d.wants) {
		if own, derived := splitDerived(wants); len(derived) > 0 && have.Blocked[wants[0].Service] == nil {
			x.planService(wants[0].Service, own, derived)
		}
	}
	slices.SortStableFunc(p.Changes, func(a, b rota.Change) int {
		return cmp.Or(cmp.Compare(serviceOf(a), serviceOf(b)), writeOrder(a)-writeOrder(b))
	})
	return p
}

// writeOrder orders the changes of a service for a DNS without transactions: each target has its address while an SRV record names it.
func writeOrder(c rota.Change) int {
	switch {
	case c.Key().Name == serviceOf(c):
		return 0
	case c.Key().Type == rota.TypeSRV:
		return 2
	case len(c.New.Data) > 0:
		return 1
	}
	return 3
}

// deriver plans the derived records of one zone.
type deriver struct {
	desire
	plan          *ZonePlan
	blocked       map[rota.Name]*provider.Reason
	anyTTL        map[rota.Key]bool
	before, after index // the zone without and with the planned changes
}

func (x *deriver) planService(name rota.Name, own, derived []selection.Want) {
	waiting, stuck := x.waitingTargets(name, own)
	if stuck {
		return
	}
	v := x.state.Service(name)
	holdsRemoved := addWaitingHosts(v, waiting)
	// During a warm-up the SRV records stay as they are, so they may have any target.
	srvUnknown := v != nil && !slices.ContainsFunc(derived, func(w selection.Want) bool { return w.Drop == nil && w.Set.Type == rota.TypeSRV }) && v.DerivedNames() != nil
	derived, r := x.ownedWants(derived, x.before)
	if r != nil {
		x.plan.Reasons = append(x.plan.Reasons, r)
	}
	for _, w := range derived {
		old, next := x.before.get(w.Set.Key()), w.Set
		switch {
		case w.Drop != nil && (waiting[old.Name] || srvUnknown && old.Name != name):
			continue
		case w.Drop != nil:
			next = dropped(old, w)
		case old.Type == rota.TypeHTTPS:
			next = httpsFor(v, w.Set, own, x.after)
		case old.Type == rota.TypeSRV:
			if holdsRemoved {
				addRemovedHosts(v, old, waiting)
			}
			next = mapAreas(w.Set, func(a rota.Area, wanted []string) []string { return srvData(wanted, dataFor(old, a), waiting) })
		}
		x.add(w, old, next)
	}
}

// waitingTargets returns the SRV targets of the endpoints whose records must stay as they are. stuck means that all records of the name wait.
func (x *deriver) waitingTargets(name rota.Name, own []selection.Want) (waiting map[rota.Name]bool, stuck bool) {
	waiting = map[rota.Name]bool{}
	follows := false
	for _, w := range own {
		after := x.after.get(w.Set.Key())
		rest := rota.Change{Old: rota.RRset{Data: affectedData(w, after)}, New: w.Set}
		follows = follows || len(rest.Added()) < len(w.Set.Data) || !slices.Equal(after.Data, x.before[after.Key()].Data)
		for _, data := range slices.Concat(rest.Added(), rest.Removed()) {
			if a, err := netip.ParseAddr(data); err == nil {
				data = string(rota.SRVTarget(name, a))
			}
			waiting[rota.Name(data)] = true
		}
	}
	stuck = len(waiting) > 0 && !follows
	for _, a := range x.waitsFor(name) {
		waiting[rota.SRVTarget(name, a)] = true
	}
	return waiting, stuck
}

// addWaitingHosts adds the host names of the endpoints that wait, if SRV records name hosts. It reports whether an address waits that is no endpoint any more.
func addWaitingHosts(v *rota.Service, waiting map[rota.Name]bool) (removed bool) {
	if v == nil || v.Records == nil || !slices.ContainsFunc(v.Records.SRV, func(r rota.SRVRecord) bool { return r.ToHosts }) {
		return false
	}
	unknown := len(waiting)
	for _, e := range v.Endpoints {
		if waiting[rota.SRVTarget(v.Name, e.Address)] {
			if unknown--; e.Name != "" {
				waiting[e.Name] = true
			}
		}
	}
	return unknown > 0
}

// addRemovedHosts adds the targets that are no endpoints any more, because the state does not know which of them had the address that waits.
func addRemovedHosts(v *rota.Service, old rota.RRset, waiting map[rota.Name]bool) {
	for _, data := range old.Data {
		target := selection.TargetOfSRV(data)
		if !slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Name == target || rota.SRVTarget(v.Name, e.Address) == target }) {
			waiting[target] = true
		}
	}
}

// add plans that a derived RRset becomes next.
func (x *deriver) add(w selection.Want, old, next rota.RRset) {
	r := x.blocked[old.Name]
	if old.Name != w.Service {
		if other, _ := x.want(old.Key()); other.Service != w.Service {
			return // a service or a host has this name
		}
		r = cmp.Or(r, strayCNAME(old.Name, x.before, []rota.RRset{next}))
	}
	if x.anyTTL[old.Key()] {
		next.TTL = old.TTL
	}
	c := rota.Change{Old: old, New: next, DerivedFrom: w.Service, Why: "follows the endpoints of " + w.Service.Short()}
	switch {
	case r != nil:
		x.plan.Reasons = append(x.plan.Reasons, r)
		return
	case old.Equal(next):
		if len(next.Data) > 0 {
			x.plan.Unchanged = append(x.plan.Unchanged, next)
		}
		return
	case len(x.after[rota.Key{Name: old.Name, Type: rota.TypeCNAME}].Data) > 0:
		c.DerivedFrom, c.Why = "", "it cannot be beside a CNAME" // which must never be written without this change
	case w.Drop != nil:
		c.Why = "no longer in the configuration of " + w.Service.Short()
	default:
		c.New.TTL = w.Set.TTL
	}
	x.plan.Changes = append(x.plan.Changes, c)
}

// httpsFor returns the HTTPS record of a service for a zone with these records. Its hints are those addresses of the zone that rota writes.
func httpsFor(v *rota.Service, set rota.RRset, own []selection.Want, zone index) rota.RRset {
	if len(zone[rota.Key{Name: v.Name, Type: rota.TypeCNAME}].Data) > 0 {
		return set.WithVariants(nil)
	}
	return mapAreas(set, func(area rota.Area, _ []string) []string {
		var hints []netip.Addr
		for _, w := range own {
			for _, data := range dataFor(zone[w.Set.Key()], area) {
				if a, err := netip.ParseAddr(data); err == nil && w.Drop == nil {
					hints = append(hints, a)
				}
			}
		}
		return []string{v.Records.HTTPS.Data(hints)}
	})
}

// srvData returns the wanted SRV records, but the old ones for targets that wait.
func srvData(wanted, old []string, waiting map[rota.Name]bool) []string {
	data := exceptWaiting(wanted, old, func(d string) bool { return waiting[selection.TargetOfSRV(d)] })
	if len(data) > 1 { // "." says that there is no other (RFC 2782)
		data = slices.DeleteFunc(data, func(d string) bool { return selection.TargetOfSRV(d) == "." })
	}
	return firstWithData(data[:min(len(data), rota.MaxAnswer)], old, wanted)
}

// exceptWaiting returns the wanted records that do not wait and the old ones that do, sorted.
func exceptWaiting(wanted, old []string, waits func(string) bool) []string {
	free, _ := partition(wanted, waits)
	_, kept := partition(old, waits)
	return slices.Sorted(slices.Values(slices.Concat(free, kept)))
}

func firstWithData(lists ...[]string) []string {
	for _, data := range lists {
		if len(data) > 0 {
			return data
		}
	}
	return nil
}
