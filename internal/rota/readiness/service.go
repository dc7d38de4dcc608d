package readiness

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// service is the work on one service.
type service struct {
	*Judge
	*rota.Service

	now       state.Supposed
	endpoints []endpoint
	machines  []machine  // that clients use now, so their failure needs a failover
	published []*outlet  // without dry runs
	inUse     []families // by place

	findings []Finding
}

// endpoint is an endpoint with its health and its required checks.
type endpoint struct {
	*rota.Endpoint
	health   rota.Status
	override *rota.Override
	checks   []check
	answered bool // clients get it now
}

// check is a required check of one endpoint.
type check struct {
	rota.Use
	target  rota.TargetID
	address netip.Addr // that is probed
	probe   Probe

	downIfSilent bool // of a check of type agent
}

// newService returns false if rota has not decided the service yet.
func (j *Judge) newService(v *rota.Service) (*service, bool) {
	now, ok := j.facts.State.Suppose(withFallibleAliases(v))
	if !ok {
		return nil, false
	}
	s := &service{Judge: j, Service: v, now: now, endpoints: make([]endpoint, len(v.Endpoints))}
	required := j.facts.State.Catalog().RequiredOf(v.Name)
	answered := recordsIn(now)
	for i, known := range now.Endpoints() {
		e := &v.Endpoints[i]
		s.endpoints[i] = endpoint{
			Endpoint: e, health: known.Health, override: known.Override,
			checks: j.checksOf(e, required[i]), answered: answered[recordOf(e)],
		}
	}
	s.machines = s.answeredMachines()
	s.published = s.findOutlets()
	s.inUse = s.familiesInUse()
	return s, true
}

// followsItsTarget reports whether an endpoint of a service goes down together with another name of rota. Package kube
// does that only for an alias that competes with other endpoints.
func followsItsTarget(v *rota.Service, e *rota.Endpoint) bool {
	return e.FollowsTarget && len(v.Endpoints) > 1
}

// withFallibleAliases returns a service in which the selection lets such aliases fail. They have no check while they are up,
// and the selection takes an alias without a check for up, whatever health is supposed.
func withFallibleAliases(v *rota.Service) *rota.Service {
	out := v
	for i := range v.ByName {
		if followsItsTarget(v, &v.ByName[i]) {
			out = new(*out)
			out.ByName = slices.Clone(out.ByName)
			out.ByName[i].CountConditions(rota.ConditionsOfTarget, rota.Timing{})
		}
	}
	return out
}

// checksOf pairs the required checks of an endpoint with their targets, which are in the same order.
func (j *Judge) checksOf(e *rota.Endpoint, targets []rota.TargetID) []check {
	out := make([]check, 0, len(targets))
	for _, u := range e.Checks {
		if u.Observe || u.Unresolved() {
			continue
		}
		c := check{Use: u, target: targets[len(out)], address: e.Probed(u)}
		c.downIfSilent = j.downIfSilent[c.target]
		if j.facts.Probe != nil {
			c.probe = j.facts.Probe(c.target)
		}
		out = append(out, c)
	}
	return out
}

// recordOf returns the record that leads clients to an endpoint.
func recordOf(e *rota.Endpoint) selection.RR {
	if e.Alias {
		return selection.RR{Target: e.Name}
	}
	return selection.RR{Address: e.Address}
}

// dataOf returns a record without its weight and position, so that it can be compared with the result of recordOf.
func dataOf(rr selection.RR) selection.RR {
	return selection.RR{Address: rr.Address, Target: rr.Target}
}

// recordsIn returns the records that the clients of any place get.
func recordsIn(x state.Supposed) map[selection.RR]bool {
	out := map[selection.RR]bool{}
	for answer := range x.Answers() {
		for _, set := range answer {
			for _, rr := range set.RRs {
				out[dataOf(rr)] = true
			}
		}
	}
	return out
}

// label returns the endpoint as the configuration writes it.
func (e *endpoint) label() string {
	if e.Alias {
		return e.Name.Short()
	}
	return e.Address.String()
}

// isPlanned reports whether the state of an endpoint is intended: a person has overridden it or disabled its service, or
// it announces that it drains.
func (s *service) isPlanned(e *endpoint) bool {
	return s.Disabled || e.override != nil || e.health == rota.Draining
}

// labelsWhere returns the labels of the endpoints that are wanted.
func (s *service) labelsWhere(wanted func(*endpoint) bool) (out []string) {
	for i := range s.endpoints {
		if e := &s.endpoints[i]; wanted(e) {
			out = append(out, e.label())
		}
	}
	return slices.Compact(out) // the addresses of an alias follow each other
}

func (s *service) add(findings ...Finding) {
	for _, f := range findings {
		f.Accepted = f.Severity == Risk && s.AcceptsRisk(f.Condition)
		if !slices.Contains(s.findings, f) {
			s.findings = append(s.findings, f)
		}
	}
}

func (s *service) has(cause Cause) bool {
	return slices.ContainsFunc(s.findings, func(f Finding) bool { return f.Cause == cause })
}

func (s *service) judgment() Service {
	slices.SortStableFunc(s.findings, compareFindings)
	out := Service{State: Ready, Findings: s.findings}
	switch {
	case slices.ContainsFunc(s.findings, Finding.Counts):
		out.State = NotReady
	case !s.hasVerdict() && !s.has(NoVerdict), slices.ContainsFunc(s.findings, Finding.IsPending):
		out.State = Unknown
	}
	return out
}
