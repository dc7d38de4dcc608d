package rota

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// EndpointID identifies an endpoint by service and address.
type EndpointID struct {
	Service Name       `json:"service"`
	Address netip.Addr `json:"address"`
}

// String returns SERVICE/ADDRESS, as in commands.
func (e EndpointID) String() string { return e.Service.Short() + "/" + e.Address.String() }

// Action is what an override does.
type Action string

// The actions, the weakest first. If several people have overrides of one endpoint, the strictest counts. Each counts more than the verdict.
const (
	ActionForceUp     Action = "force-up"
	ActionDrain       Action = "drain"       // no new clients, although it may be up
	ActionMaintenance Action = "maintenance" // it may not work
	ActionForceDown   Action = "force-down"
)

func (a Action) strictness() int {
	return slices.Index([]Action{ActionForceUp, ActionDrain, ActionMaintenance, ActionForceDown}, a)
}

// ParseAction reads the name of an action.
func ParseAction(s string) (Action, error) {
	switch a := Action(s); a {
	case ActionDrain, ActionMaintenance, ActionForceUp, ActionForceDown:
		return a, nil
	}
	return "", fmt.Errorf("unknown action %q: want drain, maintenance, force-up or force-down", s)
}

// How long an override lasts.
const (
	DefaultOverride = 24 * time.Hour
	MaxOverride     = 366 * 24 * time.Hour
)

// Override is what a person decided for one endpoint. It stays until it expires or is lifted, also through restarts and changes of the leader.
// A new override replaces only those of the same person; see OverrideRules.Replaces.
type Override struct {
	Endpoint EndpointID `json:"endpoint"`
	Action   Action     `json:"action"`
	Author   string     `json:"author"`
	Reason   string     `json:"reason"`
	Set      time.Time  `json:"set"`
	Expires  time.Time  `json:"expires"`
	Match    string     `json:"match,omitempty"` // the pattern by which it was set together with others
}

// ActiveAt reports whether there is an override and it has not expired.
func (o *Override) ActiveAt(now time.Time) bool { return o != nil && now.Before(o.Expires) }

// sameOrder reports whether one command has set both.
func (o *Override) sameOrder(other Override) bool {
	return o.Action == other.Action && o.Author == other.Author && o.Set.Equal(other.Set)
}

// out reports whether the override removes the endpoint from the answer.
func (o *Override) out() bool { return o != nil && o.Action != ActionForceUp }

// overrideSet has the overrides of all endpoints.
type overrideSet struct {
	strictest Map[EndpointID, *Override]   // of each endpoint; it is the one that counts
	weaker    Map[EndpointID, []*Override] // the others of each endpoint, the strictest first; no empty slices
	ended     []EndedByPerson              // in windows that run, oldest first
}

// Override returns the strictest override of an endpoint, which is the one that counts, or nil. It may have expired since the last event; see
// State.IsActive.
func (s *State) Override(e EndpointID) *Override {
	return s.overrides.strictest.Value(e)
}

// OverridesOf returns all overrides of an endpoint, the strictest first.
func (s *State) OverridesOf(e EndpointID) []Override {
	var out []Override
	for _, o := range s.overrides.of(e) {
		out = append(out, *o)
	}
	return out
}

func (s *overrideSet) of(e EndpointID) []*Override {
	o, ok := s.strictest.Get(e)
	if !ok {
		return nil
	}
	weaker, _ := s.weaker.Get(e)
	return append([]*Override{o}, weaker...)
}

// Overrides returns all overrides, sorted by endpoint, the strictest of each first.
func (s *State) Overrides() []Override {
	strictest, weaker := s.overrides.split()
	out := append(strictest, weaker...)
	slices.SortStableFunc(out, func(a, b Override) int { return compareEndpoints(a.Endpoint, b.Endpoint) })
	return out
}

// split returns the overrides that count and the weaker ones, both sorted by endpoint.
func (s *overrideSet) split() (strictest, weaker []Override) {
	for _, o := range s.strictest.All() {
		strictest = append(strictest, *o)
	}
	for _, os := range s.weaker.All() {
		for _, o := range os {
			weaker = append(weaker, *o)
		}
	}
	for _, all := range [][]Override{strictest, weaker} {
		slices.SortStableFunc(all, func(a, b Override) int { return compareEndpoints(a.Endpoint, b.Endpoint) })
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
	e.Overrides = t.state.Catalog().forAllNames(e.Overrides)
	if e.Guarded {
		if lost := append(rules.AllTakenOut(e.Overrides, e.Author, t.now), rules.OnlyDownLeft(e.Overrides, e.Author, t.now)...); len(lost) > 0 {
			return fmt.Errorf("%w: %s would have no serving address left", ErrHeld, lost[0].Short())
		}
	}
	for _, o := range e.Overrides {
		t.state.overrides.set(o.Endpoint, rules.overridesWith(o, e.Author))
		t.mustDecide(o.Endpoint.Service)
	}
	return nil
}

// OverrideRules says what new overrides would do to the older ones and to the answers.
type OverrideRules struct {
	overrides  *overrideSet
	catalog    *Catalog
	selections Map[Name, packedSelection]
	lasting    bool // see State.overridesLast
	format     int
	at         time.Time // of the state
}

// OverrideRules returns the rules for this state.
func (s *State) OverrideRules() OverrideRules {
	return OverrideRules{&s.overrides, s.Catalog(), s.selections, s.overridesLast(), s.Format(), s.at}
}

// stacksOverrides reports whether an author can have several overrides of one endpoint. Planned maintenance has only what the configuration says.
func (r OverrideRules) stacksOverrides(author string) bool {
	return r.format >= 7 && author != "" && author != PlannedAuthor
}

// Replaces reports whether an override that author (as in Event.Author) sets ends an older one. Taking an endpoint out ends nothing stricter: a
// deploy script often runs as the user who began a maintenance.
func (r OverrideRules) Replaces(o, older *Override, author string) bool {
	if r.stacksOverrides(author) && o.out() && o.Action.strictness() < older.Action.strictness() {
		return false
	}
	return author == "" || older.Author == author
}

// Lifts returns the overrides of an endpoint that a lift by author (as in Event.Author) ends. Of several of one author it is the weakest, which
// is also the newest.
func (r OverrideRules) Lifts(id EndpointID, author string) []*Override {
	own := slices.DeleteFunc(r.overrides.of(id), func(o *Override) bool { return author != "" && o.Author != author })
	if r.stacksOverrides(author) && len(own) > 1 {
		return own[len(own)-1:]
	}
	return own
}

// overridesWith returns the overrides of an endpoint after author (as in Event.Author) has set o.
func (r OverrideRules) overridesWith(o Override, author string) []*Override {
	all := []*Override{&o}
	for _, x := range r.overrides.of(o.Endpoint) {
		if !r.Replaces(&o, x, author) && x.counts(r.lasting, r.at) {
			all = append(all, x)
		}
	}
	return all
}

// lift ends overrides, under all names of their services.
func (t *transaction) lift(e Event) {
	done := map[EndpointID]bool{} // the event may have several of the names, and a second lift would end a second override
	ends := map[EndpointID][]Override{}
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
			if !e.Planned && (e.Author == "" || e.Author == PlannedAuthor) {
				t.state.overrides.rememberEnded(id, t.now)
			}
			ended := t.state.OverrideRules().Lifts(id, e.Author)
			if len(e.Ends) > 0 {
				ended = slices.DeleteFunc(ended, func(o *Override) bool { return !slices.ContainsFunc(meant, o.sameOrder) })
			}
			t.state.overrides.set(id, slices.DeleteFunc(t.state.overrides.of(id), func(o *Override) bool { return slices.Contains(ended, o) }))
			t.mustDecide(n)
		}
	}
}

// expire removes the expired overrides of an endpoint, and reports whether there were any.
func (s *overrideSet) expire(id EndpointID, now time.Time) bool {
	all := s.of(id)
	left := slices.DeleteFunc(slices.Clone(all), func(o *Override) bool { return !o.ActiveAt(now) })
	if len(left) == len(all) {
		return false
	}
	s.set(id, left)
	return true
}

// set replaces the overrides of an endpoint. It sorts them: the strictest first, and of equal ones the one that lasts longest.
func (s *overrideSet) set(id EndpointID, all []*Override) {
	slices.SortStableFunc(all, func(a, b *Override) int {
		return cmp.Or(cmp.Compare(b.Action.strictness(), a.Action.strictness()), b.Expires.Compare(a.Expires), cmp.Compare(a.Author, b.Author))
	})
	if len(all) == 0 {
		s.strictest = s.strictest.Without(id)
	} else {
		s.strictest = s.strictest.With(id, all[0])
	}
	if len(all) > 1 {
		s.weaker = s.weaker.With(id, all[1:])
	} else if s.weaker.Len() > 0 {
		s.weaker = s.weaker.Without(id)
	}
}

func (c *Catalog) hasEndpoint(id EndpointID) bool {
	v := c.service(id.Service)
	return v != nil && slices.ContainsFunc(v.Endpoints, func(e Endpoint) bool { return e.Address == id.Address })
}

func (r OverrideRules) check(o Override) error {
	if !r.catalog.hasEndpoint(o.Endpoint) {
		return fmt.Errorf("no endpoint %s", o.Endpoint)
	}
	if _, err := ParseAction(string(o.Action)); err != nil {
		return err
	}
	if left := o.Expires.Sub(r.at); left > MaxOverride {
		return fmt.Errorf("override of %s would last another %v, want at most %v", o.Endpoint, left, MaxOverride)
	}
	if life := o.Expires.Sub(o.Set); life <= 0 || life > MaxOverride {
		return fmt.Errorf("override of %s would last %v, want more than 0 and at most %v", o.Endpoint, life, MaxOverride)
	}
	return nil
}

// AllTakenOut lists the services that would have a family with all endpoints taken out by hand, if the overrides were set at now instead of
// those of author (as in Event.Author). Such a name keeps its last answer, or gets none with on_all_down: none. Operators seldom want either.
func (r OverrideRules) AllTakenOut(overrides []Override, author string, now time.Time) []Name {
	return r.servicesLosing(overrides, author, now, func(_ Name, group []netip.Addr, in func(netip.Addr) bool) bool {
		return !slices.ContainsFunc(group, in)
	})
}

// OnlyDownLeft lists the services that would have a family in which all endpoints are down that no person has taken out, if the overrides were
// set at now instead of those of author (as in Event.Author).
func (r OverrideRules) OnlyDownLeft(overrides []Override, author string, now time.Time) []Name {
	return r.servicesLosing(overrides, author, now, func(n Name, group []netip.Addr, in func(netip.Addr) bool) bool {
		sel := r.selections.Value(n).read(n)
		if sel == nil {
			return false
		}
		lost, dead := false, false
		for _, a := range group {
			m, o := sel.Candidate(a), r.overrides.strictest.Value(EndpointID{n, a})
			switch {
			case m == nil:
			case !in(m.Address):
				lost = lost || m.effectiveHealth() == Up && !(o.counts(r.lasting, now) && o.out())
			case m.effectiveHealth() != Down:
				return false
			default:
				dead = true
			}
		}
		return lost && dead && !sel.Family(addressType(group[0])).ServesReplaced()
	})
}

// servicesLosing lists the services with a group of endpoints (see substitutes) that the overrides concern and for which lost returns true. in reports whether no person
// would have taken out an endpoint.
func (r OverrideRules) servicesLosing(overrides []Override, author string, now time.Time, lost func(n Name, group []netip.Addr, in func(netip.Addr) bool) bool) []Name {
	set := map[EndpointID]Override{}
	for _, o := range overrides {
		set[o.Endpoint] = o
	}
	var out []Name
	seen := map[Name]bool{}
	for _, o := range overrides {
		v := r.catalog.service(o.Endpoint.Service)
		if v == nil || seen[v.Name] {
			continue
		}
		seen[v.Name] = true
		concerned := func(a netip.Addr) bool { return set[EndpointID{v.Name, a}].Endpoint.Address.IsValid() }
		in := func(a netip.Addr) bool {
			id := EndpointID{v.Name, a}
			if n, ok := set[id]; ok {
				return !slices.ContainsFunc(r.overridesWith(n, author), (*Override).out)
			}
			o := r.overrides.strictest.Value(id)
			return !o.counts(r.lasting, now) || !o.out()
		}
		if slices.ContainsFunc(r.catalog.substitutes(v), func(group []netip.Addr) bool { return slices.ContainsFunc(group, concerned) && lost(v.Name, group, in) }) {
			out = append(out, v.Name)
		}
	}
	slices.Sort(out)
	return out
}

// substitutes returns the groups of endpoints that can take clients from each other: for each place and family, those that the clients may use.
// An alias serves both families.
func (c *Catalog) substitutes(v *Service) (groups [][]netip.Addr) {
	sites := c.sitesOf(v)
	for p := range sites.Places() {
		byType := map[Type][]netip.Addr{}
		for _, e := range v.Endpoints {
			if _, allowed := sites.Order(p, e.Site, v.Policy.Stay); !allowed || e.Address.Zone() != "" {
				continue
			}
			t := addressType(e.Address)
			if e.Alias {
				t = TypeCNAME
			}
			byType[t] = append(byType[t], e.Address)
		}
		for t, group := range byType {
			group = append(group, byType[TypeCNAME]...)
			if (t != TypeCNAME || len(byType) == 1) && !slices.ContainsFunc(groups, func(known []netip.Addr) bool { return slices.Equal(known, group) }) {
				groups = append(groups, group)
			}
		}
	}
	return groups
}
