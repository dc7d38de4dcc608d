package rota

import (
	"errors"
	"fmt"
	"slices"
)

// NewestFormat is the newest format of events that this version writes and reads.
//
//	1  the first release
//	2  Event.Author and Event.Guarded: several people can have overrides of one endpoint, and an override may be refused;
//	   an endpoint that a person drains serves if it is up and no other is
//	   Check.PathFrom, DataFrom and SendFrom, and Header.From: vantages read parts of a request from files or variables
//	   RegisterTemplate.Agents: which hosts may register themselves
//	   EventJoin and Event.Keys: certificates of replaced joins and of removed nodes are recognized
//	   EventAuthority: changes of the trusted root certificates
//	3  EventDiscover and Service.SameAs: services that sources find, with several names
//	   Check.AcceptRefused
//	4  EventTold: what receivers of notifications know
//	   EventResolve and Service.ByName: endpoints by host name
//	   Discovered.Leave: services that files name
//	   Check.BodyNot, Greeting and ProxyProtocol
//	   Policy.Families: one priority for both address families
//	   with OnAllDownFallback, a family without an endpoint that is up has no address while the other family serves
//	   Spec.Maintenance and Event.Planned: planned maintenance, and who ended it
//	   State.ZoneSerial: a serial for each zone
//	   Publishing.Unmanaged: records of services that were removed from the configuration; VerbRemove and VerbKeep
//	5  a new configuration decides only services again that it changes
//	   Event.Edit: only what an edit of the configuration changed
//	6  the same events; all nodes read reports in the format ReportCompact
//	7  Verdict.Unreachable and lost sites; Safety.FailOpenBelowSet and MaxChangeSet
//	   the answer from before the trouble when no endpoint is up; removed endpoints serve until a new one is up
//	   a hold that grows; slow start between priorities; a shorter warm-up
//	   EventFailback and Policy.Failback; Policy.ExpectUp
//	   Check.Source, Upgrade, SendHex, ExpectHex and StartTLS; KindUDP; WantOneOf
//	   EventLoad; EventDNSSEC
//	   EventService, Event.Added and Spec.Offer: services and endpoints that requests add
//	   EventUpdate and Event.Updated: records from UPDATE messages
//	   Discovered.Inputs: which discover blocks and files with targets are in force
//	   Endpoint.Conditions; Service.Namespace, Shared and RemovalDelay
//	   Window.TimeZone and Shifts, and SERVICE/HOST in its patterns
//	   Override.Match; a weaker override does not replace a stricter one of its author, and is lifted first
//	   Spec.Sites, Policy.Place and Stay, Verdict.UnreachableFrom; PickSticky; Endpoint.Alias; Service.Records
//	   Event.Zones and SharedZones: static records
//	8  Quorum.Dynamic and Written; Policy.WithoutLeader; Event.Ends
//	   SignedZone.Hold, GiveUp and Others, and ZoneKey.NoDS; a zone that comes back without dnssec is still signed
//	   Event.Backup; NodeZones.Serials
//	   ResolvedName.Failing and Conditions.NameFails
//	   a site that answers with errors can be lost; a drained endpoint that is up counts against a panic;
//	   endpoints that were unreachable before the others failed stay out when none is up
//
// All nodes of a cluster must get the same state from an event, and an older node would ignore fields that it does not know. So each leader
// says in EventLead which format all nodes support, and events of newer formats are refused until then. Increase NewestFormat for each new
// kind of event, each new field that Apply uses, and each changed rule of Apply.
const NewestFormat = 8

// Format returns the newest format that events may have now.
func (s *State) Format() int { return max(s.lead.Format, 1) }

// Format returns the oldest format that has everything in the event.
func (e *Event) Format() int {
	switch {
	case e.needsFormat8():
		return 8
	case e.Kind == EventFailback, e.Kind == EventLoad, e.Kind == EventDNSSEC, len(e.Signed) > 0, e.LacksMarks, e.Zones != nil, len(e.SharedZones) > 0,
		slices.ContainsFunc(e.Verdicts, func(v Verdict) bool { return v.needsFormat7() }),
		slices.ContainsFunc(e.Overrides, func(o Override) bool { return o.Match != "" }),
		e.Kind == EventUpdate, len(e.Updated) > 0, e.Kind == EventService, len(e.Added) > 0,
		e.Published != nil && slices.ContainsFunc(e.Published.Changes, Change.needsFormat7),
		e.Spec != nil && e.Spec.needsFormat7(), e.Edit != nil && e.Edit.needsFormat7(),
		e.Discovered != nil && (len(e.Discovered.Inputs) > 0 || slices.ContainsFunc(e.Discovered.Services, needsFormat7)):
		return 7
	case e.Edit != nil:
		return 5
	case e.Kind == EventTold, e.Kind == EventResolve, e.Planned, e.Instruction != nil && (e.Instruction.Verb == VerbRemove || e.Instruction.Verb == VerbKeep),
		e.Spec != nil && (len(e.Spec.Maintenance) > 0 || slices.ContainsFunc(e.Spec.Services, needsFormat4) || e.Spec.has((*Check).needsFormat4)),
		e.Spec != nil && slices.ContainsFunc(e.Spec.Registers, func(r RegisterTemplate) bool { return needsFormat4(r.Service) }),
		e.Discovered != nil && (e.Discovered.Leave || slices.ContainsFunc(e.Discovered.Services, needsFormat4) ||
			(&Spec{Services: e.Discovered.Services}).has((*Check).needsFormat4)):
		return 4
	case e.Kind == EventDiscover, e.Spec != nil && e.Spec.has(func(c *Check) bool { return c.AcceptRefused }):
		return 3
	case e.Author != "", e.Guarded, e.Kind == EventRestore && stacked(e.Overrides), e.Spec != nil && (e.Spec.has((*Check).SendsFrom) || e.Spec.namesAgents()),
		e.Kind == EventJoin, e.Kind == EventAuthority, len(e.Keys) > 0, slices.ContainsFunc(e.Removed, func(r Removed) bool { return r.GivenUp }):
		return 2
	}
	return 1
}

// needsFormat4 reports whether a service has host names, or uses one priority for both address families.
func needsFormat4(v Service) bool { return len(v.ByName) > 0 || v.Policy.Families == FamiliesTogether }

// needsFormat4 reports whether vantages of older versions would ignore a part of the check.
func (c *Check) needsFormat4() bool {
	return c.BodyNot != "" || c.Greeting != "" || c.ProxyProtocol != ""
}

// stacked reports whether an endpoint has several overrides.
func stacked(overrides []Override) bool {
	seen := map[EndpointID]bool{}
	for _, o := range overrides {
		if seen[o.Endpoint] {
			return true
		}
		seen[o.Endpoint] = true
	}
	return false
}

// has reports whether there is such a check.
func (s *Spec) has(such func(*Check) bool) bool {
	hasOne := func(e Endpoint) bool {
		return slices.ContainsFunc(e.Checks, func(u Use) bool { return u.Check != nil && such(u.Check) })
	}
	return slices.ContainsFunc(s.Services, func(v Service) bool {
		return slices.ContainsFunc(v.Endpoints, hasOne) || slices.ContainsFunc(v.ByName, hasOne)
	}) ||
		slices.ContainsFunc(s.Registers, func(r RegisterTemplate) bool { return hasOne(r.Endpoint) })
}

// namesAgents reports whether a template says which hosts may register themselves.
func (s *Spec) namesAgents() bool {
	return slices.ContainsFunc(s.Registers, func(t RegisterTemplate) bool { return t.Agents != nil })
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
	advanceUnreplicated(t)
	if s.Format() < 2 { // older nodes keep one override for each endpoint and no certificates, and all nodes must have the same state
		s.overrides.weaker = Map[EndpointID, []*Override]{}
		s.members.forgetFormat2()
	}
	if s.Format() < 3 && len(s.Catalog().found) > 0 { // older nodes know no sources
		if err := t.useServices(s.Catalog().configuration, nil, s.Catalog().discoveredNames()); err != nil {
			return err
		}
	}
	switch {
	case s.Format() < 5: // older nodes do not have it
		s.specIndex = 0
	case s.specIndex == 0:
		s.specIndex = s.index
	}
	if s.Format() < 4 {
		return t.forgetFormat4()
	}
	return nil
}

func (m *Members) forgetFormat2() {
	m.keys, m.joins, m.authority, m.removed = nil, nil, nil, slices.Clone(m.removed)
	for i := range m.removed {
		m.removed[i].GivenUp = false
	}
}

// forgetFormat4 leaves in the state what nodes of an older version have there, too. The addresses of host names become configured ones, as these nodes read them.
func (t *transaction) forgetFormat4() error {
	t.state.told, t.state.overrides.ended, t.state.resolved, t.state.publishing.unmanaged = nil, nil, nil, nil
	t.state.serials.unify()
	needs := func(v *Service) bool { return needsFormat4(*v) }
	found := slices.ContainsFunc(t.state.Catalog().found, func(x DiscoveredService) bool {
		return needs(&x.Service) && t.state.Catalog().own(x.Service.Name) != nil
	})
	configured := false
	for p := range t.state.Catalog().configured.all() {
		configured = configured || needs(&p.kind.like)
	}
	if len(t.state.Catalog().spec.Maintenance) == 0 && !found && !configured {
		return nil
	}
	plain := func(v *Service) {
		if v.Policy.Families != "" {
			v.Policy.Families = ""
			t.mustDecide(v.Name)
		}
		v.ByName, v.Endpoints = nil, slices.Clone(v.Endpoints)
		for i := range v.Endpoints {
			v.Endpoints[i].Name = ""
		}
	}
	s, err := t.state.Catalog().edit(func(v *Service) bool { return needs(v) || v.Policy.Families != "" }, plain)
	if err != nil {
		return err
	}
	s.spec.Maintenance = nil
	discovered := slices.Clone(t.state.Catalog().found)
	for i := range discovered {
		plain(&discovered[i].Service)
	}
	return t.useServices(s, discovered, nil)
}
