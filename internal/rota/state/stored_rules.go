package state

import (
	"errors"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// This file only opens old data. The events of an old log are applied with today's rules, which may select other answers.
// The rules here are the exceptions, because without them a replay would change what people have stored.

const (
	specIndexSince        = 5
	stackedOverridesSince = 7
)

// hasSpecIndex reports whether the state notes which event has put the configuration in force. The first edit in an old
// log names the EventLead that began format 5, and would be refused if the state had noted an earlier event.
func (s *State) hasSpecIndex() bool { return s.Format() >= specIndexSince }

// followSpecIndex begins or ends the counting of hasSpecIndex after an EventLead.
func (s *State) followSpecIndex() {
	switch {
	case !s.hasSpecIndex():
		s.specIndex = 0
	case s.specIndex == 0:
		s.specIndex = s.index
	}
}

// replacesAllOverrides reports whether a new override replaces every override that its author has for the endpoint. If a
// maintenance in an old log outlasted the drain that had replaced it, the lift of that drain would leave the endpoint out.
func (s *State) replacesAllOverrides() bool { return s.Format() < stackedOverridesSince }

// restoreParts applies an EventRestore from before format 8, which lists some parts of a backup. The verdicts, the serial
// and the terms stay.
func (t *transaction) restoreParts(e Event) error {
	overrides := &t.state.overrides
	if e.Spec == nil {
		return errors.New("holds no spec")
	}
	if err := t.restoreInstructions(e); err != nil {
		return err
	}
	if err := t.applySpec(*e.Spec); err != nil {
		return err
	}
	if err := t.restoreAdded(e); err != nil {
		return err
	}
	t.restoreZones(e.SharedZones)
	t.state.lacksMarks = e.LacksMarks
	overrides.strictest, overrides.weaker = immutable.Map[rota.EndpointID, *rota.Override]{}, immutable.Map[rota.EndpointID, []*rota.Override]{}
	if err := t.restoreHosts(e.Registrations); err != nil {
		return err
	}
	for _, o := range e.Overrides {
		if err := t.state.OverrideRules().check(o); err != nil {
			return err
		}
		overrides.set(o.Endpoint, append(overrides.of(o.Endpoint), &o))
	}
	t.state.updates.setRecords(t, e.Updated)
	t.state.members.restoreRemoved(e.Removed)
	return nil
}
