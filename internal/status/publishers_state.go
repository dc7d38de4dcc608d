package status

import "strings"

//go:generate go run ../../tools/enum/main.go

// ZoneState says whether a publisher's zone has the records that rota wants, and if not, why. Each state also needs
// a row in zoneStates.
//
// Some states repeat a provider.Code, which plans and isIntended in package publish use. They are also the label
// `reason` of the metric rota_publish_stopped, which config/alerts.yaml and docs/reference/metrics.md name.
//
//rota:enum
type ZoneState string

const (
	// ZoneInStep means that the DNS has the records that rota wants.
	ZoneInStep ZoneState = "in-step"

	// ZonePending means that rota is about to write a change.
	ZonePending ZoneState = "pending"

	// ZoneHeld means that a safety limit holds a change back.
	ZoneHeld ZoneState = "held"

	// ZoneFailing means that the publisher cannot read or write the zone, or some of its names.
	ZoneFailing ZoneState = "failing"

	// ZoneUnread means that the publisher has not read the zone yet.
	ZoneUnread ZoneState = "unread"

	// ZoneStandby means that this node does not write the zone, because it does not lead.
	ZoneStandby ZoneState = "standby"

	// ZoneFrozen means that a person has stopped all automatic changes.
	ZoneFrozen ZoneState = "frozen"

	// ZoneDryRun means that the publisher is configured to write nothing.
	ZoneDryRun ZoneState = "dry-run"

	// ZoneReleased means that a person has released the zone, so rota no longer changes it.
	ZoneReleased ZoneState = "released"
)

// ZoneTraits is what a ZoneState means for the code that judges or shows it.
type ZoneTraits struct {
	// rank chooses ServiceView.Blocked for a service with several publishers: the highest rank counts.
	rank int

	// writes means that the leader writes the zone, or tries to. A name that lacks its change is then only pending,
	// unless the zone has an error or a hold for that name.
	writes bool

	needsPerson bool // tables show the state in capitals
	isStuck     bool // a service is bad if its clients get other records because of this state

	InSync     bool // a service with this obstacle counts as in sync, because nothing is known to be wrong
	IsIntended bool // the obstacle follows from a person's choice or the node's role, so no problem mentions it
}

var zoneStates = map[ZoneState]ZoneTraits{
	ZoneFailing:  {rank: 9, writes: true, needsPerson: true, isStuck: true},
	ZoneHeld:     {rank: 8, writes: true, needsPerson: true, isStuck: true},
	ZoneFrozen:   {rank: 7, needsPerson: true, isStuck: true},
	ZoneReleased: {rank: 5, needsPerson: true, IsIntended: true},
	ZoneDryRun:   {rank: 4, IsIntended: true},
	ZoneUnread:   {rank: 3, writes: true},
	ZonePending:  {rank: 2, writes: true, InSync: true},
	ZoneStandby:  {rank: 1, writes: true, InSync: true, IsIntended: true},
	ZoneInStep:   {writes: true, InSync: true},
}

// unknownZoneState is for a state that only a newer leader knows. It must hide no known fault, and must not look fine.
var unknownZoneState = ZoneTraits{rank: 6, needsPerson: true, isStuck: true}

// Traits returns the traits of a state. The empty state of a ServiceView without an obstacle counts as ZoneInStep.
func (s ZoneState) Traits() ZoneTraits {
	if s == "" || s == zoneServing {
		s = ZoneInStep
	}
	if traits, isKnown := zoneStates[s]; isKnown {
		return traits
	}
	return unknownZoneState
}

// Emphasized returns the state for a table, in capitals if it needs a person's attention.
func (s ZoneState) Emphasized() string {
	if s.Traits().needsPerson {
		return strings.ToUpper(string(s))
	}
	return string(s)
}
