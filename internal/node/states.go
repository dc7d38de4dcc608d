package node

import (
	"github.com/rota-dns/rota/internal/rota/state"
)

// states says which state counts for what. All three are the same, unless the node decides alone or is frozen by its file.
type states struct {
	events eventLog
	local  *localDecider
	freeze *freezer
}

// committed is what a leader has decided. Only this is published, transferred or stored, so that a serial names one zone. On a replica that
// loses the Lease, it returns to the last state that it could store.
func (s *states) committed() *state.State { return s.events.State() }

// decided adds what this node has decided alone. People see this state. It has all events that committed had before the call.
func (s *states) decided() *state.State {
	committed, c := s.committed(), s.local.current.Load()
	if c != nil && c.state.Committed() != committed || s.local.resuming.Load() {
		s.local.decide(nil)
		committed, c = s.committed(), s.local.current.Load()
	}
	if c == nil {
		return committed
	}
	return c.state
}

// answered is what the name server answers from: decided, as it was when the node was frozen. A freeze from before there were services does not count,
// because resolvers would learn that names do not exist.
func (s *states) answered() *state.State {
	if f := s.freeze.frozen.Load(); f != nil && f.answers.ServiceList().Len() > 0 {
		return f.answers
	}
	return s.decided()
}

// answeredIfFrozen is answered while this node is frozen, and otherwise nil.
func (s *states) answeredIfFrozen() *state.State {
	if s.freeze.frozen.Load() == nil {
		return nil
	}
	return s.answered()
}

// decidedSource is an api.Source of the decided state. Its users wait only for events.
type decidedSource struct{ *states }

func (s decidedSource) State() *state.State      { return s.decided() }
func (s decidedSource) Changed() <-chan struct{} { return s.events.Changed() }
