package selection

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// This file has the rules by which failures begin, move and end the hold of `failback: manual`.

// noteFailover updates the hold after health has chosen the priority that serves.
func (f *family) noteFailover(serving uint16) {
	if !f.hold.canYield() || serving == f.hold.standby {
		return
	}
	if f.hold.standby != 0 {
		f.moveHoldFromLostStandby(serving)
	}
	if !f.hold.covers(serving) {
		f.holdIfFailedOver(serving)
	}
}

// moveHoldFromLostStandby lets the hold follow the clients if the standby was removed or has failed. After a drain of
// the standby, the hold stays where it is.
func (f *family) moveHoldFromLostStandby(serving uint16) {
	isStandby := func(m Candidate) bool { return m.Priority == f.hold.standby }
	wasRemoved := !slices.ContainsFunc(f.candidates, isStandby)
	fell, failed := f.standbyFailure()
	switch {
	case failed && f.hold.covers(serving):
		// The clients have returned to a held priority, such as the main server.
		f.yieldAfterProbes(serving, fell)
	case failed || wasRemoved:
		f.hold.moveTo(serving, f.candidates)
	}
}

// standbyFailure returns when the last standby failed. It returns false if no standby has failed, or if a drain may be
// the reason why the clients have left.
func (f *family) standbyFailure() (last time.Time, failed bool) {
	for i := range f.candidates {
		m := &f.candidates[i]
		if m.Priority != f.hold.standby {
			continue
		}
		if f.takenOut(i) || m.Health == rota.Draining {
			return time.Time{}, false
		}
		if m.EffectiveHealth() == rota.Down && !m.New {
			failed = true
			last = rota.Later(last, m.Fell)
		}
	}
	return last, failed
}

// yieldAfterProbes makes the hold yield to a held priority that has taken over from the failed standby. That priority
// becomes the standby. If no better priority exists, as with the main server, this same step ends the hold.
//
// The hold yields only in a decision that comes a round of probes after the takeover. If rota loses its own network,
// the standby may be found down just before the main server, and that accident must not end the hold.
func (f *family) yieldAfterProbes(serving uint16, standbyFell time.Time) {
	if f.Local {
		return // A node without a leader may only be cut off from the standby.
	}
	// The wait begins when the held priority takes over. If the previous mode was a panic or a warm-up, that happens now.
	// Otherwise it happened when the standby failed or when the mode became normal, whichever was later.
	takeoverTime := f.Now
	if f.prev.Mode == ModeNormal {
		takeoverTime = rota.Later(standbyFell, f.prev.Since)
	}
	f.hold.yielded = !f.stillAwaitsProbes(takeoverTime)
	if f.hold.yielded {
		f.hold.moveTo(serving, f.candidates)
	}
}

// endHoldOnReturn handles a standby that recovers while yieldAfterProbes still waits. The main server has already taken
// the clients, and has the newest data. The hold therefore yields at once, so that the clients do not move again.
func (f *family) endHoldOnReturn() {
	mayEndHold := f.hold.standby != 0 && f.hold.canYield() && !f.Local
	if !mayEndHold || !f.standbyJustLostClients() {
		return
	}
	serving := f.prev.worstServingPriority()
	heldPriorityServes := f.hold.covers(serving) && findPriority(f.priorities, serving).enough
	choice, _ := f.chooseAlone()
	standbyIsBack := !f.hold.covers(choice.priority)
	if heldPriorityServes && standbyIsBack {
		f.hold.moveTo(serving, f.candidates)
		f.hold.yielded = true
	}
}

// standbyJustLostClients reports whether a failure, and not a drain, took the standby out of the answer within the last
// round of probes.
func (f *family) standbyJustLostClients() (lost bool) {
	if f.prev.Mode != ModeNormal || f.prev.FailedOverTo != f.hold.standby {
		return false
	}
	roundBegan := f.Now.Add(-f.timeToPass())
	for _, old := range f.prev.Candidates {
		if old.Priority != f.hold.standby || old.Serves() {
			continue
		}
		if old.Cause.Origin() == ByPerson || old.Health == rota.Draining {
			return false
		}
		if old.Cause == CauseDown && old.Left.After(roundBegan) {
			lost = true
		}
	}
	return lost
}

func (p *FamilyPick) worstServingPriority() (worst uint16) {
	for _, m := range p.Candidates {
		if m.Serves() {
			worst = max(worst, m.Priority)
		}
	}
	return worst
}

// noteFailoverInPanic begins a hold if a panic has moved all clients to a working standby. That happens, for example,
// if the main server fails while the standby is drained.
func (f *family) noteFailoverInPanic() {
	if f.plan.priorityKnown || !f.hold.canYield() {
		return
	}
	serving, _ := bestPriorityWhere(f.candidates, (*Candidate).isKept)
	isBeyondHold := serving > f.hold.standby // Without a hold, the standby is 0.
	if isBeyondHold && f.anyKept((*Candidate).passesChecks) {
		f.holdIfFailedOver(serving)
	}
}

// holdIfFailedOver puts the hold at the priority that serves, if a failure has just driven clients from a better priority.
func (f *family) holdIfFailedOver(serving uint16) {
	for i := range f.candidates {
		if f.candidates[i].Priority >= serving {
			continue
		}
		lostClients := f.hasFailed(i) && f.mayHaveHadClients(i)
		if lostClients || f.failedByMoving(i) {
			f.hold.standby = serving
			return
		}
	}
}

// hasFailed reports whether candidate i has worked before, and has stopped working unexpectedly.
func (f *family) hasFailed(i int) bool {
	m := &f.candidates[i]
	if m.Cause == CauseDisputed {
		return true
	}
	// An endpoint that announces its own drain counts as failed, unless a person or Kubernetes has planned that drain.
	isOut := m.EffectiveHealth() == rota.Down || m.EffectiveHealth() == rota.Draining
	isPlanned := f.takenOut(i) || f.endpoints[i].Endpoint.Conditions.Draining
	return isOut && !isPlanned && !m.New
}

// mayHaveHadClients reports whether candidate i was in the previous answer, or an outage had emptied that answer.
func (f *family) mayHaveHadClients(i int) bool {
	old := f.previous(i)
	if old == nil || f.prev.Mode == ModeWarmup {
		return false
	}
	return old.Serves() || f.prev.Mode.givesNoAddresses()
}
