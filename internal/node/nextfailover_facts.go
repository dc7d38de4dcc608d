package node

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// failoverFacts returns what this node knows now, for the judge of readiness. It sends no request.
func (n *Node) failoverFacts(st *state.State) *readiness.Facts {
	now, self := n.current.Load(), n.ownFacts()
	facts := &readiness.Facts{
		Now: n.mode.Now(), State: st, Probe: n.prober.Evidence, Frozen: n.freeze.current() != nil,
		Election: evidence.Election(now.cfg), Nodes: []readiness.Node{self},
		Started: n.failover.started, OldTTLs: n.oldTTLs.current(), IdlePattern: now.cfg.IdlePattern,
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
		written.FixedTTLs, written.ChangedTTLs, written.MinTTL = z.AnyTTL, z.ChangedTTLs, z.MinTTL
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
	case reasonState(r) == status.ZoneFailing:
		out.Passing = r.Transient || r.Code == provider.CodeConflict
	default:
		return readiness.Evidence{}
	}
	return out
}

const (
	machinesEvery   = time.Minute
	machinesTimeout = 10 * time.Second // for the lookups of one round
)

// machines finds the addresses of this machine and of the publishers' primaries in the background, so that neither a
// request nor the health of this node waits for a resolver.
type machines struct {
	current *currentConfig
	list    func(*config.Config) []netip.Addr // the addresses of this machine
	lookup  discover.Lookup

	mu        sync.Mutex // guards the fields below
	own       []netip.Addr
	primaries map[string][]netip.Addr // by host name
}

// run looks for the addresses regularly, and after each reload.
func (m *machines) run(ctx context.Context) error {
	for {
		now := m.current.Load()
		m.refresh(ctx, now.cfg)
		if clock.Pause(ctx, machinesEvery, now.replaced) != nil {
			return nil
		}
	}
}

func (m *machines) refresh(ctx context.Context, cfg *config.Config) {
	own := m.list(cfg)
	m.mu.Lock()
	m.own = own
	m.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, machinesTimeout)
	defer cancel()
	found := map[string][]netip.Addr{}
	for _, p := range evidence.Publishers(ctx, cfg, m.resolve) {
		for _, server := range p.Primaries {
			found[server.Name] = server.Addresses
		}
	}
	m.mu.Lock()
	m.primaries = found
	m.mu.Unlock()
}

// resolve asks the resolver. Without an answer it returns the last addresses, so that a finding does not come and go.
func (m *machines) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	ipv4, _ := m.lookup(ctx, "ip4", host) // many hosts have only one of the families
	ipv6, _ := m.lookup(ctx, "ip6", host)
	if all := slices.Concat(ipv4.Addresses, ipv6.Addresses); len(all) > 0 {
		return all, nil
	}
	return m.lastResolved(ctx, host)
}

// lastResolved is an evidence.Lookup that does not wait.
func (m *machines) lastResolved(_ context.Context, host string) ([]netip.Addr, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.primaries[host]) == 0 {
		return nil, errors.New("the address of " + host + " is not known")
	}
	return m.primaries[host], nil
}

// ownAddresses returns the addresses of this machine, which must not be changed.
func (m *machines) ownAddresses() []netip.Addr {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.own
}

// oldTTLs remembers the names that resolvers may still hold with a longer TTL than the configured TTL. It learns from
// the events, so every node knows them. A restart loses those whose events the node no longer remembers.
type oldTTLs struct {
	events eventLog

	mu     sync.RWMutex // guards the fields below
	index  uint64       // of the last event that was read
	last   *state.State // at that time
	byName map[publishedName]readiness.OldTTL
	pruned time.Time
}

type publishedName struct {
	publisher string
	name      rota.Name
}

// current reads the new events, and returns the old TTLs.
func (o *oldTTLs) current() readiness.OldTTLs {
	o.mu.Lock()
	defer o.mu.Unlock()
	st := o.events.State()
	if st.Index() < o.index { // a replica that has lost the Lease returns to an earlier state
		o.index = 0
	}
	for _, r := range o.events.Records(o.index, 0) {
		o.index = r.Event.Index
		if r.Event.Published != nil && r.Refused == "" {
			o.noteWrite(st, r.Event)
		}
	}
	o.noteOwnAnswers(st)
	o.prune(o.events.Now())
	if len(o.byName) == 0 {
		return nil
	}
	return o.find
}

func (o *oldTTLs) find(publisher string, name rota.Name) readiness.OldTTL {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.byName[publishedName{publisher, name}]
}

// noteWrite notes the records with a longer TTL that a publisher has replaced.
func (o *oldTTLs) noteWrite(st *state.State, e state.Event) {
	for _, c := range e.Published.Changes {
		if len(c.Old.Data) == 0 || !slices.Contains(rota.AnswerTypes, c.Old.Type) {
			continue
		}
		if svc := st.Service(c.Old.Name); svc != nil && c.Old.TTL > svc.TTL {
			o.note(publishedName{e.Published.Publisher, svc.Name}, c.Old.TTL, e.At)
		}
	}
}

// noteOwnAnswers notes the TTLs that an edit has lowered in rota's own name server, which has no event for a write.
func (o *oldTTLs) noteOwnAnswers(st *state.State) {
	before := o.last
	o.last = st
	if before == nil || before.ServiceList().Len() == 0 || st.SameServices(before) {
		return
	}
	for name := range state.ChangedServices(before, st) {
		was := before.Service(name)
		if was == nil || !slices.Contains(was.Publish, rota.Embedded) {
			continue
		}
		if svc := st.Service(name); svc != nil && was.TTL > svc.TTL {
			o.note(publishedName{rota.Embedded, name}, was.TTL, st.At())
		}
	}
}

func (o *oldTTLs) note(key publishedName, ttl uint32, replaced time.Time) {
	until := replaced.Add(time.Duration(ttl) * time.Second)
	if !until.After(o.byName[key].Until) {
		return
	}
	if o.byName == nil {
		o.byName = map[publishedName]readiness.OldTTL{}
	}
	o.byName[key] = readiness.OldTTL{Seconds: ttl, Until: until}
}

// prune forgets the TTLs that have passed. It looks at all names, so it does that only once a minute.
func (o *oldTTLs) prune(now time.Time) {
	if now.Sub(o.pruned) < time.Minute {
		return
	}
	o.pruned = now
	maps.DeleteFunc(o.byName, func(_ publishedName, old readiness.OldTTL) bool { return old.Left(now) == 0 })
	if len(o.byName) == 0 {
		o.byName = nil // a map keeps the memory of what was removed
	}
}
