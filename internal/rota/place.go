package rota

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
)

// A service with PlaceNearest has a selection for each place. It is made by the same steps as any other, from endpoints whose priority is their rank
// for these clients: by site first, then by the configured priority. So holds, slow start, failback and panic work between sites without rules of their own.
// A service with aliases and without PlaceNearest has one such selection.

// placeChooser selects the answers of one service for its places.
type placeChooser struct {
	decision
	service   *Service
	sites     *SiteMap
	endpoints []endpointState // those that can be published; one for each alias

	awaitFailback map[netip.Addr]bool // see findAwaitingFailback
}

func (in Input) placeChooser() *placeChooser {
	return &placeChooser{in.decision, in.Service, in.Sites, withAliasesJoined(in.Service, in.Endpoints, in.Resolved), nil}
}

// sitesOf returns the sites that count for a service.
func (c *Catalog) sitesOf(v *Service) *SiteMap {
	if isPlaced(v) {
		return c.SiteMap()
	}
	return noSites
}

func isPlaced(v *Service) bool { return v.Policy.Place == PlaceNearest }

// needsPlaces reports whether a service has selections for places. prev is its last selection, or nil.
func needsPlaces(v *Service, prev *Selection) bool {
	return isPlaced(v) || v.HasAliases() || prev != nil && prev.places != nil && len(prev.ofPlace(DefaultPlace).servingAliases()) > 0
}

// chooseAll returns the selection of each place. prev is the last selection of the service, or nil, and before has its places.
func (c *placeChooser) chooseAll(prev *Selection, before *SiteMap) []*Selection {
	out := make([]*Selection, c.sites.Places())
	for p := range c.sites.Places() {
		out[p] = c.choose(c.service, p, c.previous(p, prev, before))
	}
	if c.findAwaitingFailback(func(p Place) *Selection { return out[p] }); len(c.awaitFailback) > 0 {
		for p := range c.sites.Places() {
			out[p] = c.choose(c.service, p, c.previous(p, prev, before))
		}
	}
	// Resolvers keep an empty answer for all clients (RFC 7871 §7.4), so no place gets one while another has addresses.
	keeping := *c.service
	keeping.Safety.OnAllDown = OnAllDownKeep
	answered := map[Type]bool{}
	for _, t := range addressTypes {
		answered[t] = slices.ContainsFunc(out, func(s *Selection) bool { return slices.ContainsFunc(s.Family(t).Candidates, Candidate.Serves) })
	}
	for p := range c.sites.Places() {
		for _, t := range addressTypes {
			pick := out[p].Family(t) // aliases are its last candidates; if it has no others, it stands for both types
			if pick.Mode == ModeNone && (answered[t] || pick.Candidates[0].isAlias() && answered[TypeAAAA]) {
				*pick = *c.choose(&keeping, p, c.previous(p, prev, before)).Family(t)
			}
		}
	}
	return out
}

// lastOrder is the order of an endpoint that waits for a failback, for the clients of other sites.
const lastOrder = math.MaxInt32

// findAwaitingFailback finds the endpoints to which their own clients return only after EventFailback. They may need work first, so they get new clients of
// other sites only if nothing else is left.
func (c *placeChooser) findAwaitingFailback(selectionOf func(Place) *Selection) {
	if c.service.Policy.Failback != FailbackManual {
		return
	}
	c.awaitFailback = map[netip.Addr]bool{}
	for p := range c.sites.Places() {
		for _, t := range addressTypes {
			pick := selectionOf(p).Family(t)
			index := pick.index()
			for _, s := range c.endpoints {
				if m := index.find(s.address); m != nil && m.Priority < pick.FailedOverTo && slices.Contains(c.sites.SitesOf(p), s.endpoint.Site) {
					c.awaitFailback[s.address] = true
				}
			}
		}
	}
}

// previous returns the selection that the next one of a place follows. A new place begins with what all places know, unless it has a site
// of a former place that waited for a failback.
func (c *placeChooser) previous(p Place, prev *Selection, before *SiteMap) *Selection {
	switch {
	case prev == nil || prev.places == nil:
		return prev
	case before == c.sites:
		return prev.ofPlace(p)
	case before.Places() == 1:
		return prev.ofPlace(DefaultPlace)
	}
	if old, ok := before.Named(c.sites.Name(p)); ok {
		return prev.ofPlace(old)
	}
	serves := func(site string) bool { return slices.Contains(c.sites.SitesOf(p), site) }
	for old := range before.Places() {
		if slices.ContainsFunc(before.SitesOf(old), serves) && prev.ofPlace(old).FailedOverTo() != 0 {
			return prev.ofPlace(old)
		}
	}
	all := *prev
	all.V4.FailedOverTo, all.V6.FailedOverTo = 0, 0
	return &all
}

// choose selects the answer for one place. What only its own vantages see counts in the families in which it leaves a site: if they reach none, the
// fault is probably theirs.
func (c *placeChooser) choose(v *Service, p Place, prev *Selection) *Selection {
	endpoints := c.ranked(p, prev)
	regional, differs := seenFrom(c.sites.SitesOf(p), endpoints, func(Type) bool { return true })
	next := choose(v, regional, prev, c.decision)
	if differs && next.HasPanicMode() {
		regional, _ = seenFrom(c.sites.SitesOf(p), endpoints, func(t Type) bool { return !next.Family(t).Mode.Panic() })
		next = choose(v, regional, prev, c.decision)
	}
	for _, t := range addressTypes {
		markOtherSites(next.Family(t), t, endpoints)
	}
	if aliases := next.servingAliases(); len(aliases) > 0 {
		next.LastFallback = heaviest(aliases).Alias
	}
	return next
}

// usable returns the endpoints that the clients of a place may use. If that leaves them without any, or with the addresses of only one family, they also get the
// nearest others: all clients must have the same types of records. A configuration file with such a service is refused, but a source can make one.
func (c *placeChooser) usable(p Place) []endpointState {
	out := slices.Clone(c.endpoints)
	farthest, nearestAlias := 0, math.MaxInt
	nearest := map[Type]int{TypeA: math.MaxInt, TypeAAAA: math.MaxInt}
	for i := range out {
		s := &out[i]
		order, allowed := c.sites.Order(p, s.endpoint.Site, c.service.Policy.Stay)
		if s.order = order; allowed {
			farthest = max(farthest, order)
		}
		if s.endpoint.Alias {
			nearestAlias = min(nearestAlias, order)
		} else {
			nearest[s.family] = min(nearest[s.family], order)
		}
	}
	nearestAddress := min(nearest[TypeA], nearest[TypeAAAA])
	farthest = max(farthest, min(nearestAddress, nearestAlias))
	return slices.DeleteFunc(out, func(s endpointState) bool {
		return s.order > farthest && (s.endpoint.Alias || nearestAddress > farthest || s.order > nearest[s.family])
	})
}

// ranked returns the usable endpoints with their rank as priority.
func (c *placeChooser) ranked(p Place, prev *Selection) []endpointState {
	out := c.usable(p)
	if len(c.awaitFailback) > 0 && prev != nil {
		served := (&FamilyPick{Candidates: slices.DeleteFunc(prev.Candidates(), func(m Candidate) bool { return !m.Serves() })}).index()
		for i := range out {
			if s := &out[i]; s.order > 0 && c.awaitFailback[s.address] && served.find(s.address) == nil {
				s.order = lastOrder
			}
		}
	}
	compare := func(a, b endpointState) int {
		return cmp.Or(a.order-b.order, cmp.Compare(a.endpoint.Priority, b.endpoint.Priority), oneIf(a.endpoint.Alias)-oneIf(b.endpoint.Alias))
	}
	ranks := slices.Clone(out)
	slices.SortFunc(ranks, compare)
	ranks = slices.CompactFunc(ranks, func(a, b endpointState) bool { return compare(a, b) == 0 })
	for i := range out {
		rank, _ := slices.BinarySearchFunc(ranks, out[i], compare)
		out[i].priority = uint16(rank + 1)
	}
	return withAliasesInFamilies(out)
}

// markOtherSites gives the step StepPlace to the candidates that were dropped for their rank, if their site made the difference.
func markOtherSites(p *FamilyPick, t Type, endpoints []endpointState) {
	if p.Mode != ModeNormal || p.ServesReplaced() {
		return
	}
	orders, serving := make([]int, 0, len(p.Candidates)), -1
	for i := range endpoints {
		if s := &endpoints[i]; s.family == t {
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

// failedSites returns the sites that have too few endpoints up, while another site of their rank has enough. Clients leave them as they leave a priority,
// and they count on neither side of fail_open_below: a panic begins only when no site is left.
func (f *family) failedSites(health healthView, lost map[siteKey]bool) map[siteKey]bool {
	if f.policy.Place == "" || !slices.ContainsFunc(f.candidates, func(m Candidate) bool { return m.Health == Down || !m.Left.IsZero() }) {
		return nil
	}
	sites := map[siteKey]StatusCounts{}
	for i := range f.candidates {
		x := sites[f.siteKey(i)]
		x.Add(f.countsAs(i, health, lost))
		sites[f.siteKey(i)] = x
	}
	works, failed := map[uint16]bool{}, map[siteKey]bool{}
	for k, x := range sites {
		works[k.priority] = works[k.priority] || f.safety.enoughUp(x.Up, x.Down)
	}
	for k, x := range sites {
		failed[k] = works[k.priority] && !f.safety.enoughUp(x.Up, x.Down)
	}
	return failed
}

// dropFailedSites drops what is left of the failed sites of the rank that serves. A site returns when it can do without the endpoints that
// min_hold delays.
func (f *family) dropFailedSites() {
	if f.policy.Place == "" || !f.priorityKnown {
		return
	}
	health := (*Candidate).effectiveHealth
	if findPriority(f.priorities, f.choice.priority).free { // the next step then drops those that are held
		health = f.healthWithHolds
	}
	failed := f.failedSites(health, f.lostSites(health))
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Step == StepKept && m.Priority == f.choice.priority && failed[f.siteKey(i)] && health(m) == Up {
			m.Step, m.Cause = StepPlace, CausePriorityLost
		}
	}
}
