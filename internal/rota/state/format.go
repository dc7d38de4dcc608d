package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// Format returns the format that the latest leader has announced. In stored data it may be below rota.OldestFormat, but
// the rules of that format apply nevertheless.
func (s *State) Format() int { return max(s.lead.Format, 1) }

// Format returns the oldest supported format that has everything in the event. See the package feature.
func (e *Event) Format() int {
	if e.reportsPromotion() {
		return int(feature.ReportedPrimaries)
	}
	if anyIsClosed(e.Verdicts) || e.Backup != nil && (anyIsClosed(e.Backup.Verdicts) || anyIsClosed(e.Backup.FrozenVerdicts)) {
		return int(feature.ClosedLeaveInPanic)
	}
	return rota.OldestFormat
}

func anyIsClosed(verdicts []rota.Verdict) bool {
	return slices.ContainsFunc(verdicts, func(v rota.Verdict) bool { return v.Closed })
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

// MarshalJSON writes the type HTTPS by its number.
func (p Published) MarshalJSON() ([]byte, error) {
	type plain Published
	return marshalWithTypeNumbers(plain(p))
}

// MarshalJSON writes the type HTTPS by its number.
func (l Leftover) MarshalJSON() ([]byte, error) {
	type plain Leftover
	return marshalWithTypeNumbers(plain(l))
}

// marshalWithTypeNumbers writes the type HTTPS by its number (RFC 3597). That spelling is part of format 11.
// No text can match, because JSON escapes its quotes.
func marshalWithTypeNumbers(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return []byte(strings.ReplaceAll(string(text), `"type":"HTTPS"`, `"type":"TYPE65"`)), err
}
