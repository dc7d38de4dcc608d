package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// ApplyConditions corrects the health that the checks gave.
func (s *EndpointState) ApplyConditions() {
	if health, reason := s.Endpoint.Conditions.Overrule(s.Health); reason != "" {
		s.Health, s.Since, s.Unreachable, s.Trial = health, time.Time{}, false, false
		s.Disputed = false
	}
}

// explainedByConditions reports whether its conditions give a reason why the candidate at a position is down. Then its check is not at fault, and it counts
// on neither side of fail_open_below.
func (f *family) explainedByConditions(i int) bool {
	c := f.endpoints[i].Endpoint.Conditions
	opening := f.service.Shared && f.candidates[i].New // its port is closed until the status has it, and its check notices the change later
	return opening || c.NameFails || c.Unready || c.Draining || c.Lost && f.safety.ExceptsLostSites()
}

// noteConditions notes what later steps need of the conditions of an endpoint. One that has left the status for a known reason counts as new again.
func (f *family) noteConditions(m, old *Candidate, s *EndpointState) {
	c := s.Endpoint.Conditions
	explained := c.Draining || c.Unready || c.Lost || s.Override.TakesOut() || old != nil && (old.Health == rota.Draining || old.Cause == CausePending)
	if c.Pending && m.Health == rota.Down && explained {
		m.New = true
	}
	if c.Unready || c.NameFails {
		if f.facts.unready == nil {
			f.facts.unready = map[netip.Addr]bool{}
		}
		f.facts.unready[m.Address] = true
	}
}

// dropPending drops the pending endpoints that could serve, if another one works.
func (f *family) dropPending() {
	var pending []*Candidate
	up := 0
	for i, s := range f.endpoints {
		if m := &f.candidates[i]; s.Endpoint.Conditions.Pending && s.Override == nil && (m.Health == rota.Up || m.Health == rota.Unknown) {
			pending, up = append(pending, m), up+rota.OneIf(m.Health == rota.Up)
		}
	}
	if len(pending) == 0 || up == f.count.up && !f.hasLastResort() {
		return
	}
	for _, m := range pending {
		m.Step, m.Cause = StepEligible, CausePending
	}
	f.count.up, f.count.unknown = f.count.up-up, f.count.unknown-(len(pending)-up)
}

// delayRemovals keeps endpoints that are drained and not down for Service.RemovalDelay.
func (f *family) delayRemovals() {
	if f.service.RemovalDelay <= 0 || f.prev.Mode == ModeWarmup || f.plan.mode != ModeNormal && f.plan.mode != ModeKeep {
		return
	}
	for i := range f.candidates {
		m := &f.candidates[i]
		if f.hold.bars(m) {
			continue
		}
		old := f.prev.byAddress.FindAt(i, m.Address)
		if m.Serves() || m.Health == rota.Down || old == nil || !old.Serves() || !slices.Contains([]Cause{CauseAnnounced, CauseDrained, CauseMaintenance}, m.Cause) {
			continue
		}
		until := f.Now.Add(f.service.RemovalDelay)
		if !old.Until.IsZero() && old.Until.Before(until) {
			until = old.Until
		}
		if f.Now.Before(until) {
			m.Step, m.Until = StepKept, until
			f.decideAgainAt(until)
		}
	}
}
