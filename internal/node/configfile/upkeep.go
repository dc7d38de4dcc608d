package configfile

import "github.com/rota-dns/rota/internal/rota/state"

// upkeepEvent returns an event that completes the state from a file that was not edited, or nil. Such events follow a
// join or an upgrade. They are no edits, so they never replace what another node has put in force.
func (s *Step) upkeepEvent(in Input) *state.Event {
	if in.Role.Alone && !s.File.Applied { // the event with its services will have everything
		return nil
	}
	if in.Now.Before(s.File.notBefore) { // this node may not have received its last event yet
		s.Wake = s.File.notBefore
		return nil
	}
	if zones := in.Zones.missing(in.State, s.File.Config, in.Role.Leads); zones != nil {
		return &state.Event{Kind: state.EventSpec, Reason: reasonOfEdit, Zones: zones}
	}
	if in.State.Frozen() != nil {
		return nil
	}
	if e := s.newReadingEvent(in); e != nil {
		return e
	}
	return s.marksEvent(in)
}
