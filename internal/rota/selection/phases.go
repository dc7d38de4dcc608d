package selection

import "github.com/rota-dns/rota/internal/rota"

// choose selects the answer of a service for one group of clients. prev is the previous selection, or nil.
func choose(v *rota.Service, endpoints []EndpointState, prev *Selection, d Decision) *Selection {
	if prev == nil {
		prev = &Selection{}
	}
	endpoints = preferDisputedToDead(v, endpoints)
	next := chooseOnce(v, endpoints, prev, d)
	if !v.Policy.Failback.IsStrict() {
		return next
	}
	// An answer that uses a standby begins a strict hold. The hold can change the answer, for example in the other
	// address family, so the selection is repeated until the hold stops moving.
	for {
		standby := neededStrictHold(prev, next, d)
		if standby <= max(next.FailedOverTo(), d.strictHold) {
			return next
		}
		d.strictHold = standby
		next = chooseOnce(v, endpoints, prev, d)
	}
}

// chooseOnce runs the phases of the selection.
func chooseOnce(v *rota.Service, endpoints []EndpointState, prev *Selection, d Decision) *Selection {
	c := newChooser(v, prev, d)
	c.addEndpoints(endpoints)
	c.findHolds()
	c.holdBackSecondPrimaries()
	c.assessFamilies()
	c.chooseCommonPriority()
	c.prepareFallback()
	c.selectFamilies()
	c.shareHolds()
	c.applyFallback()
	c.scheduleNextDecision()
	return c.next
}

// A chooser makes one selection. It applies the rules that concern both address families, and leaves the other rules to
// the two families.
type chooser struct {
	Decision
	service    *rota.Service
	v4, v6     family
	prev, next *Selection
}

func newChooser(v *rota.Service, prev *Selection, d Decision) *chooser {
	c := &chooser{Decision: d, service: v, prev: prev}
	c.next = &Selection{Service: v.Name, At: d.Now, Index: d.Index}
	if v.Disabled {
		c.stopTime()
	}
	c.v4.prepare(c, &prev.V4)
	c.v6.prepare(c, &prev.V6)
	return c
}

// stopTime treats a disabled service as frozen since the moment when it was disabled.
func (c *chooser) stopTime() {
	if !c.prev.DisabledSince.IsZero() {
		c.Now = c.prev.DisabledSince
	}
	c.Frozen = true
	c.next.DisabledSince = c.Now
}

// addEndpoints makes each endpoint a candidate of its address family.
func (c *chooser) addEndpoints(endpoints []EndpointState) {
	for i := range endpoints {
		s := &endpoints[i]
		switch {
		case s.Address.Zone() != "":
			c.addUnpublishable(s)
		case s.Family == rota.TypeA:
			c.v4.add(s)
		default:
			c.v6.add(s)
		}
	}
}

// addUnpublishable records the health of an address such as fe80::1%eth0, which no DNS record can contain.
func (c *chooser) addUnpublishable(s *EndpointState) {
	m := Candidate{Address: s.Address, Weight: s.Endpoint.Weight, Priority: s.Endpoint.Priority}
	m.drop(StepEligible, CauseUnpublished)
	previous := indexOf(c.prev.Unpublishable)
	s.fillHealth(&m, previous.Find(s.Address))
	c.next.Unpublishable = append(c.next.Unpublishable, m)
}

// findHolds finds out which priorities wait for a failback.
func (c *chooser) findHolds() {
	c.v4.findHold(rota.TypeA)
	c.v6.findHold(rota.TypeAAAA)
	if c.service.Policy.Failback.IsStrict() {
		c.applyStrictHold()
		c.barDrainedStandbys()
	}
}

// assessFamilies finds out which priorities can serve in each family.
func (c *chooser) assessFamilies() {
	c.v4.assess()
	c.v6.assess()
}

// chooseCommonPriority chooses one priority for both families, if they must fail over together. If no priority works in
// both families, each family later chooses its own priority.
func (c *chooser) chooseCommonPriority() {
	if !c.failsOverTogether() {
		return
	}
	standby := c.commonStandby()
	// If a hold has just moved or ended in one family, the other family follows.
	if c.anyHoldYielded() {
		c.v4.hold.standby, c.v6.hold.standby = standby, standby
	}
	// The chosen priority must work in both families. If only held priorities work, the priority of the previous IPv4
	// answer is preferred.
	choice, found := c.v4.chooseWithHold(standby, c.v4.priorities, c.v6.priorities)
	if found && !c.holdForbids(choice.priority) {
		common := new(choice)
		c.v4.joint.choice, c.v6.joint.choice = common, common
	}
}

// failsOverTogether reports whether both families must use the same priority. A family that stands by gives no answer,
// so it must not restrict the choice of the other family.
func (c *chooser) failsOverTogether() bool {
	policy := &c.service.Policy
	isConfigured := policy.Families == rota.FamiliesTogether || policy.Failback.IsStrict()
	hasBothFamilies := len(c.v4.candidates) > 0 && len(c.v6.candidates) > 0
	oneStandsBy := c.v4.joint.standsBy || c.v6.joint.standsBy
	return isConfigured && hasBothFamilies && !oneStandsBy
}

// selectFamilies runs the steps for IPv4, and then for IPv6.
func (c *chooser) selectFamilies() {
	c.next.V4 = c.v4.selectEndpoints()
	c.v6.joint.preferredHosts = c.v4.hostsWithinLimit()
	c.leaveOutDeadIPv6()
	c.next.V6 = c.v6.selectEndpoints()
}

// scheduleNextDecision sets the earliest time at which a timer of either family ends.
func (c *chooser) scheduleNextDecision() {
	if !c.service.Disabled {
		c.next.Next = earliest(c.v4.nextDecision, c.v6.nextDecision)
	}
}
