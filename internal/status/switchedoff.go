package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// OfService returns ServiceView.Status, and the results of State.CountEndpoints. sel is the service's selection.
//
// An endpoint that its definition switches off does not degrade the service unless clients get it. Unlike an override,
// the key `state` is meant to stay, and a service that is always degraded would hide its real failures.
func OfService(
	st *state.State, svc *rota.Service, sel *selection.Selection, now time.Time,
) (word string, health rota.StatusCounts, overridden int) {
	health, overridden = st.CountEndpoints(svc, now)
	word = selection.ServiceStatus(sel, health, overridden)
	if word != "degraded" || !slices.ContainsFunc(svc.Endpoints, rota.HasState) {
		return word, health, overridden
	}
	healthInUse, overriddenInUse := st.CountEndpoints(withoutSwitchedOff(svc, sel), now)
	if selection.ServiceStatus(sel, healthInUse, overriddenInUse) == "up" {
		word = "up"
	}
	return word, health, overridden
}

// withoutSwitchedOff returns a copy of a service without the endpoints that the key `state` keeps out of the answer.
func withoutSwitchedOff(svc *rota.Service, sel *selection.Selection) *rota.Service {
	inUse := *svc
	inUse.Endpoints = where(svc.Endpoints, func(e rota.Endpoint) bool {
		if !rota.HasState(e) {
			return true
		}
		m := sel.Candidate(e.Address)
		return m != nil && m.Serves()
	})
	return &inUse
}

// switchedOffNotes names the endpoints that have the key `state`, because the list of overrides does not.
func switchedOffNotes(svc *rota.Service) []string {
	var notes endpointNotes
	for i := range svc.Endpoints {
		if e := &svc.Endpoints[i]; rota.HasState(*e) {
			notes.add(e, "switched off by `state: "+string(e.State)+"` in the definition")
		}
	}
	return notes.list()
}
