package selection

import (
	"cmp"
	"hash/fnv"
	"math/bits"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// PreferredRRs returns the records from which an answer with only one record chooses: those with Last only if there are no others.
func PreferredRRs(rrs []RR) []RR {
	if others := slices.DeleteFunc(slices.Clone(rrs), func(rr RR) bool { return rr.Last }); len(others) > 0 {
		return others
	}
	return rrs
}

// LimitedPick returns the pick for other name servers: if more than MaxAnswer addresses serve, those that dropByHash keeps. They stay the same
// until an endpoint comes or goes. This is not a step of choose, because older nodes do not have this limit and must get the same state.
func LimitedPick(service rota.Name, p *FamilyPick) *FamilyPick {
	kept := 0
	for i := range p.Candidates {
		if p.Candidates[i].Step == StepKept {
			kept++
		}
	}
	if kept <= rota.MaxAnswer {
		return p
	}
	out := *p
	out.Candidates = slices.Clone(p.Candidates)
	in := make([]*Candidate, 0, kept)
	for i := range out.Candidates {
		if m := &out.Candidates[i]; m.Step == StepKept {
			in = append(in, m)
		}
	}
	dropByHash(service, in, rota.MaxAnswer)
	return &out
}

// dropByHash keeps n candidates of a service: those that weighted rendezvous hashing prefers, so that the choice changes as little as possible
// when endpoints come and go. In a panic it prefers endpoints that are up, then those that drain, so that a small answer does not contain only
// dead ones.
func dropByHash(v rota.Name, members []*Candidate, n int) {
	if len(members) > n {
		sortByHash(v, members)
		dropAsOverLimit(members[n:])
	}
}

func dropAsOverLimit(members []*Candidate) {
	for _, m := range members {
		m.Step, m.Cause = StepLimit, CauseOverLimit
	}
}

// sortByHash sorts candidates, the preferred ones first.
func sortByHash(v rota.Name, members []*Candidate) {
	type scored struct {
		m            *Candidate
		life         int
		cost, weight uint64
	}
	in := make([]scored, len(members))
	for i, m := range members {
		life := slices.Index([]rota.Status{rota.Draining, rota.Up}, m.EffectiveHealth())
		in[i] = scored{m, life, hashCost(v, m), cmp.Or(m.Counts(), Percent(m.Share))}
	}
	slices.SortFunc(in, func(a, b scored) int {
		return cmp.Or(cmp.Compare(b.life, a.life), compareCosts(a.cost, a.weight, b.cost, b.weight), a.m.Address.Compare(b.m.Address))
	})
	for i, s := range in {
		members[i] = s.m
	}
}

// compareCosts compares a/aWeight with b/bWeight, without a division.
func compareCosts(a, aWeight, b, bWeight uint64) int {
	xHigh, x := bits.Mul64(a, bWeight)
	yHigh, y := bits.Mul64(b, aWeight)
	return cmp.Or(cmp.Compare(xHigh, yHigh), cmp.Compare(x, y))
}

// hashCost returns the cost of an endpoint of a service.
func hashCost(v rota.Name, m *Candidate) uint64 {
	h := fnv.New64a()
	h.Write([]byte(v))
	a := m.Address.As16()
	h.Write(a[:])
	return costOf(mixBits(h.Sum64())) // the high bits of FNV change little
}

// mixBits makes each bit depend on all others. It is the last step of SplitMix64.
func mixBits(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// costOf returns the cost for weighted rendezvous hashing: the lowest cost divided by weight wins. It is -log2 of the hash (as a fraction of 1) times
// 2^costBits, at most 2^32. It uses integers, because machines round floating point differently and all nodes must agree.
func costOf(hash uint64) uint64 { return 64<<costBits - log2(max(hash, 1)) }

const costBits = 26

// log2 returns the logarithm of x, at least 1, to base 2, times 2^costBits, rounded down.
func log2(x uint64) uint64 {
	whole := bits.Len64(x) - 1
	m := x << (63 - whole) // the mantissa in [1, 2), as a fraction of 2^63
	l := uint64(whole)
	for range costBits {
		hi, _ := bits.Mul64(m, m) // in [1, 4), as a fraction of 2^62
		bit := hi >> 63
		l, m = l<<1|bit, hi<<(1-bit)
	}
	return l
}
