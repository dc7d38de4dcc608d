package rota

import (
	"fmt"
	"slices"
	"strings"
	"time"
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

	Kind OverrideKind `json:"-"` // stored in other fields, so an override that is sent or stored needs SetKind

	EndsWithServer bool   `json:"ends_with_server,omitempty" doc:"The order names no duration, so it ends 24 hours after its server has gone."`
	Host           string `json:"host,omitempty" doc:"With ends_with_server: the registered host that had the address."`
	ServerGone     bool   `json:"server_gone,omitempty" doc:"With ends_with_server: the server has gone, and expires is shortened until it returns."`
}

// OverrideKind says what has set an override, and so what ends it.
type OverrideKind uint8

const (
	// OverrideByPerson is set by a command such as `rota drain`, and ended by the `rota ready` of the same person.
	OverrideByPerson OverrideKind = iota

	// OverrideForFailover is a drain of `rota failover`. Any operator can end it, but no `rota ready` of a deploy
	// script does.
	OverrideForFailover

	// OverrideForReboot is the drain of a server that shuts down, and is ended by the server after its boot.
	OverrideForReboot

	// OverrideForWindow is kept by the leader while a maintenance window runs.
	OverrideForWindow

	// OverrideConfigured stands for the key `state` of an endpoint. It is derived from the endpoint and is not stored,
	// so no command can lift it, and it ends with the edit that removes the key.
	OverrideConfigured
)

// ActiveAt reports whether there is an override and it has not expired.
func (o *Override) ActiveAt(now time.Time) bool { return o != nil && now.Before(o.Expires) }

// SameOrder reports whether one command has set both.
func (o *Override) SameOrder(other Override) bool {
	return o.Action == other.Action && o.Author == other.Author && o.Set.Equal(other.Set)
}

// TakesOut reports whether the override removes the endpoint from the answer.
func (o *Override) TakesOut() bool { return o != nil && o.Action != ActionForceUp }

// Counts reports whether the override is in force now. With lasting, it does not expire. o may be nil.
func (o *Override) Counts(lasting bool, now time.Time) bool {
	return o != nil && lasting || o.ActiveAt(now)
}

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

// IsAbsence reports whether the action takes a server out for planned work.
func (a Action) IsAbsence() bool { return a == ActionDrain || a == ActionMaintenance }

// ParseAction reads the name of an action.
func ParseAction(s string) (Action, error) {
	switch a := Action(s); a {
	case ActionDrain, ActionMaintenance, ActionForceUp, ActionForceDown:
		return a, nil
	}
	return "", fmt.Errorf("unknown action %q: want drain, maintenance, force-up or force-down", s)
}

// MaxOverride is the longest time that an override can last.
const MaxOverride = 366 * 24 * time.Hour

// DefaultDuration returns how long an override lasts if its author names no duration. A server that a person took out
// may pass its checks while it is half restored, so it waits for a person. A forgotten force-up hides failures, so it
// ends soon.
func (a Action) DefaultDuration() time.Duration {
	if a == ActionForceUp {
		return 24 * time.Hour
	}
	return 365 * 24 * time.Hour
}

// IsFailover reports whether there is an override and a failover has set it. Overrides from before format 7 have no Match, and count as drains.
func (o *Override) IsFailover() bool {
	return o != nil && o.Kind == OverrideForFailover && o.Match != ""
}

// Covers reports whether a new endpoint is among those that the failover has left. standby are the endpoints that no failover drains: if one of them
// is like the new one, a person has let clients return there.
func (o *Override) Covers(e Endpoint, standby []Endpoint) bool {
	if site, ok := strings.CutPrefix(o.Match, "site:"); ok {
		return e.Site == site && !slices.ContainsFunc(standby, func(s Endpoint) bool { return s.Site == site })
	}
	return len(standby) > 0 && !slices.ContainsFunc(standby, func(s Endpoint) bool { return s.Priority <= e.Priority })
}

// HasState reports whether the definition of the endpoint takes it out of the answers.
func HasState(e Endpoint) bool { return e.State != "" }

// ConfiguredOverride returns the override that stands for Endpoint.State.
func ConfiguredOverride(id EndpointID, state Action) *Override {
	o := &Override{Endpoint: id, Action: state, Reason: "the endpoint has `state: " + string(state) + "`"}
	o.SetKind(OverrideConfigured)
	return o
}

// IsConfigured reports whether there is an override and it stands for Endpoint.State.
func (o *Override) IsConfigured() bool { return o != nil && o.Kind == OverrideConfigured }

// EndText says when the override ends. The text follows the word "until".
func (o *Override) EndText(layout string) string {
	if o.IsConfigured() {
		return "it is edited"
	}
	return o.Expires.UTC().Format(layout)
}

// EndConfiguredAdvice says how to end an override that stands for Endpoint.State.
const EndConfiguredAdvice = "remove `state` from the definition of the endpoint"
