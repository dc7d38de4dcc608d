package selection

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// dropUnexpected drops the surplus endpoints if more endpoints are up than expect_up allows.
func (f *family) dropUnexpected() {
	expected := f.policy.ExpectUp
	if expected == 0 || f.count.up <= expected {
		return
	}
	var up []*Candidate
	for m := range f.kept {
		if m.EffectiveHealth() == rota.Up {
			up = append(up, m)
		}
	}
	slices.SortStableFunc(up, func(a, b *Candidate) int {
		return cmp.Or(cmp.Compare(f.expectedRank(a), f.expectedRank(b)), cmp.Compare(a.Priority, b.Priority))
	})
	for _, m := range up[expected:] {
		m.drop(StepEligible, CauseUnexpected)
	}
}

// expectedRank orders the candidates for dropUnexpected. The candidates with the lowest rank stay in the answer.
func (f *family) expectedRank(m *Candidate) int {
	const forcedUp, reported, serving, other, held = 0, 1, 2, 3, 4
	switch {
	case m.Cause == CauseForcedUp:
		return forcedUp
	case f.hold.covers(m.Priority):
		return held
	case slices.Contains(f.Primaries, m.Address):
		return reported
	case f.servedBefore(m):
		return serving
	}
	return other
}

// Expectation compares the endpoints of a service with Policy.ExpectUp. Without that key nothing is expected to be down, and nothing is missing.
type Expectation struct {
	applies              bool
	missingV4, missingV6 int
}

// ExpectationOf compares a selection of the service with Policy.ExpectUp.
func ExpectationOf(v *rota.Service, s *Selection) Expectation {
	if v.Policy.ExpectUp == 0 || s == nil {
		return Expectation{}
	}
	return Expectation{true, s.V4.missing(v.Policy.ExpectUp), s.V6.missing(v.Policy.ExpectUp)}
}

// missing returns how many more endpoints would have to be up; 0 for a family without any.
func (p *FamilyPick) missing(expected int) int {
	configured := false
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.Cause != CauseRemoved && m.Cause != CauseReplaced {
			configured = true
			expected -= rota.OneIf(m.Health == rota.Up || m.Cause == CauseForcedUp)
		}
	}
	return max(expected, 0) * rota.OneIf(configured)
}

// Missing returns how many more endpoints would have to be up.
func (x Expectation) Missing() int { return x.missingV4 + x.missingV6 }

// Down reports whether an endpoint is down as expected, such as a replica: enough others of its family are up. m may be nil.
func (x Expectation) Down(m *Candidate) bool {
	if !x.applies || m == nil || m.Health != rota.Down || m.Cause == CauseForcedUp {
		return false
	}
	if m.Address.Is4() {
		return x.missingV4 == 0
	}
	return x.missingV6 == 0
}

// Unexpected returns the endpoints that are up beyond Policy.ExpectUp, and so not in the answer.
func (s *Selection) Unexpected() []netip.Addr {
	var out []netip.Addr
	for _, all := range [][]Candidate{s.V4.Candidates, s.V6.Candidates} {
		for i := range all {
			if all[i].Cause == CauseUnexpected {
				out = append(out, all[i].Address)
			}
		}
	}
	return out
}
