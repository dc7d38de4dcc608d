package selection

import (
	"math"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// A shift is laid over the usual selection, which is made and kept as if there were no shift. When a shift ends, clients
// get that selection. The only other rule that knows of shifts is the panic: see FullShift.

// Shift gives a share of the answers to some endpoints.
type Shift struct {
	Percent uint8 // 1 to 100
	Target  map[netip.Addr]bool
}

// IsShifted reports whether a shift changes the answer of any client. s may be nil.
func (s *Selection) IsShifted() bool { return s != nil && s.usual != nil }

// Usual returns the selection as it would be without a shift. s may be nil.
func (s *Selection) Usual() *Selection {
	if !s.IsShifted() {
		return s
	}
	usual := *s.usual
	usual.At, usual.Index = s.At, s.Index
	return &usual
}

// over returns a copy of a shifted selection that remembers the usual one. At and Index are kept only once.
func (s *Selection) over(usual *Selection) *Selection {
	out := *s
	out.usual = new(*usual)
	out.usual.At, out.usual.Index = time.Time{}, 0
	return &out
}

// ShiftPercent returns the share that a shift gives to its target in this family, or 0.
func (p *FamilyPick) ShiftPercent() int {
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.Shift != 0 && m.Serves() {
			return int(m.Shift)
		}
	}
	return 0
}

// shifter applies the shift of an Input.
type shifter struct {
	Input
	target map[netip.Addr]EndpointState // by the address of the candidate, so there is one for each alias
}

func (in Input) shifter() shifter {
	x := shifter{in, map[netip.Addr]EndpointState{}}
	aliases := map[netip.Addr]bool{}
	for _, s := range in.Endpoints {
		if s.Endpoint.Alias && in.Shift.Target[s.Address] {
			aliases[aliasID(s.Endpoint.Name)] = true
		}
	}
	for _, s := range withAliasesJoined(in.Service, in.Endpoints, in.Resolved) {
		if in.Shift.Target[s.Address] || aliases[s.Address] {
			x.target[s.Address] = s
		}
	}
	return x
}

// shiftEach returns the selection of each place with the shift, or nil if the shift changes none.
func (in Input) shiftEach(places ...*Selection) []*Selection {
	if in.Shift == nil {
		return nil
	}
	x := in.shifter()
	shifted := make([]*Selection, len(places))
	for i, usual := range places {
		shifted[i] = x.shiftPlace(usual)
	}
	if slices.Equal(shifted, places) {
		return nil
	}
	return shifted
}

// shiftPlace returns usual itself if the shift does not apply to the clients of this place.
func (x shifter) shiftPlace(usual *Selection) *Selection {
	out := *usual
	for _, t := range rota.AddressTypes {
		x.shiftFamily(out.Family(t), t)
	}
	addresses, aliases := out.splitAliases()
	if max(addresses.V4.ShiftPercent(), addresses.V6.ShiftPercent(), aliases.ShiftPercent()) == 0 {
		return usual
	}
	if serving := out.servingAliases(); len(serving) > 0 {
		out.LastFallback = heaviest(serving).Alias
		if len(usual.servingAliases()) == 0 { // publishers must remove this CNAME, also if an edit removes the alias
			usual.LastFallback = out.LastFallback
		}
	}
	return &out
}

// shiftFamily changes p, but not the list of candidates that p had.
func (x shifter) shiftFamily(p *FamilyPick, t rota.Type) {
	target := x.chooseInTarget(p, t)
	if len(target.Candidates) == 0 || !x.appliesTo(p, target) {
		return
	}
	p.Mode, p.Candidates = ModeNormal, slices.Clone(p.Candidates)
	index := target.Index()
	for i := range p.Candidates {
		m := &p.Candidates[i]
		switch chosen := index.Find(m.Address); {
		case chosen != nil:
			m.receiveShift(chosen, x.Shift.Percent)
		case x.Shift.Percent < 100:
		case m.Cause == CauseHealthIgnored, m.Cause == CauseNotLastGood && m.Health == rota.Down:
			m.Step, m.Cause = StepEligible, CauseDown
		case m.Serves() && m.Until.IsZero():
			m.Step, m.Cause = StepWeight, CauseShiftedAway
		}
	}
}

// receiveShift lets the candidate serve as it does in the selection of the target alone.
func (m *Candidate) receiveShift(chosen *Candidate, percent uint8) {
	m.Shift, m.Step = percent, chosen.Step
	m.Weight, m.Share, m.Takes = chosen.Weight, chosen.Share, 0
	if m.Cause != CauseForcedUp {
		m.Cause = CauseShiftedTo
	}
}

// chooseInTarget returns the endpoints that would serve if the service had only the working endpoints of the target.
func (x shifter) chooseInTarget(usual *FamilyPick, t rota.Type) *FamilyPick {
	var working []EndpointState
	for i := range usual.Candidates {
		m := &usual.Candidates[i]
		s, isTarget := x.target[m.Address]
		couldServe := m.Serves() || m.Step.StandsBy()
		if isTarget && couldServe && m.EffectiveHealth() == rota.Up && !s.Override.TakesOut() {
			s.Family, s.Priority, s.Health = t, m.Priority, rota.Up
			working = append(working, s)
		}
	}
	plain := *x.Service
	plain.Policy, plain.Safety = rota.Policy{Answers: plain.Policy.Answers}, rota.DefaultSafety()
	pick := choose(&plain, working, nil, x.Decision).Family(t)
	pick.Candidates = slices.DeleteFunc(pick.Candidates, func(m Candidate) bool { return !m.Serves() })
	return pick
}

// appliesTo reports whether the shift changes the usual answer of a family. It does not if that answer has only the
// target anyway, as after a failover.
func (x shifter) appliesTo(usual, target *FamilyPick) bool {
	index, toAliases := target.Index(), target.Candidates[0].IsAlias()
	var othersServe, mixesTypes, handsBack bool
	for _, m := range usual.Candidates {
		switch {
		case index.Find(m.Address) != nil:
			handsBack = handsBack || m.Cause == CauseHandingBack
		case m.Serves() && m.Until.IsZero():
			othersServe = true
			mixesTypes = mixesTypes || m.IsAlias() != toAliases
		}
	}
	if x.Shift.Percent == 100 { // people switch off the servers that clients have left, and no panic may bring those back
		hidesPanic := usual.Mode == ModeKeep
		return hidesPanic || othersServe && usual.Mode != ModeWarmup
	}
	return othersServe && usual.Mode == ModeNormal && !mixesTypes && !handsBack
}

// UsualPercent returns the share of the answers that the target of in.Shift has without a shift. If places or address
// families differ, it returns the lowest share.
func (in Input) UsualPercent(current *Selection) int {
	x, usual, lowest := in.shifter(), current.Usual(), 100
	for p := range max(usual.CountPlaces(), 1) {
		for _, t := range rota.AddressTypes {
			lowest = min(lowest, x.percentIn(usual.OfPlace(p).Family(t)))
		}
	}
	return lowest
}

// percentIn returns 100 for a family in which a shift could move nobody.
func (x shifter) percentIn(p *FamilyPick) int {
	var ofTarget, all uint64
	hasTarget := false
	for _, m := range p.Candidates {
		_, isTarget := x.target[m.Address]
		hasTarget = hasTarget || isTarget
		if !m.Serves() {
			continue
		}
		weight := max(m.Counts(), 1)
		if x.Service.Policy.Pick == rota.PickRotate {
			weight = 1
		}
		all += weight
		if isTarget {
			ofTarget += weight
		}
	}
	if !hasTarget || all == 0 {
		return 100
	}
	return int(100 * ofTarget / all)
}

// People switch off the servers that a shift of 100 % has emptied. These servers must therefore not count as the last
// good answer of a panic, neither during the shift nor after its end.

// FullShift is the running or last shift of a service, if that shift has reached 100 %.
type FullShift struct {
	Target map[netip.Addr]bool
	Ended  time.Time // The time is zero while the shift runs.
}

// withAliases returns a copy of the shift that also recognizes its aliases by their aliasID. x may be nil.
func (x *FullShift) withAliases(endpoints []EndpointState) *FullShift {
	if x == nil {
		return nil
	}
	out := &FullShift{Target: map[netip.Addr]bool{}, Ended: x.Ended}
	for _, s := range endpoints {
		if !x.Target[s.Address] {
			continue
		}
		out.Target[s.Address] = true
		if s.Endpoint.Alias {
			out.Target[aliasID(s.Endpoint.Name)] = true
		}
	}
	return out
}

// findFullShift returns the shift that has moved all clients of this family, or nil. A shift does not affect a family
// in which its target has no endpoint.
func (f *family) findFullShift() *FullShift {
	inTarget := func(m Candidate) bool { return f.FullShift.Target[m.Address] }
	if f.FullShift == nil || !slices.ContainsFunc(f.candidates, inTarget) {
		return nil
	}
	return f.FullShift
}

// wasDownBeforeEnd reports whether an endpoint failed before the shift ended, and is still down. x may be nil. While
// the shift runs, every failure counts.
func (x *FullShift) wasDownBeforeEnd(m *Candidate) bool {
	return x != nil && m.Health == rota.Down && (x.Ended.IsZero() || !m.Fell.After(x.Ended))
}

// failedWithoutClients reports whether an endpoint was already down while the shift kept all clients away from it.
func (x *FullShift) failedWithoutClients(m *Candidate) bool {
	return x.wasDownBeforeEnd(m) && !x.Target[m.Address]
}

// shiftedPriorityBefore returns the priority of the shift's target that served before a trouble. It returns false unless
// the trouble began during a full shift.
func (f *family) shiftedPriorityBefore(t *trouble) (best uint16, beganInShift bool) {
	shift := f.facts.fullShift
	if shift == nil {
		return 0, false
	}
	best = math.MaxUint16
	for m := range f.kept {
		if shift.Target[m.Address] && t.includes(m) {
			best = min(best, m.Priority)
			beganInShift = beganInShift || shift.wasDownBeforeEnd(m)
		}
	}
	return best, beganInShift
}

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
