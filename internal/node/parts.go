package node

import (
	"context"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/statsd"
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
