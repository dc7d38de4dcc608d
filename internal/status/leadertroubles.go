package status

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Older followers take the texts of these troubles apart, as older.go does, so the texts stay as they were released.

// The troubles are part of a node's health, which must also pass a network that loses large packets.
const (
	maxWriteTroubles = 3
	maxSubjectBytes  = 200
)

// LeaderTroubles returns what only the leader can know and the other nodes must not deny: that too few vantages vote,
// that votes are tied, that another DNS keeps a dead address or has another writer, and that a publisher cannot write.
// They are for ClusterHealth.Others of those nodes. It is cheap while nothing is wrong.
func (v *View) LeaderTroubles() []rota.Trouble {
	if !v.HasAllReports {
		return nil
	}
	var out []rota.Trouble
	in := v.situation()
	if found := in.vantageProblems(); len(found) > 0 && found[0].Kind == problemUndecided {
		out = append(out, rota.Troublef(rota.TroubleNoQuorum, "%s; %s", rota.NoQuorumPrefix, votesText(&in.vantages, "but")))
	}
	if v.anyVoteAgainstUp() {
		if ties := in.tieProblems(ServicesAmong(v.State, v.disputedServices())); len(ties) > 0 {
			out = append(out, rota.Trouble{Kind: rota.TroubleTiedVotes, Cause: strings.TrimSuffix(ties[0].Complete().Cause, ".")})
		}
	}
	out = append(out, in.foreignTroubles()...)
	stopped := func(p PublisherStatus) bool {
		return slices.ContainsFunc(p.Zones, func(z PublishedZone) bool { return z.Drift+len(z.Held) > 0 || z.State == "failing" })
	}
	if !slices.ContainsFunc(v.Publishers, stopped) {
		return out
	}
	return slices.Concat(out, in.deadTroubles(), v.writeTroubles())
}

// deadTroubles returns one trouble if other DNS keep dead addresses. Its text describes the first problem, and its
// subject names the first services of all.
func (in *situation) deadTroubles() []rota.Trouble {
	found := where(in.serviceProblems(in.classes()), func(f Finding) bool { return f.inDNS })
	if len(found) == 0 {
		return nil
	}
	var services string
	namesAll := true
	for i := range found {
		for _, name := range found[i].Named() {
			if len(services)+len(name) <= maxSubjectBytes {
				services += name + " "
			} else {
				namesAll = false
			}
		}
	}
	p := found[0].Complete()
	reason := p.Subject + ": " + strings.TrimSuffix(p.Effect, ".")
	return []rota.Trouble{{
		Kind:    rota.TroubleDead,
		Subject: strings.TrimSpace(services),
		Cause:   rota.DeadPrefix + ": " + reason + ";",
		Advice:  "on this node, " + NextText(p.Next, p.Ends),
		Facts:   rota.TroubleFacts{Reason: reason, Command: p.Next, Ends: p.Ends, NamesAll: namesAll},
	}}
}

// writeTroubles returns a trouble for each of the first publishers that cannot write a whole zone. Its subject is the
// publisher, followed by the first failing zones unless several zones fail and none works.
func (v *View) writeTroubles() []rota.Trouble {
	var out []rota.Trouble
	for _, p := range v.Publishers {
		failing := where(p.Zones, func(z PublishedZone) bool { return z.State == "failing" && len(z.Names) == 0 })
		if len(failing) == 0 || len(out) == maxWriteTroubles {
			continue
		}
		z := &failing[0]
		why := text.CleanReason("%s", strings.TrimPrefix(z.Error, shortName(z.Zone)+": "))
		t := rota.Trouble{Kind: rota.TroubleLeaderCannotWrite, Subject: p.Publisher}
		t.Cause = "rota cannot write to " + p.Publisher + ": " + why
		t.Facts = rota.TroubleFacts{Publisher: p.Publisher, Reason: why}
		if z.Code == codeMissing {
			t.Kind = rota.TroubleLeaderLacksPublisher
		}
		if len(failing) == 1 || len(failing) < len(p.Zones) {
			t.Subject += zonesForSubject(failing)
		}
		out = append(out, t)
	}
	return out
}

// zonesForSubject returns as many zones as fit into a subject, each after a space.
func zonesForSubject(zones []PublishedZone) (names string) {
	for _, z := range zones {
		if z.Zone != "" && (names == "" || len(names)+len(z.Zone) <= maxSubjectBytes) {
			names += " " + z.Zone.Short()
		}
	}
	return names
}

// deadAtLeader returns the problem for a trouble of deadTroubles, in words for another node.
func deadAtLeader(leader string, t rota.Trouble) Problem {
	p := Problem{Kind: problemDead, Scope: ScopePublisher, Subject: "the leader " + leader, Node: leader}
	if t.Subject != "" { // an older leader names no services
		p.Services = strings.Fields(t.Subject)
	}
	if t.Facts.NamesAll {
		p.Scope = ScopeServices
	}
	if f := t.Facts; f.Reason != "" {
		p.addEffect(f.Reason + "; on " + leader + ", " + NextText(f.Command, f.Ends) + ".")
	} else {
		p.addEffect(olderDeadEffect(leader, t))
	}
	return p
}

// failingAtLeader returns the problem for a trouble of writeTroubles. It has the same kind, subject and level as on the
// leader.
func (v *View) failingAtLeader(leader string, t rota.Trouble) Problem {
	facts := t.Facts
	if facts.Publisher == "" {
		facts = olderWriteFacts(t)
	}
	publisher := facts.Publisher
	zones := strings.TrimSpace(strings.TrimPrefix(t.Subject, publisher))
	p := Problem{Kind: problemFailing, Subject: t.Subject, Publisher: publisher, Node: leader, Next: "rota cluster status"}
	affected := "this DNS"
	if zones != "" {
		p.Zones = strings.Fields(zones)
		affected = humanize.Names(p.Zones, 3) + " in this DNS"
	}
	if len(p.Zones) == 1 {
		p.Zone = zones
	}
	p.addCause("It cannot write: " + strings.TrimSuffix(facts.Reason, ".") + ".")
	p.addEffect("No failover reaches " + affected + " while the leader " + leader + " cannot write.")
	if t.Kind == rota.TroubleLeaderLacksPublisher && v.Publishers.Has(publisher) {
		p.addAdvice("The file of " + v.node + " has the publisher.")
	}
	return p
}

// aboutFailingZones returns the Finding.About that failingProblem would give to the zones of p, so that earlier alerts
// about these zones stay open. A problem without zones concerns all zones of its publisher.
func (v *View) aboutFailingZones(p *Problem) (about []string) {
	for _, zone := range p.Zones {
		about = append(about, p.Publisher+" "+zone)
	}
	if len(about) > 0 {
		return about
	}
	for _, z := range v.Publishers.zonesOf(p.Publisher) {
		if z.Zone != "" {
			about = append(about, p.Publisher+" "+z.Zone.Short())
		}
	}
	return about
}
