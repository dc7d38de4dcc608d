package leader

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Ballot counts the votes in a set of reports. It is not safe for concurrent use.
type Ballot struct {
	state *state.State
	now   time.Time

	quorum     rota.Quorum
	voices     int // the number of vantages, or the number of sites if the quorum counts sites
	vantages   []voter
	agent      voter
	failsAlone map[string]bool // caches the result of aloneSeesMostFail for each vantage
	disputes   *disputeTimers  // Judge starts and stops these timers, unless the field is nil
	starting   []netip.Addr    // the addresses of the servers whose nodes have just started
}

// NewBallot prepares to count the votes in the reports. Each vantage may have at most one report, and the reports of
// unknown vantages are ignored. now comes from the clock that stamps the reports.
func NewBallot(s *state.State, reports []*rota.Report, now time.Time) *Ballot {
	spec := s.SpecWithoutServices()
	return &Ballot{
		state:    s,
		now:      now,
		quorum:   spec.Quorum,
		voices:   spec.Quorum.VotesOf(spec.Vantages),
		vantages: newVoters(spec, reports, now, s.DecidesAlone()),
		agent:    newAgentVoter(reports),
		starting: startingAddresses(spec, reports, now),
	}
}

// Judge counts the votes on the targets, and returns the verdicts that change. It is fastest for sorted targets.
func (b *Ballot) Judge(targets []rota.TargetID) []rota.Verdict {
	buffer := make([]rota.Vote, len(b.vantages))
	known := b.state.TargetSet()
	var changed []rota.Verdict
	for _, id := range targets {
		if !known.Has(id) {
			continue
		}
		votes, count := b.votesOn(id, buffer)
		verdict, differs := b.verdictOn(id, votes, &count)
		if differs {
			verdict.Votes = b.votesToStore(votes)
			changed = append(changed, verdict)
		}
		if b.disputes != nil {
			b.disputes.observe(b, verdict, count)
		}
	}
	return changed
}

// verdictOn returns the next verdict on a target, and whether that verdict needs an event. votes has the votes of all
// vantages, while count has only those that count for the quorum.
func (b *Ballot) verdictOn(id rota.TargetID, votes []rota.Vote, count *Count) (next rota.Verdict, differs bool) {
	last := b.state.Verdict(id)
	next, differs = decide(count.Quorum, last, count.Votes, count.Voices, b.now)
	next.Withdrawn = b.isWithdrawn(last, next)
	next.Starting = b.isStarting(last, next, *count)
	next.Closed = isClosed(last, next, *count)
	next.UnreachableFrom = b.unreachableFrom(&next, votes)
	if b.state.IsLocal() && next.Status == rota.Up { // The vote of this node alone cannot end a dispute.
		next.Disputed = b.state.Committed().Verdict(id).Disputed
	}
	marksDiffer := next.Starting != last.Starting || next.Closed != last.Closed
	detailsDiffer := marksDiffer || !slices.Equal(next.UnreachableFrom, last.UnreachableFrom)
	return next, differs || detailsDiffer
}

// Votes returns the vote of each configured vantage on a target, sorted by vantage. If the endpoint's own agent reports
// the health of the target, that agent has the only vote.
func (b *Ballot) Votes(id rota.TargetID) []rota.Vote {
	votes, _ := b.votesOn(id, nil)
	return votes
}

// votesOn returns all votes on a target, and the votes that count. It reuses the buffer, which may be nil.
func (b *Ballot) votesOn(id rota.TargetID, buffer []rota.Vote) ([]rota.Vote, Count) {
	votes := buffer[:0]
	if id.IsReported() {
		// No vantage probes this target. The endpoint's own agent reports its health, and has the only vote.
		votes = append(votes, b.agent.vote(id))
		return votes, Count{Quorum: state.AgentQuorum, Votes: votes, Voices: 1}
	}
	for i := range b.vantages {
		votes = append(votes, b.vantages[i].vote(id))
	}
	if len(votes) > 1 {
		b.discountLoneVote(votes)
	}
	all := Count{Quorum: b.quorum, Votes: votes, Voices: b.voices}
	return votes, all.applyDynamicQuorum(b.state.Catalog().SiteMap())
}

// votesToStore copies the votes for a verdict, without the times of ordinary successes. Most healthy targets then have
// identical votes, and can share them in memory.
func (b *Ballot) votesToStore(votes []rota.Vote) []rota.Vote {
	stored := slices.Clone(votes)
	for i := range stored {
		vote := &stored[i]
		if rota.PlainlyUp(vote.Status, vote.Class) && vote.Reason == "" {
			vote.Since = time.Time{}
		}
	}
	return stored
}
