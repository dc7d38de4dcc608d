package configfile

import (
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// followersMarkAfter is how long other nodes leave it to the leader to add the marks of written keys. Of several such
// events, all but the first would be refused.
const followersMarkAfter = 3 * time.Second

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

// newReadingEvent puts this release's reading of a file in force, if it finds another meaning in the same files than
// the release that ran before. The file is examined only once: afterwards, a missing mark means that somebody has
// removed the key on another node.
func (s *Step) newReadingEvent(in Input) *state.Event {
	if !s.File.readAnew {
		return nil
	}
	rest, services := SpecOf(s.File.Config)
	rest.Vantages = in.State.SpecWithoutServices().Vantages
	e, _ := in.State.Revision().EventForNewReading(rest, services) // without an event, the file shows as different
	if e == nil {
		s.File.readAnew = false
		return nil
	}
	e.Reason = "a node is upgraded, and reads on_error or on_all_down in a new way"
	return e
}

// marksEvent tells the cluster which keys a person has written in the file, if an earlier release has stored it without marks. There
// is no event after a later edit on another node, because that edit may have removed a key.
func (s *Step) marksEvent(in Input) *state.Event {
	revision := in.State.Revision()
	trial := revisionOf(in.State) // the search compares all services, so it is made once
	if !revision.LacksMarks() || s.File.marksTried == trial {
		return nil
	}
	if turn := in.LacksMarksSince.Add(followersMarkAfter); !in.Role.Leads && in.Now.Before(turn) {
		s.Wake = turn
		return nil
	}
	rest, services := SpecOf(s.File.Config)
	rest.Vantages = in.State.SpecWithoutServices().Vantages
	e, _ := revision.EventForMarks(rest, services) // without an event, the file shows as different
	if e == nil {
		s.File.marksTried = trial
		return nil
	}
	e.Reason = "all nodes are upgraded, so all keys count as they are written"
	return e
}
