package selection

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A standby of a database passes the check for the primary in two cases: somebody has just promoted it, or it runs as a
// second primary, whose data is old. Only the times of the verdicts tell these cases apart. When the primary fails, a
// second primary is "held back": like an endpoint under a strict hold, it gets no clients until a person decides.

// switchoverTime is how long a promoted standby may run beside the primary that it replaces.
const switchoverTime = time.Minute

// holdBackSecondPrimaries keeps the second primaries out of the answer while the primary is lost.
func (c *chooser) holdBackSecondPrimaries() {
	if !c.service.Policy.HasOnePrimary() {
		return
	}
	v4, v6 := c.findPrimaries()
	c.v4.holdBackSecondPrimaries(v4, v6)
	c.v6.holdBackSecondPrimaries(v6, v4)
}

// findPrimaries returns the primary of each family.
func (c *chooser) findPrimaries() (v4, v6 primary) {
	v4, v6 = c.v4.findPrimary(), c.v6.findPrimary()
	// While all servers are down, a family that has only standbys answers with them. That makes none of them the primary.
	if v4.isPreferredTo(v6) {
		v6 = primary{}
	} else if v6.isPreferredTo(v4) {
		v4 = primary{}
	}
	return v4, v6
}

// A primary describes the endpoints to which a family has sent its clients.
type primary struct {
	candidates map[int]bool // These are their positions. The map is empty if the family has had no answer.
	priority   uint16       // This is the best of their priorities.
	lostAt     time.Time    // The time is zero unless all of them have failed.
}

func (p primary) isPreferredTo(other primary) bool {
	return len(p.candidates) > 0 && p.priority < other.priority
}

// findPrimary finds out whether the clients have lost their primary. A primary that a person has taken out does not
// count, because that is the order to move the clients.
func (f *family) findPrimary() primary {
	p := primary{candidates: map[int]bool{}}
	inUse := f.priorityInUse()
	anyMayWork := false
	for i := range f.candidates {
		if !f.hadClients(i, inUse) {
			continue
		}
		p.candidates[i] = true
		p.priority = betterPriority(p.priority, f.candidates[i].Priority)
		switch {
		case f.hasFailed(i):
			p.lostAt = rota.Later(f.failedAt(i), p.lostAt)
		case !f.takenOut(i) && !f.candidates[i].New:
			anyMayWork = true
		}
	}
	if anyMayWork {
		p.lostAt = time.Time{}
	}
	return p
}

// priorityInUse returns the best priority that no hold and no person keeps out of the answer, or 0.
func (f *family) priorityInUse() (best uint16) {
	for i := range f.candidates {
		if !f.takenOut(i) {
			best = betterPriority(best, f.candidates[i].Priority)
		}
	}
	return best
}

// hadClients reports whether the previous answer was meant to send the clients to candidate i. Only a panic that keeps
// the last good answer still shows that. In the other panics, the priority has to tell.
func (f *family) hadClients(i int, priorityInUse uint16) bool {
	old := f.previous(i)
	switch {
	case old == nil || old.Cause == CauseSecondPrimary:
		return false
	case f.prev.Mode == ModeNormal || f.prev.Mode == ModeKeep:
		return old.Serves()
	}
	return f.prev.Mode.Panic() && f.candidates[i].Priority == priorityInUse
}

// failedAt returns when candidate i went down, or began to announce a drain.
func (f *family) failedAt(i int) time.Time {
	if m := &f.candidates[i]; m.Health == rota.Down {
		return m.Fell
	}
	return cmp.Or(f.endpoints[i].healthSince(), f.Now)
}

// holdBackSecondPrimaries applies the rule to one family. If only the standby has IPv6, for example, that family has no
// primary of its own, and the primary of the other family counts.
func (f *family) holdBackSecondPrimaries(own, other primary) {
	lostAt := own.lostAt
	if len(own.candidates) == 0 {
		lostAt = other.lostAt
	}
	if lostAt.IsZero() {
		return
	}
	for i := range f.candidates {
		isExempt := own.candidates[i] || f.isBarred(i) || f.isChosenByPerson(i)
		if isExempt || !f.isSecondPrimary(i, lostAt) {
			continue
		}
		if m := &f.candidates[i]; !f.takenOut(i) {
			f.count.remove(m.Health)
			m.drop(StepEligible, CauseSecondPrimary)
		}
		f.replaceOverride(i, barredOverride) // A drained second primary must not serve as the last resort either.
		delete(f.disputes.addresses, f.candidates[i].Address)
		f.joint.standsBy = f.joint.standsBy || len(own.candidates) == 0
	}
}

// isChosenByPerson reports whether a person has forced candidate i up, or is ending the hold that has kept it out as the
// main server. A failback says nothing about a priority between the main server and the standby that had the clients.
func (f *family) isChosenByPerson(i int) bool {
	m := &f.candidates[i]
	isPreferred := func(e rota.Endpoint) bool { return e.Priority < m.Priority && !rota.HasState(e) }
	endsItsHold := f.Failback && m.Priority < f.prev.FailedOverTo
	return m.Cause == CauseForcedUp || endsItsHold && !slices.ContainsFunc(f.service.Endpoints, isPreferred)
}

// isSecondPrimary reports whether candidate i works, but was not promoted to replace the primary that was lost at a time.
func (f *family) isSecondPrimary(i int, lostAt time.Time) bool {
	m, old := &f.candidates[i], f.previous(i)
	works := m.Health == rota.Up || m.Health == rota.Draining
	if !works || old == nil {
		return false
	}
	if old.Cause == CauseSecondPrimary {
		return true // An edit of the check renews the verdicts, so their times may no longer show the reason.
	}
	upSince := f.endpoints[i].UpSince
	ranBesidePrimary := !upSince.IsZero() && lostAt.Sub(upSince) > switchoverTime+f.probeRound()

	// Suppose that rota's own line fails while both servers are up. The second primary must not get the clients just
	// because it is the first to pass again.
	hasReturned := old.Health == rota.Down || upSince.After(lostAt)
	fellWithPrimary := !m.Fell.IsZero() && lostAt.Sub(m.Fell) <= f.timeToPass()
	return ranBesidePrimary || hasReturned && fellWithPrimary
}

// HeldBack returns the second primaries that get no clients although the primary has failed.
func (s *Selection) HeldBack() []netip.Addr {
	isHeldBack := func(m Candidate) bool { return m.Cause == CauseSecondPrimary }
	return slices.Concat(s.V4.Addresses(isHeldBack), s.V6.Addresses(isHeldBack))
}
