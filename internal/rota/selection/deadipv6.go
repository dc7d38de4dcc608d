package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Clients prefer IPv6, and do not try IPv4 once a connection succeeds. Suppose that the main server's proxy answers 502,
// and that the standby has only IPv4. If the AAAA record stayed, most clients would never reach the standby.
//
// The rule has no counterpart for IPv4, because many clients cannot use IPv6.

// yieldsToIPv4 reports whether a service leaves out its IPv6 addresses, provided that none of them can serve.
func yieldsToIPv4(v *rota.Service, ipv6 healthCount, ipv4Works bool) bool {
	hasFailed := ipv6.down > 0 && ipv6.unknown == 0
	return v.Safety.LeavesOutDeadIPv6() && hasFailed && ipv4Works
}

// leaveOutDeadIPv6 empties the IPv6 answer if yieldsToIPv4 says so. The IPv4 answer must already be selected.
func (c *chooser) leaveOutDeadIPv6() {
	if !c.keepsIPv6 && c.v6.isDead() {
		c.v6.joint.yieldsToIPv4 = yieldsToIPv4(c.service, c.v6.count, c.next.V4.publishesWorking())
	}
}

// publishesWorking reports whether the answer has an endpoint that is up, and is one that publishers write.
func (p *FamilyPick) publishesWorking() bool {
	works := func(m Candidate) bool { return m.Serves() && m.passesChecks() }
	return p.Mode != ModeWarmup && !p.ServesReplaced() && slices.ContainsFunc(p.Candidates, works)
}

// isWorkingIPv6 reports whether the endpoint has an IPv6 address that is up, and that no person has taken out.
func (s EndpointState) isWorkingIPv6() bool {
	return s.Family == rota.TypeAAAA && s.Health == rota.Up && !s.Override.TakesOut()
}

// LeavesOutDeadIPv6 reports whether the service has no AAAA records by default, because only IPv4 works.
func (s *Selection) LeavesOutDeadIPv6(v *rota.Service) bool {
	return v.Safety.LeavesOutDeadIPv6() && s.LostFamily() == rota.FamilyName(rota.TypeAAAA)
}

// CanLeaveOutIPv6 reports whether clients still get IPv6 addresses, although only IPv4 works according to endpoints.
// The selection may be nil.
func (s *Selection) CanLeaveOutIPv6(v *rota.Service, endpoints []EndpointState) bool {
	var ipv4Works bool
	var ipv6 healthCount
	for i := range endpoints {
		switch e := &endpoints[i]; {
		case e.Override.TakesOut():
		case e.Family == rota.TypeA:
			ipv4Works = ipv4Works || e.Health == rota.Up
		default:
			ipv6.add(e.Health, 1)
		}
	}
	noneCanServe := ipv6.up+ipv6.draining == 0
	clientsGetIPv6 := s != nil && s.V6.serves()
	return clientsGetIPv6 && noneCanServe && yieldsToIPv4(v, ipv6, ipv4Works)
}
