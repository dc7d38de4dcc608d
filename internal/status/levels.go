package status

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// servicesAffectedBy yields the services that a problem affects, sorted. It reads the whole list of services.
func (in *situation) servicesAffectedBy(p *problem.Problem) iter.Seq[rota.Name] {
	return func(yield func(rota.Name) bool) {
		affects := Affects(p)
		var s ServiceView
		for svc := range in.state.ServiceList().Scan() {
			s.Service, s.Publish = svc.Name.Short(), svc.Publish
			if affects(&s) && !yield(svc.Name) {
				return
			}
		}
	}
}

// ServiceLevels returns a function that gives a service the worst level of the problems that affect it.
func ServiceLevels(problems []problem.Problem) func(*ServiceView) problem.Level {
	affects := make([]func(*ServiceView) bool, len(problems))
	for i := range problems {
		affects[i] = Affects(&problems[i])
	}
	return func(s *ServiceView) problem.Level {
		level := problem.LevelOK
		if len(s.Trials) > 0 || len(s.Publish) == 0 { // the service shows these itself, so no problem lists them
			level = problem.LevelWarning
		}
		for i := range problems {
			if affects[i](s) {
				level = level.Worse(levelOfService(&problems[i], s))
			}
		}
		return level
	}
}

// WorstLevel returns the level of a whole installation.
func WorstLevel(services []ServiceView, problems []problem.Problem) problem.Level {
	level := problem.LevelOK
	for i := range services {
		level = level.Worse(services[i].Level)
	}
	for i := range problems {
		level = level.Worse(problems[i].Level)
	}
	return level
}

// CompareServices orders services by level, by what their clients get, and then by status, the worst first.
func CompareServices(a, b ServiceView) int {
	return cmp.Or(a.Level.Compare(b.Level), a.Served.Gets.Compare(b.Served.Gets), cmp.Compare(a.Severity(), b.Severity()))
}

// serviceViews returns a function that describes a service, with its level.
func (in *situation) serviceViews() func(*rota.Service) ServiceView {
	shared := ServiceLevels(problemsIn(in.shared().found))
	failingZones := immutable.Filter(problemsIn(in.shared().found), func(p problem.Problem) bool { return p.ZonesFail() })
	unknown := in.unknownAnswers()
	return func(svc *rota.Service) ServiceView {
		s := in.view.describe(svc)
		// With an obstacle or an outage, the last reading is what people need to see.
		s.Unconfirmed = unknown[svc.Name] && s.Blocked == "" && !s.Served.Gets.IsOutage()
		for i := range failingZones {
			if p := &failingZones[i]; Affects(p)(&s) {
				s.Served = Served{Gets: problem.GetsNothing, Read: true, Since: p.Since, TTL: s.Served.TTL}
			}
		}
		s.Level = shared(&s).Worse(WorstLevel(nil, problemsIn(in.ownProblems(classOf(svc)))))
		return s
	}
}

// spareSubzones takes the zones out of a problem's scope that lie below its zones, and that the publisher writes
// separately. That does not apply to problems of name servers, because resolvers find a subzone through its parent.
func spareSubzones(p *problem.Problem, all publishers) {
	if p.Scope != problem.ScopePublisher || len(p.Zones) == 0 {
		return
	}
	inScope := setOf(p.Zones)
	for _, z := range all.zonesOf(p.Publisher) {
		if z.Zone == "" || inScope[z.Zone.Short()] {
			continue
		}
		for above := z.Zone.Parent(); above != "."; above = above.Parent() {
			if inScope[above.Short()] {
				p.ExceptZones = append(p.ExceptZones, z.Zone.Short())
				break
			}
		}
	}
}

// Affects returns a function that reports whether the problem affects a service. It is fast also if the problem names
// many thousands.
func Affects(p *problem.Problem) func(*ServiceView) bool {
	inZones := func(s *ServiceView) bool {
		return closestLength(p.Zones, s.Service) > closestLength(p.ExceptZones, s.Service)
	}
	switch p.Scope {
	case problem.ScopeServices:
		named := map[string]bool{}
		for _, name := range p.Named() {
			named[name] = true
		}
		return func(s *ServiceView) bool { return named[s.Service] }
	case problem.ScopeZones:
		ofAll := p.Publisher == "" || p.Bogus // a DS record counts for all who serve the zone
		return func(s *ServiceView) bool { return inZones(s) && (ofAll || slices.Contains(s.Publish, p.Publisher)) }
	case problem.ScopePublisher:
		meant := func(name string) bool { return name == p.Publisher || p.Publisher == "" && name != rota.Embedded }
		return func(s *ServiceView) bool {
			return slices.ContainsFunc(s.Publish, meant) && (len(p.Zones) == 0 || inZones(s))
		}
	}
	return func(*ServiceView) bool { return p.Scope == problem.ScopeAll }
}

// closestLength returns the length of the longest of these zones that has a name, or 0.
func closestLength(zones []string, name string) (length int) {
	for _, z := range zones {
		if name == z || strings.HasSuffix(name, "."+z) {
			length = max(length, len(z))
		}
	}
	return length
}

// levelOfService returns the level of a service that the problem affects. A node that does not lead may hear only
// of some services with a dead address, and then any other published service may have that outage too. The same holds
// for the report of a frozen node.
func levelOfService(p *problem.Problem, s *ServiceView) problem.Level {
	namesSome := p.Scope == problem.ScopePublisher && p.Publisher == "" || p.Kind == problem.KindFrozen
	if namesSome && !slices.Contains(p.Services, s.Service) {
		return problem.LevelWarning
	}
	return p.Level
}

// IsBad reports whether a service has an outage, or is not up although it should be, or whether its clients get
// something else than rota wants. A change that is about to be written is not bad, and neither is a dry run.
func IsBad(s ServiceView) bool {
	isNotUp := s.Status != selection.ServiceUp && s.Status != selection.ServiceDisabled
	isStuck := s.Blocked.Traits().isStuck
	return s.Level == problem.LevelOutage || len(s.Unreachable) > 0 || isNotUp || isStuck && s.ClientsGetOther()
}

// LevelOfFailure returns the level of an incident as far as it concerns one name. clientsFailed says whether that
// name's clients got a failing address, or no address.
func LevelOfFailure(clientsFailed bool) problem.Level {
	if clientsFailed {
		return problem.LevelOutage
	}
	return problem.LevelWarning
}
