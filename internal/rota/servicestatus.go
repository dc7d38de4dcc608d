package rota

import "time"

// StatusCounts says how many endpoints, or targets, have each status.
type StatusCounts struct {
	Up, Down, Draining, Unknown int
	ExpectedDown                int  // of Down: see Expectation.Down
	TooFew                      bool // fewer are up than Policy.ExpectUp
}

// Add counts one endpoint or target.
func (c *StatusCounts) Add(s Status) {
	switch s {
	case Up:
		c.Up++
	case Down:
		c.Down++
	case Draining:
		c.Draining++
	default:
		c.Unknown++
	}
}

// Total returns the sum.
func (c StatusCounts) Total() int { return c.Up + c.Down + c.Draining + c.Unknown }

// CountEndpoints counts the endpoints of a service by their health, and those with an override that is active at a time.
func (s *State) CountEndpoints(v *Service, now time.Time) (health StatusCounts, overridden int) {
	sel := s.Selection(v.Name)
	if sel == nil {
		return health, 0
	}
	endpoints, expected := v.indexed().endpoints, v.Expectation(sel)
	health.TooFew = expected.Missing() > 0
	for _, all := range [][]Candidate{sel.V4.Candidates, sel.V6.Candidates, sel.Unpublishable} {
		for i := range all {
			e := endpoints.findAt(i, all[i].Address)
			if e == nil { // it is no longer configured
				continue
			}
			m := all[i]
			if s.IsLocal() && s.Frozen() == nil && !v.Disabled { // the selection may be the committed one
				if own, onTrial, _ := s.DecidingVerdict(v.Name, e); own.Status != Unknown && !onTrial {
					m.Health = own.Status
				}
			}
			health.Add(m.Health)
			health.ExpectedDown += oneIf(expected.Down(&m))
			if s.overrides.strictest.Len() > 0 && s.Override(EndpointID{v.Name, all[i].Address}).ActiveAt(now) {
				overridden++
			}
		}
	}
	return health, overridden
}

// ServiceStatus returns the status of a service in one word, the worst that applies. endpoints counts its endpoints by health, overridden
// those with an override.
func ServiceStatus(s *Selection, endpoints StatusCounts, overridden int) string {
	switch {
	case endpoints.Total() == 0:
		return "empty"
	case !s.DisabledSince.IsZero():
		return "disabled"
	case endpoints.Up == 0 && endpoints.Down > 0:
		return "down"
	case s.Panic() != nil:
		return "panic"
	case s.WarmingUp():
		return "warmup"
	case endpoints.Up+endpoints.ExpectedDown < endpoints.Total() || endpoints.TooFew || overridden > 0 || len(s.Unexpected()) > 0:
		return "degraded"
	}
	return "up"
}
