package rota

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Cause says why a step dropped an endpoint, or why an endpoint was kept although it is not simply up.
type Cause uint8

// The causes. A new one needs a constant here, a row in causes, and a case in beforeFormat7.
const (
	CauseNone           Cause = iota
	CauseDown                 // it is down
	CauseDrained              // an override
	CauseMaintenance          // an override
	CauseForcedDown           // an override
	CauseWaiting              // it has no verdict yet, and others can serve
	CauseHeld                 // it is up again, but min_hold has not passed
	CauseUnpublished          // its address has a zone id, which only this machine knows
	CauseNotLastGood          // panic, and it was not in the last good answer
	CauseLowerPriority        // a better priority serves
	CauseNoWeight             // weight 0, and others have a weight
	CauseOverLimit            // the answer already has enough addresses
	CauseFallback             // the fallback answers instead
	CauseRemoved              // it was removed from the configuration
	CauseHealthIgnored        // kept although it is down: panic
	CauseUnproven             // kept without a verdict
	CauseHoldIgnored          // kept although min_hold has not passed: too few others can serve
	CauseForcedUp             // kept by an override
	CausePriorityLost         // too few of its priority are up, and another priority can serve
	CauseAnnounced            // the endpoint announced draining
	CauseTrial                // kept although a check is down: no endpoint has passed this check yet
	CauseReplaced             // kept although it was removed from the configuration: no configured endpoint is up yet
	CauseHandingBack          // kept although a better priority serves: that one is in its slow start
	CauseAwaitsFailback       // its priority could serve again, and waits for a person
	CauseUnexpected           // it is up, and so are as many others as Policy.ExpectUp says
	CausePending              // the status of its Service lacks it
	CauseFartherSite          // a site serves that is nearer to the clients
	CauseNoClients            // the clients must not use its site
	CauseAliasDown            // its alias is down, by other addresses
	CauseOtherType            // it is an address and an alias answers, or the other way round
	numCauses                 // must be the last
)

// Origin says what keeps an endpoint out of an answer.
type Origin uint8

// The origins.
const (
	ByConfiguration Origin = iota // or nothing keeps it out
	ByPerson                      // an override
	ByHealth                      // its own, or that of its priority
	ByPreference                  // the health of others, which serve instead
)

// sentence says why an endpoint is in the answer or not.
type sentence func(*explainedService, Candidate) string

// causes defines the causes. The names are stored.
var causes = [numCauses]struct {
	name     string
	origin   Origin
	sentence sentence
}{
	CauseNone: {"", ByConfiguration, func(v *explainedService, m Candidate) string {
		if e := v.endpoints.find(m.Address); e != nil && len(e.Checks) == 0 {
			return "up: it has no check"
		}
		return v.evidence(m, "up")
	}},
	CauseDown: {"down", ByHealth, func(v *explainedService, m Candidate) string {
		if text := v.describeRegion(m); text != "" {
			return text
		}
		switch {
		case m.SiteLost && m.Unreachable:
			return v.evidence(m, "down") + "; its site cannot be reached"
		case m.SiteLost:
			return v.evidence(m, "down") + "; its site fails a check that another site passes"
		}
		return v.evidence(m, "down")
	}},
	CauseDrained:     {"drained", ByPerson, describeOverride("drained")},
	CauseMaintenance: {"maintenance", ByPerson, describeOverride("maintenance")},
	CauseForcedDown:  {"forced-down", ByPerson, describeOverride("forced-down")},
	CauseForcedUp:    {"forced-up", ByConfiguration, describeOverride("forced-up")},
	CauseWaiting: {"waiting", ByConfiguration, func(v *explainedService, m Candidate) string {
		return "has no verdict yet" + v.describeMissing(m) + v.describeTrial(m)
	}},
	CauseHeld: {"held", ByHealth, func(v *explainedService, m Candidate) string {
		from, length := m.hold(v.Safety.MinHold)
		text := fmt.Sprintf("up again, held until %s (min_hold %v", from.Add(length).UTC().Format(time.TimeOnly+"Z"), v.Safety.MinHold)
		if length > v.Safety.MinHold {
			text += fmt.Sprintf(", raised to %v because it fails often", length)
		}
		return text + ")"
	}},
	CauseUnpublished: {"unpublished", ByConfiguration, says("probed but never published: clients cannot use an address with a zone id")},
	CauseNotLastGood: {"not-last-good", ByHealth, func(v *explainedService, m Candidate) string {
		return v.evidence(m, m.Health.String()) + "; it was not in the last good answer"
	}},
	CauseLowerPriority: {"lower-tier", ByPreference, func(v *explainedService, m Candidate) string {
		return v.groupOf(m) + " is not used while a better one serves"
	}},
	CauseNoWeight: {"no-weight", ByConfiguration, says("weight 0, and others have a weight")},
	CauseOverLimit: {"over-limit", ByConfiguration, func(v *explainedService, m Candidate) string {
		if !v.publishesElsewhere() { // in rota's own name server it serves like the others
			return v.evidence(m, m.Health.String())
		}
		text := fmt.Sprintf("over the limit of %d answers", v.Policy.MaxInAnswer())
		if !slices.Contains(v.Publish, Embedded) {
			return text + "; it is published when another one is removed"
		}
		return text + "; in rota's own name server the endpoints take turns"
	}},
	CauseFallback: {"fallback", ByPreference, func(v *explainedService, m Candidate) string {
		return v.evidence(m, m.Health.String()) + "; the fallback answers instead"
	}},
	CauseRemoved: {"removed", ByConfiguration, func(v *explainedService, _ Candidate) string { return v.whyAbsent() }},
	CauseHealthIgnored: {"disbelieved", ByConfiguration, func(v *explainedService, m Candidate) string {
		return v.evidence(m, "down") + ", but health is ignored"
	}},
	CauseUnproven: {"unproven", ByConfiguration, func(v *explainedService, m Candidate) string {
		return "kept without a verdict: no check says down" + v.describeMissing(m) + v.describeTrial(m)
	}},
	CauseHoldIgnored: {"hold-ignored", ByConfiguration, says("up again; min_hold does not apply because too few other endpoints can serve")},
	CausePriorityLost: {"tier-lost", ByHealth, func(v *explainedService, m Candidate) string {
		if v.Policy.Families == FamiliesTogether {
			return fmt.Sprintf("too few endpoints of %s can serve by IPv4 or by IPv6, so both use another %s", v.groupOf(m), groupKind(m))
		}
		return fmt.Sprintf("too few endpoints of %s can serve, so another %s serves", v.groupOf(m), groupKind(m))
	}},
	CauseAnnounced: {"announced", ByHealth, func(v *explainedService, m Candidate) string {
		text := v.evidence(m, "draining: the endpoint announced it")
		if m.Serves() && m.Until.IsZero() {
			text += "; kept because no other endpoint can serve"
		}
		return text
	}},
	CauseTrial: {"on-trial", ByConfiguration, func(v *explainedService, m Candidate) string {
		return v.evidence(m, "kept") + v.describeTrial(m)
	}},
	CauseReplaced: {"replaced", ByConfiguration, func(v *explainedService, _ Candidate) string {
		return v.whyAbsent() + ", and not checked; it stays until a configured endpoint is up"
	}},
	CauseHandingBack: {"handing-back", ByConfiguration, func(v *explainedService, m Candidate) string {
		return v.groupOf(m) + " keeps a part of the clients during the slow start of a better one"
	}},
	CauseAwaitsFailback: {"awaits-failback", ByPreference, func(v *explainedService, m Candidate) string {
		return fmt.Sprintf("%s can serve again, and waits for `rota failback %s`", v.groupOf(m), v.Name.Short())
	}},
	CauseUnexpected: {"unexpected", ByPreference, func(v *explainedService, m Candidate) string {
		return v.evidence(m, "up") + fmt.Sprintf(", but expect_up is %d, and so many already serve", v.Policy.ExpectUp)
	}},
	CausePending: {"pending", ByPreference, says("not in the status of its Service yet, so kube-proxy would refuse clients")},
	CauseFartherSite: {"farther-site", ByPreference, func(v *explainedService, m Candidate) string {
		return v.groupOf(m) + " is not used while a nearer one serves"
	}},
	CauseNoClients: {"no-clients", ByConfiguration, (*explainedService).whyNoClients},
	CauseAliasDown: {"alias-down", ByHealth, func(v *explainedService, m Candidate) string {
		return cmp.Or(v.describeRegion(m), "the alias "+m.Alias.Short()+" is down, by the checks of its other addresses")
	}},
	CauseOtherType: {"other-type", ByPreference, says("not used: a name cannot have a CNAME and addresses at the same time")},
}

func says(text string) sentence {
	return func(*explainedService, Candidate) string { return text }
}

func describeOverride(action string) sentence {
	return func(v *explainedService, m Candidate) string {
		o := v.overrides.strictest.value(EndpointID{v.Name, m.Address})
		if o == nil {
			return action
		}
		text := fmt.Sprintf("%s by %s until %s: %s", action, o.Author, o.Expires.UTC().Format(time.DateTime+"Z"), o.Reason)
		if m.Health != Unknown {
			text += "; its checks say " + m.Health.String()
		}
		if m.Cause == CauseDrained && m.Serves() && m.Until.IsZero() {
			text += "; it serves because no other endpoint is up"
		}
		return text
	}
}

var causeNames = func() (names [numCauses]string) {
	for i, c := range causes {
		names[i] = c.name
	}
	return names
}()

func (c Cause) String() string { return enumName(causeNames[:], int(c)) }

// Origin says what keeps an endpoint with this cause out of the answer.
func (c Cause) Origin() Origin { return causes[c].origin }

// MarshalText writes the cause in words.
func (c Cause) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText reads a cause in words.
func (c *Cause) UnmarshalText(b []byte) error {
	i, err := enumValue(causeNames[:], string(b))
	*c = Cause(i)
	return err
}

// beforeFormat7 returns the nearest cause that older versions know.
func (c Cause) beforeFormat7() Cause {
	switch c {
	case CauseReplaced, CauseHandingBack:
		return CauseNone
	case CauseAliasDown:
		return CauseDown
	case CauseAwaitsFailback, CauseUnexpected, CauseFartherSite, CauseNoClients, CauseOtherType:
		return CauseLowerPriority
	case CausePending:
		return CauseWaiting
	}
	return c
}
