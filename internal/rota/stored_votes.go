package rota

import "strings"

// CauseFromWords returns the cause of a stored vote from before format 13, which had no field for it. The texts are
// those of the old releases, and must stay as they are when today's reasons are reworded.
func CauseFromWords(class Class, reason string) (cause VoteCause) {
	if class == ClassTimeout && strings.HasPrefix(reason, "connect:") {
		cause |= CauseConnectTimeout
	}
	if strings.HasSuffix(reason, " (found by other checks of this address and port)") {
		cause |= CauseFoundByOthers
	}
	switch {
	case class != ClassNone: // A probe has given the reason.
	case reason == "not probed yet":
		cause |= CauseNotProbed
	case reason == "silent":
		cause |= CauseSilent
	case strings.HasPrefix(reason, "report is older than "):
		cause |= CauseExpired
	case reason == "out of contact":
		cause |= CauseOutOfContact
	case strings.HasPrefix(reason, "abstains: "):
		cause |= CauseAbstains
	case reason == "failed while this vantage was out of contact; not checked again yet":
		cause |= CauseWithheld
	}
	return cause
}
