package selection

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/addrlist"
	"github.com/rota-dns/rota/internal/util/text"
)

// Selection is the answer of a service and how it was chosen. It never changes.
type Selection struct {
	Service       rota.Name   `json:"service"`
	At            time.Time   `json:"at"`    // of the event that last changed the answer
	Index         uint64      `json:"index"` // of that event
	V4            FamilyPick  `json:"v4"`
	V6            FamilyPick  `json:"v6"`
	Unpublishable []Candidate `json:"hidden,omitempty"` // endpoints whose address cannot be published
	Next          time.Time   `json:"next,omitzero"`    // when to decide again, even if nothing happens
	LastFallback  rota.Name   `json:"alias,omitempty"`  // the fallback or alias that answers now, or did last: other name servers may still have it
	DisabledSince time.Time   `json:"pinned,omitzero"`  // when the service was disabled, or zero; decisions use this time

	// Places has a selection for each place, if the service needs them. In a State they are packed: see State.SelectionFor.
	Places []PlaceSelection `json:"places,omitempty"`
	places *[]Packed

	usual *Selection // see Usual; nil: no shift changes the answer

	storedSelection

	byAddress map[netip.Addr]*Candidate // only with manyEndpoints
}

// Candidate returns the endpoint with an address, or nil.
func (s *Selection) Candidate(a netip.Addr) *Candidate {
	if s.byAddress != nil {
		return s.byAddress[a]
	}
	return cmp.Or(s.Family(rota.AddressType(a)).Candidate(a), (&FamilyPick{Candidates: s.Unpublishable}).Candidate(a))
}

// Family returns the pick for a record type, A or AAAA.
func (s *Selection) Family(t rota.Type) *FamilyPick {
	if t == rota.TypeAAAA {
		return &s.V6
	}
	return &s.V4
}

// Fallback reports whether the fallback answers instead of addresses.
func (s *Selection) Fallback() bool { return s.V4.Mode == ModeFallback || s.V6.Mode == ModeFallback }

// IsOut reports whether an endpoint is down or draining. It returns false for an address with an IPv6 zone, such as
// fe80::1%eth0, because such an address is never published and so cannot leave the answer.
func (s *Selection) IsOut(a netip.Addr) bool {
	m := s.Candidate(a)
	return m != nil && a.Zone() == "" && (m.Health == rota.Down || m.Health == rota.Draining)
}

// FamilyPick is the result of the selection for one address family of a service.
type FamilyPick struct {
	Mode       Mode        `json:"mode"`
	Since      time.Time   `json:"since,omitzero"` // of the mode
	Candidates []Candidate `json:"members,omitempty"`

	// FailedOverTo is the priority of the standby at which a hold keeps the clients, or 0 if there is no hold. Only a
	// service whose failback needs a person has holds. EventFailback ends the hold. The hold can also move or end
	// without that event, for example when the standby fails or is removed (see failback_manual.go).
	FailedOverTo uint16 `json:"failed_over_to,omitempty"`
}

// Published lists the addresses for other name servers, sorted.
func (p *FamilyPick) Published() []netip.Addr {
	return p.Addresses(func(m Candidate) bool { return m.Step == StepKept && !m.IsAlias() })
}

// Serving lists the addresses for rota's own name server, sorted. If they do not all fit into one answer, the addresses
// take turns.
func (p *FamilyPick) Serving() []netip.Addr { return p.Addresses(Candidate.Serves) }

// ServingTexts returns the result of Serving as text for people. The name of an alias replaces the alias's addresses.
func (p *FamilyPick) ServingTexts() []string {
	out := text.Strings(p.Addresses(func(m Candidate) bool { return m.Serves() && !m.IsAlias() }))
	for _, m := range p.Candidates {
		if m.Serves() && m.IsAlias() && !slices.Contains(out, m.Alias.Short()) {
			out = append(out, m.Alias.Short())
		}
	}
	return out
}

// Addresses returns the addresses of the wanted candidates, sorted.
func (p *FamilyPick) Addresses(want func(Candidate) bool) []netip.Addr {
	var out []netip.Addr
	for _, m := range p.Candidates {
		if want(m) {
			out = append(out, m.Address)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// Candidate returns the endpoint with an address, or nil.
func (p *FamilyPick) Candidate(a netip.Addr) *Candidate {
	x := p.Index()
	return x.Find(a)
}

// Index returns an index of the candidates by address.
func (p *FamilyPick) Index() addrlist.Index[Candidate] {
	return addrlist.NewIndex(p.Candidates, func(m *Candidate) netip.Addr { return m.Address })
}

// SameRecords reports whether both selections have the same records.
func (s *Selection) SameRecords(o *Selection) bool { return s.same(o, false) }

// SameAnswer reports whether both selections have the same records with the same weights.
func (s *Selection) SameAnswer(o *Selection) bool { return s.same(o, true) }

// same compares the records of two selections. If counts is true, it also compares the weights.
func (s *Selection) same(o *Selection, counts bool) bool {
	if o == nil || s.Fallback() != o.Fallback() || s.Fallback() && s.LastFallback != o.LastFallback {
		return false
	}
	if len(s.Places) > 0 || o.places != nil { // new addresses of an alias are no change of the answer
		return s.samePlaces(o, func(a, b *Selection) bool { return a.same(b, counts) })
	}
	return s.V4.same(&o.V4, counts) && s.V6.same(&o.V6, counts)
}

func (p *FamilyPick) same(o *FamilyPick, counts bool) bool {
	if (p.Mode == ModeWarmup) != (o.Mode == ModeWarmup) {
		return false
	}
	same := func(x, y *Candidate) bool {
		return x.Serves() == y.Serves() && (x.Step == StepKept) == (y.Step == StepKept) && (!counts || !x.Serves() || x.Counts() == y.Counts() && x.Shift == y.Shift)
	}
	nobody := &Candidate{Step: StepEligible}
	mine, others := p.Index(), o.Index()
	for i := range p.Candidates {
		x, y := &p.Candidates[i], nobody
		if m := others.FindAt(i, x.Address); m != nil {
			y = m
		}
		if !same(x, y) {
			return false
		}
	}
	for i := range o.Candidates {
		y := &o.Candidates[i]
		if y.Serves() && mine.FindAt(i, y.Address) == nil {
			return false
		}
	}
	return true
}

// Equal reports whether a new selection equals a stored selection. It ignores At and Index.
func (s *Selection) Equal(o *Selection) bool {
	if s.IsShifted() != o.IsShifted() || s.IsShifted() && !s.usual.Equal(o.usual) {
		return false
	}
	family := func(a, b *FamilyPick) bool {
		return a.Mode == b.Mode && a.Since.Equal(b.Since) && a.FailedOverTo == b.FailedOverTo && slices.Equal(a.Candidates, b.Candidates)
	}
	return family(&s.V4, &o.V4) && family(&s.V6, &o.V6) && slices.Equal(s.Unpublishable, o.Unpublishable) && s.Next.Equal(o.Next) && s.LastFallback == o.LastFallback && s.DisabledSince.Equal(o.DisabledSince) &&
		s.samePlaces(o, (*Selection).Equal)
}
