package selection

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// PlaceSelection is the selection for one place in a Snapshot.
type PlaceSelection struct {
	V4           FamilyPick `json:"v4,omitzero"`
	V6           FamilyPick `json:"v6,omitzero"`
	LastFallback rota.Name  `json:"alias,omitempty"`
}

func (s *Selection) asPlace() PlaceSelection { return PlaceSelection{s.V4, s.V6, s.LastFallback} }

func (p PlaceSelection) selection() *Selection {
	return &Selection{V4: p.V4, V6: p.V6, LastFallback: p.LastFallback}
}

// CountPlaces returns for how many places the service has selections; 0 if it needs none.
func (s *Selection) CountPlaces() rota.Place {
	if s == nil || s.places == nil {
		return 0
	}
	return rota.Place(len(*s.places))
}

// OfPlace returns the selection for a place as it was chosen, with one candidate for each alias. A service without places returns its own.
func (s *Selection) OfPlace(p rota.Place) *Selection {
	if s.places == nil {
		return s
	}
	if p >= s.CountPlaces() {
		p = rota.DefaultPlace
	}
	out := *(*s.places)[p].Read(s.Service)
	out.Service, out.At, out.Index, out.DisabledSince = s.Service, s.At, s.Index, s.DisabledSince
	return &out
}

// samePlaces compares the places of a selection that was just chosen with those of a stored one.
func (s *Selection) samePlaces(stored *Selection, same func(a, b *Selection) bool) bool {
	if len(s.Places) != int(stored.CountPlaces()) {
		return false
	}
	for i, p := range s.Places {
		if a, b := p.selection(), (*stored.places)[i].Read(""); !same(a, b) || !a.sameAliases(b) {
			return false
		}
	}
	return true
}

// unite returns the selection of a service with these places: an endpoint serves if it does for any, and a family is in panic if it is for any.
// Its other arguments are those of choose.
func unite(v *rota.Service, endpoints []EndpointState, prev *Selection, d Decision, places []*Selection) *Selection {
	// Only the health of each address is used of this choice.
	plain := *v
	plain.Policy, plain.Safety, d.Released = rota.Policy{}, rota.DefaultSafety(), true
	all := choose(&plain, endpoints, prev, d)
	all.Next, all.LastFallback = time.Time{}, places[rota.DefaultPlace].LastFallback
	shown := make([]*Selection, len(places))
	for i, p := range places {
		all.Places, shown[i] = append(all.Places, p.asPlace()), p.WithAliasAddresses(all)
		if !p.Next.IsZero() && (all.Next.IsZero() || p.Next.Before(all.Next)) {
			all.Next = p.Next
		}
		if p.Fallback() {
			all.LastFallback = p.LastFallback
		}
	}
	for _, t := range rota.AddressTypes {
		if p := all.Family(t); p.Mode != ModeAbsent && p.Mode != ModeWithdrawn {
			if p.unite(t, shown); prev != nil && prev.Family(t).Mode == p.Mode {
				p.Since = prev.Family(t).Since
			} else {
				p.Since = d.Now
			}
		}
	}
	return all
}

// unite gives each candidate the step and the cause that it has in a place where it serves, or else where its rank is best.
func (p *FamilyPick) unite(t rota.Type, places []*Selection) {
	best, index := make([]*Candidate, len(p.Candidates)), p.Index()
	var replaced FamilyPick
	p.Mode = ModeNormal
	for _, place := range places {
		pick := place.Answered(t)
		if !p.Mode.Panic() && (pick.Mode.Panic() || pick.Mode == ModeWarmup) {
			p.Mode = pick.Mode
		}
		if pick.ServesReplaced() && len(replaced.Candidates) == 0 {
			replaced.Candidates = slices.DeleteFunc(slices.Clone(pick.Candidates), func(m Candidate) bool { return index.Find(m.Address) != nil })
		}
		for j := range pick.Candidates {
			m := &pick.Candidates[j]
			i := index.Position(m.Address)
			if i < 0 {
				continue
			}
			if m.Priority == pick.FailedOverTo {
				p.FailedOverTo = max(p.FailedOverTo, p.Candidates[i].Priority, 1)
			}
			if b := best[i]; b == nil || m.Serves() && !b.Serves() || m.Serves() == b.Serves() && m.Priority < b.Priority {
				best[i] = m
			}
		}
	}
	for i, b := range best {
		switch m := &p.Candidates[i]; {
		case b != nil && (b.Health == m.Health || b.Serves()):
			priority, health := m.Priority, m.Health
			*m = *b
			m.Priority, m.Health = priority, health
		case m.Cause.Origin() == ByPerson:
			m.Step = StepEligible
		case m.EffectiveHealth() == rota.Down:
			m.Step, m.Cause = StepEligible, CauseDown
		default:
			m.Step, m.Cause = StepPlace, CauseNoClients
		}
	}
	p.Candidates = append(p.Candidates, replaced.Candidates...)
}

// isPlain reports whether health alone chooses among the endpoints of a family.
func (p *FamilyPick) isPlain() bool {
	return p.Mode == ModeAbsent || p.Mode == ModeNormal && !slices.ContainsFunc(p.Candidates, func(m Candidate) bool {
		return !m.proven() || m.Cause == CauseReplaced || m.Cause == CauseNoClients
	})
}

// UnitedRecords returns the records that the clients of any place get.
func (s *Selection) UnitedRecords(v *rota.Service, format int) Records {
	if !v.HasAliases() && s.V4.isPlain() && s.V6.isPlain() { // the usual case needs no look at each place
		return s.RecordsOf(v, format, false)
	}
	var out Records
	known := map[RR]bool{}
	for p := range s.CountPlaces() {
		for _, set := range s.OfPlace(p).RecordsOf(v, format, false) {
			set.RRs = slices.DeleteFunc(set.RRs, func(rr RR) bool {
				data := RR{Address: rr.Address, Target: rr.Target}
				was := known[data]
				known[data] = true
				return was
			})
			switch i := slices.IndexFunc(out, func(o RecordSet) bool { return o.Type == set.Type }); {
			case i < 0:
				out = append(out, set)
			case len(out[i].RRs) == 0:
				out[i] = set
			default:
				out[i].RRs = append(out[i].RRs, set.RRs...)
			}
		}
	}
	order := []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME}
	slices.SortFunc(out, func(a, b RecordSet) int { return slices.Index(order, a.Type) - slices.Index(order, b.Type) })
	return out
}
