package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Input is everything from which the answer of a service is selected.
type Input struct {
	Decision
	Service   *rota.Service      // Its endpoints need no addresses, because Endpoints has them.
	Endpoints []EndpointState    // The order is the same as in Service.Endpoints.
	Sites     *rota.SiteMap      // The sites define the places of the service.
	Resolved  rota.ResolvedNames // The selection looks up the addresses of aliases here.
	Shift     *Shift             // It is nil unless a shift is running.
}

// Select returns the next selection. prev is the previous selection, or nil. prevSites are the sites with which prev
// was selected.
func (in Input) Select(prev *Selection, prevSites *rota.SiteMap) *Selection {
	in.FullShift = in.FullShift.withAliases(in.Endpoints)
	if needsPlaces(in.Service, prev.Usual()) {
		return in.selectForEachPlace(prev, prevSites)
	}
	return in.selectForAllClients(prev)
}

// selectForAllClients selects one answer, and then applies a running shift.
func (in Input) selectForAllClients(prev *Selection) *Selection {
	usual := choose(in.Service, in.Endpoints, prev.Usual(), in.Decision)
	if shifted := in.shiftEach(usual); shifted != nil {
		return shifted[0].over(usual) // shiftEach returns one result for each argument.
	}
	return usual
}

// selectForEachPlace selects an answer for each place, applies a running shift, and unites the answers.
func (in Input) selectForEachPlace(prev *Selection, prevSites *rota.SiteMap) *Selection {
	places := in.placeChooser().chooseAll(prev.Usual(), prevSites)
	shiftedPlaces := in.shiftEach(places...)
	usual := unite(in.Service, in.Endpoints, prev.Usual(), in.Decision, places)
	if shiftedPlaces == nil {
		return usual
	}
	shifted := unite(in.Service, in.Endpoints, prev, in.Decision, shiftedPlaces)
	return shifted.over(usual)
}

// Decision describes the circumstances in which an answer is selected.
type Decision struct {
	Now      time.Time // During a freeze, the time stays at the beginning of the freeze.
	Index    uint64    // This is the index of the event that causes the decision.
	Format   int       // This is the format of events, which says which rules apply: see the package feature.
	Frozen   bool      // A freeze keeps the health of all endpoints as it is.
	Local    bool      // This node decides without a leader.
	Released bool      // A person has allowed publishers to write addresses that were never up.
	Failback bool      // A person lets the service return to its best priority.
	Edited   bool      // The definition of the service has just changed.

	Held     []Held // These holds come from another state, such as that of a node without a leader.
	OnlyHeld bool   // The field Held replaces the holds of the previous selection, instead of adding to them.

	Primaries []netip.Addr // With expect_up, a node without a leader has moved the clients to these endpoints.

	KeptHolds []KeptHold // The state has kept these holds while their endpoints or their service were missing.
	FullShift *FullShift // It is nil unless the last shift of the service has reached 100 %.

	strictHold uint16 // A strict hold begins at this priority. choose sets it before it repeats the selection.

	// The remaining fields are set only for the selection of a place.
	place         string    // The name is empty for the default place.
	keepsFamilies bool      // No hold may take a whole address family out of the answer.
	keepsIPv6     bool      // IPv6 works for another place, so this place must have AAAA records too.
	withheld      rota.Type // The hold of another place takes this family out of the answer.
}

// EndpointState is what is known about an endpoint when the selection begins. If you add a field, compare it in
// SelectsLike.
type EndpointState struct {
	Endpoint     *rota.Endpoint // Services share this value, so its address may be missing.
	Address      netip.Addr
	Family       rota.Type
	Priority     uint16 // For a place, the priority also includes the distance of the site.
	order        int    // For a place, this is the distance of the site, from SiteMap.Order.
	Health       rota.Status
	Since        time.Time      // The verdict that decides the health has existed since this time.
	UpSince      time.Time      // All required checks have passed since this time. It is set only with Policy.HasOnePrimary.
	RunsSince    time.Time      // All observing checks have passed since this time. It is set only together with UpSince.
	Unreachable  bool           // The endpoint is down because of a timeout or a failed connection.
	Closed       bool           // The endpoint is down, and accepts no connection. See rota.Verdict.Closed.
	Disputed     bool           // The vantages disagree about a check, and all undisputed checks are up.
	Recovered    bool           // A check is up, and the health is unknown only because other checks have no result.
	Weight       uint8          // The endpoint asks for this percentage of its weight. 0 means 100.
	LoadShare    uint8          // The load reduces the weight to this percentage. 0 means 100.
	Trial        bool           // A new check is down, but does not count until some endpoint has passed it.
	Override     *rota.Override // It is nil unless an override is in force.
	ServesAsLast bool           // The override is a drain, so the endpoint may still serve as a last resort.

	UnreachableFrom []string // The vantages of these sites cannot reach the endpoint.
	Withdrawals     Withdrawals
}

// setLost makes the endpoint down and unreachable from now on.
func (s *EndpointState) setLost() {
	s.Health, s.Unreachable, s.Since = rota.Down, true, time.Time{}
	s.Disputed = false
}

// fillHealth sets the health of a candidate, and marks it as new if it has a verdict but has never been up. old is the
// candidate in the previous selection, or nil. An endpoint that has only partly recovered (see Recovered) counts as up
// if it was ever up before, and otherwise as unknown.
func (s *EndpointState) fillHealth(m, old *Candidate) {
	wasEverUp := old != nil && old.Health != rota.Unknown && !old.New
	switch {
	case s.Health != rota.Unknown || old == nil:
		m.Health = s.Health
	case s.Recovered && wasEverUp:
		m.Health = rota.Up
	case s.Recovered:
		m.Health = rota.Unknown // A new endpoint waits for the results of its other checks.
	default:
		m.Health = old.Health // Without a result, the last known health stays.
	}
	isOut := m.Health == rota.Down || m.Health == rota.Draining
	m.New = isOut && !wasEverUp
}

// SelectsLike reports whether Select cannot tell two endpoints apart, although they belong to different services.
func (s EndpointState) SelectsLike(o EndpointState) bool {
	sameEndpoint := s.Endpoint == o.Endpoint && s.Address == o.Address && s.Priority == o.Priority
	sameTimes := s.Since.Equal(o.Since) && s.UpSince.Equal(o.UpSince) && s.RunsSince.Equal(o.RunsSince)
	sameHealth := s.Health == o.Health && sameTimes && s.Recovered == o.Recovered
	sameReach := s.Unreachable == o.Unreachable && s.Closed == o.Closed && slices.Equal(s.UnreachableFrom, o.UnreachableFrom)
	sameDoubts := s.Trial == o.Trial && s.Disputed == o.Disputed && s.Withdrawals.equal(o.Withdrawals)
	sameWeight := s.Weight == o.Weight && s.LoadShare == o.LoadShare
	sameOverride := s.ServesAsLast == o.ServesAsLast && haveSameEffect(s.Override, o.Override)
	return sameEndpoint && sameHealth && sameReach && sameDoubts && sameWeight && sameOverride
}

func haveSameEffect(a, b *rota.Override) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Action == b.Action && a.IsFailover() == b.IsFailover()
}
