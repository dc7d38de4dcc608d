package progress

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// ChangedEndpoints returns the keys of the endpoints that requests have added or edited after the event with an index.
// A definition that the configuration file hides has none, because rota does not check its endpoints.
func ChangedEndpoints(st *state.State, name rota.Name, after uint64) (keys []string) {
	added := st.Catalog().Added().Named(name)
	if added == nil || added.OnlyEndpoints() != st.Catalog().ConfiguredServices().Has(name) {
		return nil
	}
	for _, e := range added.Endpoints {
		if e.Version > after {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// Decided is done when rota's answer follows the definition of a service: the endpoints with these keys have taken
// their roles, and no removed endpoint serves. Other endpoints may be down, since a deploy may be their repair.
func Decided(v *status.View, svc *rota.Service, keys []string) Step {
	if len(svc.Publish) == 0 {
		return Failure("no DNS has %s, because it is in none of rota's zones and has no publisher: "+
			"check the spelling of the name, or set publish", svc.Name.Short())
	}
	byKey := map[string][]status.EndpointView{}
	configured := []string{svc.Safety.Fallback.String()}
	for i, e := range v.Endpoints(svc, func(*rota.Endpoint) bool { return true }) {
		key := svc.Endpoints[i].Key()
		byKey[key] = append(byKey[key], e)
		configured = append(configured, e.RecordData())
	}
	for _, key := range keys {
		if step := allInRole(byKey[key]); !step.Done {
			return Waiting("endpoint %s is %s", key, step.Text)
		}
	}
	if removed := without(Answer(v.State, svc), configured); len(removed) > 0 {
		return Waiting("rota still answers with the removed %s, because no other endpoint can take over yet",
			humanize.Few(removed, ", "))
	}
	return Reached("rota's answer has the change")
}

// allInRole judges the addresses of one configured endpoint. An alias works if any of its addresses does.
func allInRole(addresses []status.EndpointView) Step {
	step := Waiting("without an address so far")
	for _, e := range addresses {
		step = inRole(e)
		oneIsEnough := e.Alias && !IsTakenOut(e)
		if oneIsEnough && step.Done {
			break
		}
		if !oneIsEnough && !step.Done {
			break
		}
	}
	return step
}

func inRole(e status.EndpointView) Step {
	takenOut := IsTakenOut(e) || e.Cause.Origin() == selection.ByPerson
	switch {
	case takenOut && e.InAnswer:
		return StillAnswered(e)
	case takenOut, e.Expected:
		return Reached(e.Why)
	}
	return Serving(e)
}

// Answer returns the addresses and aliases that any client of a service may get, sorted, as the data of records.
func Answer(st *state.State, svc *rota.Service) (data []string) {
	all := []selection.Records{st.Records(svc.Name)}
	if svc.Policy.SpillAbove > 0 {
		for place := range st.Catalog().SiteMap().Places() {
			for _, spill := range st.SpillsFor(svc.Name, place) {
				all = append(all, spill.Records)
			}
		}
	}
	for _, records := range all {
		for _, t := range rota.AnswerTypes {
			data = append(data, records.Of(t).Data()...)
		}
	}
	slices.Sort(data)
	return slices.Compact(data)
}

// without returns the items of a list that others lacks.
func without(list, others []string) []string {
	sorted := slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(list), func(item string) bool {
		_, found := slices.BinarySearch(sorted, item)
		return found
	})
}
