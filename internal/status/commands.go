package status

import (
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// Commands says when people last gave the commands that can end a problem, as far as history reaches back.
type Commands struct {
	byService         map[string]time.Time // such as a drain or a failback
	thaw, instruction time.Time
}

// Commands reads the commands from history. waiting has those with --here, which history lacks until a leader takes them.
func (v *View) Commands(waiting []state.Event) Commands {
	out := Commands{byService: map[string]time.Time{}}
	history := v.history()
	for i := range history {
		if history[i].Refused == "" {
			out.add(&history[i].Event)
		}
	}
	for i := range waiting {
		out.add(&waiting[i])
	}
	return out
}

func (c *Commands) add(e *state.Event) {
	if e.Planned {
		return
	}
	switch e.Kind {
	case state.EventThaw:
		c.thaw = e.At
	case state.EventInstruct:
		c.instruction = e.At
	case state.EventOverride, state.EventLift, state.EventFailback:
		for _, name := range servicesOfCommand(e) {
			c.byService[name] = laterOf(c.byService[name], e.At)
		}
	}
}

func servicesOfCommand(e *state.Event) (names []string) {
	for _, o := range e.Overrides {
		names = append(names, o.Endpoint.Service.Short())
	}
	for _, id := range e.Lift {
		names = append(names, id.Service.Short())
	}
	return append(names, ShortNames(e.Failback)...)
}

// Last returns the time of the last command that can end a problem, or zero. about is one of Finding.About.
func (c Commands) Last(kind, about string) time.Time {
	switch kind {
	case problemFrozen:
		return c.thaw
	case problemOverwritten:
		return c.instruction
	case problemHeld, problemDead:
		return laterOf(c.instruction, c.byService[about])
	}
	return c.byService[about]
}
