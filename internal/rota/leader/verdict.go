package leader

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// decide returns the verdict that follows from the votes, and whether it differs from the last verdict.
//
// The status changes only if a quorum agrees. Votes for "draining" also count as votes for "down". For example, with a
// quorum of two, one vote for "draining" and one for "down" make the target down. Two votes for "draining" drain it.
func decide(q rota.Quorum, last rota.Verdict, votes []rota.Vote, voices int, now time.Time) (rota.Verdict, bool) {
	need, err := q.Needed(voices)
	if err != nil {
		return last, false // Without a valid quorum, the verdict stays.
	}
	quorumSaysUp := q.CountVotes(votes, rota.Up) >= need
	quorumSaysDown := q.Agreeing(votes, rota.Down) >= need
	next := last
	switch {
	case quorumSaysUp && quorumSaysDown: // A small quorum, such as "need: any", makes this possible.
		return last, false
	case quorumSaysUp:
		next.Status = rota.Up
		next.Weight = agreedWeight(q, last.Weight, votes, need)
	case quorumSaysDown && q.CountVotes(votes, rota.Draining) >= need:
		next.Status = rota.Draining
	case quorumSaysDown:
		next.Status = rota.Down
	}
	next.Unreachable = false
	if next.Status == rota.Down {
		next.Unreachable = agreedFailure(q, last.Unreachable, votes, need, findsUnreachable)
	}

	if next.Status == last.Status && next.Weight == last.Weight && next.Unreachable == last.Unreachable {
		return last, false
	}
	if next.Status != last.Status {
		next.Since = now
		next.Disputed = false
	}
	next.Need = need
	next.Votes = votes
	return next, true
}

// agreedFailure reports whether the failure of a target is of some kind, for example that the target is unreachable.
// The result stays as it was unless only the opposite finding has a quorum.
func agreedFailure(q rota.Quorum, was bool, votes []rota.Vote, need int, isOfKind func(rota.Vote) bool) bool {
	hasQuorum := func(ofKind bool) bool {
		return countFailures(q, votes, func(v rota.Vote) bool { return isOfKind(v) == ofKind }) >= need
	}
	opposite := !was
	if hasQuorum(opposite) && !hasQuorum(was) {
		return opposite
	}
	return was
}

func findsUnreachable(v rota.Vote) bool { return v.Class.Unreachable() }

func findsClosed(v rota.Vote) bool { return rota.IsClosed(v.Class, v.Cause) }

// isClosed returns Verdict.Closed for the next verdict.
func isClosed(last, next rota.Verdict, c Count) bool {
	if next.Status != rota.Down {
		return false
	}
	need, err := c.Needed(c.Voices)
	if err != nil {
		return last.Closed
	}
	return agreedFailure(c.Quorum, last.Closed, c.Votes, need, findsClosed)
}

// countFailures counts the votes for "down" that meet a condition.
func countFailures(q rota.Quorum, votes []rota.Vote, counts func(rota.Vote) bool) int {
	matching := slices.Clone(votes)
	for i := range matching {
		if !counts(matching[i]) {
			matching[i].Status = rota.Unknown // The vote stays in the list, because it counts for the size of its site.
		}
	}
	return q.CountVotes(matching, rota.Down)
}

// agreedWeight returns the weight of a target that is up. If a quorum reports weights, the result is their median.
// If a quorum reports no weight, the result is 0. Otherwise the last weight stays.
func agreedWeight(q rota.Quorum, last uint8, votes []rota.Vote, need int) uint8 {
	hasWeight := func(v rota.Vote) bool { return v.Weight != 0 }
	if last == 0 && !slices.ContainsFunc(votes, hasWeight) {
		return 0
	}
	if q.Of == "sites" {
		votes = weightVotesOfSites(votes)
	}
	weights, withoutWeight := reportedWeights(votes)
	switch {
	case len(weights) >= need:
		return lowerMedian(weights)
	case withoutWeight >= need:
		return 0
	}
	return last
}

// weightVotesOfSites merges the votes of each site into one vote. A site gets a vote only if most of its vantages
// agree on whether the target has a weight.
func weightVotesOfSites(votes []rota.Vote) (merged []rota.Vote) {
	bySite := map[string][]rota.Vote{}
	for _, v := range votes {
		site := rota.SiteOf(v.Site, v.Vantage)
		bySite[site] = append(bySite[site], v)
	}
	for _, ofSite := range bySite {
		majority := len(ofSite)/2 + 1
		weights, withoutWeight := reportedWeights(ofSite)
		switch {
		case len(weights) >= majority:
			merged = append(merged, rota.Vote{Status: rota.Up, Weight: lowerMedian(weights)})
		case withoutWeight >= majority:
			merged = append(merged, rota.Vote{Status: rota.Up})
		}
	}
	return merged
}

// reportedWeights returns the sorted weights of the votes for "up", and the number of such votes without a weight.
func reportedWeights(votes []rota.Vote) (weights []uint8, withoutWeight int) {
	for _, v := range votes {
		if v.Status != rota.Up {
			continue
		}
		if v.Weight == 0 {
			withoutWeight++
		} else {
			weights = append(weights, min(v.Weight, 100))
		}
	}
	slices.Sort(weights)
	return weights, withoutWeight
}

func lowerMedian(sorted []uint8) uint8 { return sorted[(len(sorted)-1)/2] }
