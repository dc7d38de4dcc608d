package selection

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// CanFailOver reports whether in one address family clients get an endpoint that fails, or none at all, while another one is
// up; or one that a person took out, while another one can serve.
func (s *Selection) CanFailOver(endpoints []EndpointState) bool {
	if s == nil {
		return false
	}
	for _, t := range rota.AddressTypes {
		fails := s.Family(t).Mode.givesNoAddresses()
		var up, drainedUp, servesTakenOut bool
		for i := range endpoints {
			e := &endpoints[i]
			if e.Family != t && !e.Endpoint.Alias {
				continue
			}
			m := s.Candidate(e.Address)
			switch serves := m != nil && m.Serves(); {
			case e.Health == rota.Up && e.Override.TakesOut():
				drainedUp, servesTakenOut = drainedUp || e.ServesAsLast, servesTakenOut || serves
			case e.Health == rota.Up:
				up = true
			case e.Health != rota.Unknown:
				fails = fails || serves && m.Cause != CauseForcedUp
			}
		}
		if fails && (up || drainedUp) || servesTakenOut && up {
			return true
		}
	}
	return false
}

// IsAheadOf reports whether an endpoint serves that min_hold keeps out of another selection of the service, or that has a smaller share in its slow
// start there. Both may be nil.
func (s *Selection) IsAheadOf(other *Selection) bool {
	if s == nil || other == nil {
		return false
	}
	for p := range max(s.CountPlaces(), 1) {
		shares := map[netip.Addr]uint64{}
		for _, m := range s.OfPlace(p).Candidates() {
			if m.Serves() {
				shares[m.Address] = Percent(m.Share)
			}
		}
		for _, late := range other.OfPlace(p).Candidates() {
			own := shares[late.Address]
			hasEndedDelay := late.Cause == CauseDelayed && own > 0
			isFurtherInSlowStart := !late.Back.IsZero() && own > Percent(late.Share)
			if hasEndedDelay || isFurtherInSlowStart {
				return true
			}
		}
	}
	return false
}

// WithFailures returns the same answer, in which the endpoints that do not serve are down if they are down in endpoints. It returns nil if that changes nothing.
func (s *Selection) WithFailures(endpoints []EndpointState) *Selection {
	failed := map[netip.Addr]bool{}
	for i := range endpoints {
		if e := &endpoints[i]; e.Health == rota.Down && e.Override == nil {
			if m := s.Candidate(e.Address); m != nil && !m.Serves() && m.Health == rota.Up {
				failed[e.Address] = true
			}
		}
	}
	if len(failed) == 0 || s.WarmingUp() {
		return nil
	}
	return s.withEachPlace(func(_ rota.Place, _ rota.Type, candidates []Candidate) {
		for i := range candidates {
			if m := &candidates[i]; failed[m.Address] {
				m.Health, m.Step, m.Cause = rota.Down, StepEligible, CauseDown
			}
		}
	})
}

// WithRemovalsOf returns a selection to continue from. The endpoints that health has taken out are as in another selection of the service.
func (s *Selection) WithRemovalsOf(other *Selection) *Selection {
	return s.Usual().withEachPlace(func(p rota.Place, t rota.Type, candidates []Candidate) {
		of := other.Usual().OfPlace(p).Family(t).Index() // an alias has the same address in both families
		for i, m := range candidates {
			if !m.Left.IsZero() {
				candidates[i] = *cmp.Or(of.Find(m.Address), &m)
			}
		}
	})
}

// withEachPlace returns a copy, and lets change edit its candidates for each place and family. Those of the whole service count as the default place.
func (s *Selection) withEachPlace(change func(rota.Place, rota.Type, []Candidate)) *Selection {
	out := *s.Unpacked()
	edit := func(p rota.Place, v4, v6 *FamilyPick) {
		v4.Candidates, v6.Candidates = slices.Clone(v4.Candidates), slices.Clone(v6.Candidates)
		change(p, rota.TypeA, v4.Candidates)
		change(p, rota.TypeAAAA, v6.Candidates)
	}
	edit(rota.DefaultPlace, &out.V4, &out.V6)
	for i := range out.Places {
		edit(rota.Place(i), &out.Places[i].V4, &out.Places[i].V6)
	}
	return &out
}
