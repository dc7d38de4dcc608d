package rota

import (
	"slices"
	"time"
)

// ContactTimeout is how long a node must not have answered the leader before it is out of contact: see Report.OutOfContact.
const ContactTimeout = 5 * time.Second

// absent reports whether the vantage of a report is known to have no vote at all. r may be nil.
func (r *Report) absent(fresh bool) bool {
	return r != nil && (r.OutOfContact || fresh && r.Abstain != "")
}

// Count has the votes that count for one target.
type Count struct {
	Quorum
	Votes  []Vote
	Voices int // of how many votes the quorum is taken
}

// Count returns the votes that count for a target now.
func (b *Ballot) Count(id TargetID) Count {
	_, c := b.votesOn(id, nil)
	return c
}

// count returns those of the votes of all vantages that count. With Quorum.Dynamic a vantage is left out only for a known
// reason. One that has not reported or probed yet stays in the total, or the first report to a new leader would decide alone.
func (b *Ballot) count(votes []Vote) Count {
	if !b.quorum.Dynamic {
		return Count{b.quorum, votes, b.voices}
	}
	counted := votes
	for i, v := range slices.Backward(votes) {
		if b.vantages[i].absent || v.Status == Unknown && v.Class.OwnFailure() && v.Class != ClassCancelled {
			counted = slices.Concat(counted[:i], counted[i+1:])
		}
	}
	if counted = b.withoutRegionalFailure(counted); len(counted) == len(votes) {
		return Count{b.quorum, votes, b.voices}
	}
	return Count{b.quorum, counted, b.quorum.VotesOf(voters(counted))}
}

// withoutRegionalFailure leaves out the votes for down if all come from the vantages of one region, and most others find the
// target up. Then they decide only for the clients of that region: see Verdict.UnreachableFrom.
func (b *Ballot) withoutRegionalFailure(votes []Vote) []Vote {
	isDown := func(v Vote) bool { return v.Status == Down }
	if !slices.ContainsFunc(votes, isDown) {
		return votes
	}
	for _, site := range b.catalog.SiteMap().Sites() {
		if slices.ContainsFunc(votes, func(v Vote) bool { return isDown(v) && !slices.Contains(site.Vantages, v.Vantage) }) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(votes), func(v Vote) bool { return slices.Contains(site.Vantages, v.Vantage) })
		if 2*b.quorum.CountVotes(others, Up) > b.quorum.VotesOf(voters(others)) {
			return others
		}
	}
	return votes
}
