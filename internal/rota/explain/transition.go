package explain

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Transition is a change of a service's answer between two states, with the reasons.
type Transition struct {
	Service rota.Name      `json:"service"`
	Type    rota.Type      `json:"type"`
	Before  []string       `json:"before"` // addresses served before, sorted
	After   []string       `json:"after"`
	Mode    selection.Mode `json:"mode"` // after
	Was     selection.Mode `json:"was"`  // before
	Why     []string       `json:"why"`  // one sentence for each endpoint that was added, removed, or kept although it failed
}

// Transitions lists the differences between the answers of two states, sorted by service and type: other serving addresses, other published
// addresses, or another mode. The cost depends on the number of changes.
func Transitions(prev, next *state.State) []Transition {
	var out []Transition
	for _, n := range state.ChangedSelections(prev, next) {
		a, b := prev.Selection(n), next.Selection(n)
		if a == nil {
			a = &selection.Selection{}
		}
		if b == nil {
			b = &selection.Selection{}
		}
		for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
			p, q := a.Family(t), b.Family(t)
			before, after := p.ServingTexts(), q.ServingTexts()
			if slices.Equal(before, after) && slices.Equal(p.Published(), q.Published()) && p.Mode == q.Mode {
				continue
			}
			out = append(out, Transition{
				Service: n, Type: t, Before: before, After: after, Was: p.Mode, Mode: q.Mode, Why: explained(next, n).describeChanges(p, q),
			})
		}
	}
	return out
}
