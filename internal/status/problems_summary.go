package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Summary is what clients notice and why. All of it is from one state, so that the parts of a page do not contradict each other.
type Summary struct {
	Level     Level // of the one service, or of the whole installation
	Services  []ServiceView
	Impacts   map[string]Impact // by service
	Problems  []Problem         // all, the worst first; their texts may be missing
	Incidents []Incident        // the worst ones
	Omitted   int               // number of the other incidents
	HostsDown int               // different addresses that fail their checks and have no override
}

// maxIncidents limits the incidents of a summary.
const maxIncidents = 20

// Summary returns the summary of a service, or of all if svc is nil.
func (v *View) Summary(svc *rota.Service) *Summary {
	in, services, examined := v.situation(), v.State.ServiceList().All(), map[rota.Name]bool{}
	if svc == nil {
		examined = v.Unusual()
	} else {
		services, examined[svc.Name] = slices.Values([]*rota.Service{svc}), true
	}
	out, viewOf := &Summary{Impacts: map[string]Impact{}}, in.serviceViews(examined)
	for svc := range services {
		x := viewOf(svc)
		out.Services = append(out.Services, x)
		out.Impacts[x.Service] = v.impact(svc, &x, in.faults)
	}
	found := in.problems(examined)
	if svc == nil {
		out.Level = WorstLevel(out.Services, problemsIn(found))
	} else {
		out.Level = out.Services[0].Level
		found = slices.DeleteFunc(found, func(f Finding) bool { return !f.Affects()(&out.Services[0]) })
	}
	out.Problems = problemsIn(found)
	for _, p := range where(out.Problems, func(p Problem) bool { return p.ZonesFail() }) {
		affects := p.Affects()
		for i := range out.Services {
			if x := &out.Services[i]; affects(x) {
				out.Impacts[x.Service] = ImpactDown
			}
		}
	}
	hosts := map[string]bool{}
	for i := range found {
		if g := found[i].group; g != nil {
			for _, a := range g.distinct((*serviceTrouble).failingAddresses) {
				hosts[a] = true
			}
		}
	}
	causes := in.byCause(found)
	out.HostsDown, out.Omitted = len(hosts), max(len(causes)-maxIncidents, 0)
	for _, c := range causes[:len(causes)-out.Omitted] {
		out.Incidents = append(out.Incidents, in.incident(c))
	}
	return out
}

// Total counts things by their state.
type Total struct {
	Of     string // such as "6 services"
	States string // such as "4 up, 2 degraded"
}

// Totals counts services and their endpoints.
func Totals(all []ServiceView) (services, endpoints Total) {
	count := map[string]int{}
	total, up, down, expected, overridden := 0, 0, 0, 0, 0
	for i := range all {
		s, n := &all[i], 1+all[i].Similar
		count[s.Status] += n
		total, up, down, expected, overridden = total+n*s.Endpoints, up+n*s.Up, down+s.Down, expected+s.ExpectedDown, overridden+s.Held
	}
	type state struct {
		n    int
		word string
	}
	list := func(up int, others []state) string {
		out := []string{fmt.Sprintf("%d up", up)}
		for _, x := range others {
			if x.n > 0 {
				out = append(out, fmt.Sprintf("%d %s", x.n, x.word))
			}
		}
		return strings.Join(out, ", ")
	}
	services = Total{humanize.Count(CountServices(all), "service"), list(count["up"], []state{
		{count["degraded"], "degraded"},
		{count["panic"], "in panic"},
		{count["down"], "down"},
		{count["empty"], "empty"},
		{count["warmup"], "in warmup"},
		{count["disabled"], "disabled"},
	})}
	endpoints = Total{humanize.Count(total, "endpoint"), list(up, []state{{down - expected, "down"}, {expected, "down as expected"}, {overridden, "with an override"}})}
	return services, endpoints
}
