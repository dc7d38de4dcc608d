package state

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// The votes in a state always have their causes. Events and snapshots of format 12 have none, because a node of that
// release would drop them, and would then have another snapshot.

// VotesToStore returns the votes as the events and snapshots of the state's format have them.
func (s *State) VotesToStore(votes []rota.Vote) []rota.Vote {
	if feature.VoteCauses.In(s.Format()) {
		return votes
	}
	return withCauses(votes, func(rota.Class, string) rota.VoteCause { return 0 })
}

// StoredVotes undoes VotesToStore for the votes in an event or snapshot of a format.
func StoredVotes(votes []rota.Vote, format int) []rota.Vote {
	if feature.VoteCauses.In(format) {
		return votes
	}
	return withCauses(votes, rota.CauseFromWords)
}

// withCauses returns the votes with other causes. It makes a copy only if a cause changes.
func withCauses(votes []rota.Vote, causeOf func(rota.Class, string) rota.VoteCause) []rota.Vote {
	changes := func(v rota.Vote) bool { return v.Cause != causeOf(v.Class, v.Reason) }
	if !slices.ContainsFunc(votes, changes) {
		return votes
	}
	votes = slices.Clone(votes)
	for i, v := range votes {
		votes[i].Cause = causeOf(v.Class, v.Reason)
	}
	return votes
}

// readStoredVotes applies StoredVotes to the verdicts that the restorer has. It needs the format, which a stream may give last.
func (r *Restorer) readStoredVotes(format int) {
	for _, verdict := range slices.Concat(r.verdicts, r.frozen) {
		verdict.Value.Votes = StoredVotes(verdict.Value.Votes, format)
	}
}
