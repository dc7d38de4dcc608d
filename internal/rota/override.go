package rota

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// EndpointID identifies an endpoint by service and address.
type EndpointID struct {
	Service Name       `json:"service"`
	Address netip.Addr `json:"address"`
}

// String returns SERVICE/ADDRESS, as in commands.
func (e EndpointID) String() string { return e.Service.Short() + "/" + e.Address.String() }

// Action is what an override does.
type Action string

// The actions, the weakest first. If several people have overrides of one endpoint, the strictest counts. Each counts more than the verdict.
const (
	ActionForceUp     Action = "force-up"
	ActionDrain       Action = "drain"       // no new clients, although it may be up
	ActionMaintenance Action = "maintenance" // it may not work
	ActionForceDown   Action = "force-down"
)

// Strictness orders the actions: of several overrides of an endpoint, the one with the highest counts.
func (a Action) Strictness() int {
	return slices.Index([]Action{ActionForceUp, ActionDrain, ActionMaintenance, ActionForceDown}, a)
}

// ParseAction reads the name of an action.
func ParseAction(s string) (Action, error) {
	switch a := Action(s); a {
	case ActionDrain, ActionMaintenance, ActionForceUp, ActionForceDown:
		return a, nil
	}
	return "", fmt.Errorf("unknown action %q: want drain, maintenance, force-up or force-down", s)
}

// How long an override lasts.
const (
	DefaultOverride = 24 * time.Hour
	MaxOverride     = 366 * 24 * time.Hour
)

// Override is what a person decided for one endpoint. It stays until it expires or is lifted, also through restarts and changes of the leader.
// A new override replaces only those of the same person; see OverrideRules.Replaces.
type Override struct {
	Endpoint EndpointID `json:"endpoint"`
	Action   Action     `json:"action"`
	Author   string     `json:"author"`
	Reason   string     `json:"reason"`
	Set      time.Time  `json:"set"`
	Expires  time.Time  `json:"expires"`
	Match    string     `json:"match,omitempty"` // the pattern by which it was set together with others
}

// ActiveAt reports whether there is an override and it has not expired.
func (o *Override) ActiveAt(now time.Time) bool { return o != nil && now.Before(o.Expires) }

// SameOrder reports whether one command has set both.
func (o *Override) SameOrder(other Override) bool {
	return o.Action == other.Action && o.Author == other.Author && o.Set.Equal(other.Set)
}

// TakesOut reports whether the override removes the endpoint from the answer.
func (o *Override) TakesOut() bool { return o != nil && o.Action != ActionForceUp }

// FailoverAuthor is the author of the drains of a failover by hand. So any operator can end them, and no `rota ready` of a deploy script does.
const FailoverAuthor = "rota failover"

// IsFailover reports whether there is an override and a failover has set it. Before format 7 none has a Match, so all nodes treat it as any drain.
func (o *Override) IsFailover() bool { return o != nil && o.Author == FailoverAuthor && o.Match != "" }

// Covers reports whether a new endpoint is among those that the failover has left. standby are the endpoints that no failover drains: if one of them
// is like the new one, a person has let clients return there.
func (o *Override) Covers(e Endpoint, standby []Endpoint) bool {
	if site, ok := strings.CutPrefix(o.Match, "site:"); ok {
		return e.Site == site && !slices.ContainsFunc(standby, func(s Endpoint) bool { return s.Site == site })
	}
	return len(standby) > 0 && !slices.ContainsFunc(standby, func(s Endpoint) bool { return s.Priority <= e.Priority })
}

// CompareEndpoints orders endpoints by service, then by address.
func CompareEndpoints(a, b EndpointID) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), a.Address.Compare(b.Address))
}
