package node

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// failoverFacts returns what this node knows now, for the judge of readiness. It sends no request.
func (n *Node) failoverFacts(st *state.State) *readiness.Facts {
	now, self := n.current.Load(), n.ownFacts()
	facts := &readiness.Facts{
		Now: n.mode.Now(), State: st, Probe: n.prober.Evidence, Frozen: n.freeze.current() != nil,
		Election: evidence.Election(now.cfg), Nodes: []readiness.Node{self},
		Started: n.failover.started, OldTTLs: n.oldTTLs.current(),
	}
	facts.OtherNodesUnknown = facts.Election == readiness.Lease // standbys try nothing, and the holder has no list of them
	if own := n.own.Load(); own != nil && own.net != nil {
		facts.Nodes = own.members.Nodes(self)
	}
	if own := n.own.Load(); own != nil && n.Leads() {
		facts.SilentVantages = silentVantages(leader.NewBallot(st, own.raft.Reports(), own.raft.Clock()))
	}
	configured := evidence.Publishers(context.Background(), now.cfg, n.machines.lastResolved)
	seen := n.dnsWatch.Status()
	facts.Publishers = evidence.WithZones(now.cfg, configured, seen, self.Addresses)
	for _, running := range now.publishers {
		i := slices.IndexFunc(facts.Publishers, func(p readiness.Publisher) bool { return p.Name == running.Name() })
		if s := running.Status(); s.Leading {
			nodeIsAtFault := self.Writes[s.Publisher].Result == readiness.Fails
			addWrittenZones(now.cfg, &facts.Publishers[i], s, nodeIsAtFault)
			awaitWitness(now.cfg, &facts.Publishers[i], s, seen)
			n.failover.deadlines.Apply(&facts.Publishers[i], now.cfg.PublisherNamed(s.Publisher).Proof, s.Term, facts.Now)
		}
		addRefusedByTrials(&facts.Publishers[i], running.AccessReport())
	}
	if !n.Leads() {
		dropPending(facts.Publishers)
	}
	return facts
}

// awaitWitness applies evidence.AwaitWitness to the zones of a running publisher.
func awaitWitness(cfg *config.Config, p *readiness.Publisher, s publish.Status, seen []witness.ZoneStatus) {
	if cfg.PublisherNamed(p.Name).Proof.Off {
		return
	}
	reaches := map[rota.Name]witness.Reach{}
	for _, z := range seen {
		if z.Publisher == p.Name {
			reaches[z.Name] = z.Reach
		}
	}
	fences := map[rota.Name]string{}
	for _, z := range s.Zones {
		fences[z.Zone] = z.Fence
	}
	for i, z := range p.Zones {
		evidence.AwaitWitness(&p.Zones[i], reaches[z.Name], fences[z.Name])
	}
}

// dropPending leaves it to the leader's report to say that a name server is pending. Only the leader knows which servers
// have shown earlier writes, so another node would doubt a healthy secondary during each transfer.
func dropPending(publishers []readiness.Publisher) {
	for _, p := range publishers {
		for i := range p.Zones {
			p.Zones[i].Secondaries.Pending = false
		}
	}
}

// silentVantages returns the vantages that the quorum counts, and that cast no vote.
func silentVantages(b *leader.Ballot) (names []string) {
	for _, v := range b.CountVantages().Votes {
		if v.Status == rota.Unknown {
			names = append(names, v.Vantage)
		}
	}
	return names
}

// ownFacts returns what only this node can know about itself. It does not wait.
func (n *Node) ownFacts() readiness.Node {
	self := readiness.Node{
		Name: n.name, Addresses: n.machines.ownAddresses(), Uplink: n.probing.uplink.evidence(),
		Writes: map[string]readiness.Evidence{}, UnwritableZones: map[string][]rota.Name{},
	}
	own := n.own.Load()
	if own == nil {
		return self
	}
	tried := own.trials.results()
	for _, name := range tried.Missing {
		self.Writes[name] = readiness.Evidence{
			Result: readiness.Fails, Text: "its configuration lacks that publisher",
			Cure: "copy the newest configuration file to that node, and run `rota reload` there",
		}
	}
	for _, report := range tried.Publishers {
		self.Writes[report.Publisher] = writeEvidence(report, n.Leads())
		self.UnwritableZones[report.Publisher] = unwritableZones(report)
	}
	return self
}

// writeEvidence says whether this node could write with a publisher. A failure counts for the zones of unwritableZones.
// If the running publisher fails in only some zones, these faults are left to addWrittenZones.
func writeEvidence(report publish.AccessReport, leads bool) readiness.Evidence {
	for _, f := range report.Faults {
		isOfOneZone := leads && f.Source == publish.FoundByRound && !report.FailsEverywhere()
		if f.Confirmed && !isOfOneZone {
			out := readiness.Evidence{Result: readiness.Fails, Text: text.Clean(f.Reason.Error()), Passing: f.Reason.Transient}
			if f.Reason.Code == provider.CodeUnreachable { // the judge would advise other credentials
				out.Cure = "restore the connection from that node to the DNS"
			}
			return out
		}
	}
	switch {
	case len(report.Refused) > 0 && !leads: // the leader's report has no other way to show this node's refusals
		return readiness.Evidence{Result: readiness.NotTried, Text: text.Clean(report.Refused[0].Text)}
	case report.Writing == publish.Works:
		return readiness.Evidence{Result: readiness.Holds}
	case report.Writing == publish.Fails:
		return readiness.Evidence{Result: readiness.NotTried, Text: "one of its last requests has failed"}
	case report.Reaching == publish.Works:
		return readiness.Evidence{Result: readiness.NotTried, Text: "it can read the DNS, but only a write would show that it may write"}
	}
	return readiness.Evidence{Result: readiness.NotTried}
}

// addWrittenZones adds what only the running publisher knows: the zones that it has found, and what it cannot write there.
// If the node is at fault, a failure of its key or its network is not repeated for each zone.
func addWrittenZones(cfg *config.Config, p *readiness.Publisher, s publish.Status, nodeIsAtFault bool) {
	position := map[rota.Name]int{}
	for i, z := range p.Zones {
		position[z.Name] = i
	}
	p.Refused = map[rota.Name]readiness.Evidence{}
	p.Unmanaged = map[rota.Name]rota.Type{}
	p.Overwritten = map[rota.Name]bool{}
	note := func(r *provider.Reason, zone rota.Name) {
		switch e := refusedWrite(r); {
		case e.Result != readiness.Fails, nodeIsAtFault && (publish.Fault{Reason: r}).MayBeLocal():
		case r.Name != "":
			p.Refused[r.Name] = e
		default:
			p.Zones[position[zone]].Write = e
		}
	}
	for _, z := range s.Zones {
		if _, known := position[z.Zone]; !known {
			position[z.Zone] = len(p.Zones)
			p.Zones = append(p.Zones, evidence.Zone(cfg, evidence.Unwatched(p.Name, z.Zone), nil))
		}
		written := &p.Zones[position[z.Zone]]
		written.FixedTTLs, written.ChangedTTLs = z.AnyTTL, z.ChangedTTLs
		for _, set := range z.Unmanaged {
			p.Unmanaged[set.Name] = set.Type
		}
		for _, c := range z.Foreign {
			p.Overwritten[c.Key.Name] = p.Overwritten[c.Key.Name] || c.IsRepeated()
		}
		for name, r := range z.Foreseen {
			p.Refused[name] = readiness.Evidence{Result: readiness.Fails, Text: text.Clean(publish.DescribeForeseen(r)), Passing: true}
		}
		for _, r := range z.Reasons {
			note(r, z.Zone)
		}
	}
	for _, r := range s.Lost { // each has a name
		note(r, "")
	}
}

// addRefusedByTrials adds the services whose update the name server would refuse to this node.
func addRefusedByTrials(p *readiness.Publisher, report publish.AccessReport) {
	for _, r := range report.Refused {
		if p.Refused == nil {
			p.Refused = map[rota.Name]readiness.Evidence{}
		}
		p.Refused[r.Name] = readiness.Evidence{
			Result: readiness.Fails, Text: text.Clean(r.Text), Cure: "`rota doctor` prints the grant that is missing",
		}
	}
}

// refusedWrite returns the zero value for a reason that says nothing against the next write, or that the judge knows
// from other facts, such as a freeze.
func refusedWrite(r *provider.Reason) readiness.Evidence {
	out := readiness.Evidence{Result: readiness.Fails, Text: text.Clean(r.Error()), Cure: "`rota get publishers` has details"}
	switch {
	case r.Code == provider.CodeReleased:
		out.Cure, out.Passing = "let rota write the zone again with `rota import`", true
	case reasonState(r) == "failing":
		out.Passing = r.Transient || r.Code == provider.CodeConflict
	default:
		return readiness.Evidence{}
	}
	return out
}
