package rota

import "time"

// Safety limits how health may change the answer of a service.
type Safety struct {
	MinPublished  int           `json:"min_published"`      // if fewer endpoints are up, health is ignored; at least 1
	FailOpenBelow float64       `json:"fail_open_below"`    // if a smaller share is up, health is ignored; 0 to 1
	OnAllDown     OnAllDown     `json:"on_all_down"`        // the answer during a panic
	Fallback      Name          `json:"fallback,omitempty"` // the CNAME of OnAllDownFallback
	MinHold       time.Duration `json:"min_hold_ns"`        // shortest time between the removal of an endpoint by health and its return
	MaxChange     MaxChange     `json:"max_change"`         // how much may be removed from a zone at once; the zero value becomes DefaultMaxChange
	MaxSites      int           `json:"max_sites"`          // health may remove endpoints of at most this many sites at once; 0: no limit

	// The configuration has the key, even if with the default value. A limit that a person wrote makes no exception for a lost site or host.
	FailOpenBelowSet bool `json:"fail_open_below_set,omitempty"`
	MaxChangeSet     bool `json:"max_change_set,omitempty"`
}

// DefaultSafety is the default for services.
func DefaultSafety() Safety {
	return Safety{MinPublished: 1, FailOpenBelow: 0.5, OnAllDown: OnAllDownKeep, MinHold: 30 * time.Second, MaxChange: DefaultMaxChange()}
}

// EnoughUp reports whether so many endpoints that are up reach fail_open_below.
func (s Safety) EnoughUp(up, down int) bool {
	// Without the conversion, some machines would combine multiplication and subtraction and round differently.
	need := float64(s.FailOpenBelow*float64(up+down)) - 1e-9
	return up > 0 && float64(up) >= need
}

// ExceptsLostSites reports whether the endpoints of a lost site count on neither side of FailOpenBelow.
func (s Safety) ExceptsLostSites() bool {
	return !s.FailOpenBelowSet && s.FailOpenBelow == DefaultSafety().FailOpenBelow
}

// WantsManyAddresses reports whether a person has asked to spread the clients over more endpoints than are up.
func (s Safety) WantsManyAddresses() bool {
	return !s.ExceptsLostSites() || s.MinPublished > 1 || s.OnAllDown == OnAllDownAll
}

// HasDefaultMaxChange reports whether no person has written max_change. The default limit exempts removals by health.
func (s Safety) HasDefaultMaxChange() bool {
	return !s.MaxChangeSet && s.MaxChange == DefaultMaxChange()
}

// LeavesOutDeadIPv6 reports whether the service has no AAAA records while only its IPv4 endpoints work.
func (s Safety) LeavesOutDeadIPv6() bool { return s.OnAllDown == OnAllDownKeep }

// OnAllDown says what a service answers during a panic.
type OnAllDown string

// The answers during a panic. OnAllDownKeep is the default.
const (
	OnAllDownKeep     OnAllDown = "keep"     // the last good answer, if the configuration has no on_all_down
	OnAllDownAll      OnAllDown = "all"      // every endpoint
	OnAllDownFallback OnAllDown = "fallback" // a CNAME, if no endpoint is up
	OnAllDownNone     OnAllDown = "none"     // nothing, if no endpoint is up

	// OnAllDownWrittenKeep is `keep` in a configuration. Unlike the default, it also keeps dead IPv6 addresses while IPv4
	// works.
	OnAllDownWrittenKeep OnAllDown = "written keep"
)

// Word returns the value as a configuration spells it.
func (o OnAllDown) Word() OnAllDown {
	if o == OnAllDownWrittenKeep {
		return OnAllDownKeep
	}
	return o
}

// MaxChange limits how many records may be removed from a zone within a time. Publishers delay the others until a person confirms them.
type MaxChange struct {
	Share      float64       `json:"share"`       // of the records that rota keeps in the zone, 0 to 1; 1: no limit
	Per        time.Duration `json:"per_ns"`      // the time; above 0, at most MaxChangePer
	MinRecords int           `json:"min_records"` // a zone with fewer records has no limit; at least 0
}

// MaxChangePer is the largest MaxChange.Per.
const MaxChangePer = 24 * time.Hour

// DefaultMaxChange is the default for services.
func DefaultMaxChange() MaxChange {
	return MaxChange{Share: 0.30, Per: 10 * time.Minute, MinRecords: 10}
}
