package status

import "strings"

//go:generate go run ../../tools/enum/main.go

// ZoneState says whether a publisher's zone has the records that rota wants, and if not, why.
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

// blockedOrder has the values of ServiceView.Blocked, the most important first.
var blockedOrder = []ZoneState{
	ZoneFailing, ZoneHeld, ZoneFrozen, ZoneReleased, ZoneDryRun, ZoneUnread, ZonePending, ZoneStandby,
}

// Emphasized returns the state for a table, in capitals if it needs a person's attention.
func (s ZoneState) Emphasized() string {
	switch s {
	case ZoneFailing, ZoneHeld, ZoneFrozen, ZoneReleased:
		return strings.ToUpper(string(s))
	}
	return string(s)
}
