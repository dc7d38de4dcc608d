package readiness

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// judgeNodes asks whether rota would still decide and publish after the failure of each machine in the answer.
func (s *service) judgeNodes() {
	s.judgeFreeze()
	s.judgeUplinks()
	switch {
	case s.facts.Election == Lease:
		s.add(notTried(rota.ConditionNode, "", "rota does not know on which machines its pods and the Kubernetes API server run"))
		return
	case s.facts.OtherNodesUnknown:
		s.add(notTried(rota.ConditionNode, "", "the other nodes of the cluster are unknown; `rota status` on a running node knows them"))
		return
	}
	if o := s.obstacleWithout(nil, nil); o.exists() {
		s.add(defect(NodesDown, "", o.effect, o.cure).neverIf(true))
		return
	}
	for i := range s.machines {
		s.judgeNodesOn(&s.machines[i])
	}
}

func (s *service) judgeFreeze() {
	if s.facts.Frozen || s.facts.State.Committed().Frozen() != nil {
		s.add(defect(Frozen, "", "a freeze stops all automatic changes", "end the freeze with `rota thaw`"))
	}
	if s.Disabled {
		s.add(risk(Frozen, "", "the service is disabled, so its answer does not change", Frozen.row().Cure))
	}
}

func (s *service) judgeUplinks() {
	for _, n := range s.facts.Nodes {
		switch {
		case n.Uplink == nil, n.Uplink.Result == Holds:
		case n.Uplink.Result == Fails:
			evidence := withDetail("the check vantage.uplink of node "+n.Name+" has never answered", n.Uplink.Text)
			s.add(defect(UplinkNeverUp, n.Name, evidence, cmp.Or(n.Uplink.Cure, "correct vantage.uplink, or open the firewall for it")))
		default:
			s.add(notTried(rota.ConditionNode, n.Name, "the check vantage.uplink of node "+n.Name+" has no result"))
		}
	}
}

func (s *service) judgeNodesOn(m *machine) {
	addRisk := func(cause Cause, o obstacle) {
		evidence := "rota runs on " + m.label + " (node " + listed(m.nodes.names()) + "), and if that server fails, " + o.effect
		s.add(risk(cause, m.label, evidence, o.cure))
	}
	if o := s.obstacleWithout(m.nodes, nil); o.exists() {
		addRisk(NodeOnEndpoint, o)
		return
	}
	if o := s.unreceivedReports(m, m.nodes); o.exists() {
		addRisk(NoCheck, o) // `rota test` calls this unnoticed, and the same word of accept_risks must cover both
		return
	}
	var down nodeSet
	lost := m.nodes
	for i := range s.facts.Nodes {
		if n := &s.facts.Nodes[i]; n.Down && !m.nodes.has(n) {
			down, lost = down.with(n), lost.with(n)
		}
	}
	silent := s.facts.SilentVantages
	obstacleAfter := func(lost nodeSet) obstacle {
		return cmp.Or(s.obstacleWithout(lost, silent), s.unreceivedReports(m, lost))
	}
	if o := obstacleAfter(lost); o.exists() {
		subject := listed(slices.Compact(slices.Sorted(slices.Values(append(down.names(), silent...)))))
		evidence := "rota gets no votes from " + subject + ", so if " + m.label + " fails, " + o.effect
		s.add(defect(NodesDown, subject, evidence,
			"start that node or agent, or repair its connection; `rota get vantages` has details"))
		return
	}
	for i := range s.facts.Nodes {
		if n := &s.facts.Nodes[i]; m.mayRun(n) && obstacleAfter(lost.with(n)).exists() {
			s.add(notTried(rota.ConditionNode, n.Name, "rota knows no public address of node "+n.Name+
				", so it cannot tell whether that node runs on an endpoint's machine"))
		}
	}
}

// obstacle says why rota could not fail a service over. The zero value means that it could.
type obstacle struct {
	effect string // a clause
	cure   string
}

func (o obstacle) exists() bool { return o.effect != "" }

const addThirdNode = "add a third node on another machine"

// obstacleWithout returns what keeps the other nodes from failing the service over when some nodes are lost, and
// some vantages are silent.
func (s *service) obstacleWithout(lost nodeSet, silent []string) obstacle {
	if len(lost) > 0 && len(lost) == len(s.facts.Nodes) {
		return obstacle{"no node is left to change the DNS", "run rota on the standby or on another machine, or on both servers as a cluster"}
	}
	if s.keepsLeader(lost) {
		return s.missingVotes(lost.names(), silent)
	}
	return s.obstacleWithoutLeader(s.countVoters(lost))
}

// countVoters returns how many nodes vote in elections, and how many of them are not lost.
func (s *service) countVoters(lost nodeSet) (voters, left int) {
	for i := range s.facts.Nodes {
		if n := &s.facts.Nodes[i]; !n.Nonvoter {
			voters++
			left += rota.OneIf(!lost.has(n))
		}
	}
	return voters, left
}

// keepsLeader reports whether the nodes that are not lost can elect a leader.
func (s *service) keepsLeader(lost nodeSet) bool {
	voters, left := s.countVoters(lost)
	return s.facts.Election == SingleNode || 2*left > voters
}

// unreceivedReports returns an obstacle if only the end of its reports would show that a machine has died, and the lost
// nodes leave no leader. A node that decides alone has only its own probes.
func (s *service) unreceivedReports(m *machine, lost nodeSet) obstacle {
	reliesOnReports := func(e endpoint) bool { return e.answered && m.has(e.Address) && e.onlyReportsShowDeath() }
	if s.keepsLeader(lost) || !slices.ContainsFunc(s.endpoints, reliesOnReports) {
		return obstacle{}
	}
	return obstacle{
		"too few nodes are left to elect a leader, and only a leader notices that a host has stopped reporting",
		addThirdNode + ", or " + NoCheck.row().Cure,
	}
}

// onlyReportsShowDeath reports whether rota notices the death of the endpoint, but not through a probe.
func (e *endpoint) onlyReportsShowDeath() bool {
	probed := *e
	probed.checks = slices.DeleteFunc(slices.Clone(e.checks), func(c check) bool { return c.target.IsReported() })
	return e.noticesDeath() && !probed.noticesDeath()
}

// missingVotes applies the quorum to the vantages that are left. Agents count as running on machines of their own.
func (s *service) missingVotes(lost, silent []string) obstacle {
	if len(s.vantages) == 0 { // no node has joined the state yet
		return obstacle{}
	}
	inContact := withoutVantages(s.vantages, lost)
	have := s.quorum.VotesOf(withoutVantages(inContact, silent))
	need := s.neededVotes(s.quorum.VotesOf(inContact))
	if have >= need {
		return obstacle{}
	}
	return obstacle{
		fmt.Sprintf("a verdict gets only %d of the %d votes that it needs", have, need),
		"lower vantage.quorum, or add a node or an agent on another machine",
	}
}

func withoutVantages(all []rota.Vantage, names []string) []rota.Vantage {
	if len(names) == 0 {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(v rota.Vantage) bool { return slices.Contains(names, v.Name) })
}

// neededVotes returns the votes that a verdict needs if the vantages in contact have so many.
func (s *service) neededVotes(inContact int) int {
	total := s.quorum.VotesOf(s.vantages)
	if s.quorum.Dynamic {
		total = inContact
	}
	need, _ := s.quorum.Needed(total) // with too few vantages, it still returns the number
	return max(need, 1)
}

// obstacleWithoutLeader returns what keeps a node from deciding and publishing alone.
func (s *service) obstacleWithoutLeader(voters, votersLeft int) obstacle {
	const noLeader = "too few nodes are left to elect a leader, and "
	isNode := func(v rota.Vantage) bool { return !v.Agent }
	nodesVote := len(s.vantages) == 0 || slices.ContainsFunc(s.vantages, isNode)
	if !nodesVote || s.neededVotes(1) > 1 {
		return obstacle{noLeader + "the vote of one node is not enough for a verdict", addThirdNode + ", or remove vantage.quorum"}
	}
	if !s.Policy.FailsOverLocally() {
		return obstacle{
			noLeader + "the service waits for `rota failover NAME --here`",
			addThirdNode + ", or set `policy: {without_leader: failover}`",
		}
	}
	for _, o := range s.published {
		switch {
		case o.Kind == OwnNameServer && o.zone.Transferred:
			return obstacle{noLeader + "secondaries get only what a leader decides", addThirdNode}
		case o.Kind == OwnNameServer:
		case voters != 2 || votersLeft != 1:
			return obstacle{noLeader + "only a leader writes to publisher " + o.Name, "run a majority of the voters on other machines"}
		case !o.WritesAlone:
			return obstacle{noLeader + "only a leader writes to publisher " + o.Name, addThirdNode}
		}
	}
	return obstacle{}
}

// withDetail appends what another party has said, if there is anything.
func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + ": " + detail
}
