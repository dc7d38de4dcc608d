package selection

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// What is unusual about a selection, for those who tell people about it.

// Candidates returns the candidates of both families, and those that cannot be published.
func (s *Selection) Candidates() []Candidate {
	return slices.Concat(s.V4.Candidates, s.V6.Candidates, s.Unpublishable)
}

// WarmingUp reports whether a family has too few verdicts for its first answer.
func (s *Selection) WarmingUp() bool { return s.V4.Mode == ModeWarmup || s.V6.Mode == ModeWarmup }

// HasPanicMode reports whether a family has one of the modes of a panic, also if it has only left the name.
func (s *Selection) HasPanicMode() bool { return s.V4.Mode.Panic() || s.V6.Mode.Panic() }

// Count counts the endpoints that no person took out by the health that the steps use. An endpoint that is up but waits
// for a person does not count in a panic, because it cannot end the panic.
func (p *FamilyPick) Count() (c rota.StatusCounts) {
	for i := range p.Candidates {
		m := &p.Candidates[i]
		awaitsFailback := m.Step == StepPriority && m.Priority < p.FailedOverTo
		if p.Mode.Panic() && awaitsFailback || m.Cause == CauseSecondPrimary {
			continue
		}
		if m.Cause.Origin() != ByPerson && m.Cause != CauseReplaced && m.Cause != CauseRemoved {
			c.Add(m.EffectiveHealth())
		}
	}
	return c
}

// LostFamily names the address family that has left the answer because all its endpoints are down, while the other one has some that are up;
// or it returns "". The checks are believed then, so it is no panic, although it has the mode of one.
func (s *Selection) LostFamily() string {
	lost := func(p, other *FamilyPick) bool {
		if p.Mode != ModeNone && p.Mode != ModeFallback {
			return false
		}
		c := p.Count()
		return c.Up == 0 && c.Down > 0 && other.Count().Up > 0
	}
	switch {
	case lost(&s.V4, &s.V6):
		return rota.FamilyName(rota.TypeA)
	case lost(&s.V6, &s.V4):
		return rota.FamilyName(rota.TypeAAAA)
	}
	return ""
}

// Replaced returns the addresses that serve although they were removed from the configuration, because no configured endpoint is up yet.
func (s *Selection) Replaced() []netip.Addr {
	var out []netip.Addr
	for _, t := range rota.AddressTypes {
		if p := s.Family(t); p.ServesReplaced() {
			out = append(out, p.Addresses(func(m Candidate) bool { return m.Cause == CauseReplaced })...)
		}
	}
	return out
}

// Panic is an address family in which health does not choose the answer.
type Panic struct {
	rota.StatusCounts // of the endpoints that no person took out
	Mode              Mode
	Since             time.Time
	Family            string // IPv4 or IPv6; empty: the service has only one
	Endpoints         int
	Drained           int  // by a person, and up
	OnlySurvivors     bool // see FamilyPick.HasOnlySurvivors
}

// Panic returns the first family that is in panic, or nil. A lost family is not, and neither is one whose replaced addresses serve.
func (s *Selection) Panic() *Panic {
	for _, t := range rota.AddressTypes {
		p := s.Family(t)
		if !p.Mode.Panic() || p.ServesReplaced() || (p.Mode == ModeNone || p.Mode == ModeFallback) && s.LostFamily() != "" {
			continue
		}
		out := &Panic{StatusCounts: p.Count(), Mode: p.Mode, Since: p.Since, Endpoints: len(p.Candidates)}
		out.OnlySurvivors = p.HasOnlySurvivors()
		for _, m := range p.Candidates {
			out.Drained += rota.OneIf(m.Cause == CauseDrained && m.Health == rota.Up)
		}
		if len(s.V4.Candidates) > 0 && len(s.V6.Candidates) > 0 {
			out.Family = rota.FamilyName(t)
		}
		return out
	}
	return nil
}

// DeadPrefix before a pattern of Match limits it to the endpoints that fail their checks, in the services whose clients get such an address.
const DeadPrefix = "dead:"

// DrainDead returns the command that takes these endpoints out of the services that a pattern names.
func DrainDead(pattern string) string {
	return "rota drain " + text.ShellWord(DeadPrefix+pattern) + " --reason down"
}

// DrainHere returns the command with which a node that decides alone takes out an address or an alias.
func DrainHere(endpoint string) string {
	return "rota drain " + text.ShellWord(endpoint) + " --here --reason down"
}

// PanicKey says which key of the configuration ends the panic of a service, or returns "" if there is none, or no endpoint is up.
func PanicKey(v *rota.Service, s *Selection) string {
	for _, t := range rota.AddressTypes {
		if key := FamilyPanicKey(v, s.Family(t)); key != "" {
			return key
		}
	}
	return ""
}

// FamilyPanicKey is PanicKey for one address family.
func FamilyPanicKey(v *rota.Service, p *FamilyPick) string {
	if p.Mode != ModeKeep && p.Mode != ModeAll || p.HasOnlySurvivors() {
		return ""
	}
	c := p.Count()
	// The replicas of a database answer, and have never passed the check for the primary.
	failed := slices.ContainsFunc(p.Candidates, func(m Candidate) bool { return m.Health == rota.Down && (!m.New || m.Unreachable) })
	switch {
	case c.Up == 0 || c.Down == 0:
		return ""
	case c.Up == 1 && !failed:
		return "if only one endpoint is meant to pass, such as a primary, set expect_up: 1; else lower safety.fail_open_below"
	case c.Up < v.Safety.MinPublished:
		return fmt.Sprintf("to avoid a panic, lower safety.min_published (now %d) and safety.fail_open_below", v.Safety.MinPublished)
	}
	return "to avoid a panic, lower safety.fail_open_below"
}

// LostSitesOf returns the sites that are lost in any address family of the service, sorted.
func LostSitesOf(v *rota.Service, s *Selection) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(LostSites(v, &s.V4), LostSites(v, &s.V6)))))
}

// OnlyHeldAreUp reports whether the endpoint that has the clients is down, and all endpoints that are up wait for a
// person: a strict hold bars them, or they are held back as second primaries.
func (s *Selection) OnlyHeldAreUp() bool {
	isHeld := func(m Candidate) bool { return m.Cause == CauseAwaitsFailback || m.Cause == CauseSecondPrimary }
	isUp := func(m Candidate) bool {
		return m.EffectiveHealth() == rota.Up && m.Step != StepPriority && m.Cause != CauseSecondPrimary
	}
	if !s.HasPanicMode() {
		return false
	}
	all := s.Candidates()
	return slices.ContainsFunc(all, isHeld) && !slices.ContainsFunc(all, isUp)
}

// ServiceStatus returns the status of a service in one word, the worst that applies. endpoints counts its endpoints by health, overridden
// those with an override.
func ServiceStatus(s *Selection, endpoints rota.StatusCounts, overridden int) ServiceState {
	switch {
	case endpoints.Total() == 0:
		return ServiceEmpty
	case !s.DisabledSince.IsZero():
		return ServiceDisabled
	case endpoints.Up == 0 && endpoints.Down > 0, s.OnlyHeldAreUp():
		return ServiceDown
	case s.Panic() != nil:
		return ServicePanic
	case s.WarmingUp():
		return ServiceWarmup
	case endpoints.Up+endpoints.ExpectedDown < endpoints.Total() || endpoints.TooFew || overridden > 0 || len(s.Unexpected()) > 0:
		return ServiceDegraded
	}
	return ServiceUp
}
