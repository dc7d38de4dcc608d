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

// Mode says how one address family of a service got its answer.
type Mode uint8

// The modes. In ModeAbsent and ModeWarmup publishers get no records for the family and do not change the DNS.
const (
	ModeAbsent    Mode = iota // no endpoint of this family can be published
	ModeWarmup                // too few endpoints have a verdict yet
	ModeNormal                // health decides
	ModeKeep                  // panic: the last good answer and all endpoints that are up, or draining if none is up
	ModeAll                   // panic: all endpoints
	ModeFallback              // panic: the service's CNAME
	ModeNone                  // panic: an empty answer, as configured
	ModeWithdrawn             // the last endpoint of this family was removed from the configuration
)

var modeNames = [...]string{"absent", "warmup", "normal", "panic-keep", "panic-all", "panic-fallback", "panic-none", "withdrawn"}

func (m Mode) String() string { return text.EnumName(modeNames[:], int(m)) }

// Panic reports whether health is ignored.
func (m Mode) Panic() bool { return m >= ModeKeep && m <= ModeNone }

// MarshalText writes the mode in words.
func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText reads a mode in words.
func (m *Mode) UnmarshalText(b []byte) error {
	i, err := text.EnumValue(modeNames[:], string(b))
	*m = Mode(i)
	return err
}

// Candidate is an endpoint in a selection, with the reason why it is in the answer or not.
type Candidate struct {
	Address  netip.Addr  `json:"address"`
	Health   rota.Status `json:"health"` // the worst of its required checks, without overrides; if this is unknown, the last known one
	Step     Step        `json:"step"`   // that dropped it, or StepKept
	Cause    Cause       `json:"cause,omitempty"`
	Weight   uint32      `json:"weight"` // as configured; of a cluster or a flattened alias, its part
	Priority uint16      `json:"priority"`
	New      bool        `json:"new,omitempty"`   // it has a verdict and was never up
	Left     time.Time   `json:"left,omitzero"`   // when health took it out of the answer
	Asks     uint8       `json:"asks,omitempty"`  // percent of its weight that the endpoint asks for, 1 to 99; 0: all
	Back     time.Time   `json:"back,omitzero"`   // when it came back into the answer, while its slow start lasts
	Share    uint8       `json:"share,omitempty"` // percent of its weight that counts now, 1 to 99; 0: all
	Shift    uint8       `json:"shift,omitempty"` // percent of the answers that it gets together with the rest of a shift's target
	Takes    uint64      `json:"takes,omitempty"` // with CauseHandingBack: what counts instead of its weight, times 100
	Until    time.Time   `json:"until,omitzero"`  // when it leaves, if only Service.RemovalDelay keeps it

	// These fields describe the endpoint's last failure. They keep their values when the endpoint is up again.
	Fell        time.Time `json:"fell,omitzero"`         // when it became down
	Flaps       uint8     `json:"flaps,omitempty"`       // how often min_hold is doubled for it
	Unreachable bool      `json:"unreachable,omitempty"` // as in Verdict

	SiteLost bool `json:"site_lost,omitempty"` // it is down with its site, and counts on neither side of fail_open_below

	Alias rota.Name `json:"alias,omitempty"` // what clients get instead of the address

	StoredCause   Cause `json:"newer_cause,omitempty"` // only in a Snapshot: the cause, if older versions do not know it
	StoredDispute bool  `json:"disputed,omitempty"`    // only in a Snapshot: the cause is CauseDisputed
}

// Counts returns the weight that counts now, times 100.
func (m Candidate) Counts() uint64 { return cmp.Or(m.Takes, uint64(m.Weight)*Percent(m.Share)) }

// Percent returns a percentage for which 0 means 100.
func Percent(p uint8) uint64 {
	if p == 0 {
		return 100
	}
	return uint64(p)
}

// Serves reports whether the endpoint can be in an answer. That includes an endpoint that the limit has dropped,
// because the endpoints take turns.
func (m Candidate) Serves() bool { return m.Step == StepKept || m.Step == StepLimit }

// EffectiveHealth is the health that the steps use.
func (m *Candidate) EffectiveHealth() rota.Status {
	if m.Cause == CauseForcedUp {
		return rota.Up
	}
	return m.Health
}

// FamilyPick is the result of the selection for one address family of a service.
type FamilyPick struct {
	Mode       Mode        `json:"mode"`
	Since      time.Time   `json:"since,omitzero"` // of the mode
	Candidates []Candidate `json:"members,omitempty"`

	// FailedOverTo is the priority of the standby at which a hold keeps the clients, or 0 if there is no hold. Only a
	// service whose failback needs a person has holds. EventFailback ends the hold. The hold can also move or end
	// without that event, for example when the standby fails or is removed (see holdmove.go).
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

	// StoredShift is only in a Snapshot, whose other fields then have the usual selection. Its first element is the
	// shifted selection for all clients, and those of the places follow.
	StoredShift []PlaceSelection `json:"shifted,omitempty"`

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

// Index returns an index of the candidates by address.
func (p *FamilyPick) Index() addrlist.Index[Candidate] {
	return addrlist.NewIndex(p.Candidates, func(m *Candidate) netip.Addr { return m.Address })
}

// IsOut reports whether an endpoint is down or draining. It returns false for an address with an IPv6 zone, such as
// fe80::1%eth0, because such an address is never published and so cannot leave the answer.
func (s *Selection) IsOut(a netip.Addr) bool {
	m := s.Candidate(a)
	return m != nil && a.Zone() == "" && (m.Health == rota.Down || m.Health == rota.Draining)
}
