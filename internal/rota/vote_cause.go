package rota

import (
	"slices"
	"strings"
)

// VoteCause has the facts behind an observation, an opinion or a vote that its class does not tell. It is a set, because
// a connection that timed out may also have been found by other checks. Decisions use the cause, and never the reason.
type VoteCause uint8

// The causes. Reports contain their values, so a released cause keeps its bit. JSON has their names.
const (
	CauseConnectTimeout VoteCause = 1 << iota // The probe's ClassTimeout came before it had a connection: see IsClosed.
	CauseFoundByOthers                        // Other checks of the port got no connection, before this check failed Fall times.
	CauseNotProbed                            // The vantage has not probed the target since its start.
	CauseSilent                               // The vantage has not reported to this leader.
	CauseExpired                              // The last report of the vantage is too old.
	CauseOutOfContact                         // The node that counts the votes has lost contact with the vantage.
	CauseAbstains                             // The vantage has a fault of its own: see AbstainCause.
	CauseWithheld                             // The probe failed while the vantage was out of contact, and awaits a repetition.
)

// causeNames has the name of each bit, beginning with the lowest.
var causeNames = [...]string{
	"connect_timeout", "found_by_others", "not_probed", "silent", "expired", "out_of_contact", "abstains", "withheld",
}

// Has reports whether the set contains any of these causes.
func (c VoteCause) Has(causes VoteCause) bool { return c&causes != 0 }

// MarshalText writes the names of the causes, separated by commas.
func (c VoteCause) MarshalText() ([]byte, error) {
	var names []string
	for bit, name := range causeNames {
		if c.Has(1 << bit) {
			names = append(names, name)
		}
	}
	return []byte(strings.Join(names, ",")), nil
}

// UnmarshalText reads the names of causes. It ignores unknown names.
func (c *VoteCause) UnmarshalText(text []byte) error {
	*c = 0
	for name := range strings.SplitSeq(string(text), ",") {
		if bit := slices.Index(causeNames[:], name); bit >= 0 {
			*c |= 1 << bit
		}
	}
	return nil
}

// IsClosed reports whether a probe failed because its connection was refused or never established.
func IsClosed(class Class, cause VoteCause) bool {
	connectTimedOut := class == ClassTimeout && cause.Has(CauseConnectTimeout)
	return class == ClassRefused || class == ClassUnreachable || connectTimedOut
}
