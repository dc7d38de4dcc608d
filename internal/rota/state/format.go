package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Format returns the newest format that events may have now.
func (s *State) Format() int { return max(s.lead.Format, 1) }

// Format returns the oldest format that has everything in the event.
func (e *Event) Format() int {
	switch {
	case e.needsFormat11():
		return 11
	case e.needsFormat10():
		return 10
	case e.needsFormat9():
		return 9
	case e.needsFormat8():
		return 8
	case e.Kind == EventFailback, e.Kind == EventLoad, e.Kind == EventDNSSEC, len(e.Signed) > 0, e.LacksMarks, e.Zones != nil, len(e.SharedZones) > 0,
		slices.ContainsFunc(e.Verdicts, func(v rota.Verdict) bool { return verdictNeedsFormat7(&v) }),
		slices.ContainsFunc(e.Overrides, func(o rota.Override) bool { return o.Match != "" }),
		e.Kind == EventUpdate, len(e.Updated) > 0, e.Kind == EventService, len(e.Added) > 0,
		e.Published != nil && slices.ContainsFunc(e.Published.Changes, changeNeedsFormat7),
		e.Spec != nil && specNeedsFormat7(e.Spec), e.Edit != nil && e.Edit.needsFormat7(),
		e.Discovered != nil && (len(e.Discovered.Inputs) > 0 || slices.ContainsFunc(e.Discovered.Services, needsFormat7)):
		return 7
	case e.Edit != nil:
		return 5
	case e.Kind == EventTold, e.Kind == EventResolve, e.Planned, e.Instruction != nil && (e.Instruction.Verb == VerbRemove || e.Instruction.Verb == VerbKeep),
		e.Spec != nil && (len(e.Spec.Maintenance) > 0 || slices.ContainsFunc(e.Spec.Services, needsFormat4) || specHas(e.Spec, checkNeedsFormat4)),
		e.Spec != nil && slices.ContainsFunc(e.Spec.Registers, func(r rota.RegisterTemplate) bool { return needsFormat4(r.Service) }),
		e.Discovered != nil && (e.Discovered.Leave || slices.ContainsFunc(e.Discovered.Services, needsFormat4) ||
			specHas((&rota.Spec{Services: e.Discovered.Services}), checkNeedsFormat4)):
		return 4
	case e.Kind == EventDiscover, e.Spec != nil && specHas(e.Spec, func(c *rota.Check) bool { return c.AcceptRefused }):
		return 3
	case e.Author != "", e.Guarded, e.Kind == EventRestore && stacked(e.Overrides), e.Spec != nil && (specHas(e.Spec, (*rota.Check).SendsFrom) || namesAgents(e.Spec)),
		e.Kind == EventJoin, e.Kind == EventAuthority, len(e.Keys) > 0, slices.ContainsFunc(e.Removed, func(r Removed) bool { return r.GivenUp }):
		return 2
	}
	return 1
}

// serviceKeysOf has the keys of a service that are newer than services from the API, by their format. A fall leaves them in the texts of requests.
var serviceKeysOf = [rota.NewestFormat + 1][]string{8: {"policy.without_leader"}, 10: {"accept_risks"}}

// UnknownServiceKeys returns the keys of a service that some node may not know, as paths with dots.
func (r Revision) UnknownServiceKeys() []string {
	return slices.Concat(serviceKeysOf[min(r.format, rota.NewestFormat)+1:]...)
}

// applyLead notes a new leader with its format, and removes from the state what nodes with this format do not know.
func (t *transaction) applyLead(next *Lead) error {
	s := t.state
	switch {
	case next == nil:
		return errors.New("names no leader")
	case next.Term < s.lead.Term || next.Term == s.lead.Term && s.lead.Node != "" && next.Node != s.lead.Node:
		return fmt.Errorf("%s leads in term %d, which is not after %s in term %d", next.Node, next.Term, s.lead.Node, s.lead.Term)
	}
	was := s.Format()
	s.lead, s.hosts.leasesSince = *next, t.now
	if was >= 11 && s.Format() < 11 {
		t.forgetFormat11()
	}
	if was >= 10 && s.Format() < 10 {
		if err := t.forgetFormat10(); err != nil {
			return err
		}
	}
	if was >= 9 && s.Format() < 9 {
		if err := t.forgetFormat9(); err != nil {
			return err
		}
	}
	if was >= 8 && s.Format() < 8 {
		if err := t.forgetFormat8(); err != nil {
			return err
		}
	}
	switch {
	case was < 7 && s.Format() >= 7: // no service is decided again, so an upgrade changes no answer
		s.lacksMarks = s.Catalog().configured.Len()+len(s.Catalog().spec.Registers) > 0
	case was >= 7 && s.Format() < 7:
		if err := t.forgetFormat7(); err != nil {
			return err
		}
	}
	t.skipLostSerials()
	t.advanceUnreplicated()
	if s.Format() < 2 { // older nodes keep one override for each endpoint and no certificates, and all nodes must have the same state
		s.overrides.weaker = immutable.Map[rota.EndpointID, []*rota.Override]{}
		s.members.forgetFormat2()
	}
	if !feature.Discovery.In(s.Format()) && len(s.Catalog().found) > 0 { // older nodes know no sources
		if err := t.useServices(s.Catalog().configuration, nil, s.Catalog().discoveredNames()); err != nil {
			return err
		}
	}
	switch {
	case !feature.SpecEdits.In(s.Format()): // older nodes do not have it
		s.specIndex = 0
	case s.specIndex == 0:
		s.specIndex = s.index
	}
	if s.Format() < 4 {
		return t.forgetFormat4()
	}
	return nil
}
