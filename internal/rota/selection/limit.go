package selection

import (
	"cmp"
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
	return f.rules.leastLoaded && f.plan.priorityKnown && f.service.IsBalanced() && f.service.PublishesElsewhere()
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
