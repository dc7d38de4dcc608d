package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// sentence says why an endpoint is in the answer or not.
type sentence func(*explainedService, selection.Candidate) string

// sentences has a sentence for each cause.
var sentences = [...]sentence{
	selection.CauseNone: func(v *explainedService, m selection.Candidate) string {
		if e := v.ByAddress.Find(m.Address); e != nil && len(e.Checks) == 0 {
			return "up: it has no check"
		}
		return v.evidence(m, "up")
	},
	selection.CauseDown: func(v *explainedService, m selection.Candidate) string {
		if text := v.describeRegion(m); text != "" {
			return text
		}
		switch {
		case m.IsDroppedAsClosed():
			return v.evidence(m, "down") + "; rota removes an address that accepts no connection, even in a panic"
		case !m.SiteLost || v.isAloneInSite(m):
		case m.Unreachable:
			return v.evidence(m, "down") + "; no endpoint of this name in its site can be reached"
		case !v.isUnready(m):
			return v.evidence(m, "down") + "; this name's endpoints in its site fail a check that another site passes"
		}
		return v.evidence(m, "down")
	},
	selection.CauseDrained:     describeOverride("drained"),
	selection.CauseMaintenance: describeOverride("maintenance"),
	selection.CauseForcedDown:  describeOverride("forced-down"),
	selection.CauseForcedUp:    describeOverride("forced-up"),
	selection.CauseWaiting: func(v *explainedService, m selection.Candidate) string {
		return "has no verdict yet" + v.describeMissing(m) + v.describeTrial(m)
	},
	selection.CauseDelayed: func(v *explainedService, m selection.Candidate) string {
		from, length := m.Delay(v.Safety.MinHold)
		text := fmt.Sprintf("up again, held until %s (min_hold %v", from.Add(length).UTC().Format(time.TimeOnly+"Z"), v.Safety.MinHold)
		if length > v.Safety.MinHold {
			text += fmt.Sprintf(", raised to %v because it fails often", length)
		}
		return text + ")"
	},
	selection.CauseUnpublished: says("probed but never published: clients cannot use an address with a zone id"),
	selection.CauseNotLastGood: func(v *explainedService, m selection.Candidate) string {
		return v.evidence(m, m.Health.String()) + "; it was not in the last good answer"
	},
	selection.CauseLowerPriority: func(v *explainedService, m selection.Candidate) string {
		return v.groupOf(m) + " is a standby, which is not used while a lower priority number serves"
	},
	selection.CauseNoWeight: says("not used, because its weight is 0 and other endpoints have a higher weight"),
	selection.CauseOverLimit: func(v *explainedService, m selection.Candidate) string {
		if !v.PublishesElsewhere() { // in rota's own name server it serves like the others
			return v.evidence(m, m.Health.String())
		}
		text := fmt.Sprintf("over the limit of %d answers", v.Policy.MaxInAnswer())
		if !slices.Contains(v.Publish, rota.Embedded) {
			return text + "; it is published when another endpoint is removed"
		}
		return text + "; in rota's own name server the endpoints take turns"
	},
	selection.CauseFallback: func(v *explainedService, m selection.Candidate) string {
		return v.evidence(m, m.Health.String()) + "; the fallback answers instead"
	},
	selection.CauseRemoved: func(v *explainedService, _ selection.Candidate) string { return v.whyAbsent() },
	selection.CauseHealthIgnored: func(v *explainedService, m selection.Candidate) string {
		return v.evidence(m, "down") + ", but health is ignored"
	},
	selection.CauseUnproven: func(v *explainedService, m selection.Candidate) string {
		return "kept without a verdict: no check says down" + v.describeMissing(m) + v.describeTrial(m)
	},
	selection.CauseDelayIgnored: says("up again; min_hold does not apply because too few other endpoints can serve"),
	selection.CausePriorityLost: func(v *explainedService, m selection.Candidate) string {
		if v.Policy.Families == rota.FamiliesTogether {
			return fmt.Sprintf("too few endpoints of %s can serve by IPv4 or by IPv6, so both use another %s", v.groupOf(m), groupKind(m))
		}
		return fmt.Sprintf("too few endpoints of %s can serve, so another %s serves", v.groupOf(m), groupKind(m))
	},
	selection.CauseAnnounced: func(v *explainedService, m selection.Candidate) string {
		text := v.evidence(m, "draining: the endpoint announced it")
		if m.Serves() && m.Until.IsZero() {
			text += "; kept because no other endpoint can serve"
		}
		return text
	},
	selection.CauseTrial: func(v *explainedService, m selection.Candidate) string {
		return v.evidence(m, "kept") + v.describeTrial(m)
	},
	selection.CauseReplaced: func(v *explainedService, _ selection.Candidate) string {
		return v.whyAbsent() + ", and not checked; it stays until a configured endpoint is up"
	},
	selection.CauseHandingBack: func(v *explainedService, m selection.Candidate) string {
		return v.groupOf(m) + " keeps some clients during the slow start of the main servers"
	},
	selection.CauseAwaitsFailback: func(v *explainedService, m selection.Candidate) string {
		if slices.Contains(HeldSurplus(v.Service, v.selection), m.Address) {
			return v.surplusText(m) + "; do not fail back while too many endpoints are up"
		}
		return v.groupOf(m) + " can serve again, and waits for " + v.failbackCommand()
	},
	selection.CauseUnexpected: (*explainedService).surplusText,
	selection.CausePending:    says("not in the status of its Service yet, so kube-proxy would refuse clients"),
	selection.CauseFartherSite: func(v *explainedService, m selection.Candidate) string {
		return v.groupOf(m) + " is not used while a nearer site serves"
	},
	selection.CauseNoClients: (*explainedService).whyNoClients,
	selection.CauseAliasDown: func(v *explainedService, m selection.Candidate) string {
		return cmp.Or(v.describeRegion(m), "the alias "+m.Alias.Short()+" is down, according to the checks of its other addresses")
	},
	selection.CauseOtherType: says("not used: a name cannot have a CNAME and addresses at the same time"),
	selection.CauseDisputed:  says("disputed: half of the vantages find it down, so clients get endpoints that are not disputed"),
	selection.CauseShiftedTo: func(v *explainedService, m selection.Candidate) string {
		return v.evidence(m, "up") + fmt.Sprintf("; it is in the target of a shift, which gets %d %% of the answers", m.Shift)
	},
	selection.CauseShiftedAway: says("not used while a shift sends all clients to other endpoints"),
	selection.CauseSecondPrimary: func(v *explainedService, m selection.Candidate) string {
		return v.evidence(m, "up") + ", but held back until a person decides: it " + SecondPrimaryReason
	},
}

func says(text string) sentence {
	return func(*explainedService, selection.Candidate) string { return text }
}

func describeOverride(action string) sentence {
	return func(v *explainedService, m selection.Candidate) string {
		o := v.state.Override(rota.EndpointID{Service: v.Name, Address: m.Address})
		if o == nil {
			return action
		}
		text := fmt.Sprintf("%s by %s until %s: %s", action, o.Author, o.EndText(time.DateTime+"Z"), o.Reason)
		if m.Health != rota.Unknown {
			text += "; its checks say " + m.Health.String()
		}
		if m.Cause == selection.CauseDrained && m.Serves() && m.Until.IsZero() {
			text += "; it serves because no other endpoint is up"
		}
		if v.isDrainedStandby(m) {
			text += "; " + DrainedStandbyReason
		}
		return text
	}
}

// DrainedStandbyReason says, as a clause, why a drained standby is no last resort.
const DrainedStandbyReason = "with failback: strict, a drained standby gets no clients even if no other endpoint is up, " +
	"because it may have old data"

// isDrainedStandby reports whether DrainedStandbyReason applies to an endpoint that is up.
func (v *explainedService) isDrainedStandby(m selection.Candidate) bool {
	if m.Cause != selection.CauseDrained {
		return false
	}
	return slices.Contains(v.selection.DrainedStandbys(v.Policy), m.Address)
}

// stepNotes has what an explanation says about a step, beside the endpoints that it dropped.
var stepNotes = map[selection.Step]func(*explainedService, *selection.FamilyPick) string{
	selection.StepPanic: (*explainedService).panicNote,
	selection.StepPlace: (*explainedService).placeNote,
}

// isUnready reports whether Kubernetes reports an endpoint as down, although its checks may pass.
func (v *explainedService) isUnready(m selection.Candidate) bool {
	e := v.ByAddress.Find(m.Address)
	return e != nil && e.Conditions.Unready
}

// surplusText says why an endpoint that is up beyond expect_up does not serve.
func (v *explainedService) surplusText(m selection.Candidate) string {
	return v.evidence(m, "up") + fmt.Sprintf(", but expect_up is %d, and that many endpoints already serve", v.Policy.ExpectUp)
}

// isAloneInSite reports whether the service has no other server in the site of an endpoint. Its failure then says nothing
// about that site, in which the servers of other services may work.
func (v *explainedService) isAloneInSite(m selection.Candidate) bool {
	own := v.Endpoint(m.Address)
	return own == nil || !slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool {
		return e.Site == own.Site && e.Address != m.Address && e.Address.Is4() == m.Address.Is4()
	})
}
