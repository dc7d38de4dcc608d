package rota

import (
	"slices"
	"time"
)

// packedSelection is a selection in little memory: those that one event has changed mostly differ only in their services and addresses. It never changes. Two equal
// ones of a service are the same selection, and different ones are not.
type packedSelection struct {
	like      *Selection      // without service; its candidates have only addresses that do not fit into packedAddresses. Nil: there is no selection
	addresses packedAddresses // of the candidates for V4, V6 and Unpublishable
}

// candidates returns the lists of candidates, in the order of their packed addresses.
func (s *Selection) candidates() [3]*[]Candidate {
	return [3]*[]Candidate{&s.V4.Candidates, &s.V6.Candidates, &s.Unpublishable}
}

// unpack returns the selection of a service, or nil.
func (p packedSelection) unpack(of Name) *Selection {
	if p.like == nil {
		return nil
	}
	s := &Selection{}
	p.unpackTo(s, of)
	return s
}

// unpackTo unpacks into memory that may have another selection.
func (p packedSelection) unpackTo(s *Selection, of Name) {
	p.like.copyTo(s)
	s.Service = of
	rest := p.addresses
	for _, list := range s.candidates() {
		for i := range *list {
			m := &(*list)[i]
			m.Address, rest = rest.next(m.Address)
		}
	}
}

// copyTo copies a selection to another one, and uses the memory of its candidates.
func (s *Selection) copyTo(o *Selection) {
	memory := o.candidates()
	room := [3][]Candidate{*memory[0], *memory[1], *memory[2]}
	*o = *s
	for i, list := range o.candidates() {
		if *list != nil {
			*list = append(room[i][:0], *list...)
		}
	}
}

// selectionPacker packs selections. Those that differ only in services and addresses share memory.
type selectionPacker struct {
	kinds  alike[selectionSummary, Selection]
	packed []byte // reused
}

// selectionSummary is a part of what similar selections have in common.
type selectionSummary struct {
	at, next       time.Time
	index          uint64
	v4, v6         Mode
	since4, since6 time.Time
	candidates     uint64 // a hash
}

// pack packs a selection, which the caller must not use afterwards. known has addresses that are probably the same, those of the service's endpoints.
func (b *selectionPacker) pack(s *Selection, known packedAddresses) packedSelection {
	b.packed = b.packed[:0]
	for _, list := range s.candidates() {
		for i := range *list {
			a := &(*list)[i].Address
			b.packed = appendPacked(b.packed, *a)
			*a = unpackable(*a)
		}
	}
	s.Service = ""
	out := packedSelection{addresses: known}
	if string(b.packed) != string(known) {
		out.addresses = packedAddresses(b.packed)
	}
	summary := func() selectionSummary {
		var hash uint64
		for _, list := range s.candidates() {
			for i := range *list {
				hash = (*list)[i].addToHash(hash)
			}
		}
		return selectionSummary{s.At, s.Next, s.Index, s.V4.Mode, s.V6.Mode, s.V4.Since, s.V6.Since, hash}
	}
	if out.like = b.kinds.find(summary, s.isLike); out.like == nil {
		out.like = s
		b.kinds.add(summary(), s)
	}
	return out
}

// addToHash returns the hash of a list of candidates, from that of those before m.
func (m *Candidate) addToHash(hash uint64) uint64 {
	const prime = 1099511628211 // of FNV-1
	for _, n := range [...]uint64{
		uint64(m.Health), uint64(m.Step), uint64(m.Cause), uint64(m.Weight), uint64(m.Priority), uint64(m.Asks), uint64(m.Share),
		uint64(m.Left.UnixNano()), uint64(m.Back.UnixNano()),
	} {
		hash = hash*prime + n
	}
	return hash
}

// isLike reports whether two selections are the same but for their services.
func (s *Selection) isLike(o *Selection) bool {
	family := func(a, b *FamilyPick) bool { return a.Mode == b.Mode && a.Since == b.Since }
	if s.At != o.At || s.Index != o.Index || s.Next != o.Next || s.LastFallback != o.LastFallback || s.DisabledSince != o.DisabledSince ||
		!family(&s.V4, &o.V4) || !family(&s.V6, &o.V6) {
		return false
	}
	others := o.candidates()
	for i, list := range s.candidates() {
		if (*list == nil) != (*others[i] == nil) || !slices.Equal(*list, *others[i]) {
			return false
		}
	}
	return true
}

// verdictPacker lets equal verdicts on different targets share memory, and their votes.
type verdictPacker struct {
	kinds alike[verdictSummary, Verdict]
}

// verdictSummary is a part of what similar verdicts have in common.
type verdictSummary struct {
	since       time.Time
	need, votes int
	votesSince  int64 // a hash; votes on targets that fail for the same reason differ only in their times
	status      Status
	weight      uint8
	awaited     bool
}

// pack returns the verdict without its target, which is the key where it is stored.
func (b *verdictPacker) pack(v *Verdict) *Verdict {
	summary := func() verdictSummary {
		out := verdictSummary{since: v.Since, need: v.Need, votes: len(v.Votes), status: v.Status, weight: v.Weight, awaited: v.Awaited}
		for i := range v.Votes {
			out.votesSince = out.votesSince*31 + v.Votes[i].Since.UnixNano()
		}
		return out
	}
	out := b.kinds.find(summary, func(o *Verdict) bool {
		return o.Status == v.Status && o.Since == v.Since && o.Need == v.Need && o.Weight == v.Weight && o.Awaited == v.Awaited &&
			(o.Votes == nil) == (v.Votes == nil) && slices.Equal(o.Votes, v.Votes)
	})
	if out == nil {
		like := *v
		like.Target = ""
		out = &like
		b.kinds.add(summary(), out)
	}
	return out
}
