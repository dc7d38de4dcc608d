package selection

import (
	"math/bits"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Side is one of the two parts into which a shift below 100 % divides an RRset. An answer has records of only one side,
// because resolvers shuffle the records, and clients then use all of them equally.
type Side bool

// The sides.
const (
	SideRest   Side = false
	SideTarget Side = true
)

// Sides has both sides.
var Sides = [...]Side{SideRest, SideTarget}

// Percent returns the share of the side if that of the target is ofTarget.
func (s Side) Percent(ofTarget int) int {
	if s == SideTarget {
		return ofTarget
	}
	return 100 - ofTarget
}

// Side returns the side to which the record belongs.
func (r RR) Side() Side { return r.Shift != 0 }

// dividingShift returns RR.Shift for the record of a candidate.
func (m Candidate) dividingShift() uint8 { return m.Shift % 100 }

// ShiftPercent returns the share of SideTarget, or 0 if the RRset is not divided.
func (s RecordSet) ShiftPercent() int {
	for i := range s.RRs {
		if percent := s.RRs[i].Shift; percent != 0 {
			return int(percent)
		}
	}
	return 0
}

// ShiftPercent returns the share of SideTarget, or 0 if no RRset is divided.
func (r Records) ShiftPercent() (percent int) {
	for i := range r {
		percent = max(percent, r[i].ShiftPercent())
	}
	return percent
}

// OfSide returns an undivided RRset with the records of one side. An RRset that is not divided is the same for both.
func (s RecordSet) OfSide(side Side) RecordSet {
	if s.ShiftPercent() == 0 {
		return s
	}
	var rrs []RR
	for _, rr := range s.RRs {
		if rr.Side() == side {
			rr.Shift = 0
			rrs = append(rrs, rr)
		}
	}
	s.RRs = rrs
	return s
}

// OfSide returns RecordSet.OfSide of each RRset.
func (r Records) OfSide(side Side) Records {
	out := make(Records, len(r))
	for i := range r {
		out[i] = r[i].OfSide(side)
	}
	return out
}

// WithTargetOf returns the records of a spill, divided like the records of the place whose clients spill.
func (r Records) WithTargetOf(place Records) Records {
	if place.ShiftPercent() == 0 {
		return r
	}
	out := slices.Clone(r)
	for i := range out {
		target := immutable.WithoutFunc(place.Of(out[i].Type).RRs, func(rr RR) bool { return rr.Side() == SideRest })
		isTarget := map[string]bool{}
		for _, rr := range target {
			isTarget[rr.String()] = true
		}
		if rest := immutable.WithoutFunc(out[i].RRs, func(rr RR) bool { return isTarget[rr.String()] }); len(rest) > 0 {
			out[i].RRs = slices.Concat(rest, target)
		}
	}
	return out
}

// Apportioned returns the records of a divided RRset for somebody who chooses one of them by weight. The weights of a
// side add up to exactly perPercent times its percentage, so rounding affects only the ratios within a side.
func (s RecordSet) Apportioned(perPercent uint64, pick rota.Pick) (out []RR) {
	weightOf := func(rr RR) uint64 {
		if pick == rota.PickRotate {
			return 1
		}
		return max(rr.Weight, 1)
	}
	for _, side := range Sides {
		rrs, total := s.OfSide(side).RRs, perPercent*uint64(side.Percent(s.ShiftPercent()))
		var sum, passed, given uint64
		for _, rr := range rrs {
			sum += weightOf(rr)
		}
		for _, rr := range rrs {
			passed += weightOf(rr)
			high, low := bits.Mul64(total, passed)
			due, _ := bits.Div64(high, low, sum)
			rr.Weight, given = due-given, due
			out = append(out, rr)
		}
	}
	return out
}
