package state

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/text"
)

// CheckShift returns an error if an order is wrong in any state.
func CheckShift(o rota.ShiftOrder) error {
	for _, to := range o.To {
		if to == "site:" || CheckPattern(targetPattern(to)) != nil {
			return fmt.Errorf("target %q: want ADDRESS, HOST, site:NAME or label:KEY=VALUE", to)
		}
	}
	return o.Validate()
}

// targetPattern turns an element of ShiftOrder.To into a pattern of Matcher. A name means a host, never a service.
func targetPattern(to string) string {
	if strings.HasPrefix(to, "site:") || strings.HasPrefix(to, "label:") {
		return to
	}
	return "*/" + to
}

// InShiftTarget returns a function that reports whether an endpoint of the service v is in the target of a shift.
func (m Matcher) InShiftTarget(to []string, v *rota.Service) func(*rota.Endpoint) bool {
	type test = func(*rota.Service, *rota.Endpoint) bool
	var tests []test
	for _, part := range to {
		if accepts, err := m.matcher(targetPattern(part)); err == nil { // CheckShift has refused the others
			tests = append(tests, accepts)
		}
	}
	return func(e *rota.Endpoint) bool {
		return slices.ContainsFunc(tests, func(accepts test) bool { return accepts(v, e) })
	}
}

// shiftTarget is the target of a shift at one moment. It is found again for each selection, so that it follows a site
// whose machines are replaced.
type shiftTarget struct {
	state     *State
	service   *rota.Service
	endpoints []selection.EndpointState // unlike elsewhere, their Endpoint has its address
}

func (s *State) shiftTarget(to []string, v *rota.Service, all []selection.EndpointState) shiftTarget {
	target := shiftTarget{state: s, service: v}
	inTarget := s.Matcher().InShiftTarget(to, v)
	for _, e := range all {
		e.Endpoint = new(*e.Endpoint)
		e.Endpoint.Address = e.Address
		if inTarget(e.Endpoint) {
			target.endpoints = append(target.endpoints, e)
		}
	}
	return target
}

func (x shiftTarget) addresses() map[netip.Addr]bool {
	out := make(map[netip.Addr]bool, len(x.endpoints))
	for _, e := range x.endpoints {
		out[e.Address] = true
	}
	return out
}

// mayTakeClients is also true without a verdict, because an edit of a check or a restart must not end a shift.
func mayTakeClients(e selection.EndpointState) bool {
	if e.Override != nil {
		return !e.Override.TakesOut()
	}
	return e.Health == rota.Up || e.Health == rota.Unknown
}

// checkReady returns an error if a shift to the target must not begin.
func (x shiftTarget) checkReady(to []string) error {
	name := x.service.Name.Short()
	explain := "`rota explain " + text.ShellWord(name) + "`"
	for _, part := range to {
		if len(x.state.shiftTarget([]string{part}, x.service, x.endpoints).endpoints) == 0 {
			return fmt.Errorf("%q names no endpoint of %s: %s lists the endpoints", part, name, explain)
		}
	}
	// In Kubernetes it is normal that a node without a pod fails its check.
	shouldPass := func(e selection.EndpointState) bool { return e.Health == rota.Up || !rota.HasConditions(*e.Endpoint) }
	if _, why := x.failure(shouldPass); why != "" {
		return fmt.Errorf("the target is not healthy, because %s: repair or drain that endpoint first", why)
	}
	isReady := func(e selection.EndpointState) bool {
		return mayTakeClients(e) && (e.Health == rota.Up || e.Override != nil)
	}
	if !slices.ContainsFunc(x.endpoints, isReady) {
		return fmt.Errorf("all endpoints of the target are drained or not up: %s shows why", explain)
	}
	for _, t := range rota.AddressTypes {
		inService := slices.ContainsFunc(x.service.Endpoints, func(e rota.Endpoint) bool { return rota.AddressType(e.Address) == t })
		inTarget := slices.ContainsFunc(x.endpoints, func(e selection.EndpointState) bool { return e.Family == t || e.Endpoint.Alias })
		if x.service.Policy.Families == rota.FamiliesTogether && inService && !inTarget {
			cause := fmt.Sprintf("%s has `families: together`, but the target has no %s address", name, rota.FamilyName(t))
			return &rota.Refusal{Cause: cause, Remedy: rota.AddOtherFamily}
		}
	}
	return nil
}

// failureSince is failure for the endpoints that have had clients in the last selection, or could get some now. So a
// new machine that is still booting ends no shift. prev may be nil.
func (x shiftTarget) failureSince(prev *selection.Selection) (netip.Addr, string) {
	return x.failure(func(e selection.EndpointState) bool {
		if e.Health == rota.Up || prev == nil {
			return true
		}
		m := prev.Candidate(e.Address)
		return m != nil && m.Serves()
	})
}

// failure returns the first endpoint that counts and fails, with a clause that says so. The clause is empty if there is
// none. As everywhere, an override counts more than the checks, and an alias works while one IPv4 address of it does.
func (x shiftTarget) failure(counts func(selection.EndpointState) bool) (netip.Addr, string) {
	workingAliases := map[rota.Name]bool{}
	for _, e := range x.endpoints {
		if e.Endpoint.WrittenAsAlias() && e.Family == rota.TypeA && e.Health == rota.Up && x.howFails(e) == "" {
			workingAliases[e.Endpoint.Name] = true
		}
	}
	for _, e := range x.endpoints {
		if e.Override != nil || workingAliases[e.Endpoint.Name] || !counts(e) {
			continue
		}
		if how := x.howFails(e); how != "" {
			return e.Address, text.Clean(e.Endpoint.Key() + " " + how)
		}
	}
	return netip.Addr{}, ""
}

// howFails describes the first failed check of an endpoint, or returns "". Checks that cannot take an endpoint out
// count here, too: those that only observe, those on trial, and those with tied votes.
func (x shiftTarget) howFails(e selection.EndpointState) string {
	if health, reason := e.Endpoint.Conditions.Overrule(rota.Up); health == rota.Down {
		return "failed (" + reason + ")"
	}
	health := x.state.healthFor(x.service)
	for _, u := range e.Endpoint.BestChecks(health.StatusInForce) {
		verdict := health.VerdictInForce(e.Endpoint.Target(u).ID)
		if verdict.Status != rota.Down && !verdict.Disputed {
			continue
		}
		how := "failed the check " + u.Check.Name
		for _, vote := range verdict.Votes {
			if vote.Status == rota.Down && vote.Reason != "" {
				return how + " (" + vote.Reason + ")"
			}
		}
		return how
	}
	return ""
}
