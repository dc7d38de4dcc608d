package selection

import (
	"net/netip"
	"slices"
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

// learnHold moves the hold to the best priority that has none of Decision.Held, unless it is at a worse one.
func (f *family) learnHold() {
	i := slices.IndexFunc(f.Held, func(h Held) bool { return h.Place == f.place })
	if i < 0 || !f.policy.Failback.TakesPerson() {
		return
	}
	held, index := map[uint16]bool{}, (&FamilyPick{Candidates: f.candidates}).Index()
	for _, a := range f.Held[i].Addresses {
		if m := index.Find(a); m != nil {
			held[m.Priority], f.wasHeld = true, true
		}
	}
	all := f.countPriorities(nil, (*Candidate).EffectiveHealth, nil)
	standby := slices.IndexFunc(all, func(x priorityState) bool { return !held[x.priority] })
	if standby <= 0 || all[standby].priority <= f.failedOverTo {
		return
	}
	f.failedOverTo = all[standby].priority
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Priority == f.failedOverTo && m.Health == rota.Down && !f.Local {
			m.Fell = f.Now // the verdict may be from the time of the partition: see holdStays
		}
	}
}
