package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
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
func page[T any](st *state.State, items []T, next string) *List[T] {
	return &List[T]{Index: st.Index(), At: st.At(), Items: items, Next: next}
}

type servicesInput struct {
	PageInput
	Brief bool `query:"brief" doc:"Of similar services that are wholly up, list only the first 20, and count the others in similar. Not with other parameters."`
}

func (s *Reader) listServices(ctx context.Context, in *servicesInput) (*List[status.ServiceView], error) {
	v := s.View()
	if err := auth.CallerOf(ctx).CheckMatch(v.State, in.Match); err != nil {
		return nil, err
	}
	if in.Brief {
		if !in.all() || in.Limit > 0 || in.After != "" {
			return nil, problem(http.StatusUnprocessableEntity, "brief is about all services: leave out match, label, limit and after")
		}
		return list(v.State, v.BriefServices()), nil
	}
	services, keep, err := filterServices(v.State, &in.FilterInput)
	if err != nil {
		return nil, err
	}
	var out []status.ServiceView
	for svc := range services {
		if in.After != "" && string(svc.Name) <= in.After {
			continue
		}
		if !slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool { return keep(svc, &e) }) && (len(svc.Endpoints) > 0 || !in.all()) {
			continue
		}
		if in.full(len(out)) {
			return page(v.State, out, out[len(out)-1].Service+"."), nil
		}
		out = append(out, v.Service(svc))
	}
	return list(v.State, out), nil
}

// Overview is what `rota status` begins with. It is short also if an outage hits very many services.
type Overview struct {
	Services List[status.ServiceView] `json:"services" doc:"Of similar services only the first 20; similar counts the others."`
	Problems List[status.Problem]     `json:"problems"`
}

func (s *Reader) overview(context.Context, *noInput) (*Overview, error) {
	v := s.View()
	services, problems := v.Overview()
	return &Overview{*list(v.State, services), *list(v.State, problems)}, nil
}

type endpointsInput struct {
	PageInput
	Reboot bool `query:"reboot" doc:"List what a drain with reboot would match: a token that is limited to some names may then match an address or a label. Older nodes refuse this parameter."`
}

func (s *Reader) digest(context.Context, *noInput) (*status.Digest, error) {
	return s.View().Digest(), nil
}

// listEndpoints returns all endpoints of a service on the same page, so a page may have some more than the limit.
func (s *Reader) listEndpoints(ctx context.Context, in *endpointsInput) (*List[status.EndpointView], error) {
	v := s.View()
	if in.Reboot {
		return endpointsForReboot(v, auth.CallerOf(ctx), &in.PageInput)
	}
	if err := auth.CallerOf(ctx).CheckMatch(v.State, in.Match); err != nil {
		return nil, err
	}
	services, keep, err := filterServices(v.State, &in.FilterInput)
	if err != nil {
		return nil, err
	}
	var out []status.EndpointView
	for svc := range services {
		if in.After != "" && string(svc.Name) <= in.After {
			continue
		}
		more := v.Endpoints(svc, func(e *rota.Endpoint) bool { return keep(svc, e) })
		if len(more) > 0 && in.full(len(out)) {
			return page(v.State, out, out[len(out)-1].Service+"."), nil
		}
		out = append(out, more...)
	}
	return list(v.State, out), nil
}

func (s *Reader) listChecks(_ context.Context, in *PageInput) (*List[status.CheckView], error) {
	return s.checks(in, false)
}

func list[T any](st *state.State, items []T) *List[T] { return page(st, items, "") }
