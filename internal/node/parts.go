package node

import (
	"context"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/apiservices"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/dnswatch"
	"github.com/rota-dns/rota/internal/node/foundservices"
	"github.com/rota-dns/rota/internal/node/leaderfacts"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/recorder"
	"github.com/rota-dns/rota/internal/node/selfcheck"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/statsd"
	"github.com/rota-dns/rota/internal/witness"
)

// A part is added in one of these two lists, with its task, its troubles and its metrics. Parts start in this order, and stop in reverse.

// processParts returns the parts that every node has in every mode. first and last are those of mode.open.
func (n *Node) processParts(first, last lifecycle.Parts) (parts lifecycle.Parts) {
	if n.dns != nil {
		parts.Add("name server", n.answerer.run).Troubles(n.dns.Troubles).Metrics(n.answerer.metrics)
		parts.Add("geoip", watchGeoIP(n.geoIP))
		parts.Add("answers", n.answerer.refreshAnswers)
		parts.Add("traffic", n.recordTraffic).Metrics(n.trafficMetrics)
	}
	parts = append(parts, first...) // closing raft with a large state takes seconds, and the name server answers until then
	parts.Add("election", nil).Metrics(n.electionMetrics)
	parts.Add("history", n.history.Run) // writing its file may take seconds, so most other parts stop before
	parts.Add("ended processes", n.environment.Reap)
	parts.Add("log file", nil).Troubles(n.logTroubles)
	parts.Add("damaged files", n.damaged.Run).Troubles(n.damaged.Troubles)
	parts.Add("zone keys", n.keepKeys).Troubles(n.keyTroubles).Metrics(n.keyMetrics)
	parts.Add("freeze", n.freeze.watchFile).Metrics(n.freeze.metrics)
	parts.Add("facts of the leader", n.factsCopier.Run)
	parts.Add("api", n.api.Run).Troubles(n.apiTroubles).Metrics(n.apiMetrics)
	parts.Add("acme", n.acme.run).Troubles(n.acme.troubles).Metrics(n.acme.metrics)
	parts.Add("metrics", n.collector.Run)
	parts.Add("prober", n.prober.Run).Troubles(n.probing.troubles).Metrics(n.probing.metrics)
	parts.Add("vantage", n.probing.followState)
	parts.Add("self-check", n.probing.runSelfCheck).Troubles(n.selfCheck.Troubles).Metrics(n.probing.selfCheckMetrics)
	if hasLocalDecider(n.current.config()) {
		parts.Add("file of local decisions", n.localFile.run)
		parts.Add("local decisions", func(ctx context.Context) error {
			report := func() *rota.Report { return n.mode.withLeaderVotes(n.probing.ownReport()) }
			return n.local.run(ctx, report, n.probing.reportChanged.Wait)
		})
		parts.Add("end of local decisions", n.localSync.run).Troubles(n.localSync.troubles)
	}
	parts.Add("file of name servers", n.nameServersFile.Run)
	parts.Add("witness", n.dnsWatch.Run)
	parts.Add("addresses of machines", n.machines.run)
	parts.Add("next failover", n.failover.run)
	parts = append(parts, last...)
	parts.Add("configuration file", n.file.Run).Troubles(n.current.troubles).Metrics(n.current.metrics)
	parts.Add("reload", n.watchConfig)
	parts.Add("systemd", n.notifyWhenReady)
	parts.Add("incidents", n.incidents.run) // it stops early, so that the stop is no incident
	parts.Add("file of notifications", n.notifier.file.run)
	parts.Add("notify", n.notifier.Run).Troubles(n.notifier.Troubles).Metrics(n.notifier.metrics)
	parts.Add("access to Kubernetes", func(ctx context.Context) error { return n.access.check(ctx, n.State, n.current.config) }).Troubles(n.accessTroubles)
	parts.Add("readiness", func(ctx context.Context) error { return logReadiness(ctx, n.log, n.ready) })
	return parts
}

// parts returns the parts that run while a node has its own log. A DaemonSet may have hundreds of standbys, so this is also the place for what would ask
// the same servers, or raise the same alert, once for each of them.
func (own *ownLog) parts() (parts lifecycle.Parts) {
	n := own.node
	parts.Add("log of answers", own.logAnswers).Metrics(own.stateMetrics)
	parts.Add("api certificate", own.keepAPICertificate)
	parts.Add("reports", own.reporting.sendReports).Troubles(own.reporting.selfReports.Troubles).Metrics(own.reporting.metrics)
	parts.Add("start of the server", func(ctx context.Context) error { return own.reporting.grace.run(ctx, n.probing) })
	parts.Add("targets of agents", own.reporting.followState)
	parts.Add("dns watch", n.dnsWatch.Expect).Metrics(n.proofMetrics)
	parts.Add("restored keys", func(ctx context.Context) error { return n.keys.UseRestored(ctx, own.parentForLeader, own.raft.Append) })
	if n.dns != nil {
		parts.Add("serials", func(ctx context.Context) error {
			return raiseSerials(ctx, own.raft.State, n.dns.Transfers.Secondaries, own.raft.Append)
		})
		parts.Add("strict names", func(ctx context.Context) error {
			return n.strict.run(ctx, own.catchUpWithOrders)
		}).Troubles(n.strict.troubles)
	}
	parts.Add("members", nil).Metrics(own.memberMetrics)
	if own.net != nil {
		parts.Add("state of the leader", own.followInMemory)
		parts.Add("stalls of the leader", own.exchangeStalls)
		parts.Add("publishers without a leader", own.pairing.runAlone)
		parts.Add("configuration", nil).Troubles(n.fileDifferences)
		parts.Add("edits of sources", own.discovery.WatchEdits)
	}
	if n.current.config().Cluster.Election != config.Singleton {
		parts.Add("trouble of the leader", n.watchLeaderTrouble)
	}
	if own.healthd != nil {
		parts.Add("healthagents", own.healthagents)
	} else {
		parts.Add("healthagents", nil).Troubles(func() []rota.Trouble { return rota.TroublesOf(rota.TroubleHealthd, own.healthdError) })
	}
	parts.Add("trials of publishers", own.trials.run).Troubles(own.trials.troubles)
	parts.Add("new names", own.publishing.readNewNames)
	parts.Add("leader", own.lead) // runs the tasks of the next three
	parts.Add("publishers", nil).Metrics(own.publishing.metrics)
	parts.Add("discovery", nil).Troubles(own.discovery.Troubles).Metrics(own.discoveryMetrics)
	parts.Add("requests", nil).Troubles(own.requests.Troubles)
	if own.admin != nil {
		parts.Add("raftadmin", own.admin.Run)
	}
	if to := n.current.config().Metrics.StatsD; to.Address != "" {
		parts.Add("statsd", func(ctx context.Context) error {
			return statsd.Run(ctx, statsd.Options{
				Address: to.Address, Dialect: statsd.Dialect(to.Dialect), Compat: to.Compat, Prefix: to.Prefix, Metrics: n.registry(), Log: n.log.With("component", "statsd"),
			})
		})
	}
	return parts
}

// makeParts gives each part what it needs.
func (n *Node) makeParts(keys *zonekeys.Store, isReplica bool) {
	log, events, current, changed := n.log, n.mode, &n.current, &n.decisionsChanged
	n.prober = build.NewProber(probe.Options{
		Vantage: n.name, Network: n.environment.Network, Jitter: n.environment.Jitter,
		Log: log.With("component", "probe"), SeenFile: filepath.Join(n.dir, probe.SeenFile),
		Alternatives: func(id rota.TargetID) []rota.TargetID { return events.State().Catalog().Alternatives(id) },
	}, n.current.config)
	n.selfCheck = &selfcheck.Check{
		Clocks: n.clock.FollowWallClock, Log: log.With("component", "vantage"), Targets: func() []rota.Target { return n.State().Targets() }, Prober: n.prober,
	}
	n.probing = &probing{
		log: log, name: n.name, events: events, current: current, network: n.environment.Network, prober: n.prober, selfCheck: n.selfCheck, local: n.local, decisionsChanged: changed,
		contact: n.mode.contact, votesUsed: func() bool { return n.own.Load() != nil || n.local.current.Load().decidesAlone() },
	}
	busy := &surge{state: events.State, records: events.Records}
	n.answerer = &answerer{
		log: log, events: events, dns: n.dns, current: current, zones: n.zones,
		decisionsChanged: changed, local: n.local, unread: n.unreadCluster, surge: busy,
	}
	if !isReplica { // a replica has a copy of the stored state, and its file counts only when it leads
		n.answerer.journal, n.answerer.waitForFile = filepath.Join(n.dir, answersFile), newServiceWait
	}
	n.localSync = &localSync{log: log, states: &n.states, leader: n.mode.leader}
	n.localSync.editWaitsSince = func() time.Time { return current.Load().file.EditWaitsSince }
	n.keys = &zonekeys.Keeper{Store: keys, Source: events, Peers: n.keyPeers, Answers: refreshed(n.dns, n.states.answered)}
	n.dnsWatch = dnswatch.New(dnswatch.Options{
		Log: log, DNS: n.dns, Leads: n.Leads, InSurge: busy.isActive,
		Events: events, Committed: n.states.committed, Decided: n.states.decided, LocalChanged: n.local.changed.Wait,
		Current: func() dnswatch.Current { return current.Load().forDNSWatch() },
		Witness: witness.Options{
			Exchange: n.environment.Exchange, Log: log.With("component", "witness"), Jitter: n.environment.Jitter,
		},
	})
	n.nameServersFile = dnswatch.OpenNameServersFile(log, n.dir, n.dnsWatch.Witness)
	n.oldTTLs = &oldTTLs{events: events}
	n.history = recorder.New(recorder.Options{
		Log: log, Name: n.name, Dir: n.dir, Events: events, Leads: n.Leads, DecisionsChanged: changed, GiveWay: busy.giveWay,
		Committed: n.states.committed, Frozen: n.states.answeredIfFrozen, AloneSince: n.local.aloneSince,
		Reports: n.knownReports, RouteLimits: n.routeLimits, OldTTLs: n.oldTTLs.current, Writes: n.mode.writesAfter,
		View: n.ownView,
	})
	n.incidents = &incidentKeeper{
		log: log, path: filepath.Join(n.dir, incidentsFile), states: &n.states, leads: n.Leads, leader: n.mode.leader,
		surge: busy, view: n.ownView,
	}
	n.machines = &machines{current: current, list: n.environment.Addresses, lookup: n.environment.Lookup}
	n.failover = &failoverKeeper{
		name: n.name, states: &n.states, facts: n.failoverFacts, leads: n.Leads, leader: n.mode.leader, surge: busy,
		started: n.clock.Now(), evidenceChanges: n.prober.EvidenceChanges,
	}
	n.factsServer = &leaderfacts.Server{View: n.ownView, Records: events.Records}
	n.factsCopier = leaderfacts.NewCopier(leaderfacts.Options{Log: log, Events: events, Leads: n.Leads, Call: n.askForFacts})
	n.notifier = &notifications{
		log: log, name: n.name, file: openToldFile(log, n.dir, current), mode: n.mode, states: &n.states, current: current, leadingTerm: &n.leadingTerm, shared: isReplica,
		status: n.ownView, cluster: n.clusterStatus, local: n.local,
		line: n.newOwnLine(events.Now), incidents: &n.incidents.Journal,
	}
	n.notifier.Notifier = notify.New(n.notifier.view, log.With("component", "notify"))
	n.acme = newACMECertificate(n)
}

// makeParts gives each part what it needs.
func (own *ownLog) makeParts() {
	n := own.node
	log, raft, current, changed, clustered := n.log, own.raft, &n.current, &n.decisionsChanged, own.net != nil
	own.discovery = foundservices.New(foundservices.Options{
		Log: log, Name: n.name, Dir: n.damaged, Raft: raft, Clustered: clustered, Leads: n.Leads, DecisionsChanged: changed,
		StartIndex: raft.State().Index(), OtherEdits: own.members.SourceEdits,
		IsFirstStart: raft.State().Index() == 0 || own.storage.inherited().incomplete,
		Current:      func() foundservices.Current { return current.Load().forSources() },
		WhileInForce: whileInForceAs(current, (*activeConfig).forSources),
		Lookup:       n.environment.Lookup,
		Abstains:     func() bool { return n.selfCheck.Abstention().Cause != "" },
	})
	own.members.ShareSourceEdits(own.discovery.PendingEdits)
	own.vantages = &vantageList{name: n.name, raft: raft, members: own.members, current: current, decisionsChanged: changed}
	own.reporting = &reporting{
		log: log, name: n.name, raft: raft, net: own.net, members: own.members, probing: n.probing,
		leadingTerm: &n.leadingTerm, decisionsChanged: changed, sites: &own.vantages.sites, inbox: cluster.NewInbox(raft, nil), selfReports: cluster.NewSelfReports(raft),
	}
	own.reporting.grace = &startGrace{
		log: log, path: filepath.Join(n.dir, startGraceFile), votes: n.prober.Report, state: raft.State,
		age:       func() time.Duration { return n.clock.Now().Sub(n.local.started) },
		addresses: func() []netip.Addr { return n.machines.ownAddresses() }, // n.machines may not exist yet
	}
	own.reporting.grace.read()
	own.pairing = &pairing{raft: raft, net: own.net, current: current, local: n.local, report: n.probing.ownReport, decisionsChanged: changed}
	own.pairing.started = time.Now()
	own.pairing.contact = func() rota.Contact { return n.mode.contact() }
	own.publishing = &publishing{
		log: log, raft: raft, current: current, members: own.members, clustered: clustered, storage: own.storage, freeze: n.freeze, clock: n.clock,
		selfCheck: n.selfCheck, leads: n.Leads, decisionsChanged: changed, previousNames: previousNodeNames(raft), pairing: own.pairing,
		jitter: n.environment.Jitter, lookup: n.environment.Lookup,
	}
	own.requests = apiservices.New(apiservices.Options{
		Raft: raft, Network: own.net, Timeout: orderTimeout, Frozen: n.freeze.current, Order: own.order,
		Config: current.config, WhileInForce: whileInForceAs(current, func(now *activeConfig) *config.Config { return now.cfg }),
		AwaitStored: own.storage.awaitStored, CheckRoom: own.storage.checkRoom, Held: own.storage.Held,
	})
	own.updates = &updates{raft: raft, net: own.net, storage: own.storage, dns: n.dns, order: own.order}
	own.trials = &trials{
		log: log, name: n.name, raft: raft, members: own.members, current: current, clustered: clustered, leads: n.Leads,
		named: own.publishing.namedBy,
	}
	own.handover = &handover{raft: raft, net: own.net, current: current, trials: own.trials, frozen: own.publishing.whyFrozen}
}
