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
	slices.SortStableFunc(up, f.compareExpected)
	for _, m := range up[expected:] {
		m.drop(StepEligible, CauseUnexpected)
	}
}

// compareExpected orders candidates of which more work than expect_up allows. The first candidates stay in the answer.
func (f *family) compareExpected(a, b *Candidate) int {
	return cmp.Or(cmp.Compare(f.expectedRank(a), f.expectedRank(b)), cmp.Compare(a.Priority, b.Priority))
}

// expectedRank is the first criterion of compareExpected. A lower rank is better.
func (f *family) expectedRank(m *Candidate) int {
	const forcedUp, reported, serving, other, held = 0, 1, 2, 3, 4
	switch {
	case m.Cause == CauseForcedUp:
		return forcedUp
	case f.hold.covers(m.Priority):
		return held
	case slices.Contains(f.Primaries, m.Address):
		return reported
	case f.servedBefore(m) && !f.isStrictFailback():
		return serving
	}
	return other
}

// isStrictFailback reports whether a person is ending a strict hold, and has thereby chosen the best priority.
func (f *family) isStrictFailback() bool {
	return f.Failback && f.policy.Failback.IsStrict()
}

// Expectation compares the endpoints of a service with Policy.ExpectUp. Without that key nothing is expected to be down, and nothing is missing.
type Expectation struct {
	applies              bool
	missingV4, missingV6 int

	// Stopped has the endpoints that do not even run as replicas. A selection does not know them, so the caller sets it.
	Stopped map[netip.Addr]bool
}

// ExpectationOf compares a selection of the service with Policy.ExpectUp.
func ExpectationOf(v *rota.Service, s *Selection) Expectation {
	if v.Policy.ExpectUp == 0 || s == nil {
		return Expectation{}
	}
	return Expectation{applies: true, missingV4: s.V4.missing(v.Policy), missingV6: s.V6.missing(v.Policy)}
}

// missing returns how many more endpoints would have to be up; 0 for a family without any. During a panic, an endpoint
// that waits for a person does not count, because it has not replaced the endpoint that has failed.
func (p *FamilyPick) missing(policy rota.Policy) int {
	expected, configured := policy.ExpectUp, false
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.Cause != CauseRemoved && m.Cause != CauseReplaced {
			configured = true
			awaitsPerson := p.Mode.Panic() && (m.Cause == CauseSecondPrimary || p.bars(m, policy))
			expected -= rota.OneIf(m.EffectiveHealth() == rota.Up && !awaitsPerson)
		}
	}
	return max(expected, 0) * rota.OneIf(configured)
}

// Missing returns how many more endpoints would have to be up.
func (x Expectation) Missing() int { return x.missingV4 + x.missingV6 }

// Down reports whether an endpoint is down as expected, such as a replica: enough others of its family are up. m may be nil.
func (x Expectation) Down(m *Candidate) bool {
	if !x.applies || m == nil {
		return false
	}
	mayBeReplica := m.EffectiveHealth() == rota.Down && !x.Stopped[m.Address]
	if !mayBeReplica {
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
