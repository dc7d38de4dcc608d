package publish

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// What a DNS is known to refuse must not first show in a failover. If an answer has too many addresses, the DNS gets the
// best of them. If it could not get a record at all, the plan says so while that record is not needed yet.

// capabilities returns those of the backend, with the limit of the configuration.
func (o *Options) capabilities() provider.Capabilities {
	caps := o.Backend.Capabilities()
	caps.Addresses.AtAnyName = o.MaxRecords
	return caps
}

// withMinTTL raises the wanted TTLs to the minimum of the zone, which is known only after a read.
func (d desire) withMinTTL(least uint32) desire {
	d.registry.ttl = max(d.registry.ttl, least)
	if !d.wantsTTLBelow(least) {
		return d
	}
	d.wants = slices.Clone(d.wants) // Other desires share them.
	for i := range d.wants {
		d.wants[i].Set.TTL = max(d.wants[i].Set.TTL, least)
	}
	return d
}

func (d desire) wantsTTLBelow(least uint32) bool {
	return least > d.caps.MinTTL && slices.ContainsFunc(d.wants, func(w selection.Want) bool { return w.Set.TTL < least })
}

// notesOnMinTTL says that TTLs are raised further than the configuration shows.
func (d desire) notesOnMinTTL(least uint32) []string {
	if !d.wantsTTLBelow(least) {
		return nil
	}
	return []string{fmt.Sprintf("the provider takes no TTL below %d seconds in this zone, so rota raises shorter TTLs", least)}
}

// fitWants cuts the addresses of each want to the limit of the DNS. It may change wants.
func (d desire) fitWants(wants []selection.Want) []selection.Want {
	for i, w := range wants {
		wants[i].Set = d.fit(w.Set, w.Set.Data)
	}
	return wants
}

// fitChanges cuts the changes that have grown past the limit, because an old address has to stay beside the wanted ones.
func (d desire) fitChanges(p ZonePlan) ZonePlan {
	changes := p.Changes[:0]
	for _, c := range p.Changes {
		if d.exceedsLimit(c.New) {
			w, _ := d.want(c.Key())
			c.New = d.fit(c.New, w.Set.Data)
			if c.Old.Equal(c.New) {
				continue
			}
		}
		changes = append(changes, c)
	}
	p.Changes = changes
	return p
}

func (d desire) exceedsLimit(set rota.RRset) bool {
	most := d.caps.Addresses.Of(set.Key())
	return most > 0 && len(set.Data) > most && set.Variants == nil // variants have limits of their own
}

// fit returns an RRset with as many of its addresses as the DNS takes. The choice depends only on the state, so that
// every node expects the same records. In a panic, for example, the answer also has endpoints that are down.
func (d desire) fit(set rota.RRset, wanted []string) rota.RRset {
	if !d.exceedsLimit(set) {
		return set
	}
	const (
		isUp   = iota
		isKept // no longer wanted, but clients use it, and a safety rule keeps it
		isNotUp
	)
	sel := d.selection(set.Name)
	rank := func(data string) (class int, priority uint16) {
		m := memberOf(sel, record{set.Key(), data})
		switch {
		case !slices.Contains(wanted, data):
			return isKept, 0
		case m == nil: // a registered host
			return isUp, 0
		case m.Health == rota.Up, m.Cause == selection.CauseForcedUp:
			return isUp, m.Priority
		}
		return isNotUp, m.Priority
	}
	best := slices.SortedFunc(slices.Values(set.Data), func(a, b string) int {
		classOfA, priorityOfA := rank(a)
		classOfB, priorityOfB := rank(b)
		return cmp.Or(cmp.Compare(classOfA, classOfB), cmp.Compare(priorityOfA, priorityOfB), cmp.Compare(a, b))
	})
	set.Data = slices.Sorted(slices.Values(best[:d.caps.Addresses.Of(set.Key())]))
	return set
}

// Cut describes a wanted RRset that has more addresses than max_records allows.
type Cut struct {
	Key        rota.Key
	MaxRecords int
	Omitted    []string // the addresses that the DNS does not get
}

// cuts returns what fitWants would leave out.
func (d desire) cuts(wants []selection.Want) (out []Cut) {
	for _, w := range wants {
		if !d.exceedsLimit(w.Set) {
			continue
		}
		kept := d.fit(w.Set, w.Set.Data).Data
		omitted := slices.DeleteFunc(slices.Clone(w.Set.Data), func(data string) bool { return slices.Contains(kept, data) })
		out = append(out, Cut{Key: w.Set.Key(), MaxRecords: len(kept), Omitted: omitted})
	}
	return out
}

// Cuts returns the cuts at the name of a service or of registered hosts. They follow from the state and the
// configuration, so the publisher does not have to run, and a follower finds the same cuts as the leader.
func (p *Publisher) Cuts(st *state.State, name rota.Name) []Cut {
	d := p.desireFor(st)
	var wants []selection.Want
	if v := st.Service(name); v != nil {
		wants = st.WantsOf(v, d.place)
	}
	for _, t := range rota.AddressTypes {
		claim := st.Hosts().Claim(rota.Key{Name: name, Type: t})
		if claim != nil && slices.Contains(claim.Publish, p.o.Name) {
			wants = append(wants, selection.Want{Service: name, Set: claim.Set})
		}
	}
	if !slices.ContainsFunc(wants, func(w selection.Want) bool { return d.exceedsLimit(w.Set) }) {
		return nil // This spares long lists of services the cost of the variants.
	}
	return d.cuts(adaptWants(d.caps, st, wants))
}

// logCuts logs the cuts that have begun, changed or ended. It takes the result of its previous call.
func (p *Publisher) logCuts(previous map[rota.Key]Cut, desires map[rota.Name]desire) map[rota.Key]Cut {
	current := map[rota.Key]Cut{}
	for _, d := range desires {
		for _, c := range d.wantedCuts {
			current[c.Key] = c
			if !slices.Equal(c.Omitted, previous[c.Key].Omitted) {
				p.o.Log.Info("the answer is cut to max_records", "publisher", p.o.Name, "name", c.Key.Name.Short(),
					"type", c.Key.Type.String(), "max_records", c.MaxRecords, "omitted", strings.Join(c.Omitted, " "))
			}
		}
	}
	for key := range previous {
		if _, isCut := current[key]; !isCut {
			p.o.Log.Info("the answer is no longer cut to max_records", "publisher", p.o.Name, "name", key.Name.Short(),
				"type", key.Type.String())
		}
	}
	return current
}

// foreseenRefusals returns why the DNS would refuse a record that a service may need in an outage.
func (d desire) foreseenRefusals(have provider.Reading) map[rota.Name]*provider.Reason {
	out := maps.Clone(d.refusedAliases(have))
	maps.DeleteFunc(out, func(name rota.Name, _ *provider.Reason) bool {
		v := d.state.Service(name)
		return v == nil || len(CNAMETargets(v)) == 0 // its CNAME is only read, so that a former fallback is removed
	})
	for _, x := range have.Unwritable {
		v := d.state.Service(x.Key.Name)
		isNeeded := func(e rota.Endpoint) bool { return !e.Alias && e.Address.String() == x.Data }
		if v == nil || !slices.ContainsFunc(v.Endpoints, isNeeded) {
			continue
		}
		if out == nil {
			out = map[rota.Name]*provider.Reason{}
		}
		out[x.Key.Name] = x.Reason
	}
	return out
}

// DescribeForeseen returns the text for one of ZonePlan.Foreseen.
func DescribeForeseen(r *provider.Reason) string {
	return "a record that a failover needs would be refused: " + r.Error()
}

// refusedAliases returns the names at which the DNS would refuse a CNAME, with the reasons.
func (d desire) refusedAliases(have provider.Reading) map[rota.Name]*provider.Reason {
	if d.caps.Takes(rota.TypeCNAME) {
		return have.NoAlias
	}
	// This DNS takes no CNAME at all, so it would refuse every wanted CNAME.
	out := map[rota.Name]*provider.Reason{}
	for _, w := range d.wants {
		if w.Set.Type == rota.TypeCNAME {
			out[w.Service] = typeNotTaken(w)
		}
	}
	return out
}

// notesOnAliases warns about the names whose fallback or alias could not be written in an outage.
func (d desire) notesOnAliases(zone rota.Name, refusals map[rota.Name]*provider.Reason) []string {
	if len(refusals) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(refusals))
	text := "a fallback or an alias cannot be written when it is needed: " + refusals[names[0]].Error()
	if len(names) > 1 {
		text += fmt.Sprintf("; the same at %d more names", len(names)-1)
	}
	// The apex of a zone cannot have a CNAME. With the setting `zone`, rota knows that, and writes addresses instead.
	apex := d.state.Service(zone)
	apexNeedsZoneSetting := apex != nil && apex.HasAliases() && apex.Zone == ""
	switch {
	case refusals[zone] == nil || !apexNeedsZoneSetting:
	case apex.Namespace != "": // a Kubernetes object has no such setting
		text += fmt.Sprintf("; remove the target of %s in Kubernetes, or write addresses instead", zone.Short())
	default:
		text += fmt.Sprintf("; write `zone: %s` in service %[1]s, and it gets the addresses of its aliases", zone.Short())
	}
	return []string{text}
}
