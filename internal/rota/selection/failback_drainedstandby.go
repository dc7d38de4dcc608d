package selection

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// With `failback: strict`, a drained standby is no last resort. It may have been drained because its data is old, and
// a hold would then keep the clients there. The drained priority in use remains a last resort, because it has the
// current data.

// barDrainedStandbys bars the drained endpoints whose priority is worse than the best priority that no hold bars.
func (c *chooser) barDrainedStandbys() {
	inUse := c.v4.bestUnbarred()
	if best := c.v6.bestUnbarred(); best != 0 {
		inUse = betterPriority(inUse, best)
	}
	c.v4.barDrainedBehind(inUse)
	c.v6.barDrainedBehind(inUse)
}

// barDrainedBehind bars the drained endpoints of all priorities that are worse than the priority in use.
func (f *family) barDrainedBehind(inUse uint16) {
	var barsAny, anyIsLeft bool
	for i := range f.candidates {
		if f.endpoints[i].ServesAsLast && f.candidates[i].Priority > inUse {
			f.replaceOverride(i, barredOverride)
			barsAny = true
		}
		anyIsLeft = anyIsLeft || !f.isBarred(i)
	}
	// If only the standby has IPv6, for example, that family has no answer, even while the other family is dead.
	if barsAny && !anyIsLeft {
		f.joint.standsBy = true
	}
}

// DrainedStandbys returns the standbys of a strict failback that are up, and get no clients because of a drain.
func (s *Selection) DrainedStandbys(policy rota.Policy) (addresses []netip.Addr) {
	if !policy.Failback.IsStrict() {
		return nil
	}
	all := slices.Concat(s.V4.Candidates, s.V6.Candidates)
	hold := s.FailedOverTo()
	mayBeInUse := func(m *Candidate) bool { return m.Priority >= hold && m.Cause != CauseRemoved }
	inUse, _ := bestPriorityWhere(all, mayBeInUse)
	for _, m := range all {
		isLeftOut := m.Cause == CauseDrained && !m.Serves()
		if isLeftOut && m.passesChecks() && m.Priority > inUse {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}
