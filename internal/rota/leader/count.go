package leader

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// ContactTimeout is how long the leader waits for an answer from a node before it sets Report.OutOfContact.
const ContactTimeout = 5 * time.Second

// Count contains the votes that count for one target.
type Count struct {
	rota.Quorum
	Votes  []rota.Vote
	Voices int // the total from which the quorum is calculated, such as the 3 in "2 of 3"
}

// Count returns the votes that count for a target now.
func (b *Ballot) Count(id rota.TargetID) Count {
	_, c := b.votesOn(id, nil)
	return c
}

// CountVantages returns the count that a target would get if every vantage that can vote found it up.
func (b *Ballot) CountVantages() Count {
	votes := make([]rota.Vote, len(b.vantages))
	for i, v := range b.vantages {
		votes[i] = rota.Vote{Vantage: v.Name, Site: v.Site, Cause: v.cause, Reason: v.whyNoVote}
		if v.canVote() {
			votes[i].Status = rota.Up
		}
	}
	all := Count{Quorum: b.quorum, Votes: votes, Voices: b.voices}
	return all.applyDynamicQuorum(b.state.Catalog().SiteMap())
}

// Recount is like Ballot.Count, but takes the votes of all vantages from the caller, for example from a stored verdict.
func Recount(c *state.Catalog, id rota.TargetID, votes []rota.Vote) Count {
	q, _ := c.QuorumFor(id)
	return newCount(q, votes).applyDynamicQuorum(c.SiteMap())
}

// newCount returns a count whose total includes only the vantages of these votes.
func newCount(q rota.Quorum, votes []rota.Vote) Count {
	vantages := make([]rota.Vantage, len(votes))
	for i, v := range votes {
		vantages[i] = rota.Vantage{Name: v.Vantage, Site: v.Site}
	}
	return Count{Quorum: q, Votes: votes, Voices: q.VotesOf(vantages)}
}

// applyDynamicQuorum removes the votes that a dynamic quorum ignores, and lowers the total accordingly. For example,
// if two of three vantages abstain, the third vantage decides alone. If all abstain, the total stays, and nobody decides.
func (c Count) applyDynamicQuorum(sites *rota.SiteMap) Count {
	if !c.Dynamic {
		return c
	}
	votes := immutable.WithoutFunc(c.Votes, cannotVote)
	votes = withoutRegionalFailure(votes, c.Quorum, sites)
	if len(votes) == len(c.Votes) || len(votes) == 0 {
		return c
	}
	return newCount(c.Quorum, votes)
}

// cannotVote reports whether a vote is missing for a known reason. It is false for a vantage that has merely not
// reported yet, because the first report to reach a new leader would otherwise decide alone.
func cannotVote(v rota.Vote) bool {
	// A cancelled probe does not show that the vantage is unable to vote.
	failsByItself := v.Class.OwnFailure() && v.Class != rota.ClassCancelled
	return v.Status == rota.Unknown && (failsByItself || v.Cause.Has(rota.CauseOutOfContact|rota.CauseAbstains))
}

// withoutRegionalFailure removes the votes of a region if only that region finds the target down, and most other
// vantages find it up. Such a failure affects only the clients of that region; see Verdict.UnreachableFrom. A region
// consists of the vantages that a site lists.
func withoutRegionalFailure(votes []rota.Vote, q rota.Quorum, sites *rota.SiteMap) []rota.Vote {
	isDown := func(v rota.Vote) bool { return v.Status == rota.Down }
	if !slices.ContainsFunc(votes, isDown) {
		return votes
	}
	for _, site := range sites.Sites() {
		isInRegion := func(v rota.Vote) bool { return slices.Contains(site.Vantages, v.Vantage) }
		isDownElsewhere := func(v rota.Vote) bool { return isDown(v) && !isInRegion(v) }
		if slices.ContainsFunc(votes, isDownElsewhere) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(votes), isInRegion)
		majority := newCount(q, others).Voices/2 + 1
		if q.CountVotes(others, rota.Up) >= majority {
			return others
		}
	}
	return votes
}
