package api

import (
	"context"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// List is a list of items, and the event up to which they are current.
type List[T any] struct {
	Index uint64    `json:"index" doc:"Index of the last event in the state this was read from."`
	At    time.Time `json:"at" doc:"Time of that event."`
	Items []T       `json:"items" nullable:"false"`
	Next  string    `json:"next,omitempty" doc:"There are more items: ask again with this as after. Without limit, it is absent."`
}

func list[T any](st *state.State, items []T) *List[T] { return page(st, items, "") }

// page returns a part of a list. next names its last item, and is empty if no more follow.
func page[T any](st *state.State, items []T, next string) *List[T] {
	return &List[T]{Index: st.Index(), At: st.At(), Items: items, Next: next}
}

// PageInput selects endpoints, and a part of a long list.
type PageInput struct {
	FilterInput
	Limit int    `query:"limit" minimum:"0" maximum:"10000" doc:"At most this many items; 0: all."`
	After string `query:"after" maxLength:"6000" doc:"Only items after this one: next of the last answer."`
}

// full reports whether a page with n items has no room left.
func (in *PageInput) full(n int) bool { return in.Limit > 0 && n >= in.Limit }

// Services returns services and what they answer.
func (s *Reader) Services(ctx context.Context, in *FilterInput) (*List[status.ServiceView], error) {
	return s.listServices(ctx, &servicesInput{PageInput: PageInput{FilterInput: *in}})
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
			return nil, statusError(http.StatusUnprocessableEntity, "brief is about all services: leave out match, label, limit and after")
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

type endpointsInput struct {
	PageInput
	Reboot bool `query:"reboot" doc:"List what a drain with reboot would match: a token that is limited to some names may then match an address or a label."`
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

// Checks returns targets, and what each vantage found.
func (s *Reader) Checks(_ context.Context, in *FilterInput) (*List[status.CheckView], error) {
	return s.checks(&PageInput{FilterInput: *in}, false)
}

// maxTraced limits the checks in an answer with traces: each may have a dozen of some kilobytes.
const maxTraced = 100

func (s *Reader) listTraces(_ context.Context, in *FilterInput) (*List[status.CheckView], error) {
	return s.checks(&PageInput{FilterInput: *in}, true)
}

// targetsAfter yields those of the sorted ids that come after an id, in the order in which they are shown. A client
// knows only the shown ids. A comparison with the real ids would repeat pages, and would let a client guess a secret
// letter by letter.
func targetsAfter(sorted []rota.TargetID, after rota.TargetID) iter.Seq[rota.TargetID] {
	return func(yield func(rota.TargetID) bool) {
		from, _ := slices.BinarySearch(sorted, originOf(after))
		// Hiding changes the order only within one origin, so a page need not sort all ids.
		for rest := sorted[from:]; len(rest) > 0; {
			shown := map[rota.TargetID][]rota.TargetID{}
			for origin := originOf(rest[0]); len(rest) > 0 && originOf(rest[0]) == origin; rest = rest[1:] {
				as := rest[0].Shown()
				shown[as] = append(shown[as], rest[0])
			}
			for _, as := range slices.Sorted(maps.Keys(shown)) {
				for _, id := range shown[as] {
					if as > after && !yield(id) {
						return
					}
				}
			}
		}
	}
}

// originOf returns the start of an id with its kind, address and port. This part has no secret.
func originOf(id rota.TargetID) rota.TargetID {
	kind, rest, _ := strings.Cut(string(id), "://")
	if end := strings.IndexAny(rest, `/?#"`); end >= 0 {
		return id[:len(kind)+len("://")+end]
	}
	return id
}

// checks returns the targets that match a request, with or without traces of their probes.
func (s *Reader) checks(in *PageInput, traces bool) (*List[status.CheckView], error) {
	v := s.View()
	wanted, err := wantedTargets(v.State, &in.FilterInput)
	if err != nil {
		return nil, err
	}
	if traces && len(wanted) > maxTraced {
		return nil, statusError(http.StatusUnprocessableEntity, "traces of %d checks are too many for one answer: match at most %d", len(wanted), maxTraced)
	}
	out, next := []status.CheckView{}, ""
	for id := range targetsAfter(wanted, rota.TargetID(in.After)) {
		// The next page begins after all targets that look like the last one, so they must be on this page.
		if in.full(len(out)) && id.Shown() != out[len(out)-1].Target.Shown() {
			next = string(out[len(out)-1].Target.Shown())
			break
		}
		if t, ok := v.State.Target(id); ok {
			out = append(out, v.Check(t, traces))
		}
	}
	return page(v.State, out, next), nil
}
