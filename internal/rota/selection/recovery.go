package selection

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// When the common cause of a panic is repaired, all endpoints pass at their next probe. The endpoints that happen to be
// probed first must not get all clients, or cause a failover. The panic therefore lasts for one more round of probes.

// awaitRecovery reports whether a panic continues although enough endpoints are up again.
func (f *family) awaitRecovery() bool {
	// With expect_up, the other endpoints are meant to stay down. During a freeze, the wait would never end.
	mayWait := f.rules.answerBeforeFailures && f.policy.ExpectUp <= 0 && !f.Frozen
	if !mayWait || f.prev.Mode != ModeKeep {
		return false
	}
	began, isRecovery := f.recoveryBegan()
	if !isRecovery {
		return false
	}
	awaited := f.expectedToRecover()
	if len(awaited) == 0 || !f.stillAwaitsProbes(began) {
		return false
	}
	for _, m := range awaited {
		m.Fell = began // If all endpoints fail again, this recent time keeps the endpoint in the last good answer.
	}
	return true
}

// recoveryBegan returns when the first endpoint recovered. It returns false if an endpoint is up without having
// recovered, for example because it has never failed.
func (f *family) recoveryBegan() (began time.Time, isRecovery bool) {
	for i := range f.candidates {
		m := &f.candidates[i]
		if !m.isKept() || m.EffectiveHealth() != rota.Up {
			continue
		}
		upSince := f.endpoints[i].healthSince()
		if m.Cause == CauseForcedUp || m.Fell.IsZero() || upSince.IsZero() {
			return time.Time{}, false
		}
		began = earliest(began, upSince)
	}
	return began, true
}

// expectedToRecover returns the failed endpoints of the last good answer that are worth waiting for. An unreachable
// endpoint is worth the wait only if its clients would otherwise go to a held priority.
func (f *family) expectedToRecover() (awaited []*Candidate) {
	wouldFailBack := f.hold.covers(f.plan.choice.priority)
	for m := range f.kept {
		isWorthWaiting := !m.Unreachable || wouldFailBack
		if m.Health == rota.Down && isWorthWaiting && f.isLastGood(m) {
			awaited = append(awaited, m)
		}
	}
	return awaited
}
