package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// overrideSet has the overrides of all endpoints.
type overrideSet struct {
	strictest immutable.Map[rota.EndpointID, *rota.Override]   // of each endpoint; it is the one that counts
	weaker    immutable.Map[rota.EndpointID, []*rota.Override] // the others of each endpoint, the strictest first; no empty slices
	ended     []EndedByPerson                                  // in windows that run, oldest first
}

// Override returns the strictest override of an endpoint, which is the one that counts, or nil. It may have expired since the last event; see
// State.IsActive. It may also stand for the endpoint's key `state`, which OverridesOf and Overrides leave out.
func (s *State) Override(e rota.EndpointID) *rota.Override {
	return s.OverrideRules().overrideOf(e)
}

// OverridesOf returns all overrides of an endpoint, the strictest first.
func (s *State) OverridesOf(e rota.EndpointID) []rota.Override {
	var out []rota.Override
	for _, o := range s.overrides.of(e) {
		out = append(out, *o)
	}
	return out
}

func (s *overrideSet) of(e rota.EndpointID) []*rota.Override {
	o, ok := immutable.Get(s.strictest, e)
	if !ok {
		return nil
	}
	weaker, _ := immutable.Get(s.weaker, e)
	return append([]*rota.Override{o}, weaker...)
}

// Overrides returns all overrides, sorted by endpoint, the strictest of each first.
func (s *State) Overrides() []rota.Override {
	strictest, weaker := s.overrides.split()
	out := append(strictest, weaker...)
	slices.SortStableFunc(out, func(a, b rota.Override) int { return rota.CompareEndpoints(a.Endpoint, b.Endpoint) })
	return out
}

// split returns the overrides that count and the weaker ones, both sorted by endpoint.
func (s *overrideSet) split() (strictest, weaker []rota.Override) {
	for _, o := range immutable.All(s.strictest) {
		strictest = append(strictest, *o)
	}
	for _, os := range immutable.All(s.weaker) {
		for _, o := range os {
			weaker = append(weaker, *o)
		}
	}
	for _, all := range [][]rota.Override{strictest, weaker} {
		slices.SortStableFunc(all, func(a, b rota.Override) int { return rota.CompareEndpoints(a.Endpoint, b.Endpoint) })
	}
	return strictest, weaker
}

// ErrHeld says that an override was refused because a service would have no serving address left.
var ErrHeld = errors.New("held")

// override sets overrides. It also decides whether a guarded one is allowed: events are applied one after the other, so two people cannot each
// take out one of the last two endpoints.
func (t *transaction) override(e Event) error {
	rules := t.state.OverrideRules()
	for _, o := range e.Overrides {
		if err := rules.check(o); err != nil {
			return err
		}
	}
	e.Overrides = t.currentOverrides(t.state.Catalog().forAllNames(e.Overrides), e.Author)
	t.state.hosts.noteHosts(e.Overrides)
	if e.Guarded {
		if lost := append(rules.AllTakenOut(e.Overrides, e.Author, t.now), rules.OnlyDownLeft(e.Overrides, e.Author, t.now)...); len(lost) > 0 {
			return fmt.Errorf("%w: %s would have no serving address left", ErrHeld, lost[0].Short())
		}
	}
	for _, o := range e.Overrides {
		t.state.overrides.set(o.Endpoint, rules.overridesWith(o, e.Author))
		t.mustDecide(o.Endpoint.Service)
	}
	return t.refuseIfOutdated(len(e.Overrides) > 0)
}

// OverrideRules says what new overrides would do to the older ones and to the answers.
type OverrideRules struct {
	overrides  *overrideSet
	catalog    *Catalog
	selections immutable.Map[rota.Name, selection.Packed]
	lasting    bool      // see State.overridesLast
	replaces   bool      // see State.replacesAllOverrides
	at         time.Time // of the state

	upOnThisNode func(rota.Name) map[netip.Addr]bool // see State.upOnThisNode
}

// OverrideRules returns the rules for this state.
func (s *State) OverrideRules() OverrideRules {
	return OverrideRules{&s.overrides, s.Catalog(), s.selections, s.overridesLast(), s.replacesAllOverrides(), s.at, s.upOnThisNode}
}

// stacksOverrides reports whether an author can have several overrides of one endpoint. Planned maintenance has only what the configuration says.
func (r OverrideRules) stacksOverrides(author string) bool {
	return !r.replaces && author != "" && author != rota.PlannedAuthor
}

// Replaces reports whether an override that author (as in Event.Author) sets ends an older one. Taking an endpoint out ends nothing stricter: a
// deploy script often runs as the user who began a maintenance.
func (r OverrideRules) Replaces(o, older *rota.Override, author string) bool {
	if r.stacksOverrides(author) && o.TakesOut() && o.Action.Strictness() < older.Action.Strictness() {
		return false
	}
	return author == "" || older.Author == author
}

// Lifts returns the overrides of an endpoint that a lift by author (as in Event.Author) ends. Of several of one author it is the weakest, which
// is also the newest.
func (r OverrideRules) Lifts(id rota.EndpointID, author string) []*rota.Override {
	own := slices.DeleteFunc(r.overrides.of(id), func(o *rota.Override) bool { return author != "" && o.Author != author })
	if r.stacksOverrides(author) && len(own) > 1 {
		return own[len(own)-1:]
	}
	return own
}

// overridesWith returns the overrides of an endpoint after author (as in Event.Author) has set o.
func (r OverrideRules) overridesWith(o rota.Override, author string) []*rota.Override {
	all := []*rota.Override{&o}
	for _, x := range r.overrides.of(o.Endpoint) {
		if !r.Replaces(&o, x, author) && x.Counts(r.lasting, r.at) {
			all = append(all, x)
		}
	}
	return all
}

// lift ends overrides, under all names of their services.
func (t *transaction) lift(e Event) error {
	counts := false
	done := map[rota.EndpointID]bool{} // the event may have several of the names, and a second lift would end a second override
	ends := map[rota.EndpointID][]rota.Override{}
	for _, o := range e.Ends {
		ends[o.Endpoint] = append(ends[o.Endpoint], o)
	}
	for _, id := range e.Lift {
		meant := ends[id]
		for _, n := range t.state.Catalog().NamesOf(id.Service) {
			if id.Service = n; done[id] {
				continue
			}
			done[id] = true
			if !e.Planned && (e.Author == "" || e.Author == rota.PlannedAuthor) {
				t.state.overrides.rememberEnded(id, t.now)
			}
			ended := t.endedByLift(&e, id, meant)
			counts = counts || len(ended) > 0
			t.state.overrides.set(id, slices.DeleteFunc(t.state.overrides.of(id), func(o *rota.Override) bool { return slices.Contains(ended, o) }))
			if len(ended) > 0 { // in a local copy, the service then follows the checks of this node
				t.mustDecide(n)
			}
		}
	}
	return t.refuseIfOutdated(counts)
}

// expire removes the expired overrides of an endpoint, and reports whether there were any.
func (s *overrideSet) expire(id rota.EndpointID, now time.Time) bool {
	all := s.of(id)
	left := slices.DeleteFunc(slices.Clone(all), func(o *rota.Override) bool { return !o.ActiveAt(now) })
	if len(left) == len(all) {
		return false
	}
	s.set(id, left)
	return true
}

// set replaces the overrides of an endpoint. It sorts them: the strictest first, and of equal ones the one that lasts longest.
func (s *overrideSet) set(id rota.EndpointID, all []*rota.Override) {
	slices.SortStableFunc(all, func(a, b *rota.Override) int {
		return cmp.Or(cmp.Compare(b.Action.Strictness(), a.Action.Strictness()), b.Expires.Compare(a.Expires), cmp.Compare(a.Author, b.Author))
	})
	if len(all) == 0 {
		s.strictest = immutable.Without(s.strictest, id)
	} else {
		s.strictest = immutable.With(s.strictest, id, all[0])
	}
	if len(all) > 1 {
		s.weaker = immutable.With(s.weaker, id, all[1:])
	} else if s.weaker.Len() > 0 {
		s.weaker = immutable.Without(s.weaker, id)
	}
}

func (r OverrideRules) check(o rota.Override) error {
	if !r.catalog.HasEndpoint(o.Endpoint) {
		return fmt.Errorf("no endpoint %s", o.Endpoint)
	}
	if _, err := rota.ParseAction(string(o.Action)); err != nil {
		return err
	}
	if left := o.Expires.Sub(r.at); left > rota.MaxOverride {
		return fmt.Errorf("override of %s would last another %v, want at most %v", o.Endpoint, left, rota.MaxOverride)
	}
	if life := o.Expires.Sub(o.Set); life <= 0 || life > rota.MaxOverride {
		return fmt.Errorf("override of %s would last %v, want more than 0 and at most %v", o.Endpoint, life, rota.MaxOverride)
	}
	return nil
}

// AllTakenOut lists the services that would have a family with all endpoints taken out by hand, if the overrides were set at now instead of
// those of author (as in Event.Author). Such a name keeps its last answer, or gets none with on_all_down: none. Operators seldom want either.
func (r OverrideRules) AllTakenOut(overrides []rota.Override, author string, now time.Time) []rota.Name {
	return r.servicesLosing(overrides, author, now, func(_ rota.Name, group []netip.Addr, in func(netip.Addr) bool) bool {
		return !slices.ContainsFunc(group, in)
	})
}

// OnlyDownLeft lists the services that would have a family in which all endpoints are down that no person has taken out, if the overrides were
// set at now instead of those of author (as in Event.Author). One that waits for a failback counts as down, unless a person says that its standby has failed.
func (r OverrideRules) OnlyDownLeft(overrides []rota.Override, author string, now time.Time) []rota.Name {
	keepsHolds := slices.ContainsFunc(overrides, func(o rota.Override) bool { return o.Action != rota.ActionForceDown })
	return r.servicesLosing(overrides, author, now, func(n rota.Name, group []netip.Addr, in func(netip.Addr) bool) bool {
		sel := immutable.Value(r.selections, n).Read(n)
		if sel == nil {
			return false
		}
		lost, dead, isHeld := false, false, sel.KeptOutByHold()
		upOnThisNode := r.upOnThisNode(n)
		for _, a := range group {
			m, o := sel.Candidate(a), r.overrideOf(rota.EndpointID{Service: n, Address: a})
			switch {
			case m == nil:
			case keepsHolds && isHeld(m):
				dead = dead || in(m.Address)
			case !in(m.Address):
				lost = lost || m.EffectiveHealth() == rota.Up && !(o.Counts(r.lasting, now) && o.TakesOut())
			case m.EffectiveHealth() != rota.Down, upOnThisNode[a]:
				return false
			default:
				dead = true
			}
		}
		return lost && dead && !sel.Family(rota.AddressType(group[0])).ServesReplaced()
	})
}

// servicesLosing lists the services with a group of endpoints (see substitutes) that the overrides concern and for which lost returns true. in reports whether no person
// would have taken out an endpoint.
func (r OverrideRules) servicesLosing(overrides []rota.Override, author string, now time.Time, lost func(n rota.Name, group []netip.Addr, in func(netip.Addr) bool) bool) []rota.Name {
	set := map[rota.EndpointID]rota.Override{}
	for _, o := range overrides {
		set[o.Endpoint] = o
	}
	var out []rota.Name
	seen, substitutes := map[rota.Name]bool{}, map[packedService][][]netip.Addr{} // the key has no name, so similar services share the groups
	for _, o := range overrides {
		v := r.catalog.service(o.Endpoint.Service)
		if v == nil || seen[v.Name] {
			continue
		}
		seen[v.Name] = true
		concerned := func(a netip.Addr) bool {
			return set[rota.EndpointID{Service: v.Name, Address: a}].Endpoint.Address.IsValid()
		}
		in := func(a netip.Addr) bool {
			id := rota.EndpointID{Service: v.Name, Address: a}
			if r.catalog.stateOf(id) != "" {
				return false
			}
			if n, ok := set[id]; ok {
				return !slices.ContainsFunc(r.overridesWith(n, author), (*rota.Override).TakesOut)
			}
			o := immutable.Value(r.overrides.strictest, id)
			return !o.Counts(r.lasting, now) || !o.TakesOut()
		}
		key := *serviceNamed(r.catalog.services, v.Name)
		if key.name = ""; substitutes[key] == nil {
			substitutes[key] = r.catalog.substitutes(v)
		}
		if slices.ContainsFunc(substitutes[key], func(group []netip.Addr) bool { return slices.ContainsFunc(group, concerned) && lost(v.Name, group, in) }) {
			out = append(out, v.Name)
		}
	}
	slices.Sort(out)
	return out
}

// substitutes returns the groups of endpoints that can take clients from each other: for each place and family, those that the clients may use.
// An alias serves both families.
func (c *Catalog) substitutes(v *rota.Service) (groups [][]netip.Addr) {
	sites := c.sitesOf(v)
	for p := range sites.Places() {
		byType := map[rota.Type][]netip.Addr{}
		for _, e := range v.Endpoints {
			if _, allowed := sites.Order(p, e.Site, v.Policy.Stay); !allowed || e.Address.Zone() != "" {
				continue
			}
			t := rota.AddressType(e.Address)
			if e.Alias {
				t = rota.TypeCNAME
			}
			byType[t] = append(byType[t], e.Address)
		}
		for t, group := range byType {
			group = append(group, byType[rota.TypeCNAME]...)
			if (t != rota.TypeCNAME || len(byType) == 1) && !slices.ContainsFunc(groups, func(known []netip.Addr) bool { return slices.Equal(known, group) }) {
				groups = append(groups, group)
			}
		}
	}
	return groups
}

// followPlaceholders keeps the overrides of an alias that gets or loses a monitor. Its placeholder then replaces its addresses, or these replace it.
func (t *transaction) followPlaceholders() {
	if len(t.respecified) == 0 {
		return
	}
	overridden := map[rota.Name]bool{}
	for id := range immutable.All(t.state.overrides.strictest) {
		if t.respecified[id.Service] {
			overridden[id.Service] = true
		}
	}
	for n := range overridden {
		if was, v := t.before.service(n), t.state.Service(n); was != nil && v != nil && !slices.Equal(placeholdersOf(was), placeholdersOf(v)) {
			t.state.overrides.followAliases(was, v)
			t.mustDecide(n)
		}
	}
}

func placeholdersOf(v *rota.Service) (out []netip.Addr) {
	for _, e := range v.Endpoints {
		if e.OnlyMonitored() {
			out = append(out, e.Address)
		}
	}
	return out
}

// followAliases moves the overrides of each alias of a service to the addresses that it has now.
func (s *overrideSet) followAliases(before, now *rota.Service) {
	for _, alias := range now.ByName {
		idsIn := func(v *rota.Service) (ids []rota.EndpointID) {
			for _, e := range v.Endpoints {
				if e.WrittenAsAlias() && e.Name == alias.Name {
					ids = append(ids, rota.EndpointID{Service: v.Name, Address: e.Address})
				}
			}
			return ids
		}
		old, next := idsIn(before), idsIn(now)
		if len(old) == 0 || len(next) == 0 || slices.ContainsFunc(old, func(id rota.EndpointID) bool { return s.of(id) == nil }) {
			continue
		}
		overrides := s.of(old[0])
		for _, id := range old {
			s.set(id, nil)
		}
		for _, id := range next {
			var moved []*rota.Override
			for _, o := range overrides {
				moved = append(moved, new(*o))
				moved[len(moved)-1].Endpoint = id
			}
			s.set(id, moved)
		}
	}
}

// overrideOf returns the override that counts for an endpoint, or nil. That is the stricter of the stored override and
// the endpoint's key `state`. If both have the same action, the key counts, because it lasts longer.
func (r OverrideRules) overrideOf(id rota.EndpointID) *rota.Override {
	return withState(immutable.Value(r.overrides.strictest, id), id, r.catalog.stateOf(id))
}

// withState is overrideOf for a caller that has the endpoint.
func withState(stored *rota.Override, id rota.EndpointID, state rota.Action) *rota.Override {
	if state == "" {
		return stored
	}
	if stored != nil && stored.Action.Strictness() > state.Strictness() {
		return stored
	}
	return rota.ConfiguredOverride(id, state)
}

// stateOf returns Endpoint.State, or "" if there is no such endpoint.
func (c *Catalog) stateOf(id rota.EndpointID) rota.Action {
	p := serviceNamed(c.services, id.Service)
	if p == nil || !p.kind.hasStates() {
		return ""
	}
	return p.stateAt(id.Address)
}

func (k *serviceKind) hasStates() bool { return len(k.withState) > 0 }

func (p *packedService) stateAt(address netip.Addr) rota.Action {
	if p.whole != nil { // callers ask for each of thousands of endpoints, so the others must not be unpacked
		for _, i := range p.kind.withState {
			if e := &p.whole.Endpoints[i]; e.Address == address {
				return e.State
			}
		}
		return ""
	}
	for i, a := range p.endpoints() {
		if a == address {
			return p.kind.like.Endpoints[i].State
		}
	}
	return ""
}

// followFailovers lets the failovers of changed services count for their new endpoints. Otherwise a deploy at the main site would bring all clients back.
func (t *transaction) followFailovers() {
	if len(t.respecified) == 0 {
		return
	}
	drains := map[rota.Name][]*rota.Override{}
	for id := range immutable.All(t.state.overrides.strictest) {
		if !t.respecified[id.Service] {
			continue
		}
		for _, o := range t.state.overrides.of(id) {
			if o.IsFailover() && t.state.IsActive(o, t.now) {
				drains[id.Service] = append(drains[id.Service], o)
			}
		}
	}
	for n, all := range drains {
		if before, now := t.before.service(n), t.state.Service(n); before != nil && now != nil {
			slices.SortFunc(all, func(a, b *rota.Override) int { return rota.CompareEndpoints(a.Endpoint, b.Endpoint) }) // all nodes must choose the same
			t.state.overrides.extendFailovers(all, before, now)
			t.mustDecide(n)
		}
	}
}

// extendFailovers copies drains to the new endpoints that they cover. A drain of a removed endpoint moves instead, so that their number stays the same.
func (s *overrideSet) extendFailovers(drains []*rota.Override, before, now *rota.Service) {
	was, is := before.Indexed().ByAddress, now.Indexed().ByAddress
	isDrained := func(e rota.Endpoint) bool {
		return slices.ContainsFunc(s.of(rota.EndpointID{Service: now.Name, Address: e.Address}), (*rota.Override).IsFailover)
	}
	standby := slices.DeleteFunc(slices.Clone(before.Endpoints), isDrained)
	for i, e := range standby {
		if j := is.Position(e.Address); j >= 0 { // the same edit may make the standby the main site
			standby[i] = now.Endpoints[j]
		}
	}
	failovers := slices.CompactFunc(slices.Clone(drains), func(a, b *rota.Override) bool { return a.Match == b.Match })
	copied := map[string]bool{}
	for _, e := range now.Endpoints {
		if was.Position(e.Address) >= 0 || isDrained(e) {
			continue
		}
		if i := slices.IndexFunc(failovers, func(o *rota.Override) bool { return o.Covers(e, standby) }); i >= 0 {
			o := *failovers[i]
			o.Endpoint.Address, copied[o.Match] = e.Address, true
			s.set(o.Endpoint, append(s.of(o.Endpoint), &o))
		}
	}
	for _, o := range drains {
		if copied[o.Match] && is.Position(o.Endpoint.Address) < 0 {
			s.set(o.Endpoint, slices.DeleteFunc(s.of(o.Endpoint), (*rota.Override).IsFailover))
		}
	}
}
