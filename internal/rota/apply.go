package rota

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrStale says that an event's index is not above the state's.
var ErrStale = errors.New("event is not newer than the state")

// ErrDuplicate says that an event with the same id was applied before.
var ErrDuplicate = errors.New("event was applied before")

// Apply returns the state after e, and does not change s. If e cannot be applied, it returns an error and a state that differs only in its
// index, so that all nodes continue alike.
func (s *State) Apply(e Event) (*State, error) {
	if e.Index <= s.index && s.index != 0 {
		return s, fmt.Errorf("%w: index %d after %d", ErrStale, e.Index, s.index)
	}
	t := &transaction{State: *s, before: s.compiled()}
	t.now = e.At.Round(0).UTC() // other nodes do not have this process's time zone and monotonic clock
	t.index, t.at = e.Index, t.now
	t.dropExpired()
	for id := range t.weaker.all() { // when the strictest has expired, the next one counts at once, not only after the next tick
		if t.freeze == nil && t.expireOverrides(id) {
			t.mustDecide(id.Service)
		}
	}
	if err := t.apply(e); err != nil {
		refused := *s
		refused.index = e.Index
		return &refused, fmt.Errorf("event %d (%s): %w", e.Index, e.Kind, err)
	}
	if t.now.Before(s.at) {
		// The clock went back: whatever waits for a time that is now far away is decided again, and so are overrides.
		for n := range t.waiting.all() {
			t.mustDecide(n)
		}
		for id := range t.overrides.all() {
			t.mustDecide(id.Service)
		}
	}
	if s.freeze == nil || t.freeze == nil || e.Kind.ByPerson() {
		t.decideServices()
	}
	if t.spec != s.spec || t.overrides != s.overrides || t.freeze != s.freeze {
		changedKeys(s.overrides, t.overrides, func(id EndpointID) { t.respecify(id.Service) })
		for id := range t.overrides.all() { // some may have expired
			t.respecify(id.Service)
		}
		t.updateLazyTargets(t.respecified)
	}
	return t.result(), nil
}

// transaction is the next state while Apply makes it, with the services that must be decided again.
type transaction struct {
	State
	now            time.Time
	before         *compiled
	undecided      map[Name]bool
	respecified    map[Name]bool // services with another definition than before
	failingBack    map[Name]bool // services of an EventFailback
	releasing      map[Name]bool // services whose replaced addresses a VerbApply ends
	serialAdvanced bool

	verdictPacker   verdictPacker
	selectionPacker selectionPacker
}

// result returns a copy of the state, which does not depend on the transaction.
func (t *transaction) result() *State {
	out := t.State
	return &out
}

func (t *transaction) mustDecide(n Name) {
	if t.undecided == nil {
		t.undecided = map[Name]bool{}
	}
	t.undecided[n] = true
}

func (t *transaction) respecify(n Name) {
	if t.respecified == nil {
		t.respecified = map[Name]bool{}
	}
	t.respecified[n] = true
}

func (t *transaction) apply(e Event) error {
	if at, ok := t.AppliedAt(e.ID); ok {
		return fmt.Errorf("%w, as event %d", ErrDuplicate, at)
	}
	if e.ID != "" {
		if len(e.ID) > MaxEventID {
			return fmt.Errorf("its id takes %d bytes, want at most %d", len(e.ID), MaxEventID)
		}
		kept := t.seen[max(0, len(t.seen)-MaxSeen+1):]
		t.seen = append(kept[:len(kept):len(kept)], AppliedEvent{e.ID, e.Index})
	}
	switch e.Kind {
	case EventSpec:
		t.lacksMarks = false
		switch {
		case e.Edit != nil:
			edited, err := t.edited(e.Edit)
			if err != nil {
				return err
			}
			return t.applyConfiguration(edited)
		case e.Spec == nil:
			return errors.New("holds no spec")
		}
		return t.applySpec(*e.Spec)
	case EventVerdicts:
		var decided []pentry[TargetID, *Verdict]
		for i := range e.Verdicts {
			if i > 0 && e.Verdicts[i].Target <= e.Verdicts[i-1].Target { // one may depend on an earlier one
				t.verdicts, decided = t.verdicts.withAll(decided), nil
			}
			decided = t.applyVerdict(e.Verdicts[i], decided)
		}
		t.verdicts = t.verdicts.withAll(decided)
	case EventOverride:
		return t.override(e)
	case EventLift:
		t.lift(e)
	case EventTick:
		t.applyTick()
	case EventLead:
		switch {
		case e.Lead == nil:
			return errors.New("names no leader")
		case e.Lead.Term < t.lead.Term || e.Lead.Term == t.lead.Term && t.lead.Node != "" && e.Lead.Node != t.lead.Node:
			return fmt.Errorf("%s leads in term %d, which is not after %s in term %d", e.Lead.Node, e.Lead.Term, t.lead.Node, t.lead.Term)
		}
		was := t.Format()
		t.lead, t.leasesSince = *e.Lead, t.now
		switch {
		case was < 7 && t.Format() >= 7: // no service is decided again, so an upgrade changes no answer
			t.lacksMarks = t.compiled().configured.n+len(t.compiled().spec.Registers) > 0
		case was >= 7 && t.Format() < 7:
			if err := t.forgetFormat7(); err != nil {
				return err
			}
		}
		if t.Format() < 2 { // older nodes keep one override for each endpoint and no certificates, and all nodes must have the same state
			t.weaker, t.keys, t.joins, t.authority = pmap[EndpointID, []*Override]{}, nil, nil, nil
			t.removed = slices.Clone(t.removed)
			for i := range t.removed {
				t.removed[i].GivenUp = false
			}
		}
		if t.Format() < 3 && len(t.discovered) > 0 { // older nodes know no sources
			if err := t.useDiscovered(nil, t.discoveredNames()); err != nil {
				return err
			}
		}
		switch {
		case t.Format() < 5: // older nodes do not have it
			t.specIndex = 0
		case t.specIndex == 0:
			t.specIndex = t.index
		}
		if t.Format() < 4 {
			return t.forgetFormat4()
		}
	case EventPublished:
		t.dropWrittenLeftovers(e.Published)
	case EventVantages:
		if len(e.Vantages) == 0 {
			return errors.New("names no vantage")
		}
		next := t.compiled().configuration
		next.spec.Vantages = e.Vantages
		return t.useConfiguration(next)
	case EventNodes:
		if err := t.applyNodes(e.Nodes); err != nil {
			return err
		}
		return t.addKeys(e.Keys)
	case EventJoin:
		return t.applyJoin(e.Join)
	case EventRestore:
		return t.restore(e)
	case EventFreeze:
		t.applyFreeze(e.Actor, e.Reason)
	case EventThaw:
		t.applyThaw()
	case EventInstruct:
		return t.instruct(e)
	case EventRegister:
		return t.register(e)
	case EventDeregister:
		return t.deregister(e)
	case EventAuthority:
		return t.applyAuthority(e.Authority)
	case EventDiscover:
		return t.discover(e.Discovered)
	case EventTold:
		return t.tell(e.Told)
	case EventResolve:
		return t.resolve(e.Resolved)
	case EventFailback:
		return t.failBack(e.Failback)
	default:
		return errors.New("this version does not know this kind of event: upgrade this node")
	}
	return nil
}

// restore uses the configuration and the overrides of a backup. The verdicts, the serial and the terms of today stay.
func (t *transaction) restore(e Event) error {
	if e.Spec == nil {
		return errors.New("holds no spec")
	}
	if err := t.restoreInstructions(e); err != nil {
		return err
	}
	if err := t.applySpec(*e.Spec); err != nil {
		return err
	}
	t.lacksMarks = e.LacksMarks && t.KnowsMarks()
	t.overrides, t.weaker = pmap[EndpointID, *Override]{}, pmap[EndpointID, []*Override]{}
	if err := t.restoreHosts(e.Registrations); err != nil {
		return err
	}
	for _, o := range e.Overrides {
		if err := t.checkOverride(o); err != nil {
			return err
		}
		t.setOverrides(o.Endpoint, append(t.overridesOf(o.Endpoint), &o))
	}
	for _, r := range e.Removed {
		if !slices.ContainsFunc(t.nodes, func(n Node) bool { return n.ID == r.ID }) {
			t.addRemoved(r)
		}
	}
	return nil
}

func (t *transaction) applySpec(s Spec) error {
	next, err := t.compiled().pack(s)
	if err != nil {
		return err
	}
	return t.applyConfiguration(next)
}

// applyConfiguration puts a configuration in force in which the nodes of the cluster vote, if nodes vote.
func (t *transaction) applyConfiguration(next configuration) error {
	next.spec = t.withNodesVoting(next.spec)
	return t.useConfiguration(next)
}

func (t *transaction) useConfiguration(s configuration) error {
	s, err := t.withAllAddresses(s)
	if err != nil {
		return err
	}
	e, err := t.compile(s, t.discovered, resolveClaims(s, t.discovered, t.hosts))
	if err != nil {
		return err
	}
	if t.compiled().spec.Static != s.spec.Static {
		t.advanceSerial("")
	}
	before := t.State
	t.carryVerdictsOver(e.next)
	t.startTrials(e.next)
	t.useSpec(e)
	t.rememberRemoved(&before)
	if t.Format() < 5 { // older nodes decide all, and all nodes must have the same state
		t.decideAll()
		return nil
	}
	t.specIndex = t.index
	for n := range t.respecified {
		t.mustDecide(n)
	}
	t.decideDue()
	return nil
}

// decideDue decides the services again whose answer may depend on the time.
func (t *transaction) decideDue() {
	for n, at := range t.waiting.all() {
		if !at.After(t.now) {
			t.mustDecide(n)
		}
	}
	for id := range t.overrides.all() {
		t.mustDecide(id.Service)
	}
}

// decideAll decides all services again.
func (t *transaction) decideAll() {
	for p := range t.compiled().services.all() {
		t.mustDecide(p.name)
	}
}

// compile makes the next compiled spec, and remembers which services differ. The caller puts it in force with useSpec.
func (t *transaction) compile(s configuration, found []DiscoveredService, hosts []*registered) (*edit, error) {
	e, err := compile(t.compiled(), s, found, hosts)
	if err != nil {
		return nil, err
	}
	for _, n := range e.changed {
		t.respecify(n)
	}
	return e, nil
}

// useSpec puts a compiled configuration with its registered hosts in force. The caller says which services must be decided again (mustDecide).
func (t *transaction) useSpec(e *edit) {
	c := e.next
	t.spec = c
	if len(t.resolved) > 0 {
		t.resolved = slices.DeleteFunc(slices.Clone(t.resolved), func(r ResolvedName) bool {
			_, used := slices.BinarySearch(c.hostNames, r.Name)
			return !used
		})
	}
	t.setHosts(c.hosts)
	for _, id := range e.gone {
		t.verdicts, t.frozenVerdicts, t.lazy = t.verdicts.without(id), t.frozenVerdicts.without(id), t.lazy.without(id)
	}
	for _, n := range e.changed {
		if _, decided := t.selections.get(n); !decided || serviceNamed(c.services, n) != nil {
			continue
		}
		t.selections = t.selections.without(n)
		t.waiting = t.waiting.without(n)
		t.trials = t.trials.without(n)
		t.advanceOf(t.before.service(n))
	}
}

// applyVerdict adds a verdict to those that the event has decided.
func (t *transaction) applyVerdict(v Verdict, decided []pentry[TargetID, *Verdict]) []pentry[TargetID, *Verdict] {
	target := t.compiled().usedTarget(v.Target)
	if target == nil {
		return decided // its service was removed from the configuration
	}
	last, ok := t.verdicts.get(v.Target)
	v.Awaited = ok && v.Status != Up && (last.Awaited || v.Status == Unknown && (last.Status == Down || last.Status == Draining))
	if ok && v.Status == Unknown {
		v.Weight = last.Weight
	}
	decided = append(decided, pentry[TargetID, *Verdict]{target.id, t.verdictPacker.pack(&v)}) // the id shares the memory of the target's
	services := target.services()
	if v.Status == Up && t.trials.len() > 0 && t.freeze == nil { // trials do not end during a freeze
		t.endTrials(v.Target, services)
	}
	for _, n := range services {
		t.mustDecide(n)
	}
	return decided
}

func (t *transaction) applyTick() {
	if t.freeze != nil {
		return
	}
	for id := range t.overrides.all() {
		if t.expireOverrides(id) {
			t.mustDecide(id.Service)
		}
	}
	t.expireLeases()
	for n, at := range t.waiting.all() {
		if !at.After(t.now) {
			t.mustDecide(n)
		}
	}
}
