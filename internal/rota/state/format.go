package state

import (
	"errors"
	"fmt"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// Format returns the format that the latest leader has announced. In stored data it may be below rota.OldestFormat, but
// the rules of that format apply nevertheless.
func (s *State) Format() int { return max(s.lead.Format, 1) }

// Format returns the oldest supported format that has everything in the event. See the package feature.
func (e *Event) Format() int {
	format := rota.OldestFormat
	if e.hasSecretTexts() {
		format = int(feature.EventsCarrySecretTexts)
	}
	for i := range e.Following { // They are applied with this event.
		format = max(format, e.Following[i].Format())
	}
	return format
}

// applyLead notes a new leader with its format.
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
	s.noteMissingMarks(was)
	s.followSpecIndex()
	t.skipLostSerials()
	t.advanceUnreplicated()
	return nil
}
