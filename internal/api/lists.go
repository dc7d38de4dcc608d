package api

import (
	"context"
	"slices"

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
	out := list(st, items)
	out.Next = next
	return out
}

func (s *Reader) listServices(_ context.Context, in *PageInput) (*List[ServiceView], error) {
	v := s.view()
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
func (s *Reader) listEndpoints(_ context.Context, in *PageInput) (*List[EndpointView], error) {
	v := s.view()
	services, keep, err := filterServices(v.state, &in.FilterInput)
	if err != nil {
		return nil, err
	}
	var out []EndpointView
	for svc := range services {
		if in.After != "" && string(svc.Name) <= in.After {
			continue
		}
		from := len(out)
		for i := range svc.Endpoints {
			if !keep(svc, &svc.Endpoints[i]) {
				continue
			}
			if in.full(from) {
				return page(v.state, out, out[from-1].Service+"."), nil
			}
			out = append(out, v.endpoint(svc, &svc.Endpoints[i]))
		}
		if len(out) > from {
			setReasons(v.state, svc, out[from:])
		}
	}
	return list(v.state, out), nil
}

func (s *Reader) listChecks(_ context.Context, in *PageInput) (*List[CheckView], error) {
	return s.checks(in, false)
}
