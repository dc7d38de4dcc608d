package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// voter is a vantage together with the opinions from its report.
type voter struct {
	rota.Vantage
	opinions []*rota.Opinion // sorted by target
	absence
	cursor int // the position in opinions at which the next lookup begins
}

// absence says why a vantage cannot vote. It is zero if the vantage can.
type absence struct {
	cause     rota.VoteCause
	whyNoVote string // for people
}

func (a absence) canVote() bool { return a.cause == 0 }

// The reasons of missing votes.
const (
	OutOfContactReason = "out of contact"
	agentSilentReason  = "nothing was said"
)

// newVoters returns a voter for each configured vantage, sorted by name. decidesAlone means that this node cannot
// receive the reports of other vantages.
func newVoters(spec rota.Spec, reports []*rota.Report, now time.Time, decidesAlone bool) []voter {
	reportOf := make(map[string]*rota.Report, len(reports))
	for _, r := range reports {
		if r != nil && reportOf[r.Vantage] == nil {
			reportOf[r.Vantage] = r
		}
	}
	voters := make([]voter, 0, len(spec.Vantages))
	for _, vantage := range spec.Vantages {
		report := reportOf[vantage.Name]
		v := voter{Vantage: vantage, absence: absenceOf(report, spec.Quorum, now, decidesAlone)}
		if v.canVote() {
			v.opinions = report.Opinions
		}
		voters = append(voters, v)
	}
	slices.SortFunc(voters, func(a, b voter) int { return cmp.Compare(a.Name, b.Name) })
	return voters
}

// absenceOf returns why a vantage with this report cannot vote.
func absenceOf(report *rota.Report, q rota.Quorum, now time.Time, decidesAlone bool) absence {
	outOfContact := absence{rota.CauseOutOfContact, OutOfContactReason}
	if report == nil {
		if decidesAlone {
			return outOfContact
		}
		return absence{rota.CauseSilent, "silent"}
	}
	maxAge := maxReportAge(q)
	expired := now.Sub(report.At) > maxAge
	switch {
	case report.OutOfContact && (q.Dynamic || expired): // With a fixed quorum, the last report counts until it expires.
		return outOfContact
	case expired:
		return absence{rota.CauseExpired, "report is older than " + maxAge.String()}
	case report.Abstain != "":
		return absence{rota.CauseAbstains, "abstains: " + report.Abstain}
	}
	return absence{}
}

// newAgentVoter returns the voter for the targets whose health is reported by the endpoint's own agent.
func newAgentVoter(reports []*rota.Report) voter {
	agent := voter{Vantage: rota.Vantage{Name: rota.OwnAgent}, absence: absence{rota.CauseSilent, agentSilentReason}}
	for _, r := range reports {
		if r != nil && r.Vantage == rota.OwnAgent {
			agent.opinions = r.Opinions
			agent.absence = absence{}
		}
	}
	return agent
}

// opinion returns the voter's opinion on a target, or nil. It needs no search if the caller asks for the targets in order.
func (v *voter) opinion(id rota.TargetID) *rota.Opinion {
	isAtCursor := v.cursor < len(v.opinions) && v.opinions[v.cursor].Target == id
	if !isAtCursor {
		var found bool
		v.cursor, found = slices.BinarySearchFunc(v.opinions, id, compareTarget)
		if !found {
			return nil
		}
	}
	opinion := v.opinions[v.cursor]
	v.cursor++
	return opinion
}

func compareTarget(o *rota.Opinion, id rota.TargetID) int { return cmp.Compare(o.Target, id) }

// vote returns the voter's vote on a target. A missing vote has the status Unknown, and a cause.
func (v *voter) vote(id rota.TargetID) rota.Vote {
	vote := rota.Vote{Vantage: v.Name, Site: v.Site, Cause: v.cause, Reason: v.whyNoVote}
	if !v.canVote() {
		return vote
	}
	opinion := v.opinion(id)
	if opinion == nil {
		vote.Cause, vote.Reason = rota.CauseNotProbed, rota.NotProbedReason
		if v.Name == rota.OwnAgent {
			vote.Cause, vote.Reason = rota.CauseSilent, agentSilentReason
		}
		return vote
	}
	if opinion.Status <= rota.Draining { // A status that this release does not know counts as Unknown.
		vote.Status = opinion.Status
	}
	vote.Class, vote.Cause = opinion.Class, opinion.Cause
	vote.Weight = opinion.Weight

	// Reports lose detail when they are packed for the network: a success loses its reason and its time, and other times
	// are cut to milliseconds. The leader's own report is not packed, so the same detail is dropped here.
	// The endpoint's own agent keeps its details, and a success without a reason keeps its time until votesToStore.
	isDetailedSuccess := rota.PlainlyUp(opinion.Status, opinion.Class) && opinion.Reason != ""
	if isDetailedSuccess && v.Name != rota.OwnAgent {
		return vote
	}
	vote.Reason = opinion.Reason
	vote.Since = rota.TimeOfMillis(opinion.Since.UnixMilli())
	return vote
}
