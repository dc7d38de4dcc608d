package rota

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// ErrSpecChanged says that an edit was refused because it changes a configuration that is not in force.
var ErrSpecChanged = errors.New("another configuration was put in force meanwhile")

// SpecEdit is the difference between two configurations. With many services, an event with a whole configuration takes seconds.
type SpecEdit struct {
	Of       uint64    `json:"of"`                 // index of the event that put the edited configuration in force
	Services []Service `json:"services,omitempty"` // new and changed ones, sorted by name
	Gone     []Name    `json:"gone,omitempty"`     // removed services, sorted
	Rest     *Spec     `json:"rest,omitempty"`     // everything but the services; nil: as before
}

// EventFor returns an event that puts a configuration with these services in force, or nil if it is in force already. rest has no services. If another
// configuration is put in force before the event is applied, the event may be refused with ErrSpecChanged.
func (s *State) EventFor(rest Spec, services ServiceList) (*Event, error) {
	old, err := s.compiled().withoutResolved()
	if err != nil {
		return nil, err
	}
	changes, set := 0, 0
	eachChange(old.configured, services.list, func(_, now *packedService) { changes, set = changes+1, set+oneIf(now != nil) })
	a, err := json.Marshal(old.spec)
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(rest)
	switch {
	case err != nil:
		return nil, err
	case string(a) == string(b) && changes == 0:
		return nil, nil
	case s.Format() < 5 || changes >= services.Len():
		return &Event{Kind: EventSpec, Spec: rest.With(services)}, nil
	}
	x := &SpecEdit{Of: s.specIndex, Services: slices.Grow([]Service(nil), set)}
	if string(a) != string(b) {
		x.Rest = &rest
	}
	eachChange(old.configured, services.list, func(was, now *packedService) {
		if now == nil {
			x.Gone = append(x.Gone, was.name)
		} else {
			x.Services = append(x.Services, *now.unpack())
		}
	})
	return &Event{Kind: EventSpec, Edit: x}, nil
}

// With returns a copy of the spec that has these services.
func (s Spec) With(services ServiceList) *Spec {
	s.Services = services.Services()
	return &s
}

// edited returns the configuration in force with an edit.
func (s *State) edited(x *SpecEdit) (configuration, error) {
	switch {
	case s.Format() < 5: // older nodes refuse it, too
		return configuration{}, errors.New("not every node knows edits of a configuration")
	case x.Of != s.specIndex:
		return configuration{}, fmt.Errorf("%w: it is of event %d, and the edit changes that of event %d", ErrSpecChanged, s.specIndex, x.Of)
	}
	out, err := s.compiled().withoutResolved()
	if err != nil {
		return out, err
	}
	var b servicePacker
	by := make([]replacement[packedService], 0, len(x.Services)+len(x.Gone))
	services := complete(x.Services)
	for i := range services {
		v := &services[i]
		if i > 0 && services[i-1].Name == v.Name {
			out.twice = append(out.twice, v.Name)
		}
		p, err := b.pack(v, serviceNamed(out.configured, v.Name))
		if err != nil {
			return out, err
		}
		by = append(by, replacement[packedService]{item: p})
	}
	for _, n := range x.Gone {
		by = append(by, replacement[packedService]{item: packedService{name: n}, removed: true})
	}
	slices.SortFunc(by, func(a, b replacement[packedService]) int { return compareItems(&a.item, &b.item) })
	out.configured = out.configured.with(by)
	if x.Rest != nil {
		next, err := s.compiled().pack(*x.Rest)
		if err != nil {
			return out, err
		}
		out.spec = next.spec
	}
	return out, nil
}
