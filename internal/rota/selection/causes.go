package selection

import (
	"iter"

	"github.com/rota-dns/rota/internal/util/text"
)

// Cause says why a step dropped an endpoint, or why an endpoint was kept although it is not simply up.
type Cause uint8

// The causes. A new one needs a constant here, a row in causes, a case in storedAs, and a sentence
// in package explain.
const (
	CauseNone           Cause = iota
	CauseDown                 // it is down
	CauseDrained              // an override
	CauseMaintenance          // an override
	CauseForcedDown           // an override
	CauseWaiting              // it has no verdict yet, and others can serve
	CauseDelayed              // it is up again, but min_hold has not passed
	CauseUnpublished          // its address has a zone id, which only this machine knows
	CauseNotLastGood          // panic, and it was not in the last good answer
	CauseLowerPriority        // a better priority serves
	CauseNoWeight             // weight 0, and others have a weight
	CauseOverLimit            // the answer already has enough addresses
	CauseFallback             // the fallback answers instead
	CauseRemoved              // it was removed from the configuration
	CauseHealthIgnored        // kept although it is down: panic
	CauseUnproven             // kept without a verdict
	CauseDelayIgnored         // kept although min_hold has not passed: too few others can serve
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
	CauseDisputed             // the vantages disagree about it, and all of them find another endpoint up
	CauseShiftedTo            // kept because it is in the target of a shift
	CauseShiftedAway          // a shift gives all its clients to other endpoints
	CauseSecondPrimary        // it is up, but was not promoted to replace the failed primary, and waits for a person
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

// causes defines the causes. The names are stored.
var causes = [numCauses]struct {
	name   string
	origin Origin
}{
	CauseNone:           {"", ByConfiguration},
	CauseDown:           {"down", ByHealth},
	CauseDrained:        {"drained", ByPerson},
	CauseMaintenance:    {"maintenance", ByPerson},
	CauseForcedDown:     {"forced-down", ByPerson},
	CauseForcedUp:       {"forced-up", ByConfiguration},
	CauseWaiting:        {"waiting", ByConfiguration},
	CauseDelayed:        {"held", ByHealth},
	CauseUnpublished:    {"unpublished", ByConfiguration},
	CauseNotLastGood:    {"not-last-good", ByHealth},
	CauseLowerPriority:  {"lower-tier", ByPreference},
	CauseNoWeight:       {"no-weight", ByConfiguration},
	CauseOverLimit:      {"over-limit", ByConfiguration},
	CauseFallback:       {"fallback", ByPreference},
	CauseRemoved:        {"removed", ByConfiguration},
	CauseHealthIgnored:  {"disbelieved", ByConfiguration},
	CauseUnproven:       {"unproven", ByConfiguration},
	CauseDelayIgnored:   {"hold-ignored", ByConfiguration},
	CausePriorityLost:   {"tier-lost", ByHealth},
	CauseAnnounced:      {"announced", ByHealth},
	CauseTrial:          {"on-trial", ByConfiguration},
	CauseReplaced:       {"replaced", ByConfiguration},
	CauseHandingBack:    {"handing-back", ByConfiguration},
	CauseAwaitsFailback: {"awaits-failback", ByPreference},
	CauseUnexpected:     {"unexpected", ByPreference},
	CausePending:        {"pending", ByPreference},
	CauseFartherSite:    {"farther-site", ByPreference},
	CauseNoClients:      {"no-clients", ByConfiguration},
	CauseAliasDown:      {"alias-down", ByHealth},
	CauseOtherType:      {"other-type", ByPreference},
	CauseDisputed:       {"disputed", ByHealth},
	CauseShiftedTo:      {"shifted-to", ByConfiguration},
	CauseShiftedAway:    {"shifted-away", ByPreference},
	CauseSecondPrimary:  {"second-primary", ByPreference},
}

var causeNames = func() (names [numCauses]string) {
	for i, c := range causes {
		names[i] = c.name
	}
	return names
}()

// Causes yields all causes.
func Causes() iter.Seq[Cause] {
	return func(yield func(Cause) bool) {
		for c := CauseNone; c < numCauses && yield(c); c++ {
		}
	}
}

func (c Cause) String() string { return text.EnumName(causeNames[:], int(c)) }

// Origin says what keeps an endpoint with this cause out of the answer.
func (c Cause) Origin() Origin { return causes[c].origin }

// MarshalText writes the cause in words.
func (c Cause) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText reads a cause in words.
func (c *Cause) UnmarshalText(b []byte) error {
	i, err := text.EnumValue(causeNames[:], string(b))
	*c = Cause(i)
	return err
}
