package selection

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// A failbackHold keeps the clients of a family at a standby until a person runs `rota failback`. A lower number is a
// better priority. If the hold is at priority 2, for example, the endpoints of priority 1 are "held".
type failbackHold struct {
	failback rota.Failback
	lasting  bool // The hold survives while its standby does not serve. This is false in older formats.

	standby uint16 // The clients stay at this priority. It is 0 if there is no hold.
	existed bool   // The family had a hold before this decision.
	yielded bool   // This decision has moved or ended the hold, because the standby has failed.

	// Endpoints that are held for the clients of another place get the worst priorities. These priorities begin at
	// heldElsewhere, which is 0 if there are no such endpoints.
	heldElsewhere uint16
}

// covers reports whether a priority is held.
func (h *failbackHold) covers(priority uint16) bool { return h.lasting && priority < h.standby }

// avoids reports whether a priority is held, either for these clients or for the clients of another place.
func (h *failbackHold) avoids(priority uint16) bool {
	isHeldElsewhere := h.lasting && h.heldElsewhere != 0 && priority >= h.heldElsewhere
	return h.covers(priority) || isHeldElsewhere
}

// canYield reports whether held endpoints may take over when the standby fails. A strict failback forbids that.
func (h *failbackHold) canYield() bool { return h.failback.TakesPerson() && !h.failback.IsStrict() }

// isStrict reports whether a strict hold is in force.
func (h *failbackHold) isStrict() bool { return h.standby != 0 && h.failback.IsStrict() }

// bars reports whether a strict hold keeps a candidate out of the answer.
func (h *failbackHold) bars(m *Candidate) bool { return h.isStrict() && m.Priority < h.standby }

// moveTo makes a priority the standby. The hold ends if no candidate has a better priority, because nothing is held then.
func (h *failbackHold) moveTo(priority uint16, candidates []Candidate) {
	h.standby = priority
	if !hasBetterPriority(candidates, priority) {
		h.standby = 0
	}
}

func hasBetterPriority(candidates []Candidate, than uint16) bool {
	return slices.ContainsFunc(candidates, func(m Candidate) bool { return m.Priority < than })
}

// hasStandby reports whether a hold at a priority would leave any candidate that is not held.
func hasStandby(candidates []Candidate, priority uint16) bool {
	return slices.ContainsFunc(candidates, func(m Candidate) bool { return m.Priority >= priority })
}

// betterPriority returns the better of two priorities. best is 0 if no priority has been found yet.
func betterPriority(best, other uint16) uint16 {
	if best == 0 {
		return other
	}
	return min(best, other)
}

// noteHeldElsewhere remembers the priority of an endpoint that waits for the failback of another place.
func (h *failbackHold) noteHeldElsewhere(s *EndpointState) {
	if s.order == lastOrder {
		h.heldElsewhere = betterPriority(h.heldElsewhere, s.Priority)
	}
}

// findHold sets the hold with which the decision begins. The hold can come from the previous selection, from a KeptHold,
// or from another node. If these sources differ, the hold that covers the most priorities wins.
func (f *family) findHold(t rota.Type) {
	if !f.policy.Failback.TakesPerson() {
		return
	}
	discardsPreviousHold := f.Failback || f.OnlyHeld
	if !discardsPreviousHold {
		f.hold.inherit(&f.prev, f.candidates)
	}
	if kept, found := f.keptHoldFor(t); found {
		f.hold.resume(kept, f.candidates)
	}
	moved := f.hold.extendOver(f.reportedAsHeld(), f.candidates)
	if moved && !f.Local {
		f.restartStandbyFailures()
	}
}

// keptHoldFor returns the kept hold for a family at the place of this decision, unless that hold has expired.
func (d *Decision) keptHoldFor(t rota.Type) (KeptHold, bool) {
	wanted := KeptHold{Place: d.place, IPv6: t == rota.TypeAAAA}
	for _, kept := range d.KeptHolds {
		if kept.SameClients(wanted) {
			return kept, !kept.IsOver(d.Now)
		}
	}
	return KeptHold{}, false
}

// reportedAsHeld returns the addresses that Decision.Held names for the place of this decision.
func (d *Decision) reportedAsHeld() []netip.Addr {
	for _, held := range d.Held {
		if held.Place == d.place {
			return held.Addresses
		}
	}
	return nil
}

// inherit takes over the hold of the previous selection. If an edit has given the standbys another priority, the hold
// follows them.
func (h *failbackHold) inherit(prev *previousPick, candidates []Candidate) {
	standby := prev.FailedOverTo
	if standby == 0 {
		return
	}
	var newPriorities []uint16
	for i, m := range candidates {
		if old := prev.byAddress.FindAt(i, m.Address); old != nil && old.Priority == standby {
			newPriorities = append(newPriorities, m.Priority)
		}
	}
	if len(newPriorities) > 0 {
		standby = slices.Min(newPriorities)
	}
	h.existed = true
	h.moveTo(standby, candidates)
}

// resume puts a kept hold in force again, as soon as a candidate has a better priority than the standby.
func (h *failbackHold) resume(kept KeptHold, candidates []Candidate) {
	standby, _ := kept.priorityIn(&FamilyPick{Candidates: candidates})
	if standby > h.standby && hasBetterPriority(candidates, standby) {
		h.standby = standby
		h.existed = true
	}
}

// extendOver moves the hold to the best priority that has none of the held addresses, and reports whether the hold has
// moved. It never shrinks the hold.
func (h *failbackHold) extendOver(held []netip.Addr, candidates []Candidate) (moved bool) {
	if len(held) == 0 {
		return false
	}
	isHeld := map[uint16]bool{}
	index := indexOf(candidates)
	for _, address := range held {
		if m := index.Find(address); m != nil {
			isHeld[m.Priority] = true
			h.existed = true
		}
	}
	standby, found := bestPriorityWhere(candidates, func(m *Candidate) bool { return !isHeld[m.Priority] })
	holdGrows := found && standby > h.standby && hasBetterPriority(candidates, standby)
	if !holdGrows {
		return false
	}
	h.standby = standby
	return true
}

// restartStandbyFailures treats the standbys that are down as if they had failed just now. When another node reports a
// hold after a network partition, the verdicts may be outdated, and must not end that hold before the next probes.
func (f *family) restartStandbyFailures() {
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Priority == f.hold.standby && m.Health == rota.Down {
			m.Fell = f.Now
		}
	}
}
