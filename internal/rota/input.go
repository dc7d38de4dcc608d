package rota

import (
	"net/netip"
	"time"
)

// Input is everything from which the answer of a service is selected.
type Input struct {
	decision
	Service   *Service        // needs no addresses
	Endpoints []endpointState // those of Service, in the same order
	Sites     *SiteMap        // that count for the service
	Resolved  ResolvedNames   // addresses of aliases
}

// Select returns the next selection. prev is the last one, or nil, and prevSites were the Sites for it.
func (in Input) Select(prev *Selection, prevSites *SiteMap) *Selection {
	if !needsPlaces(in.Service, prev) {
		return choose(in.Service, in.Endpoints, prev, in.decision)
	}
	return unite(in.Service, in.Endpoints, prev, in.decision, in.placeChooser().chooseAll(prev, prevSites))
}

// decision is when and under which rules a service is decided.
type decision struct {
	now      time.Time // during a freeze, its beginning
	index    uint64
	format   int  // of the events, because all nodes must choose the same
	frozen   bool // health does not change
	local    bool // as in State.IsLocal
	released bool // a person lets publishers write what they hold back
	failback bool // a person lets the service return to its best priority
}

// endpointState is what is known of an endpoint when the selection begins.
type endpointState struct {
	endpoint     *Endpoint // without its address
	address      netip.Addr
	family       Type
	priority     uint16 // for a place, its rank
	order        int    // for a place, as in SiteMap.Order
	health       Status
	since        time.Time // of the verdict that decides the health
	unreachable  bool      // as in Verdict
	recovered    bool      // a check is up, and the health is unknown only because other checks have no result
	weight       uint8     // percent that the endpoint asks for; 0: all
	loadShare    uint8     // percent that its load leaves it; 0: all
	trial        bool      // a check on trial is down, which does not count
	override     *Override // nil if there is none now
	servesAsLast bool      // a person drains it, but if it is up and no other endpoint is, it serves

	unreachableFrom []string // as in Verdict, of all required checks
}

// setLost makes the endpoint down and unreachable from now on.
func (s *endpointState) setLost() { s.health, s.unreachable, s.since = Down, true, time.Time{} }

// fillHealth sets the health of m from its checks, and if they have no result, from old, its last known state.
func (s *endpointState) fillHealth(m, old *Candidate) {
	m.Health = s.health
	switch {
	case old == nil:
	case m.Health != Unknown:
	case !s.recovered:
		m.Health = old.Health
	case old.Health != Unknown && !old.New: // an endpoint that was never up stays new
		m.Health = Up
	}
	m.New = (m.Health == Down || m.Health == Draining) && (old == nil || old.Health == Unknown || old.New)
}
