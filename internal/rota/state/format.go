package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// Format returns the format that the latest leader has announced. In stored data it may be below rota.OldestFormat, but
// the rules of that format apply nevertheless.
func (s *State) Format() int { return max(s.lead.Format, 1) }

// Format returns the oldest supported format that has everything in the event. See the package feature.
func (e *Event) Format() int {
	inBackup := e.Backup != nil && (anyHasCauses(e.Backup.Verdicts) || anyHasCauses(e.Backup.FrozenVerdicts))
	if anyHasCauses(e.Verdicts) || inBackup {
		return int(feature.VoteCauses)
	}
	inBackup = e.Backup != nil && (anyEndsWithServer(e.Backup.Overrides) || anyEndsWithServer(e.Backup.Weaker))
	if anyEndsWithServer(e.Overrides) || anyEndsWithServer(e.Ends) || inBackup {
		return int(feature.OrdersEndWithServer)
	}
	format := rota.OldestFormat
	for i := range e.Following { // They are applied with this event.
		format = max(format, e.Following[i].Format())
	}
	return format
}

func anyEndsWithServer(overrides []rota.Override) bool {
	return slices.ContainsFunc(overrides, func(o rota.Override) bool {
		return o.EndsWithServer || o.Host != "" || o.ServerGone
	})
}

func anyHasCauses(verdicts []rota.Verdict) bool {
	hasCause := func(v rota.Vote) bool { return v.Cause != 0 }
	return slices.ContainsFunc(verdicts, func(v rota.Verdict) bool { return slices.ContainsFunc(v.Votes, hasCause) })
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
