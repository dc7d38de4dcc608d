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
// A new override replaces only those of the same person; see State.Replaces.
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

// out reports whether the override removes the endpoint from the answer.
func (o *Override) out() bool { return o != nil && o.Action != ActionForceUp }

// Override returns the strictest override of an endpoint, which is the one that counts, or nil. It may have expired since the last event; see
// State.IsActive.
func (s *State) Override(e EndpointID) *Override {
	o, _ := s.overrides.get(e)
	return o
}

// OverridesOf returns all overrides of an endpoint, the strictest first.
func (s *State) OverridesOf(e EndpointID) []Override {
	var out []Override
	for _, o := range s.overridesOf(e) {
		out = append(out, *o)
	}
	return out
}

func (s *State) overridesOf(e EndpointID) []*Override {
	o, ok := s.overrides.get(e)
	if !ok {
		return nil
	}
	weaker, _ := s.weaker.get(e)
	return append([]*Override{o}, weaker...)
}

// Overrides returns all overrides, sorted by endpoint, the strictest of each first.
func (s *State) Overrides() []Override {
	strictest, weaker := s.splitOverrides()
	out := append(strictest, weaker...)
	slices.SortStableFunc(out, func(a, b Override) int { return compareEndpoints(a.Endpoint, b.Endpoint) })
	return out
}

// splitOverrides returns the overrides that count and the weaker ones, both sorted by endpoint.
func (s *State) splitOverrides() (strictest, weaker []Override) {
	for _, o := range s.overrides.all() {
		strictest = append(strictest, *o)
	}
	for _, os := range s.weaker.all() {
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
	for _, o := range e.Overrides {
		if err := t.checkOverride(o); err != nil {
			return err
		}
	}
	e.Overrides = t.forAllNames(e.Overrides)
	if e.Guarded {
		if lost := append(t.AllTakenOut(e.Overrides, e.Author, t.now), t.OnlyDownLeft(e.Overrides, e.Author, t.now)...); len(lost) > 0 {
			return fmt.Errorf("%w: %s would have no serving address left", ErrHeld, lost[0].Short())
		}
	}
	for _, o := range e.Overrides {
		t.setOverrides(o.Endpoint, t.overridesWith(o, e.Author))
		t.mustDecide(o.Endpoint.Service)
	}
	return nil
}

// stacksOverrides reports whether an author can have several overrides of one endpoint. Planned maintenance has only what the configuration says.
func (s *State) stacksOverrides(author string) bool {
	return s.Format() >= 7 && author != "" && author != PlannedAuthor
}

// Replaces reports whether an override that author (as in Event.Author) sets ends an older one. Taking an endpoint out ends nothing stricter: a
// deploy script often runs as the user who began a maintenance.
func (s *State) Replaces(o, older *Override, author string) bool {
	if s.stacksOverrides(author) && o.out() && o.Action.strictness() < older.Action.strictness() {
		return false
	}
	return author == "" || older.Author == author
}

// Lifts returns the overrides of an endpoint that a lift by author (as in Event.Author) ends. Of several of one author it is the weakest, which
// is also the newest.
func (s *State) Lifts(id EndpointID, author string) []*Override {
	own := slices.DeleteFunc(s.overridesOf(id), func(o *Override) bool { return author != "" && o.Author != author })
	if s.stacksOverrides(author) && len(own) > 1 {
		return own[len(own)-1:]
	}
	return own
}

// overridesWith returns the overrides of an endpoint after author (as in Event.Author) has set o.
func (s *State) overridesWith(o Override, author string) []*Override {
	all := []*Override{&o}
	for _, x := range s.overridesOf(o.Endpoint) {
		if !s.Replaces(&o, x, author) && s.IsActive(x, s.at) {
			all = append(all, x)
		}
	}
	return all
}

// lift ends overrides, under all names of their services.
func (t *transaction) lift(e Event) {
	done := map[EndpointID]bool{} // the event may have several of the names, and a second lift would end a second override
	for _, id := range e.Lift {
		for _, n := range t.NamesOf(id.Service) {
			if id.Service = n; done[id] {
				continue
			}
			done[id] = true
			if !e.Planned && (e.Author == "" || e.Author == PlannedAuthor) {
				t.rememberEnded(id)
			}
			ended := t.Lifts(id, e.Author)
			t.setOverrides(id, slices.DeleteFunc(t.overridesOf(id), func(o *Override) bool { return slices.Contains(ended, o) }))
			t.mustDecide(n)
		}
	}
}

// expireOverrides removes the expired overrides of an endpoint, and reports whether there were any.
func (t *transaction) expireOverrides(id EndpointID) bool {
	all := t.overridesOf(id)
	left := slices.DeleteFunc(slices.Clone(all), func(o *Override) bool { return !o.ActiveAt(t.now) })
	if len(left) == len(all) {
		return false
	}
	t.setOverrides(id, left)
	return true
}

// setOverrides replaces the overrides of an endpoint. It sorts them: the strictest first, and of equal ones the one that lasts longest.
func (t *transaction) setOverrides(id EndpointID, all []*Override) {
	slices.SortStableFunc(all, func(a, b *Override) int {
		return cmp.Or(cmp.Compare(b.Action.strictness(), a.Action.strictness()), b.Expires.Compare(a.Expires), cmp.Compare(a.Author, b.Author))
	})
	if len(all) == 0 {
		t.overrides = t.overrides.without(id)
	} else {
		t.overrides = t.overrides.with(id, all[0])
	}
	if len(all) > 1 {
		t.weaker = t.weaker.with(id, all[1:])
	} else if t.weaker.len() > 0 {
		t.weaker = t.weaker.without(id)
	}
}

func (s *State) hasEndpoint(id EndpointID) bool {
	v := s.Service(id.Service)
	return v != nil && slices.ContainsFunc(v.Endpoints, func(e Endpoint) bool { return e.Address == id.Address })
}

func (s *State) checkOverride(o Override) error {
	if !s.hasEndpoint(o.Endpoint) {
		return fmt.Errorf("no endpoint %s", o.Endpoint)
	}
	if _, err := ParseAction(string(o.Action)); err != nil {
		return err
	}
	if left := o.Expires.Sub(s.at); left > MaxOverride {
		return fmt.Errorf("override of %s would last another %v, want at most %v", o.Endpoint, left, MaxOverride)
	}
	if life := o.Expires.Sub(o.Set); life <= 0 || life > MaxOverride {
		return fmt.Errorf("override of %s would last %v, want more than 0 and at most %v", o.Endpoint, life, MaxOverride)
	}
	return nil
}
