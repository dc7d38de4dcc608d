package rota

import (
	"hash/maphash"
	"slices"
	"time"
)

// packedSelection is a selection in little memory: those that one event has changed mostly differ only in their services and addresses. It never changes. Two equal
// ones of a service are the same selection, and different ones are not.
type packedSelection struct {
	like      *selectionKind  // nil: there is no selection
	addresses packedAddresses // of the candidates for V4, V6 and Unpublishable
}

// selectionKind is a selection without its service and the addresses that fit into packedAddresses. It never changes.
type selectionKind struct {
	candidates               packedCandidates // of V4, V6 and Unpublishable
	counts                   [3]int32         // of these candidates
	mode4, mode6             Mode
	failedOver4, failedOver6 uint16
	since4, since6           time.Time
	at, next, disabledSince  time.Time
	index                    uint64
	lastFallback             Name
}

// candidates returns the lists of candidates, in the order in which they are packed.
func (s *Selection) candidates() [3]*[]Candidate {
	return [3]*[]Candidate{&s.V4.Candidates, &s.V6.Candidates, &s.Unpublishable}
}

// unpack returns the selection of a service, or nil.
func (p packedSelection) unpack(of Name) *Selection {
	if p.like == nil {
		return nil
	}
	s := &Selection{}
	p.unpackTo(s, of, nil)
	return s
}

// unpackTo replaces s by the selection of a service. It stores the candidates in memory, which it enlarges if necessary, and returns that slice.
func (p packedSelection) unpackTo(s *Selection, of Name, memory []Candidate) []Candidate {
	k := p.like
	*s = Selection{
		Service: of, At: k.at, Index: k.index,
		V4:   FamilyPick{Mode: k.mode4, Since: k.since4, FailedOverTo: k.failedOver4},
		V6:   FamilyPick{Mode: k.mode6, Since: k.since6, FailedOverTo: k.failedOver6},
		Next: k.next, LastFallback: k.lastFallback, DisabledSince: k.disabledSince,
	}
	count := int(k.counts[0] + k.counts[1] + k.counts[2])
	memory = slices.Grow(memory[:0], count)[:count]
	candidates, addresses := k.candidates, p.addresses
	for i := range memory {
		m := &memory[i]
		candidates = candidates.next(m)
		m.Address, addresses = addresses.next(m.Address)
	}
	rest := memory
	for i, list := range s.candidates() {
		if n := k.counts[i]; n > 0 {
			*list, rest = rest[:n:n], rest[n:]
		}
	}
	return memory
}

// selectionPacker packs selections. Those that differ only in services and addresses share memory.
type selectionPacker struct {
	kinds                 alike[uint64, selectionKind] // by their hashes
	candidates, addresses []byte                       // reused
}

// withoutKinds returns a packer that knows no selections, and has the memory of this one.
func (b *selectionPacker) withoutKinds() selectionPacker {
	return selectionPacker{candidates: b.candidates, addresses: b.addresses}
}

// pack packs a selection. known has addresses that are probably the same, those of the service's endpoints.
func (b *selectionPacker) pack(s *Selection, known packedAddresses) packedSelection {
	k := selectionKind{
		mode4: s.V4.Mode, mode6: s.V6.Mode, since4: s.V4.Since, since6: s.V6.Since, failedOver4: s.V4.FailedOverTo, failedOver6: s.V6.FailedOverTo,
		at: s.At, next: s.Next, disabledSince: s.DisabledSince, index: s.Index, lastFallback: s.LastFallback,
	}
	candidates, addresses := b.candidates[:0], b.addresses[:0]
	for i, list := range s.candidates() {
		k.counts[i] = int32(len(*list))
		for j := range *list {
			m := &(*list)[j]
			candidates, addresses = appendCandidate(candidates, m), appendPacked(addresses, m.Address)
		}
	}
	b.candidates, b.addresses, k.candidates = candidates, addresses, packedCandidates(candidates)
	out := packedSelection{addresses: known}
	if string(addresses) != string(known) {
		out.addresses = packedAddresses(addresses)
	}
	hash := func() uint64 { return maphash.Comparable(pseed, k) }
	if out.like = b.kinds.find(hash, func(o *selectionKind) bool { return *o == k }); out.like == nil {
		out.like = new(k)
		b.kinds.add(hash(), out.like)
	}
	return out
}
