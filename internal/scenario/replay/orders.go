package replay

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

// orders turns the orders of many people into those of one. It applies them to a state, which knows whose override counts and when it ends.
type orders struct {
	*replay
	state *state.State
}

func (r *replay) addOrders() error {
	o := orders{r, &state.State{}}
	spec := rota.Spec{Vantages: []rota.Vantage{{Name: "node"}}}
	for _, v := range r.services {
		spec.Services = append(spec.Services, rota.Service{
			Name: v.Name, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded},
			Endpoints: each(v.Endpoints, func(e rota.Endpoint) rota.Endpoint { return rota.Endpoint{Address: e.Address, Weight: 1} }),
		})
	}
	events := append([]state.Event{
		{Kind: state.EventLead, At: r.longAgo(), Lead: &state.Lead{Node: "node", Term: 1, Format: rota.NewestFormat}},
		{Kind: state.EventSpec, At: r.longAgo(), Spec: &spec},
	}, r.ordersBefore()...)
	for _, e := range events {
		if err := o.apply(e); err != nil {
			return err
		}
	}
	for _, x := range r.Records {
		if x.Event.At.After(r.Until) {
			break
		}
		if err := cmp.Or(o.follow(x.Event), r.checkSize()); err != nil {
			return err
		}
	}
	return nil
}

// ordersBefore returns the orders that are older than all events: those that still count, and those that an event ends. An unknown override whose end
// brought an endpoint back is taken for a drain.
func (r *replay) ordersBefore() (out []state.Event) {
	oldest, known := r.Records[0].Event.At, map[rota.EndpointID]bool{}
	add := func(o rota.Override) {
		o.Set = rota.Later(o.Set, r.longAgo())
		o.SetKind(rota.OverrideKindOf(o.Author))
		out = append(out, state.Event{Kind: state.EventOverride, At: o.Set, Author: o.Author, Overrides: []rota.Override{o}})
	}
	for _, o := range r.State.Overrides() {
		if o.Set.Before(oldest) {
			add(o)
			known[o.Endpoint] = true
		}
	}
	frozen := r.State.Frozen() != nil
	for _, x := range slices.Backward(r.Records) {
		frozen = x.Event.Kind == state.EventThaw || frozen && x.Event.Kind != state.EventFreeze
	}
	for _, x := range r.Records {
		for _, o := range x.Event.Overrides {
			known[o.Endpoint] = true
		}
		for _, id := range x.Event.Lift {
			if !known[id] && brings(x, id) {
				add(rota.Override{Endpoint: id, Action: rota.ActionDrain, Author: x.Event.Author, Expires: r.longAgo().Add(rota.MaxOverride)})
				known[id] = true
			}
		}
	}
	slices.SortStableFunc(out, func(a, b state.Event) int { return a.At.Compare(b.At) })
	if frozen {
		out = append(out, state.Event{Kind: state.EventFreeze, At: oldest})
	}
	return out
}

// brings reports whether an event added an endpoint to an answer.
func brings(x explain.Record, id rota.EndpointID) bool {
	a := id.Address.String()
	return slices.ContainsFunc(x.Transitions, func(t explain.Transition) bool {
		return t.Service == id.Service && slices.Contains(t.After, a) && !slices.Contains(t.Before, a)
	})
}

// follow adds the steps for an event.
func (o *orders) follow(e state.Event) error {
	switch e.Kind {
	case state.EventOverride, state.EventLift, state.EventTick, state.EventFreeze, state.EventThaw:
		return o.apply(e)
	case state.EventFailback:
		for _, n := range e.Failback {
			if v := o.byName[n]; v != nil {
				o.addStep(line{at: e.At, service: v}, scenario.Step{Verb: scenario.Failback, Targets: []string{o.names.pattern(n)}})
			}
		}
	case state.EventInstruct:
		if e.Instruction.Verb == state.VerbApply && len(e.Instruction.Names) > 0 {
			o.addStep(line{at: e.At}, scenario.Step{Verb: scenario.Apply})
		}
	}
	return nil
}

// apply applies the part of an event that concerns the chosen services, and adds steps for what it changes.
func (o *orders) apply(e state.Event) (err error) {
	part := e
	part.Index, part.ID, part.Guarded, part.Overrides, part.Lift = o.state.Index()+1, "", false, nil, nil
	for _, x := range e.Overrides {
		for _, x.Endpoint = range o.chosen(x.Endpoint) {
			part.Overrides = append(part.Overrides, x)
		}
	}
	for _, id := range e.Lift {
		part.Lift = append(part.Lift, o.chosen(id)...)
	}
	before := o.state
	if o.state, err = before.Apply(part); err != nil {
		return fmt.Errorf("the orders at %s cannot be repeated: %w", stamp(e.At), err)
	}
	if (before.Frozen() == nil) != (o.state.Frozen() == nil) {
		o.addStep(line{at: e.At, subject: "freeze"}, scenario.Step{Verb: scenario.Verb(e.Kind)})
	}
	done := map[rota.EndpointID]bool{}
	for _, x := range slices.Concat(before.Overrides(), o.state.Overrides()) {
		if id := x.Endpoint; !done[id] {
			done[id] = true
			o.addOverride(e.At, id, before.Override(id), o.state.Override(id))
		}
	}
	return nil
}

// chosen returns an endpoint under those names of its service that the test has.
func (o *orders) chosen(id rota.EndpointID) (out []rota.EndpointID) {
	for _, id.Service = range o.State.Catalog().NamesOf(id.Service) {
		if v := o.byName[id.Service]; v != nil && slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address == id.Address }) {
			out = append(out, id)
		}
	}
	return out
}

// addOverride adds the steps from one override to another; both may be nil. They are forced, because rota accepted them then.
func (o *orders) addOverride(at time.Time, id rota.EndpointID, was, is *rota.Override) {
	if was != nil && is != nil && was.Action == is.Action {
		return
	}
	targets := []string{o.names.endpoint(id)}
	l := line{at: at, service: o.byName[id.Service], address: id.Address, subject: "override " + targets[0]}
	if was != nil {
		o.addStep(l, scenario.Step{Verb: scenario.Ready, Targets: targets})
	}
	if is == nil {
		return
	}
	step := scenario.Step{Verb: scenario.Verb(is.Action), Targets: targets, Force: is.Action != rota.ActionForceUp}
	if o.Until.Add(margin).Sub(at) >= is.Action.DefaultDuration() {
		step.For = rota.MaxOverride // a step ends it
	}
	o.addStep(l, step)
}
