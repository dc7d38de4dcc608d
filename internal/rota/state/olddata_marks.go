package state

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// This file only opens old data. Marks say whether a person wrote a key: Safety.FailOpenBelowSet and MaxChangeSet for a
// service, and Quorum.Dynamic and Written for the quorum. A configuration that an early release has stored lacks them,
// although the same file gets marks today. That is not an edit: the key keeps its old meaning until a node whose file is
// otherwise in force adds the marks.

// The first formats with each kind of marks.
const (
	serviceMarksSince = 7
	quorumMarksSince  = 8
)

// noteMissingMarks follows an EventLead. was is the format before it. No service is decided again, so an upgrade changes
// no answer.
func (s *State) noteMissingMarks(was int) {
	if was < serviceMarksSince && s.Format() >= serviceMarksSince {
		s.lacksMarks = s.Catalog().configured.Len()+len(s.Catalog().spec.Registers) > 0
	}
}

func markedQuorum(q rota.Quorum) bool { return q.Dynamic || q.Written }

func hasMarks(v *rota.Service) bool { return v.Safety.FailOpenBelowSet || v.Safety.MaxChangeSet }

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

// UnmarkedSpec returns the spec without the marks of written keys.
func UnmarkedSpec(s rota.Spec) rota.Spec {
	s.Quorum.Dynamic, s.Quorum.Written = false, false
	s.Services = unmarked(s.Services, func(v *rota.Service) *rota.Service { return v })
	s.Registers = unmarked(s.Registers, func(r *rota.RegisterTemplate) *rota.Service { return &r.Service })
	return s
}

// withMarksOf returns the configuration without the marks of later formats.
func (c configuration) withMarksOf(format int) (configuration, error) {
	switch {
	case format < serviceMarksSince:
		c.spec = UnmarkedSpec(c.spec)
		return c.edit(hasMarks, dropMarks)
	case format < quorumMarksSince:
		c.spec.Quorum.Dynamic, c.spec.Quorum.Written = false, false
	}
	return c, nil
}

// MarksFormat returns the newest format whose marks the configuration in force has.
func (r Revision) MarksFormat() int {
	switch {
	case r.lacksMarks:
		return serviceMarksSince - 1
	case !markedQuorum(r.catalog.spec.Quorum):
		return min(r.format, quorumMarksSince-1)
	}
	return r.format
}

// LacksMarks reports whether the configuration in force lacks marks that the present format has.
func (r Revision) LacksMarks() bool { return r.MarksFormat() < r.format }

// HasInForce reports whether a configuration is the one in force, apart from marks that this one cannot have yet.
func (r Revision) HasInForce(rest rota.Spec, services ServiceList) (bool, error) {
	x, err := r.editTo(rest, services, r.MarksFormat())
	return err == nil && x.isEmpty(), err
}

// EventForMarks returns the event that adds the marks of a configuration to the one in force. It is nil if none are
// missing, or if the two differ in more.
func (r Revision) EventForMarks(rest rota.Spec, services ServiceList) (*Event, error) {
	if !r.LacksMarks() {
		return nil, nil
	}
	if same, err := r.HasInForce(rest, services); !same {
		return nil, err
	}
	return r.editEvent(rest, services)
}

// editEvent returns the event that changes the configuration in force to this one, or nil if they are the same.
func (r Revision) editEvent(rest rota.Spec, services ServiceList) (*Event, error) {
	x, err := r.editTo(rest, services, rota.NewestFormat)
	if err != nil || x.isEmpty() {
		return nil, err
	}
	return &Event{Kind: EventSpec, Edit: x.edit(r.index)}, nil // an edit, because it must not undo one of a person
}

// EventForWrittenOnError returns the event that puts a configuration in force if it is in force as earlier releases read it, without
// rota.ExpectAllRules. Otherwise it is nil.
func (r Revision) EventForWrittenOnError(rest rota.Spec, services ServiceList) (*Event, error) {
	earlier, err := configuration{spec: rest, configured: services.list}.edit(anyExpectsAllRules, func(v *rota.Service) {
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

func anyExpectsAllRules(v *rota.Service) bool {
	inEndpoint := func(e rota.Endpoint) bool {
		return slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return u.Check != nil && expectsAllRules(u.Check) })
	}
	return slices.ContainsFunc(v.Endpoints, inEndpoint) || slices.ContainsFunc(v.ByName, inEndpoint)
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
