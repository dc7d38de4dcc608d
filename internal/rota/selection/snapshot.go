package selection

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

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

// Restored returns the selection after the event that restores a backup. present is the one before it, or nil.
func (s *Selection) Restored(at time.Time, index uint64, present *Selection) *Selection {
	sel := *s.Unpacked()
	sel.At, sel.Index, sel.byAddress = at, index, nil
	if present != nil {
		if sel.keepWithdrawn(present); sel.SameAnswer(present) {
			sel.At, sel.Index = present.At, present.Index
		}
	}
	return &sel
}

// keepWithdrawn takes over what publishers have to remove: the addresses of a family without endpoints, and the last CNAME.
func (s *Selection) keepWithdrawn(other *Selection) {
	if s.IsShifted() {
		s.usual.keepWithdrawn(other)
	}
	for _, t := range rota.AddressTypes {
		if p := s.Family(t); p.hasNoAnswerYet() && other.Family(t).Mode == ModeWithdrawn {
			*p = *other.Family(t)
		}
	}
	if !s.Fallback() && len(s.servingAliases()) == 0 {
		s.LastFallback = cmp.Or(other.LastFallback, s.LastFallback)
	}
	for i := range s.Places {
		place := s.Places[i].selection()
		place.keepWithdrawn(other.OfPlace(rota.Place(i)))
		s.Places[i] = place.asPlace()
	}
}
