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

// EventForNewReading returns the event that puts a configuration in force if it is in force as earlier releases read it:
// without Check.NeedsAllRules, with unknown as the default of on_error, or without rota.OnAllDownWrittenKeep.
// Otherwise it is nil.
func (r Revision) EventForNewReading(rest rota.Spec, services ServiceList) (*Event, error) {
	inForce := r.keysWithNewOnError()
	isReadAnew := func(v *rota.Service) bool {
		return anyHasNewOnError(v) || v.Safety.OnAllDown == rota.OnAllDownWrittenKeep
	}
	earlier, err := configuration{spec: rest, configured: services.list}.edit(isReadAnew, func(v *rota.Service) {
		v.Safety.OnAllDown = v.Safety.OnAllDown.Word()
		v.Endpoints, v.ByName = withOldOnError(inForce, v.Endpoints...), withOldOnError(inForce, v.ByName...)
	})
	if err != nil {
		return nil, err
	}
	earlier.spec.Registers = slices.Clone(rest.Registers)
	for i, t := range rest.Registers {
		earlier.spec.Registers[i].Endpoint = withOldOnError(inForce, t.Endpoint)[0]
		earlier.spec.Registers[i].Service.Safety.OnAllDown = t.Service.Safety.OnAllDown.Word()
	}
	if same, err := r.HasInForce(rest, services); same || err != nil {
		return nil, err
	}
	if same, err := r.HasInForce(earlier.spec, ServiceList{earlier.configured}); !same {
		return nil, err
	}
	return r.editEvent(rest, services)
}

// keysWithNewOnError returns the keys of the checks in force that need no upgrade, for example because their file has
// always said `on_error: down`.
func (r Revision) keysWithNewOnError() map[string]bool {
	keys := map[string]bool{}
	add := func(endpoints ...rota.Endpoint) {
		for _, e := range endpoints {
			for _, u := range e.Checks {
				if hasNewOnError(u) {
					keys[u.Check.Key()] = true
				}
			}
		}
	}
	for p := range servicesLike(r.catalog.configured, anyHasNewOnError) {
		v := p.unpack()
		add(v.Endpoints...)
		add(v.ByName...)
	}
	for _, t := range r.catalog.spec.Registers {
		add(t.Endpoint)
	}
	return keys
}

func anyHasNewOnError(v *rota.Service) bool {
	inEndpoint := func(e rota.Endpoint) bool { return slices.ContainsFunc(e.Checks, hasNewOnError) }
	return slices.ContainsFunc(v.Endpoints, inEndpoint) || slices.ContainsFunc(v.ByName, inEndpoint)
}

// hasNewOnError reports whether an earlier release may have read the on_error of a check in another way.
func hasNewOnError(u rota.Use) bool {
	if u.Check == nil {
		return false
	}
	switch u.Check.Kind {
	case rota.KindNodeExporter:
		return u.Check.NeedsAllRules
	case rota.KindExec:
		return u.Check.OnError == rota.OnErrorUnknown
	case rota.KindAgentCheck:
		return u.Check.OnError == rota.OnErrorDown
	}
	return false
}

// withOldOnError returns the endpoints as an earlier release has read them. Checks with a key in inForce stay as they are.
func withOldOnError(inForce map[string]bool, endpoints ...rota.Endpoint) []rota.Endpoint {
	out := slices.Clone(endpoints)
	for i := range out {
		out[i].Checks = slices.Clone(out[i].Checks)
		for j, u := range out[i].Checks {
			if hasNewOnError(u) && !inForce[u.Check.Key()] {
				old := *u.Check
				old.NeedsAllRules, old.OnError = false, rota.OnErrorDefault
				out[i].Checks[j].Check = &old
			}
		}
	}
	return out
}
