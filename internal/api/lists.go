package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// PageInput selects endpoints, and a part of a long list.
type PageInput struct {
	FilterInput
	Limit int    `query:"limit" minimum:"0" maximum:"10000" doc:"At most this many items; 0: all."`
	After string `query:"after" maxLength:"6000" doc:"Only items after this one: next of the last answer."`
}

// full reports whether a page with n items has no room left.
func (in *PageInput) full(n int) bool { return in.Limit > 0 && n >= in.Limit }

// page returns a part of a list. next names its last item, and is empty if no more follow.
func page[T any](st *rota.State, items []T, next string) *List[T] {
	return &List[T]{Index: st.Index(), At: st.At(), Items: items, Next: next}
}

type servicesInput struct {
	PageInput
	Brief bool `query:"brief" doc:"Of similar services that are wholly up, list only the first 20, and count the others in similar. Not with other parameters."`
}

// BriefListed is how many similar services a brief list has.
const BriefListed = 20

// briefServices returns the services that are unusual or that a problem names, and the first of each group of similar ones.
func (v *view) briefServices() []ServiceView {
	unusual := v.unusual()
	problems := limited(v.situation().problems(unusual))
	named := map[string]bool{}
	var zones []rota.Name
	for _, p := range problems {
		named[p.Service] = true
		for _, name := range p.Services {
			named[name] = true
		}
		if p.Zone != "" {
			zones = append(zones, rota.Name(p.Zone+"."))
		}
	}
	slices.SortFunc(zones, func(a, b rota.Name) int { return len(b) - len(a) }) // the closest one first
	type group struct {
		endpoints, zone       int
		publish, blocked      string
		getAnswer, getNothing bool
	}
	var out []ServiceView
	listed := map[group][]int{} // positions in out
	compare := v.nodeFreeze != nil || v.hasAllReports && !v.publishers.inStep()
	for svc := range v.state.ServiceList().All() {
		if !unusual[svc.Name] && !named[svc.Name.Short()] {
			g := group{endpoints: len(svc.Endpoints), zone: slices.IndexFunc(zones, svc.Name.In), publish: strings.Join(svc.Publish, " ")}
			if compare {
				x := ServiceView{Answer: answerOf(v.state.Records(svc.Name))}
				v.setClients(svc, &x)
				slices.Sort(x.Answer)
				slices.Sort(x.Clients)
				g.blocked, g.getAnswer, g.getNothing = x.Blocked, slices.Equal(x.Clients, x.Answer), len(x.Clients) == 0
			}
			if at := listed[g]; len(at) == BriefListed {
				out[at[BriefListed-1]].Similar++
				continue
			}
			listed[g] = append(listed[g], len(out))
		}
		out = append(out, v.service(svc))
	}
	return out
}

// CountServices counts services, with those that a brief list leaves out.
func CountServices(all []ServiceView) (n int) {
	for i := range all {
		n += 1 + all[i].Similar
	}
	return n
}

func (s *Reader) listServices(ctx context.Context, in *servicesInput) (*List[ServiceView], error) {
	v := s.View()
	if err := callerOf(ctx).checkMatch(v.state, in.Match); err != nil {
		return nil, err
	}
	if in.Brief {
		if !in.all() || in.Limit > 0 || in.After != "" {
			return nil, problem(http.StatusUnprocessableEntity, "brief is about all services: leave out match, label, limit and after")
		}
		return list(v.state, v.briefServices()), nil
	}
	services, keep, err := filterServices(v.state, &in.FilterInput)
	if err != nil {
		return nil, err
	}
	var out []ServiceView
	for svc := range services {
		if in.After != "" && string(svc.Name) <= in.After {
			continue
		}
		if !slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool { return keep(svc, &e) }) && (len(svc.Endpoints) > 0 || !in.all()) {
			continue
		}
		if in.full(len(out)) {
			return page(v.state, out, out[len(out)-1].Service+"."), nil
		}
		out = append(out, v.service(svc))
	}
	return list(v.state, out), nil
}

// listEndpoints returns all endpoints of a service on the same page, so a page may have some more than the limit.
func (s *Reader) listEndpoints(ctx context.Context, in *PageInput) (*List[EndpointView], error) {
	v := s.View()
	if err := callerOf(ctx).checkMatch(v.state, in.Match); err != nil {
		return nil, err
	}
	services, keep, err := filterServices(v.state, &in.FilterInput)
	if err != nil {
		return nil, err
	}
	var out []EndpointView
	for svc := range services {
		if in.After != "" && string(svc.Name) <= in.After {
			continue
		}
		more := v.endpoints(svc, func(e *rota.Endpoint) bool { return keep(svc, e) })
		if len(more) > 0 && in.full(len(out)) {
			return page(v.state, out, out[len(out)-1].Service+"."), nil
		}
		out = append(out, more...)
	}
	return list(v.state, out), nil
}

func (s *Reader) listChecks(_ context.Context, in *PageInput) (*List[CheckView], error) {
	return s.checks(in, false)
}
