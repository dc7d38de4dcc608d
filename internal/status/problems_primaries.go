package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// When the primary of a database fails, rota waits for a person. This file says what that person has to do.

// secondPrimaryAdvice is for the time in which the primary still works.
const secondPrimaryAdvice = "Unless you have just promoted the server that is left out, stop it or make it a replica. " +
	"Until then, do not drain the server that has the clients, because they would get old data."

// repairAdvice is for an outage in which no endpoint can take over.
func repairAdvice(svc *rota.Service) string {
	if svc.Policy.ExpectUp > 0 {
		return "No other endpoint can take over. Repair the server with the current data, or correct the check if it is wrong. " +
			"Any other server must be a replica before it starts."
	}
	return "No other endpoint can take over. Repair an endpoint, or correct the check if it is wrong."
}

// heldBackText says which servers rota holds back, as a clause.
func heldBackText(sel *selection.Selection) string {
	return "rota holds back the second primary " + humanize.Names(humanize.Strings(sel.HeldBack()), maxNamed)
}

// heldBackAdvice says why a second primary gets no clients, and names both ways to end the outage.
func (v *evidence) heldBackAdvice(svc *rota.Service, sel *selection.Selection) string {
	heldBack := sel.HeldBack()
	command := "rota force up " + text.ShellWord(svc.Name.Short()+"/"+heldBack[0].String())
	if canFailOverTo(sel, sel.Candidate(heldBack[0])) {
		command = "rota failover " + text.ShellWord(svc.Name.Short())
	}
	if v.takesNoOrders {
		command += " --here"
	}
	return "The second primary " + explain.SecondPrimaryReason + ". Repair the failed primary, or, only if the second " +
		"primary has the current data, run `" + command + " --reason promoted`."
}

// canFailOverTo reports whether `rota failover`, which drains the best priority, would give a standby the clients.
func canFailOverTo(sel *selection.Selection, standby *selection.Candidate) bool {
	isBetter := func(m selection.Candidate) bool { return m.Priority < standby.Priority }
	return sel.FailedOverTo() == 0 && slices.ContainsFunc(sel.Candidates(), isBetter)
}

// promotionAdvice names the replicas that run while no primary is up. It is empty if there are none.
func (v *evidence) promotionAdvice(svc *rota.Service, sel *selection.Selection) string {
	if svc.Policy.ExpectUp != 1 {
		return ""
	}
	var replicas []*rota.Endpoint
	needsFailback := false
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		m := sel.Candidate(e.Address)
		if m == nil {
			continue
		}
		if v.State.PresentHealth(svc.Name, e, m.Health) != rota.Down {
			return ""
		}
		if !v.isTakenOut(svc.Name, e) && v.State.ReplicaHealth(e) == rota.Up {
			replicas = append(replicas, e)
			needsFailback = needsFailback || svc.Policy.Failback.IsStrict() && m.Priority < sel.FailedOverTo()
		}
	}
	if len(replicas) == 0 {
		return ""
	}
	servers := humanize.Names(addressesOf(replicas), maxNamed)
	advice := "The replica " + servers + " is running, and waits for its promotion."
	if len(replicas) > 1 { // One server may have two addresses.
		advice = "A replica is running at " + servers + ", and waits for its promotion. " +
			"If these are several servers, choose the server with the newest data."
	}
	advice += " rota promotes no server. Before you promote a replica, make sure that the primary is really down."
	if needsFailback {
		advice += " If you promote the former main server, also run `rota failback " + text.ShellWord(svc.Name.Short()) + "`."
	}
	return advice
}
