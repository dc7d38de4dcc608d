package api

import (
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// eventFilter selects events. The zero value selects all.
type eventFilter struct {
	since     time.Time
	endpoints map[rota.EndpointID]bool // nil: all events
	targets   map[rota.TargetID]bool   // of these endpoints
	services  map[rota.Name]bool       // of which all endpoints are selected
	named     rota.Name                // the service that the request names; its former endpoints are selected too
}

// parsePast reads a time, the last time of day such as 10:46Z, which `rota status` prints, or how long ago it was.
func parsePast(parameter, text string, now time.Time) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, nil
	}
	if t, err := time.Parse("15:04Z07:00", text); err == nil {
		y, m, d := now.UTC().Date()
		t = time.Date(y, m, d, t.UTC().Hour(), t.UTC().Minute(), 0, 0, time.UTC)
		if t.After(now) {
			t = t.AddDate(0, 0, -1)
		}
		return t, nil
	}
	d, err := parseLife(text)
	if err != nil {
		return time.Time{}, problem(http.StatusUnprocessableEntity, "%s %q: want a duration such as 30m, 2h or 3d, or a time such as 10:46Z or 2026-12-01T01:00:00Z", parameter, text)
	}
	return now.Add(-d), nil
}

// newEventFilter returns the filter of a request. It calls history only if match names no current service or endpoint.
func newEventFilter(st *state.State, now time.Time, since, match string, history func() []explain.Record) (*eventFilter, error) {
	f := &eventFilter{}
	if since != "" {
		var err error
		if f.since, err = parsePast("since", since, now); err != nil {
			return nil, err
		}
	}
	if match == "" {
		return f, nil
	}
	ids, err := st.Matcher().Match(match)
	if err != nil {
		if svc, unknown := serviceNamed(st, match); unknown == nil { // a service without endpoints
			return f.onlyService(svc.Name), nil
		}
		if n, malformed := rota.ParseName(match); malformed == nil { // a service that was removed
			records := history()
			for _, name := range st.Catalog().NamesFor(n) {
				if only := f.onlyService(name); only.selectsAny(records) {
					return only, nil
				}
			}
		}
		return nil, noMatch(st, match, err)
	}
	if n, err := rota.ParseName(match); err == nil {
		if svc := st.Catalog().ServiceNamed(n); svc != nil {
			f.named = svc.Name
		}
	}
	f.endpoints, f.targets, f.services = map[rota.EndpointID]bool{}, map[rota.TargetID]bool{}, map[rota.Name]bool{}
	for _, id := range ids {
		f.endpoints[id] = true
	}
	for _, id := range ids {
		svc := st.Service(id.Service)
		if svc == nil || f.services[id.Service] {
			continue
		}
		whole := true
		for i := range svc.Endpoints {
			e := &svc.Endpoints[i]
			if !f.endpoints[rota.EndpointID{Service: svc.Name, Address: e.Address}] {
				whole = false
				continue
			}
			for _, u := range e.Checks {
				f.targets[e.Target(u).ID] = true
			}
		}
		f.services[id.Service] = whole
	}
	return f, nil
}

// onlyService returns a copy of the filter that selects one service, whose endpoints are not known.
func (f *eventFilter) onlyService(n rota.Name) *eventFilter {
	return &eventFilter{since: f.since, endpoints: map[rota.EndpointID]bool{}, services: map[rota.Name]bool{n: true}, named: n}
}

// selectsAny reports whether a record of any age is about what the filter selects.
func (f *eventFilter) selectsAny(records []explain.Record) bool {
	return slices.ContainsFunc(records, func(r explain.Record) bool { return concerns(new(f.part(r))) })
}

// pick returns the newest records that the filter selects, at most limit; 0: all.
func (f *eventFilter) pick(records []explain.Record, limit int) []explain.Record {
	out := make([]explain.Record, 0, len(records))
	for _, r := range records {
		if !f.since.IsZero() && r.Event.At.Before(f.since) {
			continue
		}
		if f.endpoints != nil {
			if r = f.part(r); !concerns(&r) {
				continue
			}
		}
		out = append(out, r)
	}
	if limit > 0 && len(out) > limit {
		out = out[len(out)-limit:]
	}
	return out
}

// concerns reports whether something is left of a record.
func concerns(r *explain.Record) bool {
	e := &r.Event
	return len(e.Verdicts)+len(e.Overrides)+len(e.Lift)+len(e.Failback)+len(e.Failovers)+len(e.Added)+len(e.Balances)+len(r.Transitions) > 0 || e.Published != nil && len(e.Published.Changes) > 0 ||
		e.Edit != nil && len(e.Edit.Services)+len(e.Edit.Gone) > 0 || e.Shift != nil
}

// part returns the part of a record that is about the selected endpoints.
func (f *eventFilter) part(r explain.Record) explain.Record {
	e := &r.Event
	e.Verdicts = keep(e.Verdicts, func(v rota.Verdict) bool { return f.targets[v.Target] })
	e.Overrides = keep(e.Overrides, func(o rota.Override) bool { return f.selects(o.Endpoint) })
	e.Lift = keep(e.Lift, f.selects)
	selected := func(n rota.Name) bool { _, has := f.services[n]; return has }
	e.Failback = keep(e.Failback, selected)
	e.Failovers = keep(e.Failovers, func(x state.Failover) bool { return selected(x.Service) })
	e.Added = keep(e.Added, func(x state.AddedChange) bool { return selected(x.Service.Name) })
	e.Balances = keep(e.Balances, func(b rota.Balance) bool { return selected(b.Service) })
	r.Transitions = keep(r.Transitions, func(t explain.Transition) bool { return f.moved(t.Service, t.Before, t.After) })
	if e.Shift != nil && !selected(e.Shift.Service) {
		e.Shift = nil
	}
	if e.Edit != nil {
		x := *e.Edit
		x.Services = keep(x.Services, func(v rota.Service) bool { return selected(v.Name) })
		x.Gone = keep(x.Gone, selected)
		e.Edit = &x
	}
	if e.Published != nil {
		p := *e.Published
		p.Changes = keep(p.Changes, func(c rota.Change) bool { return f.moved(c.Key().Name, c.Old.Data, c.New.Data) })
		e.Published = &p
	}
	return r
}

// selects reports whether an endpoint is selected.
func (f *eventFilter) selects(id rota.EndpointID) bool {
	return f.endpoints[id] || id.Service == f.named
}

// moved reports whether a change from before to after is about a selected service, or adds or removes a selected endpoint of it.
func (f *eventFilter) moved(name rota.Name, before, after []string) bool {
	if f.services[name] {
		return true
	}
	for id := range f.endpoints {
		if a := id.Address.String(); id.Service == name && slices.Contains(before, a) != slices.Contains(after, a) {
			return true
		}
	}
	return false
}

// keep returns the elements for which ok returns true, and does not change the list.
func keep[T any](list []T, ok func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !ok(x) })
}
