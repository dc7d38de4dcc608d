package status

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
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

// tieProblems returns one problem for each address that is disputed, or that stays in answers because of a tie.
func (in *situation) tieProblems(services iter.Seq[*rota.Service]) (out []Finding) {
	position := map[netip.Addr]int{}
	moved := map[netip.Addr][]serviceTrouble{} // the services whose standby serves in place of the address
	for svc := range services {
		sel := in.state.Selection(svc.Name)
		for i := 0; sel != nil && i < len(svc.Endpoints); i++ {
			e := &svc.Endpoints[i]
			m := sel.Candidate(e.Address)
			if m == nil || in.view.OverrideAction(svc.Name, e.Address) != "" {
				continue
			}
			t := in.view.disputeOf(e)
			if t == nil && m.Serves() {
				t = in.lastingTieOf(e)
			}
			if t == nil {
				continue
			}
			at, known := position[e.Address]
			if !known {
				at, out = len(out), append(out, t.finding(svc, m))
				position[e.Address] = at
			} else if m.Serves() { // the worst effect is told
				out[at].write = t.finding(svc, m).write
			}
			out[at].Services = append(out[at].Services, svc.Name.Short())
			if m.Cause != selection.CauseDisputed {
				continue
			}
			if x := in.view.examine(&serviceClass{Service: svc}); x.standbyServes() {
				moved[e.Address] = append(moved[e.Address], x)
			}
		}
	}
	for address, services := range moved { // the failover matters more to people than the tie
		f, g := &out[position[address]], &troubleGroup{kind: problemDegraded, services: services}
		f.setServed(in.view, g)
		f.title = func() string { return in.failoverTitle(g) }
	}
	return out
}

// lastingTieOf makes the cheaper test first. anyVoteAgainstUp reads all reports once, which saves time for a list of
// services, but would take most of the time of a single service's page during a large outage.
func (in *situation) lastingTieOf(e *rota.Endpoint) *tie {
	v := &in.view.evidence
	if in.subject == nil && !v.anyVoteAgainstUp() {
		return nil
	}
	t := v.tieIn(v.votesByCheck(e))
	if t != nil && t.isOwnProblem(v) && v.anyVoteAgainstUp() {
		return t
	}
	return nil
}

// disputeOf returns the tie for which the leader has marked a verdict on an endpoint, or nil. An endpoint that is down has
// that problem already.
func (v *evidence) disputeOf(e *rota.Endpoint) *tie {
	for _, u := range v.State.Health().BestChecks(e) {
		d := v.State.Verdict(e.Target(u).ID)
		if u.Observe || !d.Disputed || d.Status == rota.Down {
			continue
		}
		if i := slices.IndexFunc(d.Votes, func(x rota.Vote) bool { return x.Status == rota.Down || x.Status == rota.Draining }); i >= 0 {
			return &tie{verdict: d, first: d.Votes[i]}
		}
	}
	return nil
}

func (t *tie) finding(svc *rota.Service, m *selection.Candidate) Finding {
	address, vantage := m.Address.String(), t.first.Vantage
	p := Problem{Kind: problemUnreachable, Subject: address + " from " + vantage, Since: t.first.Since, Next: "rota explain " + text.ShellWord(svc.Name.Short())}
	serves, left := m.Serves(), m.Cause == selection.CauseDisputed
	return Finding{Problem: p, write: func(p *Problem) {
		p.addCause(fmt.Sprintf("%s is down for %s but up for other nodes or agents, and neither side has enough votes to decide.", address, vantage))
		p.addText(text.CleanReason("%s says: %s", vantage, t.first.Reason) + ".")
		switch {
		case serves:
			p.addEffect("The address stays in the answer, although clients may be unable to reach it.")
			p.addAdvice("If clients cannot reach it, run `rota drain " + text.ShellWord(address) + " --reason unreachable`. " +
				"To avoid tied votes, add a node or agent at another site.")
		case left:
			p.addEffect("rota leaves the address out of the answer, because other endpoints are not disputed.")
			p.addAdvice("Check the firewall and the port forwarding in front of that server. If only " + vantage +
				" cannot reach it, `rota force up " + text.ShellWord(address) + " --reason reachable` brings the clients back.")
		default:
			p.addEffect("The address is not in use now, but clients may be unable to reach it after a failover.")
			p.addAdvice("Check the firewall and the port forwarding in front of that server.")
		}
		p.addServices()
	}}
}

// anyVoteAgainstUp reports whether some vantage finds a target down whose verdict is up.
func (v *evidence) anyVoteAgainstUp() bool { return v.HasAllReports && v.findDissent().againstUp }
