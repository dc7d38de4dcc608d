package rota

import (
	"cmp"
	"encoding/json"
	"slices"
)

// This file has the spellings with which events, snapshots and the ids of targets store some settings of a service.
// Earlier releases chose them so that older nodes and agents would accept them. A new setting gets a key of its own.

// A check stores two settings in Expect, which its kind does not use otherwise.
const (
	storedOnErrorUnknown = "plugin codes" // of an exec check
	storedNeedsAllRules  = "all rules"    // of a node_exporter check
)

// storedCheck is a Check in the stored spelling.
type storedCheck Check

func (c *Check) stored() *storedCheck {
	if c.OnError != OnErrorUnknown && !c.NeedsAllRules {
		return (*storedCheck)(c)
	}
	out := storedCheck(*c)
	if c.NeedsAllRules {
		out.Expect = storedNeedsAllRules
	} else {
		out.OnError, out.Expect = OnErrorDefault, storedOnErrorUnknown
	}
	return &out
}

// MarshalJSON writes the stored spelling.
func (c Check) MarshalJSON() ([]byte, error) { return json.Marshal(c.stored()) }

// UnmarshalJSON reads the stored spelling.
func (c *Check) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, (*storedCheck)(c))
	switch {
	case c.Kind == KindExec && c.Expect == storedOnErrorUnknown:
		c.OnError, c.Expect = OnErrorUnknown, ""
	case c.Kind == KindNodeExporter && c.Expect == storedNeedsAllRules:
		c.NeedsAllRules, c.Expect = true, ""
	}
	return err
}

// MarshalText writes OnAllDownWrittenKeep as the empty text.
func (o OnAllDown) MarshalText() ([]byte, error) {
	if o == OnAllDownWrittenKeep {
		return nil, nil
	}
	return []byte(o), nil
}

// UnmarshalText undoes MarshalText.
func (o *OnAllDown) UnmarshalText(text []byte) error {
	*o = cmp.Or(OnAllDown(text), OnAllDownWrittenKeep)
	return nil
}

// An alias that follows its target is stored with its own placeholder as its monitor, so that no release looks it up.
// A check of KindAgent, for which nobody reports, carries its conditions. The name of that check stores their source.

// FollowTarget turns the endpoint into an alias of another name of rota.
func (e *Endpoint) FollowTarget(target Name) {
	e.Name, e.Alias, e.FollowsTarget, e.Monitor = target, true, true, Placeholder(target)
	e.Checks, e.ConditionsOf = nil, ""
}

// CountConditions lets the conditions of an alias count. Without a check, an alias is always up.
func (e *Endpoint) CountConditions(of ConditionsSource, timing Timing) {
	e.ConditionsOf = of
	e.Checks = []Use{{Check: &Check{Name: string(of), Kind: KindAgent, Timing: timing}}}
}

// StoredAliases returns endpoints that were decoded, with FollowsTarget and ConditionsOf. It changes only a copy.
func StoredAliases(endpoints []Endpoint) []Endpoint {
	followsTarget := func(e Endpoint) bool { return e.Alias && e.Monitor == Placeholder(e.Name) }
	if !slices.ContainsFunc(endpoints, followsTarget) {
		return endpoints
	}
	endpoints = slices.Clone(endpoints)
	for i := range endpoints {
		e := &endpoints[i]
		e.FollowsTarget = followsTarget(*e)
		if e.FollowsTarget && len(e.Checks) > 0 && e.Checks[0].Check != nil {
			e.ConditionsOf = ConditionsSource(e.Checks[0].Check.Name)
		}
	}
	return endpoints
}
