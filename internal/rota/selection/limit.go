package selection

import (
	"cmp"
	"hash/fnv"
	"math/bits"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// dropOverLimit is the step "limit". It keeps as many endpoints as Policy.Answers allows. Hosts that are in the answer
// of the other family come first, and the other endpoints fill the remaining room.
func (f *family) dropOverLimit() {
	limit := f.policy.Answers
	if limit <= 0 {
		return
	}
	var preferred, others []*Candidate
	for i := range f.candidates {
		m := &f.candidates[i]
		if !m.isKept() {
			continue
		}
		if f.isPreferredHost(i) && m.EffectiveHealth() != rota.Down {
			preferred = append(preferred, m)
		} else {
			others = append(others, m)
		}
	}
	f.keepAtMost(preferred, limit)
	f.keepAtMost(others, max(limit-len(preferred), 0))
}

// isPreferredHost reports whether the other family answers with the host of candidate i.
func (f *family) isPreferredHost(i int) bool {
	isReplaced := i >= len(f.endpoints) // serveReplaced appends candidates that have no entry in f.endpoints.
	return !isReplaced && f.joint.preferredHosts[f.endpoints[i].Endpoint.Name]
}

func (f *family) keepAtMost(candidates []*Candidate, n int) {
	if len(candidates) <= n {
		return
	}
	if n > 0 && f.limitsByLoad() {
		f.dropByLoad(candidates, n)
	} else {
		dropByHash(f.service.Name, candidates, n)
	}
}

// limitsByLoad reports whether the load chooses the addresses within the limit. A DNS without weights has no other way
// to follow the load.
func (f *family) limitsByLoad() bool {
	return f.plan.priorityKnown && f.service.IsBalanced() && f.service.PublishesElsewhere()
}

// An endpoint replaces a busier endpoint in the answer only if its load share is swapFactor times as large. Such a swap
// moves all clients of an address, so it must be rare.
const swapFactor = 2

// dropByLoad keeps n candidates. It prefers the candidates of the previous answer, and then the least busy candidates.
// One decision swaps at most one busy endpoint for an idle endpoint.
func (f *family) dropByLoad(candidates []*Candidate, n int) {
	shares, wasKept := map[*Candidate]uint64{}, map[*Candidate]int{}
	for i := range f.candidates {
		m, old := &f.candidates[i], f.previous(i)
		shares[m] = Percent(f.endpoints[i].LoadShare)
		wasKept[m] = rota.OneIf(old != nil && old.isKept())
	}
	// The load reduces the share, so the endpoint with the largest share is the least busy.
	idleFirst := func(a, b *Candidate) int { return cmp.Compare(shares[b], shares[a]) }
	keptFirst := func(a, b *Candidate) int { return cmp.Compare(wasKept[b], wasKept[a]) }
	sortByHash(f.service.Name, candidates) // The hash breaks the ties of the next sort.
	slices.SortStableFunc(candidates, func(a, b *Candidate) int { return cmp.Or(keptFirst(a, b), idleFirst(a, b)) })

	within, over := candidates[:n], candidates[n:]
	slices.SortStableFunc(within, idleFirst)
	slices.SortStableFunc(over, idleFirst)
	busiest, idlest := within[n-1], over[0]
	if shares[idlest] >= swapFactor*shares[busiest] {
		within[n-1], over[0] = idlest, busiest
	}
	dropAsOverLimit(over)
}

// LimitedPick returns the pick for other name servers: if more than MaxAnswer addresses serve, those that dropByHash keeps. They stay the same
// until an endpoint comes or goes. The limit applies when a selection is read, so it is not part of the state.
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
