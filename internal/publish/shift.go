package publish

import (
	"cmp"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// fineWeight is a weight from which on rounding hardly changes the ratios within a side of a shift.
const fineWeight = 5

// withShiftWeights gives an RRset a variant for each record of both sides of a shift. The weights of a side add up to
// its percentage, or to a multiple of that if the side has many records.
func withShiftWeights(set rota.RRset, pick rota.Pick, divided selection.RecordSet, limits *provider.RouteLimits) rota.RRset {
	if len(divided.RRs) > limits.Variants {
		divided.RRs = firstOfEachSide(divided.RRs, limits.Variants/2)
	}
	byWeight := func(a, b selection.RR) int { return cmp.Compare(a.Weight, b.Weight) }
	rrs := divided.Apportioned(1, pick)
	for perPercent := uint64(2); slices.MinFunc(rrs, byWeight).Weight < fineWeight; perPercent++ {
		finer := divided.Apportioned(perPercent, pick)
		if slices.MaxFunc(finer, byWeight).Weight > math.MaxUint8 {
			break
		}
		rrs = finer
	}
	var variants []rota.Variant
	for _, rr := range rrs {
		variants = append(variants, rota.Variant{Weight: uint8(rr.Weight), Data: []string{rr.String()}})
	}
	return set.WithVariants(variants)
}

func firstOfEachSide(rrs []selection.RR, most int) (out []selection.RR) {
	count := map[selection.Side]int{}
	for _, rr := range rrs {
		count[rr.Side()]++
		if count[rr.Side()] <= most {
			out = append(out, rr)
		}
	}
	return out
}

// byShift reports whether a working endpoint leaves a name whose shift runs or has just ended. No limit may hold that:
// a person has ordered it, and the end of a shift protects the clients.
func (l *limiter) byShift(r record) bool {
	m := l.member(r)
	return m != nil && m.Step.StandsBy() && l.state.Shift(r.key.Name).IsRecent(l.now)
}
