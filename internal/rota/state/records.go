package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/addrlist"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Records returns what the name of a service has now, or nil if there is no such service. The name server answers with
// these records, while the publishers and the witness use Wants. If the answer depends on the place, these are the
// records that any client gets.
func (s *State) Records(n rota.Name) selection.Records {
	v, sel := s.decidedService(n)
	switch {
	case v == nil:
		return nil
	case sel.CountPlaces() > 1:
		return sel.UnitedRecords(v)
	}
	return sel.OfPlace(rota.DefaultPlace).RecordsOf(v, false)
}

// RecordsFor is Records for the clients of one place.
func (s *State) RecordsFor(n rota.Name, p rota.Place) selection.Records {
	v, sel := s.decidedService(n)
	if v == nil {
		return nil
	}
	return sel.OfPlace(p).RecordsOf(v, false)
}

// Steering is equal for services that differ only in their names, and whose places have the same selections. So they have the same RecordsFor, except for the name.
type Steering struct {
	kind      *serviceKind
	addresses addrlist.Packed
	selection selection.Packed
}

// Steering returns the Steering of a service, so that work for each of its places can be done once for many services. ok is false if the service has no places, or
// if its answers also follow its own load or shift.
func (s *State) Steering(n rota.Name) (_ Steering, ok bool) {
	return s.steeringOf(serviceNamed(s.Catalog().services, n))
}

func (s *State) steeringOf(p *packedService) (Steering, bool) {
	if p == nil || !p.kind.like.IsPlaced() || s.Balance(p.name) != nil || s.Shift(p.name).Runs() {
		return Steering{}, false
	}
	return Steering{p.kind, p.addresses, immutable.Value(s.selections, p.name)}, true
}

// decidedService returns a service, mostly without its name and addresses, and its selection; or nil if there is no such service.
func (s *State) decidedService(n rota.Name) (*rota.Service, *selection.Selection) {
	p := serviceNamed(s.Catalog().services, n)
	if p == nil {
		return nil, nil
	}
	sel := s.Selection(n)
	if sel == nil { // only a damaged backup has a service without one
		sel = &selection.Selection{Service: n, V4: selection.FamilyPick{Mode: selection.ModeWarmup}, V6: selection.FamilyPick{Mode: selection.ModeWarmup}}
		for i, a := range p.endpoints() {
			if e := &p.kind.like.Endpoints[i]; a.Zone() == "" {
				family := sel.Family(rota.AddressType(a))
				family.Candidates = append(family.Candidates, selection.Candidate{Address: a, Weight: e.Weight, Priority: e.Priority})
			}
		}
	}
	if p.kind.like.Policy.Pick == rota.PickSticky { // its records have the sites of their addresses
		return s.Service(n), sel
	}
	return &p.kind.like, sel
}

// Wants yields what a publisher has to do, sorted by service. It must not change other RRsets: those of services during warm-up, and of
// families that never had an endpoint.
func (s *State) Wants(publisher string) iter.Seq[selection.Want] {
	return func(yield func(selection.Want) bool) {
		more := claimed(publisher, s.hosts.claims, immutable.WithoutFunc(s.publishing.leftovers, Leftover.isDerived))
		for _, l := range s.publishing.leftovers {
			if l.isDerived() && l.Publisher == publisher {
				more = append(more, l.derivedWant())
			}
		}
		slices.SortStableFunc(more, func(a, b selection.Want) int { return cmp.Compare(a.Service, b.Service) })
		for v := range s.ServiceList().Like(func(v *rota.Service) bool { return slices.Contains(v.Publish, publisher) }) {
			for len(more) > 0 && more[0].Service < v.Name {
				if !yield(more[0]) {
					return
				}
				more = more[1:]
			}
			for _, w := range s.WantsOf(v, s.Catalog().SiteMap().OfPublisher(publisher)) {
				if !yield(w) {
					return
				}
			}
		}
		for _, w := range more {
			if !yield(w) {
				return
			}
		}
	}
}

// WantsOf returns what a publisher of a service has to do for the clients of a place, or nil if there is nothing to do yet.
func (s *State) WantsOf(v *rota.Service, p rota.Place) []selection.Want {
	like, sel := s.decidedService(v.Name)
	if like == nil {
		return nil
	}
	var out []selection.Want
	records := sel.OfPlace(p).RecordsOf(like, true)
	for _, set := range records {
		if set.Basis == selection.BasisWarmup || set.Type == rota.TypeCNAME && len(out) == 0 { // a former fallback stays until there is something to replace it
			continue
		}
		w := selection.Want{
			Service: v.Name, Zone: v.Zone, Set: rota.RRset{Name: v.Name, Type: set.Type, TTL: set.TTL},
			Drop: set.Former, Empty: set.Empty, Unproven: set.Basis == selection.BasisNeverUp,
		}
		if w.Drop == nil {
			set.RRs = set.WithinLimit(v.Policy)
			w.Set.Data = set.Data()
		}
		out = append(out, w)
	}
	if v.Records != nil && len(out) > 0 {
		out = append(out, selection.DerivedWants(v, records, s.SelectionFor(v.Name, p))...)
	}
	return out
}

// MissingFamily returns the type of addresses that a discovered or registered name has never had, although it has had the
// other type. Publishers leave the records of that type alone, so they may be somebody else's. The result is 0 for any
// other name.
func (s *State) MissingFamily(n rota.Name) rota.Type {
	if c := s.Catalog(); c.ConfiguredServices().Has(n) || c.added.hasService(n) {
		return 0
	}
	sel := s.Selection(n)
	has := func(t rota.Type) bool {
		if sel != nil {
			return len(sel.Family(t).Candidates) > 0 // A family that has lost its endpoints keeps them as candidates.
		}
		return s.hosts.Claim(rota.Key{Name: n, Type: t}) != nil
	}
	switch hasIPv4, hasIPv6 := has(rota.TypeA), has(rota.TypeAAAA); {
	case hasIPv4 == hasIPv6:
		return 0
	case hasIPv4:
		return rota.TypeAAAA
	}
	return rota.TypeA
}

// Routing returns where the clients of each place of a service go with the health of now, or nil if the service has
// no selection.
func (s *State) Routing(n rota.Name) *selection.Routing {
	sel := s.Selection(n)
	if sel == nil {
		return nil
	}
	t := &transaction{state: s, now: s.at}
	return t.input(s.Service(n), t.endpointStates(serviceNamed(s.Catalog().services, n), &s.health)).Routing(sel)
}

// Routes returns a route for each place, or nil if the service has no PlaceNearest.
func (s *State) Routes(n rota.Name) []selection.Route {
	if v := s.Service(n); v == nil || !v.IsPlaced() || s.Selection(n).CountPlaces() == 0 {
		return nil
	}
	return s.Routing(n).Routes()
}

// SpillsFor returns which client networks of a place get other records than those of RecordsFor, and these. They have the same types.
func (s *State) SpillsFor(n rota.Name, p rota.Place) (out []selection.Spilled) {
	for _, x := range s.SpillsInForce(n, p) {
		records := x.Selection.RecordsOf(s.Service(n), false)
		if s.IsShifted(n) {
			records = records.WithTargetOf(s.RecordsFor(n, p))
		}
		out = append(out, selection.Spilled{Percent: x.Percent, Records: records})
	}
	return out
}

// SpillsInForce returns the spills of a place.
func (s *State) SpillsInForce(n rota.Name, p rota.Place) []selection.SpillInForce {
	b, sites := s.Balance(n), s.Catalog().SiteMap()
	if p >= sites.Places() || b.SpillsOf(sites.Name(p)) == nil || s.Selection(n) == nil {
		return nil
	}
	if own := s.Selection(n).OfPlace(p); max(own.V4.ShiftPercent(), own.V6.ShiftPercent()) == 100 {
		return nil // the clients have left the site that was full
	}
	return s.Routing(n).Spilling(p).InForce(b)
}

// SelectionFor returns the answer of a service for the clients of one place, or nil if there is no such service. With PlaceNearest or aliases it has only
// the endpoints that they may use, and Candidate.Priority is a rank from 1.
func (s *State) SelectionFor(n rota.Name, p rota.Place) *selection.Selection {
	all := s.Selection(n)
	if all.CountPlaces() == 0 {
		return all
	}
	return all.OfPlace(p).WithAliasAddresses(all)
}

// FixedRecords returns the RRsets of a service for secondaries: what a publisher gets for the default place. Where that would keep older records, they are those of
// rota's own name server, because a transfer cannot leave a name as it is. None is empty. apex says that the name can have no CNAME record.
//
// A zone cannot hold SERVFAIL, so an unresolved service is an alias of itself. Resolvers answer SERVFAIL then, and do not cache that it has no addresses.
func (s *State) FixedRecords(n rota.Name, apex bool) (out selection.Records) {
	v, sel := s.decidedService(n)
	if v == nil {
		return nil
	}
	sel = sel.OfPlace(rota.DefaultPlace)
	for _, set := range sel.RecordsOf(v, len(sel.Replaced()) == 0) {
		if apex && (len(set.Replaced) > 0 || set.Type == rota.TypeCNAME) {
			set.RRs = set.Replaced
		}
		if rrs := set.WithinLimit(v.Policy); len(rrs) > 0 {
			out = append(out, selection.RecordSet{Key: set.Key, TTL: set.TTL, RRs: rrs[:min(len(rrs), v.Policy.MaxInAnswer())]})
		}
	}
	if out == nil && v.Unresolved() && !apex {
		return selection.Records{{Key: rota.Key{Name: n, Type: rota.TypeCNAME}, TTL: unresolvedTTL, RRs: []selection.RR{{Target: n}}}}
	}
	return out
}

// unresolvedTTL is short because a host name is usually resolved at once.
const unresolvedTTL = 1
