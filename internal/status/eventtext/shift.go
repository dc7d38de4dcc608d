package eventtext

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// shiftOrderText describes an order in the log of changes.
func shiftOrderText(o *rota.ShiftOrder) string {
	if o.Back {
		return "shift " + o.Service.Short() + " back"
	}
	words := fmt.Sprintf("shift %d %% of %s to %s", o.Percent, o.Service.Short(), o.Target())
	if o.Over > 0 {
		words += " over " + humanize.Span(o.Over)
	}
	if o.For > 0 {
		words += " for " + humanize.Span(o.For)
	}
	return text.Clean(words)
}

// ShiftSummary says how a transition has changed a shift, or returns "".
func ShiftSummary(t *explain.Transition) string {
	if t.Shift == nil {
		return ""
	}
	return text.Clean(humanize.CheckText(t.Shift.Summary()))
}

// shiftChanges says what an event has done to shifts without a person.
func shiftChanges(r *explain.Record) (out []string) {
	for i := range r.Transitions {
		if t := &r.Transitions[i]; t.Shift != nil && r.Event.Kind != state.EventShift {
			out = append(out, t.Service.Short()+": "+ShiftSummary(t))
		}
	}
	return slices.Compact(out) // each address family has a transition
}
