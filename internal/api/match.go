package api

import (
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

func (in *FilterInput) all() bool { return in.Match == "" && len(in.Label) == 0 }

// filterServices returns the services that a request may mean, sorted, and whether one of their endpoints matches it.
func filterServices(st *state.State, in *FilterInput) (iter.Seq[*rota.Service], func(*rota.Service, *rota.Endpoint) bool, error) {
	var wanted map[rota.EndpointID]bool
	services := st.ServiceList().All()
	if in.Match != "" {
		ids, err := st.Matcher().Match(in.Match)
		if err != nil {
			return nil, nil, noMatch(st, in.Match, err)
		}
		wanted = make(map[rota.EndpointID]bool, len(ids))
		var named []*rota.Service
		for i, id := range ids { // sorted by service
			if wanted[id] = true; i == 0 || ids[i-1].Service != id.Service {
				named = append(named, st.Service(id.Service))
			}
		}
		services = slices.Values(named)
	}
	labels := make([][2]string, len(in.Label))
	for i, l := range in.Label {
		k, value, ok := strings.Cut(l, "=")
		if !ok || k == "" {
			return nil, nil, statusError(http.StatusUnprocessableEntity, "label %q: want KEY=VALUE", l)
		}
		labels[i] = [2]string{k, value}
	}
	return services, func(svc *rota.Service, e *rota.Endpoint) bool {
		if wanted != nil && !wanted[rota.EndpointID{Service: svc.Name, Address: e.Address}] {
			return false
		}
		for _, l := range labels {
			got, ok := e.Labels[l[0]]
			if !ok {
				got, ok = svc.Labels[l[0]]
			}
			if !ok || got != l[1] {
				return false
			}
		}
		return true
	}, nil
}

// noMatch returns the error for a pattern that matches nothing.
func noMatch(st *state.State, pattern string, err error) error {
	if ids, _ := st.Matcher().Match("site:" + pattern); len(ids) > 0 {
		return statusError(http.StatusNotFound, "%v (did you mean site:%s?)", err, pattern)
	}
	return noService(st, pattern, err)
}

// noService returns the error for a name that no service has.
func noService(st *state.State, pattern string, err error) error {
	name, _, _ := strings.Cut(pattern, "/")
	for svc := range st.ServiceList().All() {
		if full := svc.Name.Short(); strings.HasPrefix(full, name+".") { // the beginning of a name
			return statusError(http.StatusNotFound, "%v (did you mean %s?)", err, full)
		}
	}
	if near := nearestName(st, strings.ToLower(strings.TrimSuffix(name, "."))); near != "" && near != name {
		return statusError(http.StatusNotFound, "%v (did you mean %s?)", err, near)
	}
	return statusError(http.StatusNotFound, "%v", err)
}

// serviceNamed returns the service with a name.
func serviceNamed(st *state.State, s string) (*rota.Service, error) {
	n, err := rota.ParseName(s)
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	svc := st.Catalog().ServiceNamed(n)
	if svc == nil {
		return nil, noService(st, s, fmt.Errorf("no service %s; `rota get services` lists them", n.Short()))
	}
	return svc, nil
}

// wantedTargets returns the targets of the endpoints that match a request, sorted.
func wantedTargets(st *state.State, in *FilterInput) ([]rota.TargetID, error) {
	if in.all() {
		return st.TargetIDs(), nil
	}
	services, keep, err := filterServices(st, in)
	if err != nil {
		return nil, err
	}
	var wanted []rota.TargetID
	for svc := range services {
		for j := range svc.Endpoints {
			e := &svc.Endpoints[j]
			if !keep(svc, e) {
				continue
			}
			for t := range e.Targets() {
				wanted = append(wanted, t.ID)
			}
		}
	}
	slices.Sort(wanted)
	return slices.Compact(wanted), nil
}

// nearestName returns the service with the most similar name, or "".
func nearestName(st *state.State, s string) string {
	best, least := "", len(s)/2+1
	for svc := range st.ServiceList().All() {
		if d := distance(svc.Name.Short(), s); d < least {
			best, least = svc.Name.Short(), d
		}
	}
	return best
}

// distance returns how many bytes must be inserted, deleted or replaced to turn a into b (Levenshtein distance).
func distance(a, b string) int {
	if len(a) > 255 || len(b) > 255 {
		return max(len(a), len(b))
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		last := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := last
			if a[i] != b[j] {
				cost++
			}
			last = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// matchToOverride is Matcher.Match for new overrides, which also knows selection.DeadPrefix.
func matchToOverride(v *status.View, match string) ([]rota.EndpointID, error) {
	pattern, onlyDead := strings.CutPrefix(match, selection.DeadPrefix)
	ids, err := v.State.Matcher().Match(pattern)
	if err != nil {
		return nil, noMatch(v.State, pattern, err)
	}
	if !onlyDead {
		return withWholeAliases(v.State, ids)
	}
	if ids = v.OnlyDead(ids); len(ids) == 0 {
		return nil, statusError(http.StatusNotFound, "%q names no endpoint now: clients get none that fails its checks, or no other would be left; see `rota status`", match)
	}
	return withWholeAliases(v.State, ids)
}

// withWholeAliases leaves out the addresses of each alias of which ids has only some, because an override of these would change nothing.
func withWholeAliases(st *state.State, ids []rota.EndpointID) ([]rota.EndpointID, error) {
	named, services := map[rota.EndpointID]bool{}, map[rota.Name]bool{}
	for _, id := range ids {
		named[id], services[id.Service] = true, true
	}
	var refusal error
	for svc := range status.ServicesAmong(st, services) {
		partial := map[rota.Name]bool{}
		for _, e := range svc.Endpoints {
			if e.Alias && !named[rota.EndpointID{Service: svc.Name, Address: e.Address}] {
				partial[e.Name] = true
			}
		}
		for _, e := range svc.Endpoints {
			if id := (rota.EndpointID{Service: svc.Name, Address: e.Address}); partial[e.Name] && named[id] {
				delete(named, id)
				refusal = statusError(http.StatusUnprocessableEntity, "%s is an address of the alias %s, and clients get all of these or none: use the name of the alias", e.Address, e.Name.Short())
			}
		}
	}
	if len(named) == 0 {
		return nil, refusal
	}
	return slices.DeleteFunc(ids, func(id rota.EndpointID) bool { return !named[id] }), nil
}

// servicesMatching returns the services that patterns name, sorted. Each pattern must name one at least.
func servicesMatching(st *state.State, patterns []string) ([]rota.Name, error) {
	var out []rota.Name
	for _, p := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
		names := st.Matcher().MatchServices(p)
		if len(names) == 0 {
			return nil, noMatch(st, p, fmt.Errorf("no service matches %q; `rota get services` lists them", p))
		}
		out = append(out, names...)
		slices.Sort(out)
		out = slices.Compact(out) // each time, because many patterns may name all services
	}
	return out, nil
}
