package selection

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A failbackHold keeps the clients of a family at a standby until a person runs `rota failback`. A lower number is a
// better priority. If the hold is at priority 2, for example, the endpoints of priority 1 are "held".
type failbackHold struct {
	failback rota.Failback

	standby uint16 // The clients stay at this priority. It is 0 if there is no hold.
	existed bool   // The family had a hold before this decision.
	yielded bool   // This decision has moved or ended the hold, because the standby has failed.

	// Endpoints that are held for the clients of another place get the worst priorities. These priorities begin at
	// heldElsewhere, which is 0 if there are no such endpoints.
	heldElsewhere uint16
}

// covers reports whether a priority is held.
func (h *failbackHold) covers(priority uint16) bool { return priority < h.standby }

// avoids reports whether a priority is held, either for these clients or for the clients of another place.
func (h *failbackHold) avoids(priority uint16) bool {
	isHeldElsewhere := h.heldElsewhere != 0 && priority >= h.heldElsewhere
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

// Held are the endpoints to which the clients of a place return only after a failback. It takes a hold from one state to another, where an
// edit may have changed the numbers of priorities and places.
type Held struct {
	Place     string       `json:"place,omitempty"` // empty: the default place, or all clients
	Addresses []netip.Addr `json:"addresses"`       // of candidates, so one stands for each alias
}

func placeOfHold(sites *rota.SiteMap, p rota.Place) string {
	if p == rota.DefaultPlace {
		return ""
	}
	return sites.Name(p)
}

// Held returns the holds of a selection, which may be nil. sites are those of its Input.
func (s *Selection) Held(sites *rota.SiteMap) (out []Held) {
	if s == nil || s.FailedOverTo() == 0 {
		return nil
	}
	for p := range max(s.CountPlaces(), 1) {
		if held := s.OfPlace(p).heldAddresses(); len(held) > 0 {
			out = append(out, Held{placeOfHold(sites, p), held})
		}
	}
	return out
}

func (s *Selection) heldAddresses() (out []netip.Addr) {
	for _, t := range rota.AddressTypes {
		p := s.Family(t)
		out = append(out, p.Addresses(func(m Candidate) bool { return m.Priority < p.FailedOverTo })...)
	}
	return out
}

// CountHeld returns the number of addresses in Held. It grows with each failover.
func (s *Selection) CountHeld() (n int) {
	if s == nil || s.FailedOverTo() == 0 {
		return 0
	}
	for p := range max(s.CountPlaces(), 1) {
		n += len(s.OfPlace(p).heldAddresses())
	}
	return n
}

// HeldFailedSince reports whether most endpoints of a best priority that is held have failed after a time. With clients there, that would have been a failover.
func (s *Selection) HeldFailedSince(t time.Time) bool {
	for p := range max(s.CountPlaces(), 1) {
		if of := s.OfPlace(p); of.V4.heldFailedSince(t) || of.V6.heldFailedSince(t) {
			return true
		}
	}
	return false
}

func (p *FamilyPick) heldFailedSince(t time.Time) bool {
	best, all, failed := p.FailedOverTo, 0, 0
	for _, m := range p.Candidates {
		best = min(best, m.Priority)
	}
	for _, m := range p.Candidates {
		if m.Priority == best {
			all, failed = all+1, failed+rota.OneIf(m.Fell.After(t))
		}
	}
	return best < p.FailedOverTo && 2*failed > all
}

// HoldShownBy returns the hold that would explain why a DNS has only these addresses and aliases. It returns nil if the
// DNS has a record that is no endpoint, or if no family is at a standby. It is not meant for a service with places.
func (s *Selection) HoldShownBy(records []RR) []Held {
	isInDNS := make(map[RR]bool, len(records))
	for _, rr := range records {
		isInDNS[rr] = true
	}
	all, known := s.Usual().OfPlace(rota.DefaultPlace), map[RR]bool{}
	standby := map[rota.Type]uint16{}
	for _, t := range rota.AddressTypes {
		for _, m := range all.Family(t).Candidates {
			rr := RR{Address: m.Address}
			if m.IsAlias() {
				rr = RR{Target: m.Alias}
			}
			if isInDNS[rr] {
				known[rr], standby[t] = true, betterPriority(standby[t], m.Priority)
			}
		}
	}
	if len(known) < len(isInDNS) {
		return nil
	}
	var held []netip.Addr
	for _, t := range rota.AddressTypes {
		// A family without records follows the other family. For example, the standby may have no IPv6 address.
		inUse := cmp.Or(standby[t], standby[rota.TypeA], standby[rota.TypeAAAA])
		held = append(held, all.Family(t).Addresses(func(m Candidate) bool { return m.Priority < inUse })...)
	}
	if len(held) == 0 {
		return nil
	}
	return []Held{{Addresses: held}}
}

// KeptOutByHold returns a function that reports whether a candidate serves nobody, and waits for a failback.
func (s *Selection) KeptOutByHold() func(*Candidate) bool {
	held := map[netip.Addr]bool{}
	for p := rota.DefaultPlace; s.FailedOverTo() != 0 && p < max(s.CountPlaces(), 1); p++ {
		for _, a := range s.OfPlace(p).heldAddresses() {
			held[a] = true
		}
	}
	return func(m *Candidate) bool {
		return !m.Serves() && (held[m.Address] || m.IsAlias() && held[aliasID(m.Alias)])
	}
}

// FailedOverTo returns the priority at which the service stays until a failback, or 0 if the service has no hold.
func (s *Selection) FailedOverTo() uint16 { return max(s.V4.FailedOverTo, s.V6.FailedOverTo) }

// AwaitsFailback reports whether a better priority would serve at once after EventFailback.
func (s *Selection) AwaitsFailback() bool {
	for p := range s.CountPlaces() {
		if s.OfPlace(p).AwaitsFailback() {
			return true
		}
	}
	return s.V4.has(CauseAwaitsFailback) || s.V6.has(CauseAwaitsFailback)
}
