package selection

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// An endpoint is disputed if half of the vantages find it up, and the other half find it down. With two servers, a closed
// firewall looks like this, because each node can still reach its own machine. rota prefers undisputed endpoints that
// are up, then disputed endpoints, and dead endpoints last. Only services that may fail over without a leader act on
// disputes.

// disputes lists the disputed endpoints of a family.
type disputes struct {
	addresses   map[netip.Addr]bool // These endpoints are up, but disputed.
	countAsDown bool                // The priorities are counted as if these endpoints were down.
}

// preferDisputedToDead treats disputed endpoints as up if the alternative in their family is a dead endpoint. It does
// not change its argument.
func preferDisputedToDead(v *rota.Service, endpoints []EndpointState) []EndpointState {
	mayWork := func(s EndpointState) bool { return s.Disputed && (s.Health == rota.Down || s.Health == rota.Unknown) }
	if !v.Policy.FailsOverLocally() || !slices.ContainsFunc(endpoints, mayWork) {
		return endpoints
	}
	anyUp, anyDead := map[rota.Type]bool{}, map[rota.Type]bool{}
	for _, s := range endpoints {
		mayServe := s.ServesAsLast || !s.Override.TakesOut()
		switch {
		case s.Health == rota.Up && mayServe:
			anyUp[s.Family] = true
		case s.Health == rota.Down && !s.Disputed:
			anyDead[s.Family] = true
		}
	}
	out := slices.Clone(endpoints)
	for i, s := range endpoints {
		if mayWork(s) && anyDead[s.Family] && !anyUp[s.Family] {
			out[i].Health = rota.Up
			out[i].Unreachable = false
		}
	}
	return out
}

// isAliasDisputed reports whether the health of an alias is in doubt. An alias that is up is disputed if all its working
// addresses are disputed. For any other alias, one disputed address is enough.
func isAliasDisputed(addresses []EndpointState, health rota.Status) bool {
	if health != rota.Up {
		return slices.ContainsFunc(addresses, func(s EndpointState) bool { return s.Disputed })
	}
	// IPv6 decides only if no IPv4 address is up.
	for _, t := range rota.AddressTypes {
		var up, disputed int
		for _, s := range addresses {
			if s.Family == t && s.Health == rota.Up {
				up++
				disputed += rota.OneIf(s.Disputed)
			}
		}
		if up > 0 {
			return disputed == up
		}
	}
	return false
}

// noteDispute remembers a candidate that is up but disputed. An override takes precedence over a dispute.
func (f *family) noteDispute(m, old *Candidate, s *EndpointState) {
	disputed := s.Disputed
	if f.service.Disabled {
		// A disabled service is frozen, so the result of the previous selection stays.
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

// dropDisputed drops the disputed endpoints, unless the result would be a panic or a failback. For example, nothing
// changes if two of three endpoints are disputed and there is no standby.
func (f *family) dropDisputed() {
	if len(f.disputes.addresses) == 0 {
		return
	}
	var disputed []*Candidate
	for m := range f.kept {
		if f.disputes.addresses[m.Address] {
			disputed = append(disputed, m)
		}
	}
	tooFewRemain := f.count.up-len(disputed) < f.safety.MinPublished
	if tooFewRemain || !f.couldGetClients(disputed) {
		return
	}
	// Try the choice without the disputed endpoints. Undo the attempt if no priority could serve (a panic), or if a held
	// priority would serve (a failback).
	f.countDisputedAsDown(true)
	choice, found := f.chooseAlone()
	if !found || f.hold.avoids(choice.priority) {
		f.countDisputedAsDown(false)
		return
	}
	for _, m := range disputed {
		m.drop(StepEligible, CauseDisputed)
	}
}

// couldGetClients reports whether any of the candidates has the priority that should serve, or a better priority.
func (f *family) couldGetClients(candidates []*Candidate) bool {
	choice, found := f.chooseAlone()
	return found && slices.ContainsFunc(candidates, func(m *Candidate) bool { return m.Priority <= choice.priority })
}

// countDisputedAsDown sets how disputed endpoints count, and assesses the priorities again.
func (f *family) countDisputedAsDown(asDown bool) {
	f.disputes.countAsDown = asDown
	f.facts.checkWorks = false // assessPriorities sets this fact again if it is still true.
	f.assessPriorities()
}

// countsInDispute returns how a working candidate counts while clients leave the disputed endpoints. The candidate
// counts as up only if it really passes a check, because otherwise it is not known to be the better choice.
func (f *family) countsInDispute(i int) rota.Status {
	m, s := &f.candidates[i], f.endpoints[i]
	if f.disputes.addresses[m.Address] {
		return rota.Down
	}
	// disputes.addresses omits some disputed endpoints, such as those with an override.
	if s.Disputed && m.Cause != CauseForcedUp {
		return rota.Unknown
	}
	hasRequiredCheck := slices.ContainsFunc(s.Endpoint.Checks, func(u rota.Use) bool { return !u.Observe })
	if hasRequiredCheck && m.Health == rota.Up {
		return rota.Up
	}
	return rota.Unknown
}
