package status

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// sight is what the vantages see of endpoints that are down: the same of each.
type sight struct {
	monitor     string // of the check that fails, or of an alias; empty: none
	endpoints   []*rota.Endpoint
	class       rota.Class
	reason      string   // that most votes have
	by, against []string // vantages for which they are down, and up
	since       time.Time
	voices      int // votes that there are
}

// sights groups the failing endpoints of a service by what is seen of them, the largest group first, and of equal ones the newest.
func (v *evidence) sights(n rota.Name, failing []*rota.Endpoint) []sight {
	all := make([]sight, len(failing))
	for i, e := range failing {
		worst, _, _ := v.State.DecidingVerdict(n, e)
		all[i] = v.sight(e, worst, v.votes(worst.Target))
	}
	return groupSights(all)
}

// deadSights is sights for the endpoints that clients get although they fail.
func (v *evidence) deadSights(d *deadAnswer) []sight {
	all := make([]sight, len(d.failures))
	for i, f := range d.failures {
		all[i] = v.sight(f.Endpoint, f.verdict, f.votes)
	}
	return groupSights(all)
}

func groupSights(all []sight) []sight {
	var out []sight
	for _, s := range all {
		i := slices.IndexFunc(out, func(o sight) bool {
			sameFault := o.class == s.class && o.reason == s.reason
			sameMonitor := o.monitor == s.monitor && o.hasOwnMonitors() == s.hasOwnMonitors()
			sameVotes := slices.Equal(o.by, s.by) && slices.Equal(o.against, s.against)
			return sameFault && sameMonitor && sameVotes
		})
		if i < 0 {
			out = append(out, s)
			continue
		}
		out[i].endpoints = append(out[i].endpoints, s.endpoints...)
	}
	slices.SortStableFunc(out, func(a, b sight) int {
		return cmp.Or(cmp.Compare(len(b.endpoints), len(a.endpoints)), b.since.Compare(a.since))
	})
	return out
}

// sight returns what the vantages see of an endpoint that is down: now, or if that has changed already, at the time of the verdict.
func (v *evidence) sight(e *rota.Endpoint, worst rota.Verdict, votes []rota.Vote) sight {
	_, voices := v.State.Catalog().QuorumFor(worst.Target)
	s := sight{endpoints: []*rota.Endpoint{e}, voices: voices, since: worst.Since}
	if at := askedAt(e, worst.Target); e.OnlyMonitored() || at != cmp.Or(e.Monitor, e.Address).String() {
		s.monitor = at
	}
	isDown := func(x rota.Vote) bool { return x.Status == rota.Down || x.Status == rota.Draining }
	stored := !slices.ContainsFunc(votes, isDown)
	if stored {
		votes = worst.Votes
	} else if !v.HasAllReports && !v.alone && worst.Status == rota.Down {
		votes = v.withoutOutdatedFailures(worst, votes)
	}
	count := map[string]int{}
	for _, x := range votes {
		switch {
		case isDown(x):
			s.by = append(s.by, x.Vantage)
			reason := explain.FailureOf(x)
			count[reason]++
			if count[reason] > count[s.reason] || s.reason == "" {
				s.class, s.reason = x.Class, reason
			}
		case x.Status == rota.Up && !stored && v.hearsFrom(x.Vantage): // a verdict is often taken before the last vantages notice the fault
			s.against = append(s.against, x.Vantage)
		}
	}
	return s
}

// withoutOutdatedFailures leaves out the remembered votes for down whose reason LatestVotes no longer has.
func (v *evidence) withoutOutdatedFailures(d rota.Verdict, votes []rota.Vote) []rota.Vote {
	latest := v.LatestVotes(d)
	return immutable.Filter(votes, func(vote rota.Vote) bool {
		hasSameReason := func(x rota.Vote) bool { return explain.FailureOf(x) == explain.FailureOf(vote) }
		return vote.Status != rota.Down || slices.ContainsFunc(latest, hasSameReason)
	})
}

// hasOwnMonitors reports whether each endpoint has a monitor of its own, which is probed in its place.
func (s *sight) hasOwnMonitors() bool { return s.monitor == "" && s.endpoints[0].Monitor.IsValid() }

// monitors returns the hosts that fail in place of the endpoints, or nil if the endpoints themselves fail.
func (s *sight) monitors() []string {
	if s.monitor != "" {
		return []string{s.monitor}
	}
	var out []string
	for _, e := range s.endpoints {
		if e.Monitor.IsValid() && e.Monitor != e.Address {
			out = append(out, e.Monitor.String())
		}
	}
	return humanize.Distinct(out)
}

// monitorsText returns such as "the monitor 192.0.2.5".
func monitorsText(hosts []string) string {
	if len(hosts) == 1 {
		return "the monitor " + hosts[0]
	}
	return "the monitors " + humanize.Names(hosts, maxNamed)
}

// sentence says who sees what, such as "fra1 and nyc1 cannot connect to 192.0.2.10 (refused), but ams1 still reaches it".
func (s *sight) sentence() string {
	names := immutable.Mapped(s.endpoints, serverText)
	them, many := humanize.Names(names, maxNamed), len(s.by) > 1
	if s.endpoints[0].FollowsTarget { // nobody probes it
		return them + " is down" + humanize.InBrackets(s.reason)
	}
	if monitors := s.monitors(); len(monitors) > 0 {
		them, names = monitorsText(monitors)+" of "+them, monitors
	}
	who := humanize.Names(s.by, maxNamed)
	switch {
	case s.reason == rota.NameFailsReason, s.class == rota.ClassStale:
		return them + ": " + s.reason
	case slices.Equal(s.by, []string{rota.OwnAgent}):
		return them + ": reported as down" + humanize.InBrackets(s.reason)
	case len(s.by) == 0 || s.voices == 1:
		who, many = "rota", false
	}
	phase, detail, _ := strings.Cut(s.reason, ": ")
	text, noConnection := "", phase == "connect" && detail != ""
	switch {
	case noConnection:
		text = fmt.Sprintf("%s cannot connect to %s (%s)", who, them, detail)
	case s.class == rota.ClassStatus && strings.HasPrefix(s.reason, "status "):
		status, _, _ := strings.Cut(s.reason, ",")
		text = fmt.Sprintf("%s %s %s from %s", who, verb("get", many), status, them)
	default:
		text = fmt.Sprintf("%s %s %s down%s", who, verb("find", many), them, humanize.InBrackets(s.reason))
	}
	if len(s.against) == 0 {
		return text
	}
	others := humanize.Names(s.against, maxNamed)
	it := "it"
	if len(names) > 1 {
		it = "them"
	}
	switch {
	case noConnection && len(s.against) > 1:
		return text + ", but " + others + " still reach " + it
	case noConnection:
		return text + ", but " + others + " still reaches " + it
	}
	return fmt.Sprintf("%s, but %s %s %s up", text, others, verb("find", len(s.against) > 1), it)
}

// addSights adds who sees what as the cause.
func addSights(p *problem.Problem, seen []sight) {
	for _, s := range sightSentences(seen) {
		p.AddCause(s)
	}
}

// sightSentences says who sees what.
func sightSentences(seen []sight) []string {
	var out []string
	more := 0
	for i := range seen {
		if i < maxReasons {
			out = append(out, seen[i].sentence()+".")
		} else {
			more += len(seen[i].endpoints)
		}
	}
	if more > 0 {
		out = append(out, humanize.Clause(humanize.Count(more, "more endpoint"), "is down for other reasons."))
	}
	return out
}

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
	return v.Now.Sub(t.first.Since) >= problem.PassingFor+t.Check.Interval+t.Check.Timeout && len(t.verdict.UnreachableFrom) == 0 &&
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
			t := in.view.disputeOf(svc.Name, e)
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
		f, g := &out[position[address]], &troubleGroup{kind: problem.KindDegraded, services: services}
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
func (v *evidence) disputeOf(n rota.Name, e *rota.Endpoint) *tie {
	for _, u := range v.State.Health().BestChecks(e) {
		d := v.State.Verdict(v.State.TargetOf(n, e, u))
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
	p := problem.Problem{Kind: problem.KindUnreachable, Subject: address + " from " + vantage, Since: t.first.Since, Next: "rota explain " + text.ShellWord(svc.Name.Short())}
	serves, left := m.Serves(), m.Cause == selection.CauseDisputed
	return Finding{Problem: p, write: func(p *problem.Problem) {
		p.AddCause(fmt.Sprintf("%s is down for %s but up for other nodes or agents, and neither side has enough votes to decide.", address, vantage))
		p.AddText(text.CleanReason("%s says: %s", vantage, t.first.Reason) + ".")
		switch {
		case serves:
			p.AddEffect("The address stays in the answer, although clients may be unable to reach it.")
			p.AddAdvice("If clients cannot reach it, run `rota drain " + text.ShellWord(address) + " --reason unreachable`. " +
				"To avoid tied votes, add a node or agent at another site.")
		case left:
			p.AddEffect("rota leaves the address out of the answer, because other endpoints are not disputed.")
			p.AddAdvice("Check the firewall and the port forwarding in front of that server. If only " + vantage +
				" cannot reach it, `rota force up " + text.ShellWord(address) + " --reason reachable` brings the clients back.")
		default:
			p.AddEffect("The address is not in use now, but clients may be unable to reach it after a failover.")
			p.AddAdvice("Check the firewall and the port forwarding in front of that server.")
		}
		addServices(p)
	}}
}

// anyVoteAgainstUp reports whether some vantage finds a target down whose verdict is up.
func (v *evidence) anyVoteAgainstUp() bool { return v.HasAllReports && v.findDissent().againstUp }
