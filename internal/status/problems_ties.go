package status

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// tie is a check by which some vantages find an endpoint down, while neither down nor up has enough votes. So the last verdict stays.
type tie struct {
	checkVotes
	verdict    rota.Verdict
	first      rota.Vote // for down
	down, need int
}

// tieIn returns the first tie. It finds none if this node does not have all reports: the votes of the verdict are too old for this.
func (v *evidence) tieIn(votes []checkVotes) *tie {
	if !v.HasAllReports {
		return nil
	}
	for _, b := range votes {
		i := slices.IndexFunc(b.votes, func(x rota.Vote) bool { return x.Status == rota.Down })
		if i < 0 {
			continue
		}
		d := v.State.Verdict(b.target)
		c := leader.Recount(v.State.Catalog(), b.target, b.votes)
		need, err := c.Needed(c.Voices)
		if down := c.Agreeing(c.Votes, rota.Down); err == nil && d.Status != rota.Down && down < need && c.CountVotes(c.Votes, rota.Up) < need {
			return &tie{b, d, b.votes[i], down, need}
		}
	}
	return nil
}

// undecidedReason describes a tie, or returns "".
func (v *evidence) undecidedReason(votes []checkVotes) string {
	t := v.tieIn(votes)
	if t == nil {
		return ""
	}
	return text.CleanReason("%s finds it down, but it stays %v, because a change needs %s and has %d: %s",
		t.first.Vantage, t.verdict.Status, humanize.Count(t.need, "vote"), t.down, t.first.Reason)
}

// isOwnProblem reports whether a tie lasts longer than in an ordinary failure, which vantages find one after the other, and is not told as a dead address or a broken path.
func (t *tie) isOwnProblem(v *evidence) bool {
	return v.Now.Sub(t.first.Since) >= passingFor+t.Check.Interval+t.Check.Timeout && len(t.verdict.UnreachableFrom) == 0 &&
		slices.ContainsFunc(t.votes, func(x rota.Vote) bool { return x.Status == rota.Up })
}

// tieProblems returns one problem for each address that stays in answers because of a tie. With two nodes, that is all that shows when the site of one has lost its uplink.
func (in *situation) tieProblems(services iter.Seq[*rota.Service]) (out []Finding) {
	if !in.view.anyVoteAgainstUp() {
		return nil
	}
	position := map[netip.Addr]int{}
	for svc := range services {
		sel := in.state.Selection(svc.Name)
		for i := 0; sel != nil && i < len(svc.Endpoints); i++ {
			e := &svc.Endpoints[i]
			if m := sel.Candidate(e.Address); m == nil || !m.Serves() || in.view.OverrideAction(svc.Name, e.Address) != "" {
				continue
			}
			t := in.view.tieIn(in.view.votesByCheck(e))
			if t == nil || !t.isOwnProblem(&in.view.evidence) {
				continue
			}
			at, known := position[e.Address]
			if !known {
				at, out = len(out), append(out, t.finding(svc, e))
				position[e.Address] = at
			}
			out[at].Services = append(out[at].Services, svc.Name.Short())
		}
	}
	return out
}

func (t *tie) finding(svc *rota.Service, e *rota.Endpoint) Finding {
	p := Problem{Kind: problemUnreachable, Subject: e.Address.String() + " from " + t.first.Vantage, Since: t.first.Since, Next: "rota explain " + text.ShellWord(svc.Name.Short())}
	return Finding{Problem: p, write: func(p *Problem) {
		p.addCause(fmt.Sprintf("%s is down for %s but up for other nodes or agents, and neither side has enough votes to decide.", e.Address, t.first.Vantage))
		p.addText(text.CleanReason("%s says: %s", t.first.Vantage, t.first.Reason) + ".")
		p.addEffect("The address stays in the answer, although clients may be unable to reach it.")
		p.addAdvice("If clients cannot reach it, run `rota drain " + text.ShellWord(e.Address.String()) + "`. To avoid tied votes, add a node or agent at another site.")
		p.addServices()
	}}
}

// anyVoteAgainstUp reports whether some vantage finds a target down whose verdict is up.
func (v *evidence) anyVoteAgainstUp() bool { return v.HasAllReports && v.findDissent().againstUp }
