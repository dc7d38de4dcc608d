package status

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
)

// longestDetection limits how long before the deciding vote a failure can have begun. A vantage may have voted against
// an endpoint for days while the others reached it.
const longestDetection = time.Minute

// FailureBegan returns from when the availability counts the failure of a target that was decided at a time. A single
// node takes its first failed probe, as its incidents do, so that one outage has one length. The probes of several nodes
// are up to an interval apart, so these nodes all calculate the time from the votes of the verdict.
func (v *View) FailureBegan(verdict rota.Verdict, decided time.Time) time.Time {
	isShared := (len(v.members) > 1 || v.leader != "") && !v.alone
	if own := v.firstFailure(verdict, decided); !own.IsZero() && !isShared {
		return own
	}
	return v.firstProbeByVotes(verdict, decided)
}

// firstFailure returns this node's first failed probe of a target, or zero if that is no part of the decided failure.
func (v *View) firstFailure(verdict rota.Verdict, decided time.Time) time.Time {
	if v.sources.FirstFailure == nil {
		return time.Time{}
	}
	own := v.sources.FirstFailure(verdict.Target)
	if own.After(decided) || own.Before(v.firstProbeByVotes(verdict, decided).Add(-longestDetection)) {
		return time.Time{}
	}
	return own
}

// firstProbeByVotes calculates when the probes began to fail. It prefers the vote of the leader, because an incident begins
// with the leader's probe, and otherwise takes the vote that has decided.
func (v *View) firstProbeByVotes(verdict rota.Verdict, decided time.Time) time.Time {
	earliest := decided.Add(-longestDetection)
	var chosen rota.Vote
	for _, vote := range verdict.Votes {
		if vote.Status != rota.Down {
			continue
		}
		if vote.Vantage == v.State.Lead().Node && vote.Since.After(earliest) {
			chosen = vote
			break
		}
		if vote.Since.After(chosen.Since) {
			chosen = vote
		}
	}
	target, known := v.State.Target(verdict.Target)
	if !known || chosen.Since.IsZero() {
		return decided
	}
	probing := patience.Confirmation(target.Check.Timing)
	if chosen.Class == rota.ClassTimeout {
		probing = time.Duration(target.Check.Fall-1)*target.Check.FastInterval + target.Check.Timeout
	}
	return rota.Later(chosen.Since, earliest).Add(-probing)
}
