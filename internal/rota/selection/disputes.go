package selection

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// An endpoint is disputed if half of the vantages find it up and the other half down. With two servers, a closed firewall
// looks like this, because each node sees its own machine from inside. So clients prefer endpoints that are up and not
// disputed, then disputed endpoints, and dead endpoints last. Services that wait for a person ignore disputes.

// preferDisputedToDead returns the endpoints with the health that the steps use. A disputed endpoint whose last verdict is
// not up counts as up if no endpoint of its family is up, and another endpoint is dead.
func preferDisputedToDead(v *rota.Service, endpoints []EndpointState) []EndpointState {
	mayWork := func(s EndpointState) bool { return s.Disputed && (s.Health == rota.Down || s.Health == rota.Unknown) }
	if !v.Policy.FailsOverLocally() || !slices.ContainsFunc(endpoints, mayWork) {
		return endpoints
	}
	anyUp, anyDead := map[rota.Type]bool{}, map[rota.Type]bool{}
	for _, s := range endpoints {
		switch {
		case s.Health == rota.Up && (s.ServesAsLast || !s.Override.TakesOut()):
			anyUp[s.Family] = true
		case s.Health == rota.Down && !s.Disputed:
			anyDead[s.Family] = true
		}
	}
	out := slices.Clone(endpoints)
	for i := range out {
		if s := &out[i]; mayWork(*s) && anyDead[s.Family] && !anyUp[s.Family] {
			s.Health, s.Unreachable = rota.Up, false
		}
	}
	return out
}

// isAliasDisputed reports whether all addresses from which an alias has its health are disputed.
func isAliasDisputed(addresses []EndpointState, health rota.Status) bool {
	if health != rota.Up {
		return slices.ContainsFunc(addresses, func(s EndpointState) bool { return s.Disputed })
	}
	for _, t := range rota.AddressTypes { // as in aliasHealth, the first family decides
		isUp := func(s EndpointState) bool { return s.Family == t && s.Health == rota.Up }
		if slices.ContainsFunc(addresses, isUp) {
			return !slices.ContainsFunc(addresses, func(s EndpointState) bool { return isUp(s) && !s.Disputed })
		}
	}
	return false
}

// noteDispute notes whether the clients of an endpoint should leave it if they can. An override takes precedence.
func (f *family) noteDispute(m, old *Candidate, s *EndpointState) {
	disputed := s.Disputed
	if f.service.Disabled {
		disputed = old != nil && old.Cause == CauseDisputed
	}
	upByItsChecks := m.Health == rota.Up && s.Override == nil
	if !disputed || !upByItsChecks || !f.policy.FailsOverLocally() {
		return
	}
	if f.disputes.addresses == nil {
		f.disputes.addresses = map[netip.Addr]bool{}
	}
	f.disputes.addresses[m.Address] = true
}

// dropDisputed drops the disputed endpoints if a priority has enough other endpoints. It counts them as down, but takes
// that back if the result would be a panic or a failback. For example, nothing changes if two of three endpoints are
// disputed and there is no standby.
func (f *family) dropDisputed() {
	if len(f.disputes.addresses) == 0 {
		return
	}
	usual, found := f.chooseWithHold(f.hold.standby, f.priorities)
	var disputed []*Candidate
	inUse := false
	f.eachKept(func(m *Candidate) {
		if f.disputes.addresses[m.Address] {
			disputed = append(disputed, m)
			inUse = inUse || m.Priority <= usual.priority
		}
	})
	if !found || !inUse || f.count.up-len(disputed) < f.safety.MinPublished {
		return
	}
	f.assessPrioritiesWith(true)
	other, found := f.chooseWithHold(f.hold.standby, f.priorities)
	if !found || f.hold.avoids(other.priority) {
		f.assessPrioritiesWith(false)
		return
	}
	for _, m := range disputed {
		m.Step, m.Cause = StepEligible, CauseDisputed
	}
}

func (f *family) assessPrioritiesWith(avoidsDispute bool) {
	f.disputes.countAsDown, f.facts.checkWorks = avoidsDispute, false
	f.assessPriorities()
}

// countsInDispute is countsAs for an endpoint that is up, while clients leave the disputed endpoints. An endpoint without a
// check, or one that is forced up although it is down, is not known to be better, so it cannot be the reason for a move.
func (f *family) countsInDispute(i int) rota.Status {
	m, s := &f.candidates[i], f.endpoints[i]
	isChecked := slices.ContainsFunc(s.Endpoint.Checks, func(u rota.Use) bool { return !u.Observe })
	isTrusted := !s.Disputed || m.Cause == CauseForcedUp
	switch {
	case f.disputes.addresses[m.Address]:
		return rota.Down
	case isChecked && m.Health == rota.Up && isTrusted:
		return rota.Up
	}
	return rota.Unknown
}

type disputes struct {
	addresses   map[netip.Addr]bool
	countAsDown bool
}
