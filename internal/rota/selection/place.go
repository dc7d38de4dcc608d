package selection

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A service with PlaceNearest has a selection for each place. These selections use the usual steps, but the priority of
// each endpoint is replaced by its rank for the clients of the place. Endpoints are ranked by site first, and then by
// their configured priority. min_hold, slow start, failback and panic therefore work between sites without separate
// rules. A service with aliases and without PlaceNearest has a single selection of this kind.

// placeChooser selects the answers of one service for its places.
type placeChooser struct {
	Decision
	service   *rota.Service
	sites     *rota.SiteMap
	endpoints []EndpointState // those that can be published; one for each alias

	awaitFailback map[netip.Addr]bool // see findAwaitingFailback
}

func (in Input) placeChooser() *placeChooser {
	return &placeChooser{in.Decision, in.Service, in.Sites, withAliasesJoined(in.Service, in.Endpoints, in.Resolved), nil}
}

// needsPlaces reports whether a service has selections for places. prev is its last selection, or nil.
func needsPlaces(v *rota.Service, prev *Selection) bool {
	return v.IsPlaced() || v.HasAliases() || prev != nil && prev.places != nil && len(prev.OfPlace(rota.DefaultPlace).servingAliases()) > 0
}

// chooseAll returns the selection of each place. prev is the last selection of the service, or nil. before is the map
// of sites for which prev was made.
func (c *placeChooser) chooseAll(prev *Selection, before *rota.SiteMap) []*Selection {
	previous := func(p rota.Place) *Selection { return c.previous(p, prev, before) }
	c.keepsIPv6 = slices.ContainsFunc(c.endpoints, EndpointState.isWorkingIPv6)
	out := c.chooseEach(previous)
	if !c.withholdEverywhere(out, previous) {
		c.keepsFamilies, c.awaitFailback = true, nil
		out = c.chooseEach(previous)
	}
	// Resolvers cache an empty answer for all clients (RFC 7871 §7.4), so no place gets an empty answer while another
	// place has addresses.
	keeping := *c.service
	keeping.Safety.OnAllDown = rota.OnAllDownWrittenKeep
	answered := map[rota.Type]bool{}
	for _, t := range rota.AddressTypes {
		answered[t] = slices.ContainsFunc(out, func(s *Selection) bool { return slices.ContainsFunc(s.Family(t).Candidates, Candidate.Serves) })
	}
	for p := range c.sites.Places() {
		for _, t := range rota.AddressTypes {
			pick := out[p].Family(t) // aliases are its last candidates; if it has no others, it stands for both types
			if pick.Mode == ModeNone && (answered[t] || pick.Candidates[0].IsAlias() && answered[rota.TypeAAAA]) {
				*pick = *c.choose(&keeping, p, previous(p)).Family(t)
			}
		}
	}
	return out
}

func (c *placeChooser) chooseEach(previous func(rota.Place) *Selection) []*Selection {
	if !c.Failback && !c.OnlyHeld { // otherwise a place could fail over to what waits, and hold all other sites
		c.findAwaitingFailback(func(p rota.Place) *Selection { return cmp.Or(previous(p), new(Selection)) })
	}
	waited := c.awaitFailback
	out := c.chooseForPlaces(previous)
	if c.findAwaitingFailback(func(p rota.Place) *Selection { return out[p] }); !maps.Equal(c.awaitFailback, waited) {
		return c.chooseForPlaces(previous)
	}
	return out
}

// withholdEverywhere removes an address family from all places if a hold has removed the family from any place, because
// all clients must get the same types of records. It returns false if some clients would lose their last address, or
// their last working endpoint that is not held.
func (c *placeChooser) withholdEverywhere(places []*Selection, previous func(rota.Place) *Selection) bool {
	if !c.service.Policy.Failback.TakesPerson() {
		return true
	}
	for i, t := range rota.AddressTypes {
		held, other := map[netip.Addr]bool{}, rota.AddressTypes[1-i]
		for _, s := range places {
			if pick := s.Family(t); pick.FailedOverTo != 0 && !pick.serves() && s.Family(other).serves() {
				for _, m := range pick.Candidates {
					held[m.Address] = true
				}
			}
		}
		works := func(m Candidate) bool { return m.Serves() && m.EffectiveHealth() != rota.Down && !held[m.Address] }
		without := *c
		without.withheld = t
		for p := range c.sites.Places() {
			switch s := places[p]; {
			case len(held) == 0 || !s.Family(t).serves():
			case slices.ContainsFunc(s.Family(t).Candidates, works) && !slices.ContainsFunc(s.Family(other).Candidates, works), !s.Family(other).serves():
				return false
			default:
				places[p] = without.choose(c.service, p, previous(p))
			}
		}
	}
	return true
}

// lastOrder is the order of an endpoint that waits for a failback, for the clients of other sites.
const lastOrder = math.MaxInt32

// findAwaitingFailback finds the endpoints that are held for the clients of their own site. These endpoints may need
// repairs before the failback, so they get new clients from other sites only if no other endpoint is left.
func (c *placeChooser) findAwaitingFailback(selectionOf func(rota.Place) *Selection) {
	if !c.service.Policy.Failback.TakesPerson() {
		return
	}
	c.awaitFailback = map[netip.Addr]bool{}
	for p := range c.sites.Places() {
		for _, t := range rota.AddressTypes {
			pick := selectionOf(p).Family(t)
			index := pick.Index()
			for _, s := range c.endpoints {
				if m := index.Find(s.Address); m != nil && m.Priority < pick.FailedOverTo && slices.Contains(c.sites.SitesOf(p), s.Endpoint.Site) {
					c.awaitFailback[s.Address] = true
				}
			}
		}
	}
}

// previous returns the previous selection of a place. A new place starts from the selection for all clients, without
// its holds. However, if the new place shares a site with a former place that had a hold, the new place inherits the
// selection of that former place.
func (c *placeChooser) previous(p rota.Place, prev *Selection, before *rota.SiteMap) *Selection {
	switch {
	case prev == nil || prev.places == nil:
		return prev
	case before == c.sites:
		return prev.OfPlace(p)
	case before.Places() == 1:
		return prev.OfPlace(rota.DefaultPlace)
	}
	if old, ok := before.Named(c.sites.Name(p)); ok {
		return prev.OfPlace(old)
	}
	serves := func(site string) bool { return slices.Contains(c.sites.SitesOf(p), site) }
	for old := range before.Places() {
		if slices.ContainsFunc(before.SitesOf(old), serves) && prev.OfPlace(old).FailedOverTo() != 0 {
			return prev.OfPlace(old)
		}
	}
	all := *prev
	all.V4.FailedOverTo, all.V6.FailedOverTo = 0, 0
	return &all
}

// choose selects the answer for one place. An endpoint counts as down if the vantages of the place cannot reach it. If
// that leaves a family in a panic, the family is selected again without the view of these vantages, because the fault
// is then probably in their own network.
func (c *placeChooser) choose(v *rota.Service, p rota.Place, prev *Selection) *Selection {
	endpoints, d := c.ranked(p, prev), c.Decision
	d.place = placeOfHold(c.sites, p)
	regional, differs := seenFrom(c.sites.SitesOf(p), endpoints, func(rota.Type) bool { return true })
	next := choose(v, regional, prev, d)
	if differs && next.HasPanicMode() {
		regional, _ = seenFrom(c.sites.SitesOf(p), endpoints, func(t rota.Type) bool { return !next.Family(t).Mode.Panic() })
		next = choose(v, regional, prev, d)
	}
	for _, t := range rota.AddressTypes {
		markOtherSites(next.Family(t), t, endpoints)
	}
	if aliases := next.servingAliases(); len(aliases) > 0 {
		next.LastFallback = heaviest(aliases).Alias
	}
	return next
}

// usable returns the endpoints that the clients of a place may use. The setting `stay` limits clients to their own site
// and its next sites, and a private site is closed to the clients of sites that do not list it as next.
//
// If these limits leave no endpoint, or addresses of only one family, usable adds the nearest excluded endpoints,
// because all clients must get the same types of records. rota refuses such a service in a configuration file, but a
// source of endpoints can still produce such a service.
func (c *placeChooser) usable(p rota.Place) []EndpointState {
	out := slices.Clone(c.endpoints)
	p = c.sites.PlaceIn(c.service, p)
	farthest, nearestAlias := 0, math.MaxInt
	nearest := map[rota.Type]int{rota.TypeA: math.MaxInt, rota.TypeAAAA: math.MaxInt}
	for i := range out {
		s := &out[i]
		order, allowed := c.sites.Order(p, s.Endpoint.Site, c.service.Policy.Stay)
		if s.order = order; allowed {
			farthest = max(farthest, order)
		}
		if s.Endpoint.Alias {
			nearestAlias = min(nearestAlias, order)
		} else {
			nearest[s.Family] = min(nearest[s.Family], order)
		}
	}
	nearestAddress := min(nearest[rota.TypeA], nearest[rota.TypeAAAA])
	farthest = max(farthest, min(nearestAddress, nearestAlias))
	return slices.DeleteFunc(out, func(s EndpointState) bool {
		return s.order > farthest && (s.Endpoint.Alias || nearestAddress > farthest || s.order > nearest[s.Family])
	})
}

// ranked returns the usable endpoints with their rank as priority.
func (c *placeChooser) ranked(p rota.Place, prev *Selection) []EndpointState {
	out := c.usable(p)
	if len(c.awaitFailback) > 0 && prev != nil {
		served := (&FamilyPick{Candidates: slices.DeleteFunc(prev.Candidates(), func(m Candidate) bool { return !m.Serves() })}).Index()
		for i := range out {
			if s := &out[i]; s.order > 0 && c.awaitFailback[s.Address] && served.Find(s.Address) == nil {
				s.order = lastOrder
			}
		}
	}
	compare := func(a, b EndpointState) int {
		return cmp.Or(a.order-b.order, cmp.Compare(a.Endpoint.Priority, b.Endpoint.Priority), rota.OneIf(a.Endpoint.Alias)-rota.OneIf(b.Endpoint.Alias))
	}
	ranks := slices.Clone(out)
	slices.SortFunc(ranks, compare)
	ranks = slices.CompactFunc(ranks, func(a, b EndpointState) bool { return compare(a, b) == 0 })
	for i := range out {
		rank, _ := slices.BinarySearchFunc(ranks, out[i], compare)
		out[i].Priority = uint16(rank + 1)
	}
	return withAliasesInFamilies(out)
}

// markOtherSites changes the step of a dropped candidate from StepPriority to StepPlace if the candidate's site, and
// not its configured priority, caused the worse rank.
func markOtherSites(p *FamilyPick, t rota.Type, endpoints []EndpointState) {
	if p.Mode != ModeNormal || p.ServesReplaced() {
		return
	}
	orders, serving := make([]int, 0, len(p.Candidates)), -1
	for i := range endpoints {
		if s := &endpoints[i]; s.Family == t {
			if m := &p.Candidates[len(orders)]; m.Serves() && m.Cause != CauseHandingBack && m.Until.IsZero() {
				serving = s.order
			}
			orders = append(orders, s.order)
		}
	}
	for i, order := range orders {
		if m := &p.Candidates[i]; m.Step == StepPriority && order != serving {
			if m.Step = StepPlace; order == lastOrder {
				m.Cause = CauseAwaitsFailback
			} else if m.Cause == CauseLowerPriority {
				m.Cause = CauseFartherSite
			}
		}
	}
}

// isUnreachableFrom reports whether the endpoint is up, but not for the vantages of one of these sites.
func (s *EndpointState) isUnreachableFrom(sites []string) bool {
	return s.Health == rota.Up && slices.ContainsFunc(s.UnreachableFrom, func(site string) bool { return slices.Contains(sites, site) })
}

// seenFrom returns the endpoints with the health that they have for the clients of some sites. It changes only the
// families for which counts returns true. differs reports whether the health of any endpoint has changed.
func seenFrom(sites []string, endpoints []EndpointState, counts func(rota.Type) bool) (out []EndpointState, differs bool) {
	out = endpoints
	for i := range endpoints {
		if s := &endpoints[i]; s.isUnreachableFrom(sites) && counts(s.Family) {
			if !differs {
				out, differs = slices.Clone(endpoints), true
			}
			out[i].setLost()
		}
	}
	return out, differs
}

// In a service with `place`, equally near sites have the same priority, but are judged one by one. Otherwise, two dead
// sites out of three would cause a panic.

// failedSites returns the sites that have too few endpoints up, while another site of the same priority has enough.
func (f *family) failedSites(health healthView, lost map[siteKey]bool) map[siteKey]bool {
	if f.policy.Place == "" || !slices.ContainsFunc(f.candidates, Candidate.isDownOrReturning) {
		return nil
	}
	uncounted := f.uncounted(health, lost)
	sites := map[siteKey]rota.StatusCounts{}
	for i := range f.candidates {
		count := sites[f.siteKey(i)]
		if !uncounted[i] {
			count.Add(f.countsAs(i, health, lost))
		}
		sites[f.siteKey(i)] = count
	}
	hasWorkingSite := map[uint16]bool{}
	for key, count := range sites {
		if f.safety.EnoughUp(count.Up, count.Down) {
			hasWorkingSite[key.priority] = true
		}
	}
	failed := map[siteKey]bool{}
	for key, count := range sites {
		failed[key] = hasWorkingSite[key.priority] && !f.safety.EnoughUp(count.Up, count.Down)
	}
	return failed
}

// dropFailedSites is the step "place". It drops the surviving endpoints of failed sites.
func (f *family) dropFailedSites() {
	if f.policy.Place == "" || !f.plan.priorityKnown {
		return
	}
	serving := f.plan.choice.priority
	health := (*Candidate).EffectiveHealth
	if findPriority(f.priorities, serving).stable {
		// The next step drops the endpoints that min_hold delays, so a site must be able to serve without them.
		health = f.healthWithDelays
	}
	failed := f.failedSites(health, f.lostSites(health))
	for i := range f.candidates {
		m := &f.candidates[i]
		wouldServe := m.isKept() && m.Priority == serving && health(m) == rota.Up
		if wouldServe && failed[f.siteKey(i)] {
			m.drop(StepPlace, CausePriorityLost)
		}
	}
}

// PlaceSelection is the selection for one place in a Snapshot.
type PlaceSelection struct {
	V4           FamilyPick `json:"v4,omitzero"`
	V6           FamilyPick `json:"v6,omitzero"`
	LastFallback rota.Name  `json:"alias,omitempty"`
}

func (s *Selection) asPlace() PlaceSelection { return PlaceSelection{s.V4, s.V6, s.LastFallback} }

func (p PlaceSelection) selection() *Selection {
	return &Selection{V4: p.V4, V6: p.V6, LastFallback: p.LastFallback}
}

// CountPlaces returns for how many places the service has selections; 0 if it needs none.
func (s *Selection) CountPlaces() rota.Place {
	if s == nil || s.places == nil {
		return 0
	}
	return rota.Place(len(*s.places))
}

// OfPlace returns the selection for a place as it was chosen, with one candidate for each alias. A service without places returns its own.
func (s *Selection) OfPlace(p rota.Place) *Selection {
	if s.places == nil {
		return s
	}
	if p >= s.CountPlaces() {
		p = rota.DefaultPlace
	}
	out := *(*s.places)[p].Read(s.Service)
	out.Service, out.At, out.Index, out.DisabledSince = s.Service, s.At, s.Index, s.DisabledSince
	return &out
}

// samePlaces compares the places of a selection that was just chosen with those of a stored one.
func (s *Selection) samePlaces(stored *Selection, same func(a, b *Selection) bool) bool {
	if len(s.Places) != int(stored.CountPlaces()) {
		return false
	}
	for i, p := range s.Places {
		if a, b := p.selection(), (*stored.places)[i].Read(""); !same(a, b) || !a.sameAliases(b) {
			return false
		}
	}
	return true
}

// unite returns the selection of a service with these places: an endpoint serves if it does for any, and a family is in panic if it is for any.
// Its other arguments are those of choose.
func unite(v *rota.Service, endpoints []EndpointState, prev *Selection, d Decision, places []*Selection) *Selection {
	// Only the health of each address is used of this choice.
	plain := *v
	plain.Policy, plain.Safety, d.Released = rota.Policy{}, rota.DefaultSafety(), true
	all := choose(&plain, endpoints, prev, d)
	all.Next, all.LastFallback = time.Time{}, places[rota.DefaultPlace].LastFallback
	shown := make([]*Selection, len(places))
	for i, p := range places {
		all.Places, shown[i] = append(all.Places, p.asPlace()), p.WithAliasAddresses(all)
		if !p.Next.IsZero() && (all.Next.IsZero() || p.Next.Before(all.Next)) {
			all.Next = p.Next
		}
		if p.Fallback() {
			all.LastFallback = p.LastFallback
		}
	}
	for _, t := range rota.AddressTypes {
		if p := all.Family(t); p.Mode != ModeAbsent && p.Mode != ModeWithdrawn {
			if p.unite(t, shown); prev != nil && prev.Family(t).Mode == p.Mode {
				p.Since = prev.Family(t).Since
			} else {
				p.Since = d.Now
			}
		}
	}
	return all
}

// unite gives each candidate the step and the cause that it has in a place where it serves, or else where its rank is best.
func (p *FamilyPick) unite(t rota.Type, places []*Selection) {
	best, index := make([]*Candidate, len(p.Candidates)), p.Index()
	var replaced FamilyPick
	p.Mode = ModeNormal
	for _, place := range places {
		pick := place.Answered(t)
		if !p.Mode.Panic() && (pick.Mode.Panic() || pick.Mode == ModeWarmup) {
			p.Mode = pick.Mode
		}
		if pick.ServesReplaced() && len(replaced.Candidates) == 0 {
			replaced.Candidates = slices.DeleteFunc(slices.Clone(pick.Candidates), func(m Candidate) bool { return index.Find(m.Address) != nil })
		}
		for j := range pick.Candidates {
			m := &pick.Candidates[j]
			i := index.Position(m.Address)
			if i < 0 {
				continue
			}
			if m.Priority == pick.FailedOverTo {
				p.FailedOverTo = max(p.FailedOverTo, p.Candidates[i].Priority, 1)
			}
			if b := best[i]; b == nil || m.Serves() && !b.Serves() || m.Serves() == b.Serves() && m.Priority < b.Priority {
				best[i] = m
			}
		}
	}
	for i, b := range best {
		switch m := &p.Candidates[i]; {
		case b != nil && (b.Health == m.Health || b.Serves()):
			priority, health := m.Priority, m.Health
			*m = *b
			m.Priority, m.Health = priority, health
		case m.Cause.Origin() == ByPerson:
			m.Step = StepEligible
		case m.EffectiveHealth() == rota.Down:
			m.Step, m.Cause = StepEligible, CauseDown
		default:
			m.Step, m.Cause = StepPlace, CauseNoClients
		}
	}
	p.Candidates = append(p.Candidates, replaced.Candidates...)
}

// isPlain reports whether health alone chooses among the endpoints of a family.
func (p *FamilyPick) isPlain() bool {
	return p.Mode == ModeAbsent || p.Mode == ModeNormal && !slices.ContainsFunc(p.Candidates, func(m Candidate) bool {
		return !m.proven() || m.Cause == CauseReplaced || m.Cause == CauseNoClients
	})
}

// UnitedRecords returns the records that the clients of any place get.
func (s *Selection) UnitedRecords(v *rota.Service) Records {
	if !v.HasAliases() && s.V4.isPlain() && s.V6.isPlain() { // the usual case needs no look at each place
		return s.RecordsOf(v, false)
	}
	var out Records
	known := map[RR]bool{}
	for p := range s.CountPlaces() {
		for _, set := range s.OfPlace(p).RecordsOf(v, false) {
			set.RRs = slices.DeleteFunc(set.RRs, func(rr RR) bool {
				data := RR{Address: rr.Address, Target: rr.Target}
				was := known[data]
				known[data] = true
				return was
			})
			switch i := slices.IndexFunc(out, func(o RecordSet) bool { return o.Type == set.Type }); {
			case i < 0:
				out = append(out, set)
			case len(out[i].RRs) == 0:
				out[i] = set
			default:
				out[i].RRs = append(out[i].RRs, set.RRs...)
			}
		}
	}
	order := rota.AnswerTypes
	slices.SortFunc(out, func(a, b RecordSet) int { return slices.Index(order, a.Type) - slices.Index(order, b.Type) })
	return out
}
