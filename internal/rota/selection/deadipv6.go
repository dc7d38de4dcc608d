package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// Clients prefer IPv6, and do not try IPv4 once a connection succeeds. Suppose that the main server's proxy answers 502,
// and that the standby has only IPv4. If the AAAA record stayed, most clients would never reach the standby.
//
// The rule has no counterpart for IPv4, because many clients cannot use IPv6.

// leaveOutDeadIPv6 empties the IPv6 answer if all its endpoints are down, and the IPv4 answer has an address that is up.
// The IPv4 answer must already be selected.
func (c *chooser) leaveOutDeadIPv6() {
	isDefault := c.service.Safety.OnAllDown == rota.OnAllDownKeep
	if !isDefault || c.keepsIPv6 || !feature.DeadIPv6Leaves.In(c.Format) {
		return
	}
	allAreDown := c.v6.isDead() && c.v6.count.unknown == 0
	c.v6.joint.yieldsToIPv4 = allAreDown && c.next.V4.publishesWorking()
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
	return v.Safety.OnAllDown == rota.OnAllDownKeep && s.LostFamily() == rota.FamilyName(rota.TypeAAAA)
}

// CanLeaveOutIPv6 reports whether clients still get IPv6 addresses, although only IPv4 works according to endpoints.
// The selection may be nil.
func (s *Selection) CanLeaveOutIPv6(v *rota.Service, endpoints []EndpointState) bool {
	if s == nil || v.Safety.OnAllDown != rota.OnAllDownKeep || !s.V6.serves() {
		return false
	}
	var ipv4Works, ipv6Fails bool
	for i := range endpoints {
		switch e := &endpoints[i]; {
		case e.Override.TakesOut():
		case e.Family == rota.TypeA:
			ipv4Works = ipv4Works || e.Health == rota.Up
		case e.Health != rota.Down:
			return false
		default:
			ipv6Fails = true
		}
	}
	return ipv4Works && ipv6Fails
}
