package selection

import (
	"encoding/binary"
	"hash/maphash"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/addrlist"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Packed is a selection in little memory: those that one event has changed mostly differ only in their services and addresses. It never changes. Two equal
// ones of a service are the same selection, and different ones are not.
type Packed struct {
	like      *selectionKind  // nil: there is no selection
	addresses addrlist.Packed // of the candidates for V4, V6 and Unpublishable
	whole     *Selection      // only with manyEndpoints
	places    *[]Packed       // nil: the service needs none
}

// selectionKind is a selection without its service and the addresses that fit into addrlist.Packed. It never changes.
type selectionKind struct {
	candidates               packedCandidates // of V4, V6 and Unpublishable
	counts                   [3]int32         // of these candidates
	mode4, mode6             Mode
	failedOver4, failedOver6 uint16
	since4, since6           time.Time
	at, next, disabledSince  time.Time
	index                    uint64
	lastFallback             rota.Name
	usual                    *Packed // as in Selection; it is here because each service has a Packed, and few have a shift
}

// candidates returns the lists of candidates, in the order in which they are packed.
func (s *Selection) candidates() [3]*[]Candidate {
	return [3]*[]Candidate{&s.V4.Candidates, &s.V6.Candidates, &s.Unpublishable}
}

// Read returns the selection of a service, or nil. It must not be changed.
func (p Packed) Read(of rota.Name) *Selection {
	if p.whole != nil {
		return p.whole
	}
	return p.unpack(of)
}

// unpack returns a copy of the selection of a service, or nil.
func (p Packed) unpack(of rota.Name) *Selection {
	if p.like == nil {
		return nil
	}
	k := p.like
	s := &Selection{
		Service: of, At: k.at, Index: k.index,
		V4:   FamilyPick{Mode: k.mode4, Since: k.since4, FailedOverTo: k.failedOver4},
		V6:   FamilyPick{Mode: k.mode6, Since: k.since6, FailedOverTo: k.failedOver6},
		Next: k.next, LastFallback: k.lastFallback, DisabledSince: k.disabledSince, places: p.places,
	}
	if k.usual != nil {
		s.usual = k.usual.Read(of)
	}
	all := make([]Candidate, k.counts[0]+k.counts[1]+k.counts[2])
	candidates, addresses := k.candidates, p.addresses
	for i := range all {
		m := &all[i]
		candidates = candidates.next(m)
		m.Address, addresses = addresses.Next(m.Address)
	}
	for i, list := range s.candidates() {
		if n := k.counts[i]; n > 0 {
			*list, all = all[:n:n], all[n:]
		}
	}
	return s
}

// AppendDown appends the addresses of the candidates that are down.
func (p Packed) AppendDown(to []netip.Addr) []netip.Addr {
	for candidates, addresses := p.like.candidates, p.addresses; candidates != ""; {
		var m Candidate
		candidates = candidates.next(&m)
		if m.Address, addresses = addresses.Next(m.Address); m.Health == rota.Down {
			to = append(to, m.Address)
		}
	}
	return to
}

// HasName reports whether the value has the name of its service, as with ManyEndpoints candidates. Then no other service may use it.
func (p Packed) HasName() bool { return p.whole != nil }

// Next returns Selection.Next.
func (p Packed) Next() time.Time { return p.like.next }

// IsShifted returns Selection.IsShifted.
func (p Packed) IsShifted() bool { return p.like != nil && p.like.usual != nil }

// WarmedUp reports whether there is a selection that is not WarmingUp.
func (p Packed) WarmedUp() bool {
	return p.like != nil && p.like.mode4 != ModeWarmup && p.like.mode6 != ModeWarmup
}

// Sharing returns the same selection. It uses the memory of these addresses if its own are equal.
func (p Packed) Sharing(known addrlist.Packed) Packed {
	if p.addresses == known {
		p.addresses = known
	}
	return p
}

var kindSeed = maphash.MakeSeed()

// Packer packs selections. Those that differ only in services and addresses share memory.
type Packer struct {
	kinds                 immutable.Alike[uint64, selectionKind] // by their hashes
	places                immutable.Alike[uint64, []Packed]
	candidates, addresses []byte // reused
}

// Pack packs a selection. known has addresses that are probably the same, those of the service's endpoints.
func (b *Packer) Pack(s *Selection, known addrlist.Packed) Packed {
	k := selectionKind{
		mode4: s.V4.Mode, mode6: s.V6.Mode, since4: s.V4.Since, since6: s.V6.Since, failedOver4: s.V4.FailedOverTo, failedOver6: s.V6.FailedOverTo,
		at: s.At, next: s.Next, disabledSince: s.DisabledSince, index: s.Index, lastFallback: s.LastFallback,
	}
	if s.IsShifted() {
		k.usual = new(b.Pack(s.usual, known))
	}
	n := len(s.V4.Candidates) + len(s.V6.Candidates) + len(s.Unpublishable)
	candidates, addresses := slices.Grow(b.candidates[:0], n*packedCandidateSize), slices.Grow(b.addresses[:0], len(known))
	for i, list := range s.candidates() {
		k.counts[i] = int32(len(*list))
		for j := range *list {
			m := &(*list)[j]
			candidates, addresses = appendCandidate(candidates, m), addrlist.Append(addresses, m.Address)
		}
	}
	b.candidates, b.addresses, k.candidates = candidates, addresses, packedCandidates(candidates)
	out := Packed{addresses: known}
	if string(addresses) != string(known) {
		out.addresses = addrlist.Packed(addresses)
	}
	hash := func() uint64 { return maphash.Comparable(kindSeed, k) }
	if out.like = immutable.FindAlike(&b.kinds, hash, func(o *selectionKind) bool { return *o == k }); out.like == nil {
		out.like = new(k)
		immutable.AddAlike(&b.kinds, hash(), out.like)
	}
	if len(s.Places) > 0 {
		places := make([]Packed, len(s.Places))
		for i, p := range s.Places {
			places[i] = b.Pack(p.selection(), out.addresses)
		}
		out.places = b.shared(places)
	}
	if n >= ManyEndpoints {
		out.whole = out.unpack(s.Service)
		out.whole.byAddress = make(map[netip.Addr]*Candidate, n)
		for _, list := range out.whole.candidates() {
			for i := range *list {
				out.whole.byAddress[(*list)[i].Address] = &(*list)[i]
			}
		}
	}
	return out
}

// shared returns the same pointer for equal places, so that the selections of services that are steered alike are equal.
func (b *Packer) shared(places []Packed) *[]Packed {
	hash := func() uint64 { return maphash.Comparable(kindSeed, places[0]) }
	out := immutable.FindAlike(&b.places, hash, func(o *[]Packed) bool { return slices.Equal(*o, places) })
	if out == nil {
		out = &places
		immutable.AddAlike(&b.places, hash(), out)
	}
	return out
}

// ManyEndpoints is the number of endpoints from which a service and its selection are also kept unpacked. Callers ask for them once for each endpoint, so
// copies would take quadratic time.
const ManyEndpoints = 100

// packedCandidates has candidates one after the other. A Candidate has about 100 bytes and three pointers, which the garbage collector must read; a packed one
// mostly has 13 bytes. Its first two have the flags below. Then follow health, step, cause, asks, share, priority and weight, and the parts that the flags name.
// Times are read as UTC, like all times of the state.
type packedCandidates string

// Flags of a packed candidate.
const (
	candidateIsNew = 1 << iota
	candidateHasLeft
	candidateHasBack
	candidateHasAddress // one with a zone id, which does not fit into addrlist.Packed: four bytes for its length, and its text
	candidateHasFell    // the time, and a byte for Flaps
	candidateHasTakes
	candidateIsUnreachable
	candidateHasSiteLost
	candidateHasUntil
	candidateHasAlias // two bytes for its length, and its text
	candidateHasShift
)

// Sizes in packedCandidates, in bytes.
const (
	packedCandidateSize = 13 // without the parts that the flags name
	packedTimeSize      = 12
)

// appendCandidate adds a candidate to packed ones.
func appendCandidate(to []byte, m *Candidate) []byte {
	start, flags := len(to), uint16(0)
	to = append(to, 0, 0, byte(m.Health), byte(m.Step), byte(m.Cause), m.Asks, m.Share)
	to = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint16(to, m.Priority), m.Weight)
	if m.New {
		flags |= candidateIsNew
	}
	if !m.Left.IsZero() {
		flags |= candidateHasLeft
		to = appendPackedTime(to, m.Left)
	}
	if !m.Back.IsZero() {
		flags |= candidateHasBack
		to = appendPackedTime(to, m.Back)
	}
	if !m.Until.IsZero() {
		flags |= candidateHasUntil
		to = appendPackedTime(to, m.Until)
	}
	if !m.Fell.IsZero() {
		flags |= candidateHasFell
		to = append(appendPackedTime(to, m.Fell), m.Flaps)
	}
	if m.Takes != 0 {
		flags |= candidateHasTakes
		to = binary.LittleEndian.AppendUint64(to, m.Takes)
	}
	if m.Shift != 0 {
		flags |= candidateHasShift
		to = append(to, m.Shift)
	}
	if m.Unreachable {
		flags |= candidateIsUnreachable
	}
	if m.SiteLost {
		flags |= candidateHasSiteLost
	}
	if m.IsAlias() {
		flags |= candidateHasAlias
		to = append(binary.LittleEndian.AppendUint16(to, uint16(len(m.Alias))), m.Alias...)
	}
	if addrlist.Unpackable(m.Address).IsValid() {
		flags |= candidateHasAddress
		text := m.Address.String()
		to = append(binary.LittleEndian.AppendUint32(to, uint32(len(text))), text...)
	}
	binary.LittleEndian.PutUint16(to[start:], flags)
	return to
}

func appendPackedTime(to []byte, t time.Time) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(to, uint64(t.Unix())), uint32(t.Nanosecond()))
}

// next sets m to the first candidate, and returns the others.
func (p packedCandidates) next(m *Candidate) packedCandidates {
	b := []byte(p[:packedCandidateSize])
	flags := binary.LittleEndian.Uint16(b)
	*m = Candidate{
		Health: rota.Status(b[2]), Step: Step(b[3]), Cause: Cause(b[4]), Asks: b[5], Share: b[6],
		Priority: binary.LittleEndian.Uint16(b[7:]), Weight: binary.LittleEndian.Uint32(b[9:]), New: flags&candidateIsNew != 0,
		Unreachable: flags&candidateIsUnreachable != 0, SiteLost: flags&candidateHasSiteLost != 0,
	}
	p = p[packedCandidateSize:]
	if flags&candidateHasLeft != 0 {
		m.Left, p = p.nextTime()
	}
	if flags&candidateHasBack != 0 {
		m.Back, p = p.nextTime()
	}
	if flags&candidateHasUntil != 0 {
		m.Until, p = p.nextTime()
	}
	if flags&candidateHasFell != 0 {
		m.Fell, p = p.nextTime()
		m.Flaps, p = p[0], p[1:]
	}
	if flags&candidateHasTakes != 0 {
		m.Takes, p = binary.LittleEndian.Uint64([]byte(p[:8])), p[8:]
	}
	if flags&candidateHasShift != 0 {
		m.Shift, p = p[0], p[1:]
	}
	if flags&candidateHasAlias != 0 {
		end := 2 + binary.LittleEndian.Uint16([]byte(p[:2]))
		m.Alias, p = rota.Name(p[2:end]), p[end:]
	}
	if flags&candidateHasAddress != 0 {
		end := 4 + binary.LittleEndian.Uint32([]byte(p[:4]))
		m.Address, _ = netip.ParseAddr(string(p[4:end])) // appendCandidate wrote a valid one
		p = p[end:]
	}
	return p
}

func (p packedCandidates) nextTime() (time.Time, packedCandidates) {
	b := []byte(p[:packedTimeSize])
	return time.Unix(int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint32(b[8:]))).UTC(), p[packedTimeSize:]
}

// Outline is what selections have in common that differ only in services, addresses, weights and the times of their candidates.
type Outline struct {
	ID int // from 1

	// AllUp means that there are endpoints, all are up, and only places, priorities, weights and limits choose among them.
	AllUp bool
	// ByVerdicts means that each candidate is a configured endpoint that is up or down, and that nothing waits for a person.
	ByVerdicts bool
}

// Outlines finds the outlines of many selections, and unpacks only one for each. The zero value is ready.
type Outlines struct {
	byKind map[*selectionKind]Outline
	byText map[string]Outline
	text   []byte // reused
}

// Of returns the outline of a selection without its places. It is the zero value if there is no selection.
func (o *Outlines) Of(p Packed) Outline {
	out, known := o.byKind[p.like]
	if known || p.like == nil {
		return out
	}
	if o.byKind == nil {
		o.byKind, o.byText = map[*selectionKind]Outline{}, map[string]Outline{}
	}
	o.text = p.like.appendOutline(o.text[:0])
	if out, known = o.byText[string(o.text)]; !known {
		s := p.unpack("")
		out = Outline{ID: len(o.byText) + 1, AllUp: s.allUp(), ByVerdicts: s.byVerdicts()}
		o.byText[string(o.text)] = out
	}
	o.byKind[p.like] = out
	return out
}

// AppendPlaces appends the IDs of the outlines of all places of a selection.
func (o *Outlines) AppendPlaces(to []byte, p Packed) []byte {
	if p.places != nil {
		for _, place := range *p.places {
			to = binary.AppendUvarint(to, uint64(o.Of(place).ID))
		}
	}
	return to
}

func (k *selectionKind) appendOutline(b []byte) []byte {
	b = append(b, byte(k.mode4), byte(k.mode6), byte(rota.OneIf(k.disabledSince.IsZero())))
	for _, n := range []int32{int32(k.failedOver4), int32(k.failedOver6), k.counts[0], k.counts[1], k.counts[2]} {
		b = binary.AppendVarint(b, int64(n))
	}
	if k.mode4.Panic() || k.mode6.Panic() { // people are told when a panic began
		b = appendPackedTime(appendPackedTime(b, k.since4), k.since6)
	}
	for rest := k.candidates; rest != ""; {
		var m Candidate
		rest = rest.next(&m)
		b = appendCandidate(b, &Candidate{
			Health: m.Health, Step: m.Step, Cause: m.Cause, Priority: m.Priority, New: m.New, Unreachable: m.Unreachable, SiteLost: m.SiteLost, Alias: m.Alias,
		})
	}
	return b
}

func (s *Selection) allUp() bool {
	return s.byVerdicts() && !s.HasPanicMode() && !slices.ContainsFunc(s.Candidates(), func(m Candidate) bool {
		return m.Health != rota.Up || !slices.Contains([]Cause{CauseNone, CauseLowerPriority, CauseNoWeight, CauseOverLimit, CauseFartherSite, CauseNoClients}, m.Cause)
	})
}

func (s *Selection) byVerdicts() bool {
	all := s.Candidates()
	return len(all) > 0 && s.DisabledSince.IsZero() && !s.WarmingUp() && s.FailedOverTo() == 0 && !slices.ContainsFunc(all, func(m Candidate) bool {
		return m.Health != rota.Up && m.Health != rota.Down || m.Cause == CauseReplaced || m.Cause == CauseRemoved
	})
}
