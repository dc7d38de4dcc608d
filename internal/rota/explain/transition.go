package explain

import (
	"cmp"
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

	Shift *rota.ClientShift `json:"shift,omitempty" doc:"The shift of the service, if the event has begun, advanced or ended it."`
	Timer Timer             `json:"timer,omitempty" enum:"min_hold,override,maintenance_end,maintenance_begin,slow_start,removal_delay" doc:"The rule with a time limit that has begun or ceased to apply to an endpoint. In an event of the kind tick, it is the reason for the change."`
}

// Transitions lists the differences between the answers of two states, sorted by service and type: other serving addresses, other published
// addresses, another mode, or another share of a shift. The cost depends on the number of changes.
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
		shift := shiftChange(prev, next, n)
		for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
			p, q := a.Family(t), b.Family(t)
			before, after := p.ServingTexts(), q.ServingTexts()
			sameAddresses := slices.Equal(before, after) && slices.Equal(p.Published(), q.Published())
			if sameAddresses && p.Mode == q.Mode && (shift == nil || len(after) == 0) {
				continue
			}
			why := explained(next, n).describeChanges(prev.Service(n), p, q)
			if shift != nil {
				why = append(why, shift.Summary())
			}
			out = append(out, Transition{
				Service: n, Type: t, Before: before, After: after, Was: p.Mode, Mode: q.Mode, Why: why, Shift: shift,
				Timer: cmp.Or(timerBetween(p, q), timerBetween(&a.V4, &b.V4), timerBetween(&a.V6, &b.V6)),
			})
		}
	}
	return out
}
