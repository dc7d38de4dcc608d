package selection

import (
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Conditions are what rota knows about an endpoint apart from its checks, for example that a Kubernetes node has no
// ready pod. An endpoint is "pending" while its address is missing from the status of its Kubernetes Service.

// ApplyConditions lets the conditions of the endpoint overrule the result of its checks.
func (s *EndpointState) ApplyConditions() {
	health, reason := s.Endpoint.Conditions.Overrule(s.Health)
	if reason == "" {
		return // No condition overrules the checks.
	}
	s.Health, s.Since = health, time.Time{}
	s.Unreachable, s.Closed, s.Trial, s.Disputed = false, false, false, false
}

// explainedByConditions reports whether there is a known reason why candidate i is down.
func (f *family) explainedByConditions(i int) bool {
	c := f.endpoints[i].Endpoint.Conditions
	// Kubernetes opens the port of a new node only after the status of the Service lists the node.
	portIsOpening := f.service.Shared && f.candidates[i].New
	nodeIsLost := c.Lost && f.safety.ExceptsLostSites()
	return portIsOpening || nodeIsLost || c.NameFails || c.Unready || c.Draining
}

// noteConditions records what the later rules need to know about the conditions of an endpoint.
func (f *family) noteConditions(m, old *Candidate, s *EndpointState) {
	c := s.Endpoint.Conditions
	if c.Pending && m.Health == rota.Down && s.leftForKnownReason(old) {
		m.New = true // The port is closed on purpose, so the endpoint counts as new instead of failed.
	}
	if c.Unready || c.NameFails {
		if f.facts.unready == nil {
			f.facts.unready = map[netip.Addr]bool{}
		}
		f.facts.unready[m.Address] = true
	}
}

// leftForKnownReason reports whether something other than a failed check has made the endpoint pending.
func (s *EndpointState) leftForKnownReason(old *Candidate) bool {
	c := s.Endpoint.Conditions
	if c.Draining || c.Unready || c.Lost || s.Override.TakesOut() {
		return true
	}
	// The reason may have ended by now, so the previous selection counts too.
	return old != nil && (old.Health == rota.Draining || old.Cause == CausePending)
}

// dropPending drops the pending endpoints if another endpoint works.
func (f *family) dropPending() {
	var pending []*Candidate
	withoutPending := f.count
	for i, s := range f.endpoints {
		m := &f.candidates[i]
		couldServe := m.Health == rota.Up || m.Health == rota.Unknown
		if s.Endpoint.Conditions.Pending && s.Override == nil && couldServe {
			pending = append(pending, m)
			withoutPending.remove(m.Health)
		}
	}
	if withoutPending.up == 0 && !f.hasLastResort() {
		return
	}
	for _, m := range pending {
		m.drop(StepEligible, CausePending)
	}
	f.count = withoutPending
}

// delayRemovals keeps a drained endpoint in the answer until Service.RemovalDelay has passed.
func (f *family) delayRemovals() {
	modeAllowsDelay := f.plan.mode == ModeNormal || f.plan.mode == ModeKeep
	if f.service.RemovalDelay <= 0 || !modeAllowsDelay || f.prev.Mode == ModeWarmup {
		return
	}
	for i := range f.candidates {
		m := &f.candidates[i]
		if !m.leavesAsPlanned() || !f.servedBeforeAt(i) || f.hold.bars(m) {
			continue
		}
		// A delay that is already running keeps its end. Otherwise, each decision would prolong it.
		until := earliest(f.Now.Add(f.service.RemovalDelay), f.previous(i).Until)
		if f.Now.Before(until) {
			m.Step, m.Until = StepKept, until
			f.decideAgainAt(until)
		}
	}
}

// leavesAsPlanned reports whether a drain or maintenance has dropped a candidate that is not down.
func (m *Candidate) leavesAsPlanned() bool {
	isPlanned := m.Cause == CauseAnnounced || m.Cause == CauseDrained || m.Cause == CauseMaintenance
	return isPlanned && !m.Serves() && m.Health != rota.Down
}
