package status

import (
	"iter"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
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
		p := problem.Problem{
			Kind: problem.KindAborted, Subject: name, Service: name, Since: x.Ended,
			Next: state.ShiftBackCommand(svc.Name), Ends: true,
		}
		p.AddCause(sentence(text.Hide(x.Summary()))) // it names a check with its secrets, and receivers get the text as it is
		p.AddEffect("The shift does not resume by itself. " + sentence(clientsGetText(in.view, svc.Name)))
		p.AddText("The shift was ordered by " + x.Author + humanize.InQuotes(x.Reason) + ". Now `--back` only ends this warning.")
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
