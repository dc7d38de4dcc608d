package status

import (
	"fmt"
	"iter"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// ShiftView is the running or last shift of a service.
type ShiftView struct {
	rota.ClientShift
	Text string `json:"text" doc:"The same in words for people. It also says which clients the shift does not move now."`
}

// ShiftOf returns the running or last shift of a service, or nil.
func (v *View) ShiftOf(svc *rota.Service) *ShiftView {
	x := v.State.Shift(svc.Name)
	if x == nil {
		return nil
	}
	words := explain.Shift(v.State, svc.Name)
	// An edit may have added such a DNS since the shift began.
	if err := v.CheckShiftDNS(svc, rota.ShiftOrder{Percent: x.Share}); err != nil && x.Runs() {
		words += "; " + err.Error()
	}
	return &ShiftView{*x, text.Clean(humanize.CheckText(words))}
}

// CheckShiftDNS is ShiftOrder.CheckDNS with the publishers of this node.
func (v *View) CheckShiftDNS(svc *rota.Service, o rota.ShiftOrder) error {
	routes := func(name string) bool {
		return slices.ContainsFunc(v.Publishers, func(p PublisherStatus) bool { return p.Publisher == name && p.Routes })
	}
	var zones []rota.Name
	for _, p := range v.Publishers {
		for _, z := range p.Zones {
			zones = append(zones, z.Zone)
		}
	}
	return o.CheckDNS(svc, routes, zones, isTransferred(v.State, svc))
}

// PlannedShares returns the shares that rota wants the records of a service to have, for each place.
func (v *View) PlannedShares(svc *rota.Service) []AnswerShares { return ownShares(v.State, svc) }

// WarnsOfShift reports whether it is still a problem that rota has ended a shift early. x may be nil.
func (v *View) WarnsOfShift(x *rota.ClientShift) bool {
	return x.Warns(v.Now)
}

// shiftProblems tells of the shifts that rota has ended early.
func (in *situation) shiftProblems(services iter.Seq[*rota.Service]) (out []Finding) {
	for svc := range services {
		x := in.state.Shift(svc.Name)
		if !in.view.WarnsOfShift(x) {
			continue
		}
		name := svc.Name.Short()
		p := Problem{
			Kind: problemAborted, Subject: name, Service: name, Since: x.Ended,
			Next: state.ShiftBackCommand(svc.Name), Ends: true,
		}
		p.addCause(sentence(text.Hide(x.Summary()))) // it names a check with its secrets, and receivers get the text as it is
		p.addEffect("The shift does not resume by itself. " + sentence(clientsGetText(in.view, svc.Name)))
		p.addText("The shift was ordered by " + x.Author + inQuotes(x.Reason) + ". Now `--back` only ends this warning.")
		out = append(out, Finding{Problem: p, shift: x})
	}
	return out
}

// isOnlyReminder reports whether a finding is the warning about a shift, and an incident has had time to record it. The
// incident must end with the failure, not with the warning. A required check has a fault of its own for that.
func (in *situation) isOnlyReminder(f *Finding) bool {
	if f.shift == nil || in.now.Sub(f.shift.Ended) < sameMoment {
		return false
	}
	failed := in.state.Service(f.shift.Service).Endpoint(f.shift.Failed)
	return failed == nil || in.view.ObservedReason(failed) == ""
}

// abortedShifts returns the services whose shifts the finding is about, or whose shifts its endpoints have ended.
func (in *situation) abortedShifts(f *Finding) (out []rota.Name) {
	if f.shift != nil {
		return []rota.Name{f.shift.Service}
	}
	if f.group == nil {
		return nil
	}
	for i := range f.group.services {
		t := &f.group.services[i]
		x := in.state.Shift(t.Name)
		if x.Aborted() && slices.ContainsFunc(t.failing, func(e *rota.Endpoint) bool { return e.Address == x.Failed }) {
			out = append(out, t.Name)
		}
	}
	return out
}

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

// shiftSummary says how a transition has changed a shift, or returns "".
func shiftSummary(t *explain.Transition) string {
	if t.Shift == nil {
		return ""
	}
	return text.Clean(humanize.CheckText(t.Shift.Summary()))
}

// shiftChanges says what an event has done to shifts without a person.
func shiftChanges(r *explain.Record) (out []string) {
	for i := range r.Transitions {
		if t := &r.Transitions[i]; t.Shift != nil && r.Event.Kind != state.EventShift {
			out = append(out, t.Service.Short()+": "+shiftSummary(t))
		}
	}
	return slices.Compact(out) // each address family has a transition
}
