package state

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// The votes in a state always have their causes. Events and snapshots before this format have the causes only in words.
const voteCausesSince = 13

// storedVotes returns the votes of an event or snapshot of a format, with their causes.
func storedVotes(votes []rota.Vote, format int) []rota.Vote {
	if format >= voteCausesSince {
		return votes
	}
	return withCausesFromWords(votes)
}

// VotesWithCauses returns the votes of all verdicts in a recorded event. Such an event does not say which format it has,
// so an event without any cause is taken for an old event.
func (e *Event) VotesWithCauses() []rota.Vote {
	var votes []rota.Vote
	for _, verdict := range e.Verdicts {
		votes = append(votes, verdict.Votes...)
	}
	if slices.ContainsFunc(votes, func(v rota.Vote) bool { return v.Cause != 0 }) {
		return votes
	}
	return withCausesFromWords(votes)
}

// withCausesFromWords returns the votes with the causes that their reasons tell. It makes a copy only if a cause changes.
func withCausesFromWords(votes []rota.Vote) []rota.Vote {
	changes := func(v rota.Vote) bool { return v.Cause != rota.CauseFromWords(v.Class, v.Reason) }
	if !slices.ContainsFunc(votes, changes) {
		return votes
	}
	votes = slices.Clone(votes)
	for i, v := range votes {
		votes[i].Cause = rota.CauseFromWords(v.Class, v.Reason)
	}
	return votes
}

// readStoredVotes applies storedVotes to the verdicts that the restorer has. It needs the format, which a stream may give last.
func (r *Restorer) readStoredVotes(format int) {
	for _, verdict := range slices.Concat(r.verdicts, r.frozen) {
		verdict.Value.Votes = storedVotes(verdict.Value.Votes, format)
	}
}
