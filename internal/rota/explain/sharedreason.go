package explain

import (
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// foundByOthers ends the reason of a vote with rota.CauseFoundByOthers. It names none of the other targets, so that
// reports and verdicts can store the reason once for all names of a server.
const foundByOthers = " (found by other checks of this address and port)"

// AsShared returns a failure as one that follows from the failed connections of other targets.
func AsShared(failure rota.Observation) rota.Observation {
	failure.Cause |= rota.CauseFoundByOthers
	failure.Reason = text.CleanReason("%s%s", failure.Reason, foundByOthers)
	return failure
}

// FailureOf returns the reason of a vote, whichever check has found the failure. Use it to group votes for people.
func FailureOf(v rota.Vote) string { return strings.TrimSuffix(v.Reason, foundByOthers) }
