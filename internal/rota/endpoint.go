package rota

import (
	"cmp"
	"maps"
	"net/netip"
)

// Endpoint is one address of a service.
type Endpoint struct {
	Address  netip.Addr        `json:"address"`          // with a zone id it is probed but never published; see also Alias
	Name     Name              `json:"name,omitempty"`   // host name that has the address; empty: the address is configured
	Monitor  netip.Addr        `json:"monitor,omitzero"` // probed instead of Address
	Weight   uint32            `json:"weight"`           // share of the answers within its priority; 0: only if no other has a weight
	Priority uint16            `json:"priority"`         // lower is preferred
	Site     string            `json:"site,omitempty"`   // location
	Labels   map[string]string `json:"labels,omitempty"` // for Matcher.Match
	Agent    string            `json:"agent,omitempty"`  // name of the token that may report its status for checks of KindAgent; empty: only operators may
	Checks   []Use             `json:"checks"`           // without a check it counts as up

	Conditions Conditions `json:"conditions,omitzero"`

	// Alias means that clients get a CNAME to Name. Address is then an address of Name, which is only probed. If the
	// alias is OnlyMonitored, Name is not looked up, and Address is a Placeholder.
	Alias bool `json:"alias,omitempty"`

	// FollowsTarget means that the alias points to another name of rota, as a Kubernetes object can. Nobody probes it.
	// It is up unless it has ConditionsOf.
	FollowsTarget bool `json:"-"`

	// ConditionsOf says whose health an alias with FollowsTarget has in its Conditions. It is empty while the alias is
	// up, and if clients have no other endpoint to go to.
	ConditionsOf ConditionsSource `json:"-"`

	// Flattened stands in place of Alias at the apex of a zone, which can have no CNAME. Clients get the addresses of Name, and these share Weight.
	Flattened bool `json:"flattened,omitempty"`

	// Family limits the lookup of Name. No answer of State.Apply depends on it, so it needs no format of events.
	Family AddressFamily `json:"family,omitempty"`

	// MonitorName is the host that is configured as monitor. Each check that it counts for has it, too.
	MonitorName Name `json:"monitor_name,omitempty"`

	// State is ActionDrain or ActionMaintenance if the definition takes the endpoint out. See ConfiguredOverride.
	State Action `json:"state,omitempty"`
}

// ConditionsSource says what the conditions of an alias describe.
type ConditionsSource string

// The sources of conditions. People see them as the name of the alias's check.
const (
	ConditionsOfApplication ConditionsSource = "application" // the pods and routes of its Kubernetes object
	ConditionsOfTarget      ConditionsSource = "target"      // the health of the name to which it points
)

// Overrule is Conditions.Overrule, but its reason names the target if that is the cause.
func (e *Endpoint) Overrule(checked Status) (health Status, reason string) {
	health, reason = e.Conditions.Overrule(checked)
	if reason != "" && e.ConditionsOf == ConditionsOfTarget {
		reason = "that name has no endpoint that is up"
	}
	return health, reason
}

// SameSettings compares all fields but Address and Checks.
func (e *Endpoint) SameSettings(o *Endpoint) bool {
	return e.Name == o.Name && e.Monitor == o.Monitor && e.Weight == o.Weight && e.Priority == o.Priority &&
		e.Flattened == o.Flattened && e.MonitorName == o.MonitorName && e.State == o.State && e.Family == o.Family &&
		e.FollowsTarget == o.FollowsTarget && e.ConditionsOf == o.ConditionsOf &&
		e.Site == o.Site && e.Agent == o.Agent && e.Alias == o.Alias && e.Conditions == o.Conditions && maps.Equal(e.Labels, o.Labels)
}

// Key returns the host name by which the endpoint is configured, or else its address.
func (e *Endpoint) Key() string {
	if e.Name != "" {
		return e.Name.Short()
	}
	return e.Address.String()
}

// Label returns the address of the endpoint, or the host name of one that is configured by name.
func (e *Endpoint) Label() string {
	if e.Address.IsValid() {
		return e.Address.String()
	}
	return e.Name.Short()
}

// IsAlias reports whether clients get the endpoint as a CNAME.
func IsAlias(e Endpoint) bool { return e.Alias }

// WrittenAsAlias reports whether the endpoint is an alias, flattened or not.
func (e *Endpoint) WrittenAsAlias() bool { return e.Alias || e.Flattened }

// Use is a check of an endpoint.
type Use struct {
	Check   *Check `json:"check"`             // never nil; must not be changed, because endpoints share it
	Observe bool   `json:"observe,omitempty"` // the result is shown but does not count

	// Monitor is probed instead of the endpoint. In a State, a check with MonitorName is repeated for each address of that host, in ascending order.
	Monitor     netip.Addr `json:"monitor,omitzero"`
	MonitorName Name       `json:"monitor_name,omitempty"`
}

// SameSettings compares all fields but Check.
func (u Use) SameSettings(o Use) bool {
	u.Check = o.Check
	return u == o
}

// SilenceMeansDown reports whether an endpoint with these checks is down when its agent is silent. That is so if all
// required checks rely on an agent, because nothing else would notice the death of the host. It is not so if only a
// person can undo a failover: a crashed agent must not move a database.
//
// A check of KindAgent without MaxAge is a placeholder for which nobody reports, see CountConditions.
func SilenceMeansDown(checks []Use, failback Failback) bool {
	for _, u := range checks {
		reliesOnAgent := u.Check.Kind == KindAgentCheck || u.Check.Kind == KindAgent && u.Check.MaxAge > 0
		if !u.Observe && !reliesOnAgent {
			return false
		}
	}
	return !failback.TakesPerson()
}

// Target returns the target for a check of the endpoint.
func (e Endpoint) Target(u Use) Target { return NewTargetWithKey(e.Probed(u), u.Check, u.Check.Key()) }

// Probed returns the address that a check of the endpoint probes. It is the zero value if the check is Unresolved.
func (e *Endpoint) Probed(u Use) netip.Addr {
	if u.HasMonitor() {
		return u.Monitor
	}
	return cmp.Or(e.Monitor, e.Address)
}

// EndpointID identifies an endpoint by service and address.
type EndpointID struct {
	Service Name       `json:"service"`
	Address netip.Addr `json:"address"`
}

// String returns SERVICE/ADDRESS, as in commands.
func (e EndpointID) String() string { return e.Service.Short() + "/" + e.Address.String() }

// CompareEndpoints orders endpoints by service, then by address.
func CompareEndpoints(a, b EndpointID) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), a.Address.Compare(b.Address))
}
