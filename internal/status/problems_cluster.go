package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// clusterProblems returns what is wrong with this node, the other nodes and the vantages.
func (in *situation) clusterProblems() []Finding {
	var out []Finding
	vantages := in.vantageProblems()
	if c := in.cluster; c != nil {
		silent := silentNodes(c)
		state, _ := nodeState(c, silent, in.now, in.view.runsNameServer(c.Node))
		if state != nil {
			if state.lacksOnlyLeader && in.mayMoveEveryName() { // most likely the other machine only reboots
				state.patience = new(problem.DoubtPatience)
				state.ProtectsAll = in.canMoveEveryName() && !in.anyNameWaitsForLeader()
			}
			out = append(out, *state)
		}
		for _, m := range silent {
			i := slices.IndexFunc(vantages, func(p problem.Problem) bool { return p.Kind == problem.KindSilent && p.Vantage == m.Name })
			switch {
			case i >= 0: // a node that does not answer sends no reports either
				vantages[i].Node, vantages[i].Since = m.Label(), m.SilentSince
				in.view.addSilence(&vantages[i])
			case state == nil || c.Leader != "": // else its silence is the reason why there is no leader
				p := problem.Problem{Kind: problem.KindNode, Subject: m.Label(), Node: m.Label(), Since: m.SilentSince, Next: "rota cluster status"}
				in.view.addSilence(&p)
				out = append(out, Finding{Problem: p, TroubleKind: rota.TroubleSilent})
			}
		}
		out = append(out, in.view.nodeTrouble(c, silent)...)
	}
	for _, p := range vantages {
		out = append(out, Finding{Problem: p})
	}
	return out
}

// addSilence says that the subject is a node that does not answer.
func (v *View) addSilence(p *problem.Problem) {
	p.AddCause("It does not answer other nodes.")
	p.AddEffect(v.oldAnswersText(p.Node, true))
}

// oldAnswersText warns of the name server of a node that lacks events, or is empty if the node runs none.
func (v *View) oldAnswersText(node string, isSilent bool) string {
	switch {
	case !v.runsNameServer(node):
		return ""
	case isSilent:
		return "If the node is still running, its name server may answer with outdated addresses."
	}
	return "Its name server may answer with outdated addresses."
}

// runsNameServer reports whether a node answers queries. The nodes share their zones through the state. Until the first
// node has done so, the other nodes are taken to be like this node.
func (v *View) runsNameServer(node string) bool {
	zones := v.State.Revision().Zones()
	if node == v.node || len(zones) == 0 {
		return v.sources.NameServer != nil
	}
	id := "" // of the replicas under a Lease
	if i := slices.Index(labels(v.members), node); i >= 0 {
		id = v.members[i].ID
	}
	return len(zones.Of(id)) > 0
}

// addSilent names the nodes that do not answer, if there are any.
func addSilent(p *problem.Problem, silent []cluster.Member) {
	if len(silent) > 0 {
		p.AddCause("These nodes do not answer: " + humanize.Names(labels(silent), maxNamed) + ".")
	}
}

func silentNodes(c *ClusterStatus) []cluster.Member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m cluster.Member) bool { return m.SilentSince.IsZero() })
}

func labels(members []cluster.Member) []string {
	var out []string
	for _, m := range members {
		out = append(out, m.Label())
	}
	return out
}

// nodeTrouble returns what nodes report of themselves, without what other problems tell.
func (v *View) nodeTrouble(c *ClusterStatus, silent []cluster.Member) []Finding {
	var out []Finding
	next := "rota cluster status"
	if len(c.Members) < 2 {
		next = "" // it would say the same
	}
	for _, t := range c.Troubles {
		node, text := cmp.Or(t.Node, c.Node), strings.TrimSuffix(t.Text(), ".")
		if t.Kind == rota.TroubleStale {
			text = "it " + text
		}
		switch shownAs := troublesShownAs[t.Kind]; {
		case t.Kind == rota.TroubleTwoClusters, slices.Contains(labels(silent), t.Node): // nodeState and clusterProblems tell these
		case shownAs == problem.KindFrozen:
			out = append(out, frozenElsewhere(t, v.runsNameServer(t.Node)))
		case shownAs == problem.KindDead:
			p := deadAtLeader(node, t)
			// The alerts that this node has sent for these services without a leader are not over.
			out = append(out, Finding{Problem: p, About: p.Services, OmitsSome: !t.Facts.NamesAll})
		case shownAs == problem.KindFailing:
			if !c.Leading { // otherwise it is the last word of the former leader
				p := v.failingAtLeader(node, t)
				out = append(out, Finding{Problem: p, About: v.aboutFailingZones(&p)})
			}
		case shownAs == "":
			p := problem.Problem{Kind: problem.KindNode, Subject: cmp.Or(node, "the cluster"), Node: node, Next: next}
			if node == c.Node {
				setHarm(&p, v.State, t)
			}
			p.AddCause(sentence(text))
			if t.Kind == rota.TroubleStale || t.Kind == rota.TroubleMissingEvents {
				p.AddEffect(v.oldAnswersText(node, false))
			}
			isSymptom := t.Kind == rota.TroubleCannotWrite && v.Publishers.failsEverywhere(t.Subject)
			f := Finding{Problem: p, TroubleKind: t.Kind, TroubleSubject: t.Subject, OnlyContinues: isSymptom}
			if t.Kind == rota.TroubleCannotWrite && node == c.Node {
				f.Prolongs = v.unwritableZones(t)
			}
			out = append(out, f)
		}
	}
	return out
}

// unwritableZones returns the failing zones that a TroubleCannotWrite implies. A zone stops failing when it needs no
// change, for example because the main server is back, but the DNS may still refuse every update.
func (v *View) unwritableZones(t rota.Trouble) *Finding {
	p := problem.Problem{Kind: problem.KindFailing, Level: problem.LevelWarning, Subject: t.Subject, Publisher: t.Subject}
	if t.Concerns != nil {
		p.Zones = rota.ShortNames(t.Concerns.Zones)
	}
	return &Finding{Problem: p, About: v.aboutFailingZones(&p)}
}

// firstTrouble returns the kind of the first trouble that is wanted, and a sentence about it. Both are empty if there is none.
func firstTrouble(c *ClusterStatus, wanted func(rota.Trouble) bool) (kind rota.TroubleKind, text string) {
	for _, t := range c.Troubles {
		if wanted(t) {
			return t.Kind, sentence(strings.TrimSuffix(t.String(), "."))
		}
	}
	return "", ""
}

// nodeState returns the problem if this node's state may be old, or if nothing can be decided. Both often have one cause.
// noQuorum means that only votes are missing.
func nodeState(c *ClusterStatus, silent []cluster.Member, now time.Time, hasNameServer bool) (_ *Finding, noQuorum bool) {
	p := Finding{Problem: problem.Problem{Subject: c.Node, Node: c.Node, Since: c.StaleSince, Next: "rota cluster status"}}
	kind, undecided := firstTrouble(c, rota.Trouble.Undecided)
	_, twoClusters := firstTrouble(c, func(t rota.Trouble) bool { return t.Kind == rota.TroubleTwoClusters && t.Node == "" })
	old := "Its status may be out of date."
	if hasNameServer {
		old = "Its status and its DNS answers may be out of date."
	}
	stale := !c.StaleSince.IsZero() && now.Sub(c.StaleSince) > electionTime
	switch {
	case c.Removed:
		p.Kind = problem.KindOutdated
		p.AddCause("This node is no longer a member of the cluster.")
		p.AddEffect(old)
		p.AddAdvice("Use another node.")
	case len(c.YieldsTo) > 0:
		p.Kind, p.Subject = problem.KindUndecided, "the cluster"
		p.AddCause(cmp.Or(twoClusters, "Another cluster with the same id controls the DNS records."))
		if twoClusters == "" {
			p.AddEffect("This cluster does not update any DNS records and accepts no commands.")
			p.AddAdvice("Use " + humanize.Names(c.YieldsTo, maxNamed) + ".")
		}
	case c.TwoClusters:
		p.Kind, p.Scope, p.Subject, p.TroubleKind = problem.KindNode, problem.ScopeAll, "the cluster", rota.TroubleTwoClusters
		p.AddCause(cmp.Or(twoClusters, "There are two clusters with the same id."))
	case !c.AloneSince.IsZero():
		return aloneProblem(c, silent, now), false
	case stale && c.Leader == "" && len(silent) > 0 && len(silent) == len(c.Members)-1:
		p.Kind = problem.KindOutdated
		p.AddCause(c.Node + " reaches no other node: it is cut off, or the others have stopped.")
		p.AddEffect("This node cannot make failover decisions. " + old)
		addSilent(&p.Problem, silent)
	case stale && c.Leader != "":
		p.Kind = problem.KindOutdated
		p.AddCause(c.Node + " receives nothing new from the leader " + c.Leader + ".")
		p.AddEffect(old)
	case undecided != "":
		p.Kind, p.Subject = problem.KindUndecided, "the cluster"
		p.AddCause(undecided)
		p.AddEffect("The DNS answers do not change, even if an endpoint fails.")
		if noQuorum = kind == rota.TroubleNoQuorum; noQuorum {
			p.Next = "rota get vantages"
		}
		if c.Leader == "" {
			addSilent(&p.Problem, silent)
		}
	case stale && c.Leader == "":
		p.Kind, p.Subject = problem.KindUndecided, "the cluster"
		p.AddCause("The cluster has no leader, so it cannot make failover decisions.")
		p.AddEffect("The DNS answers do not change, even if an endpoint fails.")
	default:
		return nil, false
	}
	return &p, noQuorum
}

// vantageProblems returns the vantages that do not vote; if too few are left for a verdict, one problem about all.
func (in *situation) vantageProblems() []problem.Problem {
	vs := &in.vantages
	if vs.Voting < 0 || len(vs.Items) == 0 {
		return nil // only the leader knows
	}
	led := in.view.ledSince()
	var out []problem.Problem
	var names []string
	for _, x := range vs.Items {
		p := problem.Problem{Kind: problem.KindSilent, Subject: x.Vantage, Vantage: x.Vantage, Since: x.Report, Next: "rota get vantages"}
		switch x.State {
		case VantageSilent:
			if in.now.Sub(led) < rota.DefaultMaxAge { // a new leader has not heard everybody yet
				continue
			}
			p.Since = led
			p.AddCause("It has sent no report.")
		case VantageStale:
			p.AddCause("It has stopped sending reports.")
		case VantageAbstaining:
			p.Since = time.Time{}
			p.AddCause("It abstains: " + x.Reason + ".")
		default:
			continue
		}
		names = append(names, x.Vantage)
		out = append(out, p)
	}
	for i := range out {
		out[i].AddEffect(sentence(votesText(vs, "and")))
	}
	if vs.Voting >= vs.Need || len(names) == 0 {
		return out
	}
	p := problem.Problem{Kind: problem.KindUndecided, Subject: "the vantages", Since: out[0].Since, Next: "rota get vantages"}
	for _, x := range out {
		p.Since = rota.Later(x.Since, p.Since)
	}
	p.AddCause(sentence("failover has stopped: " + votesText(vs, "but")))
	p.AddCause("No vote comes from " + humanize.Names(names, maxNamed) + ".")
	if len(out) == 1 {
		p.Vantage = out[0].Vantage
	}
	return []problem.Problem{p}
}

// votesText compares the votes that count with the quorum, such as "rota receives 1 of 3 votes, but needs 2 …".
func votesText(vs *VantageList, conjunction string) string {
	return fmt.Sprintf("rota receives %d of %s, %s needs %d to declare an endpoint up or down",
		vs.Voting, humanize.Count(vs.Voices, "vote"), conjunction, vs.Need)
}

// freezeProblems returns the freezes of the cluster and of this node.
func (in *situation) freezeProblems() []Finding {
	var out []Finding
	add := func(f *rota.Freeze, subject, node, effect, more string) {
		if f == nil {
			return
		}
		p := problem.Problem{Kind: problem.KindFrozen, Subject: subject, Node: node, Next: "rota thaw", Since: f.At, By: f.Actor}
		p.AddEffect(effect)
		p.AddText(more)
		if f.Reason != "" {
			p.AddText("Reason: “" + f.Reason + "”.")
		}
		out = append(out, Finding{Problem: p})
	}
	add(in.freeze.Cluster, "all services", "", "The DNS answers do not follow the health checks until somebody ends the freeze.", "Drains and other overrides still take effect.")
	if c, n := in.freeze.Cluster, in.freeze.Node; c != nil && n != nil && c.Actor == n.Actor && c.Reason == n.Reason {
		return out // one command freezes this node first, and then the cluster
	}
	effect := "Only this node is frozen. It does not update any DNS records."
	if in.freeze.Node != nil && in.view.runsNameServer(in.view.node) {
		effect += " Its name server gives the same answers until somebody ends the freeze."
	}
	add(in.freeze.Node, in.view.node, in.view.node, effect, "")
	return out
}
