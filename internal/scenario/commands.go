package scenario

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// operator is the person who gives the commands.
const operator = "operator"

// RefusedError says that a command is written correctly, and that rota would refuse it.
type RefusedError struct{ Reason error }

func (e *RefusedError) Error() string { return e.Reason.Error() }
func (e *RefusedError) Unwrap() error { return e.Reason }

// command orders what the command of a step orders.
func (o *Outage) command(s Step) error {
	var ids []rota.EndpointID
	for _, pattern := range s.Targets {
		some, err := o.env.endpointsOf(pattern)
		if err != nil {
			return err
		}
		ids = append(ids, some...)
	}
	if s.Verb == Shift {
		return o.shift(s.Shift, ids)
	}
	if s.Verb == Failback {
		return o.failBack(ids)
	}
	for _, e := range o.eventsFor(s, ids) {
		e.Actor, e.Reason = operator, simulated
		if err := o.checkDuringFreeze(e); err != nil {
			return &RefusedError{err}
		}
		if err := o.Order(e); err != nil {
			return &RefusedError{err}
		}
	}
	return nil
}

// failBack orders the failback of the services that the API would accept, and returns an error if it refuses any.
func (o *Outage) failBack(ids []rota.EndpointID) error {
	var names []rota.Name
	for _, id := range ids {
		if o.state.Service(id.Service).Policy.Failback.TakesPerson() {
			names = append(names, id.Service)
		}
	}
	names = sortedSet(names)
	refused := o.refusedFailbacks(names)
	if names = state.WithoutRefused(names, refused); len(names) > 0 {
		e := state.Event{Kind: state.EventFailback, Actor: operator, Reason: simulated, Failback: names}
		if err := o.Order(e); err != nil {
			return &RefusedError{err}
		}
	}
	if len(refused) > 0 {
		r := refused[0]
		return &RefusedError{fmt.Errorf("%w: %s %s", state.ErrHeld, r.Service.Short(), status.FailbackRefusalText(r))}
	}
	return nil
}

// refusedFailbacks returns the services that `rota failback` would still refuse after its wait for verdicts. A step
// takes no time, so a copy of the simulation does the waiting.
func (o *Outage) refusedFailbacks(names []rota.Name) []state.RefusedFailback {
	refused := o.state.RefusedFailbacks(names, o.Now())
	if len(refused) == 0 {
		return nil
	}
	wait := state.MaxFailbackWait
	for _, r := range refused {
		wait = max(wait, status.ChecksNeed(o.state, r, o.Now()))
	}
	later, limit := o.Fork(), o.Elapsed()+wait
	later.Observe(nil)
	for len(refused) > 0 && later.advanceOnce(limit) {
		refused = later.state.RefusedFailbacks(names, later.Now())
	}
	return refused
}

// checkDuringFreeze refuses what the API refuses before it appends an event.
func (o *Outage) checkDuringFreeze(e state.Event) error {
	if !e.Guarded {
		return nil
	}
	e.At = o.Now()
	if lost := o.state.LostDuringFreeze(e); len(lost) > 0 {
		return fmt.Errorf("%w: %s would have no serving address left by the latest checks, which count here although "+
			"rota is frozen; if they are wrong, add --force", state.ErrHeld, lost[0].Short())
	}
	return nil
}

func (o *Outage) eventsFor(s Step, ids []rota.EndpointID) (out []state.Event) {
	switch s.Verb {
	case Freeze:
		return []state.Event{{Kind: state.EventFreeze}}
	case Thaw:
		return []state.Event{{Kind: state.EventThaw}}
	case Ready:
		return []state.Event{{Kind: state.EventLift, Lift: ids}}
	case Apply:
		for _, p := range o.publishers {
			var names []rota.Name
			for _, h := range p.held {
				if h.Forceable {
					names = append(names, h.Change.Key().Name)
				}
			}
			for some := range slices.Chunk(sortedSet(names), state.MaxInstructionNames) {
				out = append(out, state.Event{Kind: state.EventInstruct, Instruction: &state.Instruction{Verb: state.VerbApply, Publisher: p.Name, Names: some}})
			}
		}
		return out
	}
	e := state.Event{Kind: state.EventOverride, Author: operator, Guarded: s.Verb != ForceUp && !s.Force}
	action := rota.Action(s.Verb)
	expires := o.Now().Add(cmp.Or(s.For, action.DefaultDuration()))
	for _, id := range ids {
		e.Overrides = append(e.Overrides, rota.Override{
			Endpoint: id, Action: action, Author: operator, Reason: simulated, Set: o.Now(), Expires: expires,
			EndsWithServer: s.For == 0 && action.IsAbsence(),
		})
	}
	return []state.Event{e}
}

// sortedSet sorts a list in place, and returns it without repetitions.
func sortedSet[T cmp.Ordered](list []T) []T {
	slices.Sort(list)
	return slices.Compact(list)
}
