package state

import (
	"iter"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// Supposed is one service with a supposed health of its endpoints. It uses the selection that State.Apply uses, but
// costs nothing for other services, even if 100,000 of them share a target. It never changes.
type Supposed struct {
	input     selection.Input
	selection *selection.Selection
}

// Suppose returns a service as it is now, except that a freeze and a shift are ignored. It returns false if the service has no
// selection.
func (s *State) Suppose(v *rota.Service) (Supposed, bool) {
	service := serviceNamed(s.Catalog().services, v.Name)
	current := s.Selection(v.Name)
	if service == nil || current == nil {
		return Supposed{}, false
	}
	t := &transaction{state: s, now: s.at}
	input := t.input(v, t.endpointStates(service, &s.health))
	input.Now, input.Frozen, input.Local = s.at, false, false
	input.Shift, input.FullShift = nil, nil
	return Supposed{input, current.Usual()}, true
}

// Endpoints returns the endpoints in the order of the service. They must not be changed.
func (x Supposed) Endpoints() []selection.EndpointState { return x.input.Endpoints }

// settleTime is longer than every hold, slow start and delay of a removal.
const settleTime = 30 * 24 * time.Hour

// After returns the service when change has been applied to each endpoint, and all delays have ended.
func (x Supposed) After(change func(position int, e *selection.EndpointState)) Supposed {
	x.input.Endpoints = slices.Clone(x.input.Endpoints)
	for i := range x.input.Endpoints {
		change(i, &x.input.Endpoints[i])
	}
	// One delay can start another: when a hold ends, a slow start begins.
	const mostDelays = 3
	for range mostDelays + 1 {
		x.input.Now = x.input.Now.Add(settleTime)
		x.selection = x.input.Select(x.selection, x.input.Sites)
		if x.selection.Next.IsZero() {
			break
		}
	}
	return x
}

// Answers yields the records for the clients of each place. A service without places has one answer.
func (x Supposed) Answers() iter.Seq[selection.Records] {
	return func(yield func(selection.Records) bool) {
		for p := range max(x.selection.CountPlaces(), 1) {
			if !yield(x.selection.OfPlace(p).RecordsOf(x.input.Service, false)) {
				return
			}
		}
	}
}
