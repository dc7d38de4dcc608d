package leader

import (
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// ContactTimeout is how long a node must not have answered the leader before it is out of contact: see Report.OutOfContact.
const ContactTimeout = 5 * time.Second

// Reasons of the votes of absent vantages. Verdicts store them, so that their votes can be counted again.
const (
	OutOfContactReason = "out of contact"
	abstainsPrefix     = "abstains: "
)

// cannotVote reports whether a vote is missing for a known reason. A vantage that has not reported or probed yet stays in the
// total, or the first report to a new leader would decide alone.
func cannotVote(v rota.Vote) bool {
	switch {
	case v.Status != rota.Unknown:
		return false
	case v.Class == rota.ClassNone:
		return v.Reason == OutOfContactReason || strings.HasPrefix(v.Reason, abstainsPrefix)
	}
	return v.Class.OwnFailure() && v.Class != rota.ClassCancelled
}

// Count has the votes that count for one target.
type Count struct {
	rota.Quorum
	Votes  []rota.Vote
	Voices int // of how many votes the quorum is taken
}

// Count returns the votes that count for a target now.
func (b *Ballot) Count(id rota.TargetID) Count {
	_, c := b.votesOn(id, nil)
	return c
}

// CountVantages returns the count for a target that all vantages can probe and find up.
func (b *Ballot) CountVantages() Count {
	votes := make([]rota.Vote, len(b.vantages))
	for i, v := range b.vantages {
		if votes[i] = (rota.Vote{Vantage: v.Name, Site: v.Site, Reason: v.why}); v.why == "" {
			votes[i].Status = rota.Up
		}
	}
	return Count{b.quorum, votes, b.voices}.counted(b.state.Catalog().SiteMap())
}

// Recount is Ballot.Count for the given votes of all vantages, such as those of a verdict.
func Recount(c *state.Catalog, id rota.TargetID, votes []rota.Vote) Count {
	q, _ := c.QuorumFor(id)
	return Count{q, votes, q.VotesOf(voters(votes))}.counted(c.SiteMap())
}

// counted leaves out the votes that do not count with Quorum.Dynamic. If nobody can vote, all stay, so that a quorum is missing.
func (all Count) counted(sites *rota.SiteMap) Count {
	if !all.Dynamic {
		return all
	}
	counted := withoutRegionalFailure(immutable.WithoutFunc(all.Votes, cannotVote), all.Quorum, sites)
	if len(counted) == len(all.Votes) || len(counted) == 0 {
		return all
	}
	return Count{all.Quorum, counted, all.VotesOf(voters(counted))}
}

// withoutRegionalFailure leaves out the votes for down if all come from the vantages of one region, and most others find the
// target up. Then they decide only for the clients of that region: see Verdict.UnreachableFrom.
func withoutRegionalFailure(votes []rota.Vote, q rota.Quorum, sites *rota.SiteMap) []rota.Vote {
	isDown := func(v rota.Vote) bool { return v.Status == rota.Down }
	if !slices.ContainsFunc(votes, isDown) {
		return votes
	}
	for _, site := range sites.Sites() {
		if slices.ContainsFunc(votes, func(v rota.Vote) bool { return isDown(v) && !slices.Contains(site.Vantages, v.Vantage) }) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(votes), func(v rota.Vote) bool { return slices.Contains(site.Vantages, v.Vantage) })
		if 2*q.CountVotes(others, rota.Up) > q.VotesOf(voters(others)) {
			return others
		}
	}
	return votes
}

func voters(votes []rota.Vote) []rota.Vantage {
	out := make([]rota.Vantage, len(votes))
	for i, v := range votes {
		out[i] = rota.Vantage{Name: v.Vantage, Site: v.Site}
	}
	return out
}
