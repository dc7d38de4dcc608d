package selection

import (
	"cmp"
	"slices"
)

// storedCandidate has the fields of a Candidate that are set only in a snapshot.
type storedCandidate struct {
	StoredCause   Cause `json:"newer_cause,omitempty"` // the cause, if the key "cause" has another one
	StoredDispute bool  `json:"disputed,omitempty"`    // the cause is CauseDisputed
}

// storedSelection has the field of a Selection that is set only in a snapshot. The other fields then have the usual selection.
type storedSelection struct {
	StoredShift []PlaceSelection `json:"shifted,omitempty"` // the shifted selection for all clients, and then for each place
}

// ToStore returns the selection for a snapshot. Newer causes and shifts are stored under keys of their own, which earlier
// releases ignored. That layout is part of format 11.
func (s *Selection) ToStore() *Selection {
	if s.IsShifted() {
		stored := *s.Usual().ToStore()
		stored.StoredShift = []PlaceSelection{s.asPlace()}
		for p := range s.CountPlaces() {
			stored.StoredShift = append(stored.StoredShift, s.OfPlace(p).asPlace())
		}
		return &stored
	}
	if s.places != nil {
		stored := *s
		for p := range s.CountPlaces() {
			stored.Places = append(stored.Places, s.OfPlace(p).withCandidates(storeDispute).asPlace())
		}
		s, stored.places = &stored, nil
	}
	return s.withCandidates(func(m Candidate) Candidate {
		m = storeDispute(m)
		if older := m.Cause.storedAs(); older != m.Cause {
			m.Cause, m.StoredCause = older, m.Cause
		}
		return m
	})
}

// FromStored undoes ToStore.
func (s *Selection) FromStored() *Selection {
	if len(s.StoredShift) > 0 {
		usual := *s
		usual.StoredShift = nil
		shifted, all := usual, s.StoredShift[0]
		shifted.V4, shifted.V6, shifted.LastFallback = all.V4, all.V6, all.LastFallback
		shifted.Places, shifted.byAddress = s.StoredShift[1:], nil
		return shifted.over(usual.FromStored())
	}
	if len(s.Places) > 0 {
		read := *s
		read.Places = make([]PlaceSelection, len(s.Places))
		for i, p := range s.Places {
			read.Places[i] = p.selection().withCandidates(readDispute).asPlace()
		}
		s = &read
	}
	return s.withCandidates(func(m Candidate) Candidate {
		m.Cause, m.StoredCause = cmp.Or(m.StoredCause, m.Cause), CauseNone
		return readDispute(m)
	})
}

// Unpacked returns a selection of a State in the form that Packer.Pack takes.
func (s *Selection) Unpacked() *Selection { return s.ToStore().FromStored() }

// storeDispute replaces CauseDisputed. A snapshot has that cause as StoredDispute, not as StoredCause.
func storeDispute(m Candidate) Candidate {
	if m.Cause == CauseDisputed {
		m.Cause, m.StoredDispute = CauseDelayed, true
	}
	return m
}

func readDispute(m Candidate) Candidate {
	if m.StoredDispute {
		m.Cause, m.StoredDispute = CauseDisputed, false
	}
	return m
}

// withCandidates returns the selection with changed candidates. It is a copy only if one has changed.
func (s *Selection) withCandidates(change func(Candidate) Candidate) *Selection {
	changes := func(m Candidate) bool { return change(m).Cause != m.Cause }
	if !slices.ContainsFunc(s.V4.Candidates, changes) && !slices.ContainsFunc(s.V6.Candidates, changes) {
		return s
	}
	out := *s
	out.byAddress = nil
	for _, p := range []*FamilyPick{&out.V4, &out.V6} {
		p.Candidates = slices.Clone(p.Candidates)
		for i, m := range p.Candidates {
			p.Candidates[i] = change(m)
		}
	}
	return &out
}

// storedAs returns the cause that a snapshot has under the key "cause". See Selection.ToStore.
func (c Cause) storedAs() Cause {
	switch c {
	case CauseReplaced, CauseHandingBack, CauseShiftedTo:
		return CauseNone
	case CauseAliasDown:
		return CauseDown
	case CauseAwaitsFailback, CauseUnexpected, CauseFartherSite, CauseNoClients, CauseOtherType, CauseShiftedAway:
		return CauseLowerPriority
	case CauseSecondPrimary:
		return CauseNotLastGood
	case CausePending:
		return CauseWaiting
	case CauseDisputed:
		return CauseDelayed
	}
	return c
}
