package selection

import (
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Held are the endpoints to which the clients of a place return only after a failback. It takes a hold from one state to another, where an
// edit may have changed the numbers of priorities and places.
type Held struct {
	Place     string       `json:"place,omitempty"` // empty: the default place, or all clients
	Addresses []netip.Addr `json:"addresses"`       // of candidates, so one stands for each alias
}

func placeOfHold(sites *rota.SiteMap, p rota.Place) string {
	if p == rota.DefaultPlace {
		return ""
	}
	return sites.Name(p)
}

// Held returns the holds of a selection, which may be nil. sites are those of its Input.
func (s *Selection) Held(sites *rota.SiteMap) (out []Held) {
	if s == nil || s.FailedOverTo() == 0 {
		return nil
	}
	for p := range max(s.CountPlaces(), 1) {
		if held := s.OfPlace(p).heldAddresses(); len(held) > 0 {
			out = append(out, Held{placeOfHold(sites, p), held})
		}
	}
	return out
}

func (s *Selection) heldAddresses() (out []netip.Addr) {
	for _, t := range rota.AddressTypes {
		p := s.Family(t)
		out = append(out, p.Addresses(func(m Candidate) bool { return m.Priority < p.FailedOverTo })...)
	}
	return out
}

// CountHeld returns the number of addresses in Held. It grows with each failover.
func (s *Selection) CountHeld() (n int) {
	if s == nil || s.FailedOverTo() == 0 {
		return 0
	}
	for p := range max(s.CountPlaces(), 1) {
		n += len(s.OfPlace(p).heldAddresses())
	}
	return n
}

// HeldFailedSince reports whether most endpoints of a best priority that is held have failed after a time. With clients there, that would have been a failover.
func (s *Selection) HeldFailedSince(t time.Time) bool {
	for p := range max(s.CountPlaces(), 1) {
		if of := s.OfPlace(p); of.V4.heldFailedSince(t) || of.V6.heldFailedSince(t) {
			return true
		}
	}
	return false
}

func (p *FamilyPick) heldFailedSince(t time.Time) bool {
	best, all, failed := p.FailedOverTo, 0, 0
	for _, m := range p.Candidates {
		best = min(best, m.Priority)
	}
	for _, m := range p.Candidates {
		if m.Priority == best {
			all, failed = all+1, failed+rota.OneIf(m.Fell.After(t))
		}
	}
	return best < p.FailedOverTo && 2*failed > all
}

// KeptOutByHold returns a function that reports whether a candidate serves nobody, and waits for a failback.
func (s *Selection) KeptOutByHold() func(*Candidate) bool {
	held := map[netip.Addr]bool{}
	for p := rota.DefaultPlace; s.FailedOverTo() != 0 && p < max(s.CountPlaces(), 1); p++ {
		for _, a := range s.OfPlace(p).heldAddresses() {
			held[a] = true
		}
	}
	return func(m *Candidate) bool {
		return !m.Serves() && (held[m.Address] || m.IsAlias() && held[aliasID(m.Alias)])
	}
}

// FailedOverTo returns the priority at which the service stays until a failback, or 0 if the service has no hold.
func (s *Selection) FailedOverTo() uint16 { return max(s.V4.FailedOverTo, s.V6.FailedOverTo) }

// AwaitsFailback reports whether a better priority would serve at once after EventFailback.
func (s *Selection) AwaitsFailback() bool {
	for p := range s.CountPlaces() {
		if s.OfPlace(p).AwaitsFailback() {
			return true
		}
	}
	return s.V4.has(CauseAwaitsFailback) || s.V6.has(CauseAwaitsFailback)
}
