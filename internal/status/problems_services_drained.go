package status

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// With `failback: strict`, a drained standby is no last resort. rota cannot always tell a server that was drained for
// its old data from a promoted replica whose drain was forgotten, so the command that ends the drain has a condition.

// onlyDrainedStandbysAreUp reports whether clients get no working endpoint, although a drained standby is up.
func onlyDrainedStandbysAreUp(svc *rota.Service, sel *selection.Selection) bool {
	return len(sel.DrainedStandbys(svc.Policy)) > 0 && !answerMayWork(sel)
}

func answerMayWork(sel *selection.Selection) bool {
	mayServeClients := func(m selection.Candidate) bool { return m.Serves() && m.EffectiveHealth() != rota.Down }
	return slices.ContainsFunc(sel.Candidates(), mayServeClients)
}

// NeedsDrainedStandby reports whether an endpoint is a barred standby while clients get no working endpoint. That
// includes a replica, which is down until somebody promotes it.
func (v *View) NeedsDrainedStandby(svc *rota.Service, address netip.Addr) bool {
	sel := v.State.Selection(svc.Name)
	if sel == nil || answerMayWork(sel) {
		return false
	}
	hasAddress := func(m selection.Candidate) bool { return m.Address == address }
	return slices.ContainsFunc(sel.BarredByDrain(svc.Policy), hasAddress)
}

// drainedStandbyText names the drained standbys that are up, as a clause.
func drainedStandbyText(svc *rota.Service, sel *selection.Selection) string {
	standbys := humanize.Strings(sel.DrainedStandbys(svc.Policy))
	return "a drain keeps the standby " + humanize.Names(standbys, maxNamed) + " out of the answer"
}

// drainedStandbyAdvice says why a drained standby gets no clients, and names both ways to end the outage.
func (v *View) drainedStandbyAdvice(svc *rota.Service) string {
	return sentence(explain.DrainedStandbyReason) + " Repair the failed server, or, " + v.EndStandbyDrainAdvice(svc) + "."
}

// EndStandbyDrainAdvice says, as a clause, when and how to end the drains of Selection.DrainedStandbys. It is empty if
// the service has no such standby.
func (v *View) EndStandbyDrainAdvice(svc *rota.Service) string {
	sel := v.State.Selection(svc.Name)
	if sel == nil {
		return ""
	}
	var steps []string
	for _, address := range sel.DrainedStandbys(svc.Policy) {
		if step := v.endDrainStep(svc.Name, address); step != "" && !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}
	if len(steps) == 0 {
		return ""
	}
	condition := "only if the drained standby has the current data"
	if !answerMayWork(sel) {
		condition += ", and clients have written nothing to the failed server since it failed"
	}
	return condition + ", " + strings.Join(steps, " and ")
}

// endDrainStep says how to end the drain of one endpoint, whoever has ordered that drain.
func (v *View) endDrainStep(service rota.Name, address netip.Addr) string {
	o := v.State.Override(rota.EndpointID{Service: service, Address: address})
	if o == nil {
		return ""
	}
	if o.IsConfigured() {
		return rota.EndConfiguredAdvice
	}
	command := EndCommand(o)
	if o.Kind != rota.OverrideForFailover {
		// The pattern of the drain may also match servers that must stay drained.
		command = EndCommand(&rota.Override{Endpoint: o.Endpoint}) + " --everyone"
	}
	if v.takesNoOrders {
		command += " --here"
	}
	return "run `" + command + "`"
}
