package rota

import (
	"net/netip"
	"slices"
	"time"
)

// NodeLabel is the label with the Kubernetes node of an endpoint.
const NodeLabel = "node"

// Conditions are what Kubernetes or the resolver says about an endpoint. They count beside its checks.
type Conditions struct {
	Unready  bool `json:"unready,omitempty"`  // the application has no ready pod that it could use: it is down, whatever its checks say
	Draining bool `json:"draining,omitempty"` // it still serves, but should get no new clients
	Lost     bool `json:"lost,omitempty"`     // its node is not ready. It may still serve, so the checks decide
	Pending  bool `json:"pending,omitempty"`  // the status of its Service lacks it, so kube-proxy refuses connections there

	NameFails bool `json:"name_fails,omitempty"` // it is an alias, and ResolvedName.Failing: it is down, whatever its checks say
}

// NameFailsReason is why an endpoint with Conditions.NameFails is down.
const NameFailsReason = "the name of the alias does not resolve, while other names do"

// overrule returns the health of an endpoint whose checks say checked. reason is empty if the checks decide.
func (c Conditions) overrule(checked Status) (health Status, reason string) {
	switch {
	case c.NameFails:
		return Down, NameFailsReason
	case c.Unready:
		return Down, "no pod of the application is ready there"
	case c.Draining && checked != Down:
		return Draining, "its node is drained by an annotation or a cordon, or its pods have moved"
	}
	return checked, ""
}

// applyConditions corrects the health that the checks gave.
func (s *endpointState) applyConditions() {
	if health, reason := s.endpoint.Conditions.overrule(s.health); reason != "" {
		s.health, s.since, s.unreachable, s.trial = health, time.Time{}, false, false
	}
}

// explainedByConditions reports whether its conditions give a reason why the candidate at a position is down. Then its check is not at fault, and it counts
// on neither side of fail_open_below.
func (f *family) explainedByConditions(i int) bool {
	c := f.endpoints[i].endpoint.Conditions
	opening := f.shared && f.candidates[i].New // its port is closed until the status has it, and its check notices the change later
	return opening || c.NameFails || c.Unready || c.Draining || c.Lost && f.safety.ExceptsLostSites()
}

// noteConditions notes what later steps need of the conditions of an endpoint. One that has left the status for a known reason counts as new again.
func (f *family) noteConditions(m, old *Candidate, s *endpointState) {
	c := s.endpoint.Conditions
	explained := c.Draining || c.Unready || c.Lost || s.override.out() || old != nil && (old.Health == Draining || old.Cause == CausePending)
	if c.Pending && m.Health == Down && explained {
		m.New = true
	}
	if c.Unready || c.NameFails {
		if f.unready == nil {
			f.unready = map[netip.Addr]bool{}
		}
		f.unready[m.Address] = true
	}
}

// dropPending drops the pending endpoints that could serve, if another one works.
func (f *family) dropPending() {
	var pending []*Candidate
	up := 0
	for i, s := range f.endpoints {
		if m := &f.candidates[i]; s.endpoint.Conditions.Pending && s.override == nil && (m.Health == Up || m.Health == Unknown) {
			pending, up = append(pending, m), up+oneIf(m.Health == Up)
		}
	}
	if len(pending) == 0 || up == f.up && !f.stillWorks() {
		return
	}
	for _, m := range pending {
		m.Step, m.Cause = StepEligible, CausePending
	}
	f.up, f.unknown = f.up-up, f.unknown-(len(pending)-up)
}

// delayRemovals keeps endpoints that are drained and not down for Service.RemovalDelay.
func (f *family) delayRemovals() {
	if f.removalDelay <= 0 || f.prev.Mode == ModeWarmup || f.mode != ModeNormal && f.mode != ModeKeep {
		return
	}
	for i := range f.candidates {
		m := &f.candidates[i]
		old := f.before.findAt(i, m.Address)
		if m.Serves() || m.Health == Down || old == nil || !old.Serves() || !slices.Contains([]Cause{CauseAnnounced, CauseDrained, CauseMaintenance}, m.Cause) {
			continue
		}
		until := f.now.Add(f.removalDelay)
		if !old.Until.IsZero() && old.Until.Before(until) {
			until = old.Until
		}
		if f.now.Before(until) {
			m.Step, m.Until = StepKept, until
			f.lookAgainAt(until)
		}
	}
}

func hasConditions(e Endpoint) bool { return e.Conditions != Conditions{} }

// withoutConditions returns endpoints for nodes before format 7. Those that should get no clients are left out, unless they are the last ones.
func withoutConditions(endpoints []Endpoint) []Endpoint {
	if !slices.ContainsFunc(endpoints, hasConditions) {
		return endpoints
	}
	out := slices.DeleteFunc(slices.Clone(endpoints), func(e Endpoint) bool { return e.Conditions.Unready || e.Conditions.Draining })
	if len(out) == 0 {
		out = slices.Clone(endpoints)
	}
	for i := range out {
		out[i].Conditions = Conditions{}
	}
	return out
}
