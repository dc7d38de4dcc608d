package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// With `failback: strict`, a drained standby is no last resort. It may have been drained because its data is old, and
// a hold would then keep the clients there. The drained priority in use remains a last resort, because it has the
// current data.
//
// The exception is a replica that somebody promotes after the primary is lost. Its drain was probably forgotten, and
// the clients would otherwise write to the old primary when that server returns. Only with `expect_up: 1` does a
// change from down to up show a promotion, so other services have no EndpointState.RunsSince.

// barDrainedStandbys bars the drained endpoints whose priority is worse than the best priority that no hold bars.
func (c *chooser) barDrainedStandbys() {
	inUse := c.v4.bestUnbarred()
	if best := c.v6.bestUnbarred(); best != 0 {
		inUse = betterPriority(inUse, best)
	}
	lostAt := c.primaryLostAt()
	c.v4.barDrainedBehind(inUse, lostAt)
	c.v6.barDrainedBehind(inUse, lostAt)
}

// primaryLostAt returns when the last address of the primary failed. The time is zero while any of them may work.
func (c *chooser) primaryLostAt() (lostAt time.Time) {
	v4, v6 := c.findPrimaries()
	for _, p := range []primary{v4, v6} {
		if len(p.candidates) > 0 && p.lostAt.IsZero() {
			return time.Time{}
		}
		lostAt = rota.Later(p.lostAt, lostAt)
	}
	return lostAt
}

// barDrainedBehind bars the drained endpoints of all priorities that are worse than the priority in use.
func (f *family) barDrainedBehind(inUse uint16, primaryLostAt time.Time) {
	var barsAny, anyIsLeft bool
	for i := range f.candidates {
		isDrainedStandby := f.endpoints[i].ServesAsLast && f.candidates[i].Priority > inUse
		if isDrainedStandby && !f.isPromotedNow(i, primaryLostAt) {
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

// isPromotedNow reports whether candidate i goes from down to up in this decision, and has run without a break since
// before the primary was lost. A server that starts later may be recovering an old backup.
//
// One decision is enough: the candidate gets the clients, and the hold then makes its priority the one in use.
func (f *family) isPromotedNow(i int, primaryLostAt time.Time) bool {
	if !feature.PromotionOverridesDrain.In(f.Format) {
		return false
	}
	old, runsSince := f.previous(i), f.endpoints[i].RunsSince
	comesUp := old != nil && old.Health == rota.Down && f.candidates[i].passesChecks()
	ranAtTheLoss := !runsSince.IsZero() && runsSince.Before(primaryLostAt)
	return comesUp && ranAtTheLoss
}

// DrainedStandbys returns the standbys of a strict failback that are up, and get no clients because of a drain.
func (s *Selection) DrainedStandbys(policy rota.Policy) (addresses []netip.Addr) {
	for _, m := range s.BarredByDrain(policy) {
		if m.passesChecks() {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

// BarredByDrain returns the drained standbys of a strict failback, including replicas and others that are down.
func (s *Selection) BarredByDrain(policy rota.Policy) (standbys []Candidate) {
	if !policy.Failback.IsStrict() {
		return nil
	}
	all := slices.Concat(s.V4.Candidates, s.V6.Candidates)
	hold := s.FailedOverTo()
	mayBeInUse := func(m *Candidate) bool { return m.Priority >= hold && m.Cause != CauseRemoved }
	inUse, _ := bestPriorityWhere(all, mayBeInUse)
	for _, m := range all {
		isLeftOut := m.Cause == CauseDrained && !m.Serves()
		if isLeftOut && m.Priority > inUse {
			standbys = append(standbys, m)
		}
	}
	return standbys
}
