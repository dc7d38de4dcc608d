package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// aloneProblem says that this node decides alone, and why.
func aloneProblem(c *ClusterStatus, silent []cluster.Member, now time.Time) *Finding {
	p := &Finding{Problem: problem.Problem{Kind: problem.KindUndecided, Subject: c.Node, Node: c.Node, Since: c.AloneSince, Alone: true, Next: "rota cluster status"}}
	var why string
	switch {
	case c.Decides && c.StaleSince.IsZero():
		p.Kind, p.Scope, p.TroubleKind = problem.KindNode, problem.ScopeAll, rota.TroubleStillAlone
		p.markAsWait(waitLevel(rota.Later(c.StalledUntil, c.AloneSince), now, problem.DoubtPatience))
		if c.Leader == c.Node {
			p.AddCause(c.Node + " is the leader again, but still decides alone for " + describeAloneFor(c.AloneFor) + ", until new probes confirm the verdicts.")
		} else {
			p.AddCause(c.Node + " still decides alone for " + describeAloneFor(c.AloneFor) + ", until the leader has received this node's overrides and current check results.")
		}
		return p
	case slices.ContainsFunc(c.Troubles, func(t rota.Trouble) bool { return t.Kind == rota.TroubleLease }):
		why = "it cannot read its Lease from the Kubernetes API server"
	case slices.ContainsFunc(c.Troubles, func(t rota.Trouble) bool { return t.Kind == rota.TroubleMissingVotes }):
		why = "too few votes reach the leader"
	case c.Voters == 1 && c.Voter, c.Leader != "" && !c.Decides:
		why = "new events cannot be stored"
	case c.Leader != "":
		why = "it receives nothing new from the leader " + c.Leader
		p.lacksOnlyLeader = c.Voters > 1 // each return of the other nodes passes through this state
	default:
		why, p.lacksOnlyLeader = "it reaches no leader", true
	}
	p.AddCause(c.Node + " decides alone for " + describeAloneFor(c.AloneFor) + ", because " + why + ".")
	if len(c.AloneFor) > 0 { // the secondaries of that DNS follow it as usual
		p.AddEffect("Failover continues there as long as this node can write.")
	} else {
		p.AddEffect("This node's changes do not reach secondary name servers or DNS providers.")
	}
	p.AddAdvice("To drain or fail over on this node, add --here to the command.")
	addSilent(&p.Problem, silent)
	return p
}

// NoLeaderLasts returns the problem that elections follow each other, because disks take no events. No single moment shows that.
func NoLeaderLasts(node string, since time.Time) *Finding {
	p := problem.Problem{Kind: problem.KindUndecided, Subject: node, Node: node, Since: since.UTC().Round(0), Next: "rota cluster status"}
	p.AddCause("The event log of " + node + " cannot be written, and no node stays leader for long.")
	p.AddEffect("No change reaches secondary name servers or DNS providers.")
	p.AddAdvice("Free up disk space on the nodes.")
	p.SetDefaults()
	return &Finding{Problem: p, About: []string{node}}
}

// aloneNote says that this node has chosen the answer of a service, or is empty.
func (v *View) aloneNote(svc *rota.Service) string {
	if !v.State.DecidedLocally(svc.Name) {
		return ""
	}
	if !v.State.DecidesAlone() {
		return "an endpoint has returned earlier on " + v.node + "; the leader still waits for min_hold or slow_start"
	}
	return "decided by " + v.node + " alone, only for " + describeAloneFor(v.aloneFor)
}

// describeAloneFor puts ClusterHealth.AloneFor into words.
func describeAloneFor(publishers []string) string {
	const own = "its own name server"
	names := slices.Clone(publishers)
	if i := slices.Index(names, rota.Embedded); i >= 0 {
		names[i] = own
	}
	return cmp.Or(strings.Join(names, " and "), own)
}

// writesAlone reports whether this node writes to a publisher without a leader.
func (v *View) writesAlone(publisher string) bool {
	return slices.ContainsFunc(v.Publishers, func(p PublisherStatus) bool { return p.Alone && p.Publisher == publisher })
}

// ReadsDNS reports whether this node knows the records of a publisher: it runs the publisher, or has the leader's facts.
func (v *View) ReadsDNS(publisher string) bool { return v.HasAllReports || v.writesAlone(publisher) }

// lagsBehindCopy reports whether a publisher is known to have the committed records, and not those that this node has chosen.
func (v *View) lagsBehindCopy(svc *rota.Service, publisher string) bool {
	return v.State.DecidedLocally(svc.Name) && !slices.Contains(v.aloneFor, publisher) && (v.State.DecidesAlone() || !v.HasAllReports)
}

// committedOutlet returns a DNS that has what was committed, because it gets nothing that this node decides alone.
func (v *View) committedOutlet(svc *rota.Service, publisher, why string) outlet {
	o := outlet{publisher: publisher, known: true, has: map[string]bool{}, lags: why}
	for _, w := range wantsOf(v.State.Committed(), svc, publisher) {
		for _, d := range w.Set.Data {
			o.has[d] = true
		}
	}
	return o
}

// isTransferred reports whether secondaries get a service.
func isTransferred(st *state.State, svc *rota.Service) bool {
	var zone state.SharedZone
	for _, z := range st.Revision().Zones() {
		if svc.Name.In(z.Name) && len(z.Name) > len(zone.Name) {
			zone = z
		}
	}
	return zone.Transferred && slices.Contains(svc.Publish, rota.Embedded)
}

// whyWaits says why a node that cannot commit keeps a dead address in the answer of a service, or is empty.
func (v *View) whyWaits(svc *rota.Service, m *selection.Candidate) string {
	switch {
	case !v.State.DecidesAlone() || m.Health == rota.Down:
		return ""
	case v.State.AwaitsFirstProbe(svc.Name):
		return "this node decides alone, and is waiting for its first check of the standby"
	case svc.Policy.WithoutLeader == rota.WithoutLeaderKeep:
		return "no leader decides, and the service has without_leader: keep"
	case !svc.Policy.FailsOverLocally():
		return "no leader decides, and the service has failback: " + string(svc.Policy.Failback)
	}
	return "this node decides alone, and finds no other endpoint up"
}

// remedyHere returns the command with which this node alone stops answering dead addresses, or "".
func (v *View) remedyHere(svc *rota.Service, sel *selection.Selection, dead []netip.Addr) string {
	if !v.sources.OrdersHere || v.Removed || v.nodeFreeze != nil || !slices.Contains(svc.Publish, rota.Embedded) && !slices.ContainsFunc(svc.Publish, v.writesAlone) {
		return ""
	}
	drainable := v.drainable(svc, sel)
	if len(dead) > 0 && !slices.Contains(drainable, dead[0]) && sel.AwaitsFailback() {
		return "rota failback " + text.ShellWord(svc.Name.Short()) + " --here"
	}
	if len(dead) == 0 || !slices.Contains(drainable, dead[0]) {
		return ""
	}
	best := slices.MinFunc(svc.Endpoints, func(a, b rota.Endpoint) int { return cmp.Compare(a.Priority, b.Priority) }).Priority
	if slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool {
		return e.Priority == best && !slices.Contains(drainable, e.Address) || e.Priority != best && slices.Contains(dead, e.Address)
	}) {
		return selection.DrainDead(svc.Name.Short()) + " --here"
	}
	return "rota failover " + text.ShellWord(svc.Name.Short()) + " --here --reason down"
}

// anyNameWaitsForLeader reports whether the configuration forbids a failover without a leader for some name. That is
// somebody's choice, so it does not make a reboot urgent. If the server of such a name fails, its dead address is reported.
func (in *situation) anyNameWaitsForLeader() bool {
	for range in.state.ServiceList().Like(func(svc *rota.Service) bool { return !svc.Policy.FailsOverLocally() }) {
		return true
	}
	return false
}

// canMoveEveryName is mayMoveEveryName, and also demands that no DNS fails at the moment.
func (in *situation) canMoveEveryName() bool {
	fails := func(publisher string) bool {
		return slices.ContainsFunc(in.publishers.zonesOf(publisher), func(z PublishedZone) bool { return z.State == ZoneFailing })
	}
	return in.mayMoveEveryName() && !slices.ContainsFunc(in.cluster.AloneFor, fails)
}

// mayMoveEveryName reports whether a node without a leader can still see failures, and is allowed to change every name.
func (in *situation) mayMoveEveryName() bool {
	c := in.cluster
	isBlind := slices.ContainsFunc(c.Troubles, func(t rota.Trouble) bool { return t.Kind == rota.TroubleAbstains && t.Node == "" })
	if isBlind || in.freeze.Cluster != nil || in.freeze.Node != nil {
		return false
	}
	hasSecondaries := slices.ContainsFunc(in.state.Revision().Zones(), func(z state.SharedZone) bool { return z.Transferred })
	follows := func(publisher string) bool {
		if publisher == rota.Embedded {
			return in.hasNameServer && !hasSecondaries
		}
		return slices.Contains(c.AloneFor, publisher)
	}
	isUnprotected := func(svc *rota.Service) bool {
		return slices.ContainsFunc(svc.Publish, func(p string) bool { return !follows(p) })
	}
	for range in.state.ServiceList().Like(isUnprotected) {
		return false
	}
	return true
}

// Two nodes that have lost each other cannot tell a dead server from a broken line, unless the other node writes to a DNS
// that both can read. Then an address that this node finds down is only unreachable, and nobody is advised to fail over.

// signsOfLife returns the signs that count now. A sign outlasts its wait for a moment, because this node then removes the
// address, and the other node needs some seconds to put it back.
func (v *View) signsOfLife() (out []rota.SignOfLife) {
	for _, p := range v.Publishers {
		for i := 0; p.Alone && i < len(p.Zones); i++ {
			for _, sign := range p.Zones[i].SignsOfLife {
				if v.Now.Before(sign.Until.Add(problem.PassingFor)) {
					out = append(out, sign)
				}
			}
		}
	}
	return out
}

// isBehindBrokenLine reports whether the other node has written the address of an endpoint, or an address at its site.
// An endpoint that the last leader had found down is dead, whatever happened to the line since.
func (v *View) isBehindBrokenLine(svc *rota.Service, e *rota.Endpoint) bool {
	if !v.State.DecidesAlone() {
		return false
	}
	if committed, _, _ := v.State.Committed().DecidingVerdict(svc.Name, e); committed.Status == rota.Down {
		return false
	}
	return slices.ContainsFunc(v.signsOfLife(), func(sign rota.SignOfLife) bool {
		return sign.Address == e.Address || sign.Site != "" && sign.Site == e.Site
	})
}

// isOnlyUnreachable reports whether all failing endpoints of a service are behind a broken line.
func (v *View) isOnlyUnreachable(t *serviceTrouble) bool {
	for _, e := range t.failing {
		if !v.isBehindBrokenLine(t.Service, e) {
			return false
		}
	}
	return len(t.failing) > 0
}

// lineProblems says that only the connection between two nodes has failed, if there is a sign of that.
func (v *View) lineProblems() []Finding {
	signs := v.signsOfLife()
	if len(signs) == 0 {
		return nil
	}
	newest := slices.MaxFunc(signs, func(a, b rota.SignOfLife) int { return a.Seen.Compare(b.Seen) })
	var addresses []netip.Addr
	for _, sign := range signs {
		addresses = append(addresses, sign.Address)
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	names := humanize.Strings(slices.Compact(addresses))
	clock := func(t time.Time) string { return t.UTC().Format(time.TimeOnly) + " UTC" }

	p := problem.Problem{Kind: problem.KindUnreachable, Subject: "the other node's site from " + v.node, Node: v.node, Next: "rota cluster status"}
	p.AddCause(fmt.Sprintf("Probably only the connection between the nodes is down. %s cannot reach %s, but the other node "+
		"could at %s, as its write to the DNS shows.", v.node, humanize.Names(names, maxNamed), clock(newest.Seen)))
	p.AddEffect(fmt.Sprintf("rota keeps such addresses in the DNS until %s, even if that server dies.", clock(newest.Until)))
	p.AddAdvice(fmt.Sprintf("Repair the connection, and do not fail over a database while the other server may be running. "+
		"If that server is really down, `%s` ends the wait, and moves all services away from it.", selection.DrainHere(names[0])))
	return []Finding{{Problem: p}}
}
