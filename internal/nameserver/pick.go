package nameserver

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// candidate is an address that can be in the answer.
type candidate struct {
	addr   netip.Addr
	weight uint64 // selection.Candidate.Counts
	last   bool   // it is down and others are not; its weight is 0
}

// addressesOf returns the records of an RRset of addresses. apex says that its name is that of the zone.
func addressesOf(set selection.RecordSet, apex bool) []selection.RR {
	if apex && len(set.Replaced) > 0 {
		return set.Replaced
	}
	return set.RRs
}

// aliasesOf returns the CNAME records of a service, of which an answer has one, by weight: its aliases or its fallback, if they answer now. The apex cannot
// have one, because it has SOA and NS records; there all endpoints are answered.
func aliasesOf(zone rota.Name, s *rota.Service, records selection.Records) []selection.RR {
	if s.Name == zone {
		return nil
	}
	rrs := slices.Clone(selection.PreferredRRs(records.Of(rota.TypeCNAME).RRs))
	if s.Policy.Pick == rota.PickRotate {
		for i := range rrs {
			rrs[i].Weight = 1
		}
	}
	return rrs
}

// candidates returns the addresses that can be in an answer.
//
// In a panic those that are down come last, and only if the answer has room for them: most clients try the first address first.
func candidates(rrs []selection.RR, p rota.Pick) []candidate {
	out := make([]candidate, len(rrs))
	mixed := slices.ContainsFunc(rrs, func(rr selection.RR) bool { return rr.Last != rrs[0].Last })
	for i, rr := range rrs {
		c := candidate{addr: rr.Address, weight: rr.Weight}
		switch {
		case !mixed:
		case rr.Last:
			c.weight, c.last = 0, true
		case p == rota.PickRotate || rr.Weight == 0:
			c.weight = 1
		}
		out[i] = c
	}
	return out
}

// pick selects the addresses of one answer and their order. The policy limits their number. With weights, each
// candidate is in the answer, and first in it, as often as its weight says; those with weight 0 come last. Without
// weights, the list starts with each candidate equally often.
//
// Each query gets a new random selection, so resolvers store different addresses and nodes need not coordinate. If
// the time of day decided, all clients would use the same endpoints at the same time. If the client decided, all
// users of a large resolver would.
func pick(cs []candidate, policy rota.Policy, rnd draw) []netip.Addr {
	n := len(cs)
	if n == 0 {
		return nil
	}
	k := n
	if policy.Answers > 0 {
		k = min(n, policy.Answers)
	}
	p := picker{draw: rnd}
	if !weighted(cs, policy.Pick) {
		return rotated(cs, p.start(n), k)
	}
	out := make([]netip.Addr, 0, k)
	for _, i := range p.byWeight(cs, k) {
		out = append(out, cs[i].addr)
	}
	return out
}

// rotated returns k addresses from start on. The first candidate follows the last one.
func rotated(cs []candidate, start, k int) []netip.Addr {
	out := make([]netip.Addr, k)
	for i := range out {
		out[i] = cs[(start+i)%len(cs)].addr
	}
	return out
}

// weighted reports whether the weights of the candidates decide.
func weighted(cs []candidate, p rota.Pick) bool {
	switch cmp.Or(p, rota.PickWeighted) {
	case rota.PickRotate:
		return slices.ContainsFunc(cs, func(c candidate) bool { return c.last })
	case p:
		return true
	}
	return slices.ContainsFunc(cs, func(c candidate) bool { return c.weight != cs[0].weight })
}

// subset is a set of addresses that an answer can have, in any order.
type subset struct {
	offset    uint64 // the lowest picker.offset that selects it
	addresses []netip.Addr
}

// subsets returns all sets of k candidates that pick can select, sorted by offset. Each needs its own signature, and there are no more than candidates.
func subsets(cs []candidate, k int, byWeight bool) (all []subset) {
	offset := uint64(0)
	p := picker{draw: func(uint64) uint64 { return offset }}
	for {
		s := subset{offset: offset}
		if byWeight || k == len(cs) {
			for _, m := range p.drawMembers(cs, k) {
				s.addresses = append(s.addresses, cs[m.index].addr)
			}
			offset = p.nextOffset
		} else {
			s.addresses = rotated(cs, int(offset), k)
			offset = (offset + 1) % uint64(len(cs))
		}
		if all = append(all, s); offset == 0 {
			return all
		}
	}
}

// picker makes the random choices of answers. It keeps its memory for the next answer, so one goroutine uses it.
type picker struct {
	draw       draw
	candidates []candidate // of a prepared answer
	order      []int
	rest       []share
	always     []share

	offset     uint64 // the random number that has selected the members of the last answer
	nextOffset uint64 // after drawMembers: the next higher one that selects other members; 0: there is none
}

// share is a candidate by its index, with a weight for drawOne.
type share struct {
	index  int
	weight uint64
}

// start returns the index of the first of n candidates with equal weights.
func (p *picker) start(n int) int {
	if p.offset = 0; n > 1 {
		p.offset = p.draw(uint64(n))
	}
	return int(p.offset)
}

// byWeight returns the indexes of k candidates in the order of the answer. They are valid until the next call.
func (p *picker) byWeight(cs []candidate, k int) []int {
	left := p.drawMembers(cs, k)
	p.order = p.order[:0]
	for len(p.order) < k {
		i := drawOne(left, p.draw)
		p.order = append(p.order, left[i].index)
		left = slices.Delete(left, i, i+1)
	}
	return p.order
}

// drawMembers selects the k candidates of one answer. The probability of a candidate is k times its share of the
// weights, or 1 if that is more. The returned weights are for drawOne, so that each candidate is first as often as
// its original weight says.
func (p *picker) drawMembers(cs []candidate, k int) []share {
	rest := p.rest[:0]
	for i, c := range cs {
		rest = append(rest, share{i, c.weight})
	}
	p.rest, p.offset, p.nextOffset = rest, 0, 0
	if k >= len(cs) {
		return rest
	}
	out := p.always[:0] // candidates that are in each answer
	places, sum := uint64(k), uint64(0)
	for {
		sum = 0
		for _, c := range rest {
			sum += c.weight
		}
		always := func(c share) bool { return c.weight > 0 && c.weight*places >= sum }
		before := len(out)
		for _, c := range rest {
			if always(c) {
				out = append(out, c)
			}
		}
		if len(out) == before {
			break
		}
		rest = slices.DeleteFunc(rest, always)
		places = uint64(k - len(out))
	}
	p.always = out
	if places == 0 {
		return out
	}
	for i := range out {
		out[i].weight *= places
	}
	// Systematic sampling: the other candidates are intervals on a line, as long as their weights. Points at equal distances, from a random start, select
	// them. No interval is longer than this distance, so no candidate is selected twice.
	size := func(c share) uint64 { return c.weight * places }
	all := sum
	if sum == 0 { // the others all have weight 0: each has the same probability, after those with a weight
		size, all = func(share) uint64 { return places }, uint64(len(rest))
	}
	p.offset = p.draw(all)
	next, end, step := p.offset, uint64(0), all
	for _, c := range rest {
		if end += size(c); next < end {
			out = append(out, share{c.index, sum})
			step = min(step, end-next) // until a point leaves its interval
			next += all
		}
	}
	if p.offset+step < all {
		p.nextOffset = p.offset + step
	}
	p.always = out
	return out
}

// drawOne returns the position of a candidate with a probability by its weight. If all weights are 0, the probabilities
// are equal.
func drawOne(cs []share, rnd draw) int {
	if len(cs) == 1 {
		return 0
	}
	sum := uint64(0)
	for _, c := range cs {
		sum += c.weight
	}
	if sum == 0 {
		return int(rnd(uint64(len(cs))))
	}
	x := rnd(sum)
	for i, c := range cs {
		if x < c.weight {
			return i
		}
		x -= c.weight
	}
	return len(cs) - 1 // not reached: x < sum
}

// RecordShare is a record with the share of clients that use it.
type RecordShare struct {
	selection.RR
	First    float64 // if resolvers keep the order of an answer
	Shuffled float64 // if they do not
}

// Shares returns the records of a type that a service's answers can have.
func Shares(s *rota.Service, records selection.Records, t rota.Type) []RecordShare {
	if records.ShiftPercent() > 0 {
		return sharesOfSides(s, records, t)
	}
	if t == rota.TypeCNAME {
		return sharesOf(aliasesOf(s.Zone, s, records), 1)
	}
	cs := candidates(addressesOf(records.Of(t), s.Name == s.Zone), s.Policy.Pick)
	preferred := slices.DeleteFunc(slices.Clone(cs), func(c candidate) bool { return c.last })
	if sticky(s) || s.Policy.Answers > 0 && s.Policy.Answers <= len(preferred) {
		cs = preferred
	}
	rrs, byWeight := make([]selection.RR, len(cs)), len(cs) > 1 && weighted(cs, s.Policy.Pick)
	for i, c := range cs {
		if rrs[i] = (selection.RR{Address: c.addr, Weight: 1}); byWeight {
			rrs[i].Weight = c.weight
		}
	}
	switch {
	case !sticky(s):
		return sharesOf(rrs, min(s.Policy.MaxInAnswer(), len(rrs)))
	case t == rota.TypeAAAA:
		return followIPv4(sharesOf(rrs, 1), Shares(s, records, rota.TypeA), records)
	}
	return sharesOf(rrs, 1)
}

// followIPv4 corrects the shares of sticky IPv6 addresses: selection.Stick chooses among those at the site of the client's IPv4 address, if it has any.
func followIPv4(v6, v4 []RecordShare, records selection.Records) []RecordShare {
	siteOf := map[netip.Addr]uint16{}
	for _, rr := range slices.Concat(records.Of(rota.TypeA).RRs, records.Of(rota.TypeAAAA).RRs) {
		siteOf[rr.Address] = rr.Site
	}
	weights, clients, anySite := map[uint16]float64{}, map[uint16]float64{}, 1.0
	for _, s := range v6 {
		weights[siteOf[s.Address]] += s.First
	}
	for _, s := range v4 {
		if site := siteOf[s.Address]; site != 0 && weights[site] > 0 {
			clients[site] += s.First
			anySite -= s.First
		}
	}
	const rounding = 1e-9
	if anySite < rounding {
		anySite = 0
	}
	for i, s := range v6 {
		site := siteOf[s.Address]
		v6[i].First = s.First * (anySite + clients[site]/cmp.Or(weights[site], 1))
		v6[i].Shuffled = v6[i].First
	}
	return slices.DeleteFunc(v6, func(s RecordShare) bool { return s.First == 0 })
}

// sharesOf returns the shares in answers with k records, which are drawn as in drawMembers.
func sharesOf(rrs []selection.RR, k int) []RecordShare {
	out, sum := make([]RecordShare, len(rrs)), uint64(0)
	for i, rr := range rrs {
		out[i].RR, sum = rr, sum+rr.Weight
	}
	part := func(weight, of uint64, among int) float64 {
		if of == 0 {
			return 1 / float64(among)
		}
		return float64(weight) / float64(of)
	}
	slices.SortStableFunc(out, func(a, b RecordShare) int { return cmp.Compare(b.Weight, a.Weight) })
	places, rest, among := k, sum, len(out) // without the records that are in each answer
	for i := range out {
		s := &out[i]
		inAnswer := min(1, float64(places)*part(s.Weight, rest, among))
		if s.First, s.Shuffled = part(s.Weight, sum, len(out)), inAnswer/float64(k); inAnswer == 1 {
			places, rest, among = places-1, rest-s.Weight, among-1
		}
	}
	return out
}
