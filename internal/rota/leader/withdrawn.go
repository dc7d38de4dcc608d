package leader

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// isWithdrawn returns Verdict.Withdrawn for the verdict next, which follows last.
//
// Targets that are down are not probed quickly, so the own probes of a target seldom confirm a shared failure. The length
// of the failure stands in for them: if they would have found it in that time, it counts like their own.
func (b *Ballot) isWithdrawn(last, next rota.Verdict) bool {
	if recovers := next.Status == rota.Up && last.Status != rota.Up; !recovers {
		return last.Withdrawn
	}
	wasShared := last.Status == rota.Down && slices.ContainsFunc(last.Votes, rota.Vote.IsShared)
	if !wasShared {
		return false
	}
	ownVotes := slices.Clone(last.Votes)
	for i := range ownVotes {
		if ownVotes[i].IsShared() {
			ownVotes[i].Status = rota.Unknown
		}
	}
	neededSharedVotes := b.quorum.Agreeing(ownVotes, rota.Down) < last.Need
	target, _ := b.state.Target(last.Target)
	return neededSharedVotes && b.now.Sub(last.Since) < target.Check.DetectionTime()
}
