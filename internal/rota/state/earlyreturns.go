package state

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// WithEarlyReturns returns a local copy of a committed state with only the committed verdicts, or nil if none is needed. It continues those selections of
// the copy old to which an endpoint has returned earlier than at the leader. Otherwise the leader's min_hold or slow start would move the clients away again.
func (s *State) WithEarlyReturns(old *State, at time.Time) *State {
	for early := old.onlyAheadOf(s); early.local.services.Len() > 0; {
		next, continued := s.LocalCopy(at, nil, nil, func(*State) []rota.Verdict { return nil }, early), early.local.services.Len()
		if early = next.onlyAheadOf(s); early.local.services.Len() >= continued { // the committed verdicts and overrides have ended none
			return next
		}
	}
	return nil
}

// onlyAheadOf returns a local copy from which LocalCopy continues only the selections with Selection.IsAheadOf.
func (s *State) onlyAheadOf(committed *State) *State {
	out := *s
	for n := range s.local.services.All() {
		if !s.Selection(n).IsAheadOf(committed.Selection(n)) {
			out.local.services = out.local.services.Without(n)
		}
	}
	return &out
}

// LocalDeadline returns when time alone may change a service that is DecidedLocally, or zero.
func (s *State) LocalDeadline() (first time.Time) {
	for n, at := range s.waiting.All() {
		if s.Frozen() == nil && s.DecidedLocally(n) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}
