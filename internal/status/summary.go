package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// Summary is what clients notice and why. All of it is from one state, so that the parts of a page do not contradict each other.
type Summary struct {
	Level      problem.Level            // of the one service, or of the whole installation
	Services   []ServiceView            // a brief list
	Impacts    map[string]Impact        // of these, by service
	Problems   []problem.Problem        // all, the worst first; their texts may be missing
	Incidents  []Incident               // the worst ones
	Omitted    int                      // number of the other incidents
	HostsDown  []string                 // the addresses that fail their checks and have no override, sorted
	Overridden map[rota.Action][]string // the addresses that have an override, sorted
	CrashLoop  *CrashLoop               // may be nil

	AnswersUnknown bool // rota gets no records from the DNS of some of the services

	Unlisted map[string][]rota.Name // sorted, by the service that counts them as similar. They have its level, impact and status
	Describe func(rota.Name) (ServiceView, Impact)
}

// maxIncidents limits the incidents of a summary.
const maxIncidents = 20

// Summary returns the summary of a service, or of all if svc is nil.
func (v *View) Summary(svc *rota.Service) *Summary {
	in, classes := v.situationOf(svc), classOf(svc)
	if svc == nil {
		classes = in.classes()
	}
	found, services := in.problems(classes), []listed{{Service: svc}}
	if svc == nil {
		services = in.list(classes, found, in.hasOwnImpact())
	}
	describe := in.impactViews()
	out := &Summary{Impacts: map[string]Impact{}, Unlisted: map[string][]rota.Name{}}
	out.Describe = func(n rota.Name) (ServiceView, Impact) { return describe(v.State.Service(n)) }
	for _, l := range services {
		x, impact := describe(l.Service)
		if x.Similar = len(l.unlisted); x.Similar > 0 {
			out.Unlisted[x.Service] = l.unlisted
		}
		out.Services, out.Impacts[x.Service] = append(out.Services, x), impact
	}
	if svc == nil {
		out.Level = WorstLevel(out.Services, problemsIn(found))
	} else {
		out.Level = out.Services[0].Level
		found = slices.DeleteFunc(found, func(f Finding) bool { return !Affects(&f.Problem)(&out.Services[0]) })
	}
	out.Problems, out.CrashLoop = problemsIn(found), in.crashLoop(classes, found)
	unknown := in.unknownAnswers()
	out.AnswersUnknown = svc == nil && len(unknown) > 0 || svc != nil && unknown[svc.Name]
	out.Overridden = v.overriddenAddresses(svc)
	hosts := map[string]bool{}
	for i := range found {
		if g := found[i].group; g != nil {
			for _, a := range g.distinct((*serviceTrouble).failingAddresses) {
				hosts[a] = true
			}
		}
	}
	causes := in.byCause(found)
	out.HostsDown, out.Omitted = slices.Sorted(maps.Keys(hosts)), max(len(causes)-maxIncidents, 0)
	for _, c := range causes[:len(causes)-out.Omitted] {
		out.Incidents = append(out.Incidents, in.incident(c))
	}
	return out
}

// overriddenAddresses returns the existing addresses that have an override in a service, or in any service if svc is nil.
func (v *View) overriddenAddresses(svc *rota.Service) map[rota.Action][]string {
	var overrides []rota.Override
	if svc == nil {
		overrides = v.State.Overrides()
	} else {
		for i := range svc.Endpoints {
			id := rota.EndpointID{Service: svc.Name, Address: svc.Endpoints[i].Address}
			overrides = append(overrides, v.State.OverridesOf(id)...)
		}
	}
	exists := v.State.EndpointExists()
	out := map[rota.Action][]string{}
	for i := range overrides {
		o := &overrides[i]
		if exists(o.Endpoint) && v.State.IsActive(o, v.Now) {
			out[o.Action] = append(out[o.Action], cmp.Or(v.State.PlaceholderName(o.Endpoint), o.Endpoint.Address.String()))
		}
	}
	for action, addresses := range out {
		slices.Sort(addresses)
		out[action] = slices.Compact(addresses)
	}
	return out
}

// impactViews returns a function that describes a service, with its level and its impact.
func (in *situation) impactViews() func(*rota.Service) (ServiceView, Impact) {
	viewOf := in.serviceViews()
	return func(svc *rota.Service) (ServiceView, Impact) {
		x := viewOf(svc)
		return x, in.view.impact(svc, &x, in.faults)
	}
}

// hasOwnImpact returns a function that reports whether the impact on a service may differ from that on similar ones.
func (in *situation) hasOwnImpact() func(*rota.Service, bool) bool {
	unvoted := in.unvotedServices()
	return func(svc *rota.Service, _ bool) bool {
		unchecked := func(e rota.Endpoint) bool {
			return !slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return !u.Observe })
		}
		inNoZone := func(publisher string) bool {
			return publisher != rota.Embedded && in.view.HasAllReports && in.publishers.zoneOf(publisher, svc) == nil
		}
		return unvoted[svc.Name] || in.faults.isStale(svc.Name) || slices.ContainsFunc(svc.Endpoints, unchecked) || slices.ContainsFunc(svc.Publish, inNoZone)
	}
}

// Total counts things by their state.
type Total struct {
	Of     string // such as "6 services"
	States string // such as "4 up, 2 degraded"
}

// Totals counts services and their endpoints.
func Totals(all []ServiceView) (services, endpoints Total) {
	count := map[selection.ServiceState]int{}
	total, up, down, expected, overridden := 0, 0, 0, 0, 0
	for i := range all {
		s, n := &all[i], 1+all[i].Similar
		count[s.Status] += n
		total, up, down, expected, overridden = total+n*s.Endpoints, up+n*s.Up, down+n*s.Down, expected+n*s.ExpectedDown, overridden+n*s.Held
	}
	type state struct {
		n    int
		word string
	}
	list := func(up int, others []state) string {
		var out []string
		for _, x := range append([]state{{up, "up"}}, others...) {
			if x.n > 0 {
				out = append(out, fmt.Sprintf("%d %s", x.n, x.word))
			}
		}
		return cmp.Or(strings.Join(out, ", "), "0 up")
	}
	services = Total{humanize.Count(CountServices(all), "service"), list(count[selection.ServiceUp], []state{
		{count[selection.ServiceDegraded], "degraded"},
		{count[selection.ServicePanic], "in panic"},
		{count[selection.ServiceDown], "down"},
		{count[selection.ServiceEmpty], "empty"},
		{count[selection.ServiceWarmup], "in warmup"},
		{count[selection.ServiceDisabled], "disabled"},
	})}
	endpoints = Total{humanize.Count(total, "endpoint"), list(up, []state{{down - expected, "down"}, {expected, "down as expected"}, {overridden, "with an override"}})}
	return services, endpoints
}

// Impact is what clients of a service notice. The status of a service does not say it: a degraded one works, unless a DNS keeps its dead address.
// It chooses the words of a headline: from Served, or else from the doubts about it.
type Impact int

// The impacts, the worst first.
const (
	ImpactDown       Impact = iota // they get no address that works, or their zone fails
	ImpactDead                     // they get dead addresses beside healthy ones
	ImpactFamilyDown               // no endpoint of one address family is up
	ImpactMaybeDead                // an endpoint is down, and a DNS that is not in sync may still have it; the name was never written; or a region cannot reach its answer
	ImpactFallback                 // they get the fallback, which nobody checks
	ImpactPanic                    // health is ignored, but they get no address that is known to fail
	ImpactNotInSync                // a DNS has other records than wanted, or cannot be read
	ImpactUnknown                  // they get an address on which no check has a current result
	ImpactUpdating                 // a change is being written
	ImpactUnchecked                // the service is disabled, or has no checks
	ImpactNone
)

// Harms reports whether requests of clients may fail.
func (i Impact) Harms() bool { return i <= ImpactMaybeDead }

// dnsFaults is what the propagation check has found that can reach clients.
type dnsFaults struct {
	stale    []rota.Name     // zones
	disputed map[string]bool // services whose publishers disagree
}

// findDNSFaults reads the findings themselves: a problem stands for all zones of a name server, and names only some.
func findDNSFaults(st *state.State, p *Proof) dnsFaults {
	out := dnsFaults{disputed: map[string]bool{}}
	if p == nil {
		return out
	}
	for i := range p.Zones {
		z := &p.Zones[i]
		if slices.ContainsFunc(z.Findings, func(f witness.ProofFinding) bool {
			return f.Code == "stuck-secondary" || st.Service(rota.Name(f.Name+".")) != nil
		}) {
			out.stale = append(out.stale, rota.Name(z.Zone+"."))
		}
	}
	for _, d := range p.Disagreements {
		out.disputed[d.Service] = true
	}
	return out
}

// isStale reports whether a name server of a service has wrong records of it, or of other names in its zone.
func (f dnsFaults) isStale(n rota.Name) bool {
	return f.disputed[n.Short()] || slices.ContainsFunc(f.stale, n.In)
}

// unresolvable reports whether a finding with this code leaves resolvers without an answer from a zone. If only some of
// its servers are lame, they ask the others.
func unresolvable(z *witness.ProofZone, code string) bool {
	public, lame := 0, 0
	for _, s := range z.Servers {
		if s.Origin {
			continue
		}
		if public++; s.State == witness.ServerLame || s.State == witness.ServerSilent {
			lame++
		}
	}
	return code == "missing-zone" || code == "wrong-ds" || code == "lame" && lame > 0 && lame == public
}

// impact returns the impact on a service, of which s is the view.
func (v *View) impact(svc *rota.Service, s *ServiceView, faults dnsFaults) Impact {
	out := impactOf(s, v.checked(svc), faults.isStale(svc.Name))
	unwritten := s.Blocked == ZoneFailing && slices.ContainsFunc(v.outlets(svc), func(o outlet) bool { return o.known && len(o.has) == 0 })
	unreachable := len(s.Unreachable) > 0 && slices.ContainsFunc(v.brokenPaths(svc), func(b brokenPath) bool { return b.inUse })
	if unwritten || unreachable {
		return min(out, ImpactMaybeDead)
	}
	return out
}

// impactOf returns the impact on a service whose name is answered. checked is what evidence.checked returns; stale means that a name server of its zone has wrong records.
func impactOf(s *ServiceView, checked Impact, stale bool) Impact {
	inSync := s.Blocked.Traits().InSync
	stale = stale && s.Agreeing < s.Servers
	usesFallback := s.ModeA == selection.ModeFallback || s.ModeAAAA == selection.ModeFallback
	switch served := &s.Served; {
	case served.Gets == problem.GetsNothing && usesFallback && len(s.Dead) == 0 && inSync && !stale:
		return ImpactFallback
	case served.Gets == problem.GetsNothing && served.Family != "":
		return ImpactFamilyDown
	case served.Gets == problem.GetsNothing && served.Place == "":
		return ImpactDown
	case served.Gets.IsOutage():
		return ImpactDead
	case len(s.Replaced) > 0:
		return ImpactUnknown
	case s.Down > s.ExpectedDown && (stale || s.Blocked == ZoneFailing && len(s.Clients) == 0):
		return ImpactMaybeDead
	case s.Status == selection.ServicePanic && !served.IsLastResort():
		return ImpactPanic
	case s.Status == selection.ServiceWarmup, s.Blocked == ZoneUnread:
		return ImpactUnknown
	case !inSync, stale:
		return ImpactNotInSync
	case s.Status == selection.ServiceDisabled:
		return ImpactUnchecked
	case len(s.Undecided)+len(s.Trials) > 0:
		return ImpactUnknown
	case s.Blocked == ZonePending:
		return min(checked, ImpactUpdating)
	}
	return checked
}

// checked returns ImpactNone if some vantage votes on each check of the endpoints in the answer. Verdicts do not tell, because they stay when votes end.
func (v *evidence) checked(svc *rota.Service) Impact {
	sel := v.State.Selection(svc.Name)
	if sel == nil || !v.HasAllReports && v.leader == "" && !v.alone {
		return ImpactUnknown
	}
	out := ImpactUnchecked
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if m := sel.Candidate(e.Address); m == nil || !m.Serves() {
			continue
		}
		for _, c := range v.votesByCheck(e) {
			if !slices.ContainsFunc(c.votes, func(x rota.Vote) bool { return x.Status != rota.Unknown }) {
				return ImpactUnknown
			}
			out = ImpactNone
		}
	}
	return out
}

// unvotedServices returns those with a target on which no vantage with a report here votes.
func (in *situation) unvotedServices() map[rota.Name]bool {
	var lists [][]*rota.Opinion
	for _, x := range in.vantages.Items {
		if x.State == VantageVoting {
			lists = append(lists, in.view.reportOf(x.Vantage).Opinions)
		}
	}
	out := map[rota.Name]bool{}
	for id := range in.state.TargetSet().IDs() { // sorted, as the opinions are
		voted := false
		for i := 0; i < len(lists) && !voted; i++ {
			for len(lists[i]) > 0 && lists[i][0].Target < id {
				lists[i] = lists[i][1:]
			}
			if len(lists[i]) > 0 && lists[i][0].Target == id {
				voted, lists[i] = lists[i][0].Status != rota.Unknown, lists[i][1:]
			}
		}
		if !voted {
			for _, n := range in.state.Catalog().ServicesWith(id) {
				out[n] = true
			}
		}
	}
	return out
}
