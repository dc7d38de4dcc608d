package status

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
)

// longestDetection limits how long before the deciding vote a failure can have begun. A vantage may have voted against
// an endpoint for days while the others reached it.
const longestDetection = time.Minute

// FailureBegan returns when the failure of a target began that was decided at a time. If probed is true, that is
// the time of this node's first failed probe. Incidents and the availability then both count from it, so that one outage
// has one length. Otherwise the time is calculated from the votes, and an incident only says "at least".
func (v *View) FailureBegan(verdict rota.Verdict, decided time.Time) (began time.Time, probed bool) {
	calculated := v.firstProbeOfDecidingVote(verdict, decided)
	if v.sources.FirstFailure == nil {
		return calculated, false
	}
	own := v.sources.FirstFailure(verdict.Target)
	if own.After(decided) || own.Before(calculated.Add(-longestDetection)) {
		return calculated, false
	}
	return own, true
}

func (v *View) firstProbeOfDecidingVote(verdict rota.Verdict, decided time.Time) time.Time {
	var last rota.Vote
	for _, vote := range verdict.Votes {
		if vote.Status == rota.Down && vote.Since.After(last.Since) {
			last = vote
		}
	}
	target, known := v.State.Target(verdict.Target)
	if !known || last.Since.IsZero() {
		return decided
	}
	probing := patience.Confirmation(target.Check.Timing)
	if last.Class == rota.ClassTimeout {
		probing = time.Duration(target.Check.Fall-1)*target.Check.FastInterval + target.Check.Timeout
	}
	return rota.Later(last.Since, decided.Add(-longestDetection)).Add(-probing)
}

// firstFailure returns the time of FailureBegan only if it is that of a probe, and otherwise zero.
func (v *View) firstFailure(verdict rota.Verdict, decided time.Time) time.Time {
	if began, probed := v.FailureBegan(verdict, decided); probed {
		return began
	}
	return time.Time{}
}
