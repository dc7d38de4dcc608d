package state

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// Marks say whether a person wrote a key: Safety.FailOpenBelowSet and MaxChangeSet since format 7, Quorum.Dynamic and Written since format 8. Files of
// earlier releases get marks, too, so these cannot be refused like a new key. Before their format they are left out, and the key means what it meant
// then. When their format begins, a node whose file is the configuration in force adds them.

func markedQuorum(q rota.Quorum) bool { return q.Dynamic || q.Written }

func unmarkedQuorum(q rota.Quorum) rota.Quorum {
	q.Dynamic, q.Written = false, false
	return q
}

func markedSafety(s rota.Safety) bool { return s.FailOpenBelowSet || s.MaxChangeSet }

func hasMarks(v *rota.Service) bool { return markedSafety(v.Safety) }

func dropMarks(v *rota.Service) { v.Safety.FailOpenBelowSet, v.Safety.MaxChangeSet = false, false }

// unmarked returns a list whose services have no marks, and does not change the given one.
func unmarked[T any](list []T, service func(*T) *rota.Service) []T {
	copied := false
	for i := range list {
		if !hasMarks(service(&list[i])) {
			continue
		}
		if !copied {
			list, copied = slices.Clone(list), true
		}
		dropMarks(service(&list[i]))
	}
	return list
}

func unmarkedServices(list []rota.Service) []rota.Service {
	return unmarked(list, func(v *rota.Service) *rota.Service { return v })
}

// UnmarkedSpec returns the spec without the marks of written keys.
func UnmarkedSpec(s rota.Spec) rota.Spec { return withMarksOf(s, 1) }

// withMarksOf returns the spec without the marks of later formats.
func withMarksOf(s rota.Spec, format int) rota.Spec {
	if !feature.DynamicQuorum.In(format) {
		s.Quorum = unmarkedQuorum(s.Quorum)
	}
	if !feature.WrittenKeys.In(format) {
		s.Services = unmarkedServices(s.Services)
		s.Registers = unmarked(s.Registers, func(r *rota.RegisterTemplate) *rota.Service { return &r.Service })
	}
	return s
}

// unmarked returns the list without the marks of written keys.
func (l ServiceList) unmarked() (ServiceList, error) {
	c, err := configuration{configured: l.list}.edit(hasMarks, dropMarks)
	return ServiceList{c.configured}, err
}

// KnowsMarks reports whether all nodes know the marks of services.
func (r Revision) KnowsMarks() bool { return feature.WrittenKeys.In(r.format) }

// MarksFormat returns the newest format whose marks the configuration in force has.
func (r Revision) MarksFormat() int {
	switch {
	case r.lacksMarks:
		return 6
	case !markedQuorum(r.catalog.spec.Quorum):
		return min(r.format, 7)
	}
	return r.format
}

// LacksMarks reports whether the configuration in force is from before all nodes knew some marks, and they know them now.
func (r Revision) LacksMarks() bool { return r.MarksFormat() < r.format }

// ForAllNodes returns the event without the marks of written keys, zones and the conditions of Kubernetes, if a node does not know them. It does not change what e points to.
func (r Revision) ForAllNodes(e Event) Event {
	if !feature.LateOrders.In(r.format) {
		e.Given, e.Failovers, e.Following = time.Time{}, nil, nil
	}
	if e.Spec != nil {
		e.Spec = new(withMarksOf(*e.Spec, r.format))
	}
	if e.Edit != nil {
		if e.Edit = new(*e.Edit); e.Edit.Rest != nil {
			e.Edit.Rest = new(withMarksOf(*e.Edit.Rest, r.format))
		}
	}
	if r.KnowsMarks() {
		return e
	}
	e.LacksMarks, e.Zones, e.SharedZones = false, nil, nil
	if e.Edit != nil {
		e.Edit.Services = unmarkedServices(e.Edit.Services)
	}
	if e.Discovered != nil {
		d := *e.Discovered
		d.Services = slices.Clone(d.Services)
		for i := range d.Services {
			dropMarks(&d.Services[i])
			dropKubernetesRules(&d.Services[i])
		}
		e.Discovered = &d
	}
	return e
}

// AssumeMarks gives services of the state the marks of their source's template while the state cannot have any, so that these are no difference.
func (r Revision) AssumeMarks(services []rota.Service, template rota.Safety) []rota.Service {
	if r.KnowsMarks() {
		return services
	}
	for i := range services {
		services[i].Safety.FailOpenBelowSet, services[i].Safety.MaxChangeSet = template.FailOpenBelowSet, template.MaxChangeSet
	}
	return services
}

// HasInForce reports whether a configuration is the one in force, apart from marks that this one cannot have yet.
func (r Revision) HasInForce(rest rota.Spec, services ServiceList) (bool, error) {
	x, err := r.editTo(rest, services, r.MarksFormat())
	return err == nil && x.isEmpty(), err
}

// withoutKeysOf has, for each format with marks, what a configuration loses when an older node becomes a member.
var withoutKeysOf = [...]func(configuration) (configuration, error){
	7: configuration.withoutFormat7, 8: configuration.withoutFormat8, 9: configuration.withoutFormat9, 10: configuration.withoutFormat10,
}

// EventForMarks returns the event that adds the marks of a configuration to the one in force, and the keys that it lost while an older node was a member. It is nil if none are missing, or if the two differ in more.
func (r Revision) EventForMarks(rest rota.Spec, services ServiceList) (*Event, error) {
	if !r.LacksMarks() {
		return nil, nil
	}
	same, err := r.HasInForce(rest, services)
	plain := configuration{spec: rest, configured: services.list}
	for format := len(withoutKeysOf) - 1; format > r.MarksFormat() && !same && err == nil; format-- {
		if plain, err = withoutKeysOf[format](plain); err == nil {
			same, err = r.HasInForce(plain.spec, ServiceList{plain.configured})
		}
	}
	if !same {
		return nil, err
	}
	return r.editEvent(rest, services)
}

// editEvent returns the event that changes the configuration in force to this one, or nil if they are the same.
func (r Revision) editEvent(rest rota.Spec, services ServiceList) (*Event, error) {
	x, err := r.editTo(rest, services, r.format)
	if err != nil || x.isEmpty() {
		return nil, err
	}
	return &Event{Kind: EventSpec, Edit: x.edit(r.index)}, nil // an edit, because it must not undo one of a person
}

// EventForWrittenOnError returns the event that puts a configuration in force if it is in force as earlier releases read it, without
// rota.ExpectAllRules. Otherwise it is nil.
func (r Revision) EventForWrittenOnError(rest rota.Spec, services ServiceList) (*Event, error) {
	earlier, err := configuration{spec: rest, configured: services.list}.edit(func(v *rota.Service) bool {
		return specHas(&rota.Spec{Services: []rota.Service{*v}}, expectsAllRules)
	}, func(v *rota.Service) {
		v.Endpoints, v.ByName = withoutExpectAllRules(v.Endpoints...), withoutExpectAllRules(v.ByName...)
	})
	if err != nil {
		return nil, err
	}
	earlier.spec.Registers = slices.Clone(rest.Registers)
	for i, t := range rest.Registers {
		earlier.spec.Registers[i].Endpoint = withoutExpectAllRules(t.Endpoint)[0]
	}
	if same, err := r.HasInForce(rest, services); same || err != nil {
		return nil, err
	}
	if same, err := r.HasInForce(earlier.spec, ServiceList{earlier.configured}); !same {
		return nil, err
	}
	return r.editEvent(rest, services)
}

func expectsAllRules(c *rota.Check) bool {
	return c.Kind == rota.KindNodeExporter && c.Expect == rota.ExpectAllRules
}

func withoutExpectAllRules(endpoints ...rota.Endpoint) []rota.Endpoint {
	out := slices.Clone(endpoints)
	for i := range out {
		out[i].Checks = slices.Clone(out[i].Checks)
		for j, u := range out[i].Checks {
			if c := *u.Check; expectsAllRules(&c) {
				c.Expect, out[i].Checks[j].Check = "", &c
			}
		}
	}
	return out
}
