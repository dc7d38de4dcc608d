package selection

import (
	"cmp"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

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
