package node

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

// registry returns all metrics of this node. They are read when somebody asks for them. Labels come from the
// configuration or from rota itself, never from the network.
func (n *Node) registry() prometheus.Gatherer {
	ofProcess := prometheus.NewRegistry()
	ofProcess.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	write := func(w api.MetricWriter) {
		n.collector.WriteMetrics(w)
		n.parts.WriteMetrics(w)
	}
	return api.Metrics{Write: write, Others: ofProcess}
}

func (c *currentConfig) metrics(m api.MetricWriter) {
	now := c.Load()
	m.Bool("rota_config_last_reload_successful", "1 while the newest configuration is in force.", now.file.Successful())
	m.Time("rota_config_timestamp_seconds", "When the configuration in force was read.", now.since)
}

func (n *Node) apiMetrics(m api.MetricWriter) {
	m.Bool("rota_api_tokens_in_clear", "1 while tokens of the API cross the network without TLS.", n.current.config().API.TokensInClear())
}

func (c *acmeCertificate) metrics(m api.MetricWriter) {
	m.Time("rota_api_acme_expiry_timestamp_seconds", "When the certificate of api.tls.acme ends.", c.expiry())
}

func (z *freezer) metrics(m api.MetricWriter) { frozenMetric(m, "node", z.current() != nil) }

func frozenMetric(m api.MetricWriter, scope string, frozen bool) {
	m.Bool("rota_frozen", "1 while a person stopped everything automatic.", frozen, "scope", scope)
}

func (n *Node) keyMetrics(m api.MetricWriter) {
	if st := n.State(); len(st.Revision().Signed()) > 0 {
		missingKeyMetric(m, n.keys.Missing(st) != nil)
	}
}

func missingKeyMetric(m api.MetricWriter, missing bool) {
	m.Bool("rota_dnssec_key_missing", "1 while this node lacks a key that signs.", missing)
}

// stateMetrics sends what is the same on all members.
func (own *ownLog) stateMetrics(m api.MetricWriter) {
	st := own.raft.State()
	frozenMetric(m, "cluster", st.Frozen() != nil && !own.members.WasRemoved(own.raft.Status()))
	dnssecMetrics(m, st.Revision().Signed())
}

func dnssecMetrics(m api.MetricWriter, zones dnssec.SignedZones) {
	for _, z := range zones {
		m.Gauge("rota_dnssec_keys", "Keys that sign: more than one during a rollover.", float64(len(z.Signing())), "zone", z.Name.Short())
		if len(z.Signing()) > 0 {
			m.Time("rota_dnssec_expiry_timestamp_seconds", "The earliest end of a signature, as the leader renewed them last.", z.Expires(), "zone", z.Name.Short())
		}
	}
}

func (p *probing) selfCheckMetrics(m api.MetricWriter) {
	why := p.selfCheck.Abstention().Cause
	for _, c := range rota.AbstainCauses {
		m.Bool("rota_vantage_self_abstains", "1 while this node abstains, for this reason.", c == why, "reason", string(c))
	}
	clocks := p.selfCheck.ClockState()
	m.Counter("rota_process_stops_total", "Times this process did not run for long, or its machine was asleep, and then looked at everything again.", clocks.Stops)
	m.Counter("rota_clock_steps_total", "Times the wall clock was set by a second or more.", clocks.Steps)
	m.Gauge("rota_clock_offset_seconds", "How far the wall clock is ahead of the time that decisions are made by.", clocks.Ahead.Seconds())
}

func (p *probing) metrics(m api.MetricWriter) { probeMetrics(m, p.prober.Stats()) }

func probeMetrics(m api.MetricWriter, s probe.Stats) {
	m.Gauge("rota_probe_targets", "Targets that this node probes.", float64(s.Targets))
	m.Gauge("rota_probe_in_flight", "Probes under way.", float64(s.InFlight))
	m.Counter("rota_probe_stops_total", "Times this process was found to have been stopped or asleep.", s.Pauses)
	for _, k := range s.Kinds {
		kind := string(k.Kind)
		for _, c := range k.Results {
			m.Counter("rota_probe_total", "Probes that ended.", c.Count, "kind", kind, "result", c.Status.String(), "reason", string(c.Class))
		}
		m.Counter("rota_probe_opinion_changes_total", "Votes that changed, the first ones included.", k.Changes, "kind", kind)
		m.Counter("rota_probe_forgiven_total", "Times that failures were reset and the vote stayed: flapping that was damped.", k.Forgiven, "kind", kind)
		m.Histogram("rota_probe_duration_seconds", "How long probes took.", k.Duration, "kind", kind)
		m.Histogram("rota_probe_lateness_seconds", "Between the time a probe was due and its start.", k.Lateness, "kind", kind)
	}
}

func (pb *publishing) metrics(m api.MetricWriter) {
	now := pb.current.Load()
	for _, p := range now.publishers {
		publisherMetrics(m, p.Status(), now.cfg.PublisherNamed(p.Name()).ReadEvery)
	}
}

// publisherMetrics sends the metrics of a publisher's zones. Only the leader knows their state. On other nodes all
// gauges show that nothing is wrong, and the counters stay as they are.
func publisherMetrics(m api.MetricWriter, s publish.Status, readEvery time.Duration) {
	now := func(n int) float64 {
		if !s.Leading {
			return 0
		}
		return float64(n)
	}
	for _, z := range s.Zones {
		labels := []string{"publisher", s.Publisher, "zone", z.Zone.Short()}
		m.Counter("rota_publish_writes_total", "Transactions that a DNS took.", z.Writes, labels...)
		m.Counter("rota_publish_changes_total", "RRsets changed and read back.", z.Changes, labels...)
		m.Counter("rota_publish_repairs_total", "Writes that put right what somebody else had changed.", z.Repairs, labels...)
		m.Gauge("rota_publish_consecutive_failures", "Rounds in a row that did not make the zone true; what a person or a safety limit holds is none.", now(z.Failures), labels...)
		m.Gauge("rota_publish_drift_records", "RRsets that are not as they should be.", now(z.Drift), labels...)
		conflict := slices.ContainsFunc(z.Reasons, func(r *provider.Reason) bool { return r.Code == provider.CodeConflict })
		m.Bool("rota_publish_conflict", "1 while another installation owns the zone, so that this one writes nothing there.", s.Leading && conflict, labels...)
		held := 0
		for _, h := range z.Held {
			held += len(h.Change.Removed())
		}
		m.Gauge("rota_publish_held_records", "Records that a safety limit keeps in the zone.", now(held), labels...)
		for _, why := range whyStopped(s, z) {
			m.Gauge("rota_publish_stopped", "1 while a person or a safety limit keeps rota from writing what it wants to; else absent.", 1, append(labels, "reason", why)...)
		}
		m.Gauge("rota_publish_lag_seconds", "From the last decision to its read-back.", z.Lag.Seconds(), labels...)
		if at := lastRight(s, z); !at.IsZero() {
			m.Time("rota_reconcile_last_success_timestamp_seconds",
				"When the zone was last right, or what differs was held by a person or a safety limit: as it was read then, or compared with what it said when it was read.",
				at, labels...)
			m.Gauge("rota_reconcile_interval_seconds", "How often a zone is read in which nothing changes.", readEvery.Seconds(), labels...)
		}
	}
	m.Gauge("rota_publish_lost_names", "Names whose zone cannot be found.", now(len(s.Lost)), "publisher", s.Publisher)
}

// whyStopped returns why changes are not written to a zone although nothing is wrong: a person or a safety limit
// prevents it.
func whyStopped(s publish.Status, z publish.ZoneStatus) []string {
	var out []string
	if !s.Leading {
		return out
	}
	if s.DryRun {
		out = append(out, string(provider.CodeDryRun))
	}
	for _, r := range z.Reasons {
		if why := reasonState(r); why != status.ZoneFailing && !slices.Contains(out, string(why)) {
			out = append(out, string(why))
		}
	}
	return out
}

// lastRight returns when a zone was last as it should be. It is zero if there is nothing to write: in a dry run, on a
// node that does not lead, and without records.
func lastRight(s publish.Status, z publish.ZoneStatus) time.Time {
	switch {
	case !s.Leading || s.DryRun || z.RRsets == 0 && len(z.Reasons) == 0:
		return time.Time{}
	case len(z.Reasons) > 0 && z.Failures == 0: // held, frozen or released
		return z.LastTry
	}
	return z.LastRight
}

func (a *answerer) metrics(m api.MetricWriter) {
	nameserverMetrics(m, a.dns.Stats())
	transferMetrics(m, a.dns.Transfers)
}

func nameserverMetrics(m api.MetricWriter, s nameserver.Stats) {
	for _, q := range s.Queries {
		m.Counter("rota_dns_responses_total", "Answers of rota's own name server.", q.Count,
			"zone", q.Zone.Short(), "proto", string(q.Proto), "rcode", q.Rcode)
	}
	for rcode, n := range s.Updates {
		m.Counter("rota_dns_updates_total", "Replies to UPDATE messages.", n, "rcode", rcode)
	}
	m.Counter("rota_dns_malformed_total", "Packets that got no answer.", s.Malformed)
	m.Counter("rota_dns_signatures_total", "DNSSEC signatures that were made.", s.Signatures)
	m.Counter("rota_dns_signatures_limited_total", "Signatures that were not made because of the limit of compact zones.", s.SignaturesLimited)
	m.Counter("rota_dns_truncated_total", "Answers with TC set.", s.Truncated)
	for action, n := range map[string]uint64{"truncated": s.Limited, "not_sent": s.Unsent} {
		m.Counter("rota_dns_rate_limited_total", "Answers above the rate limit.", n, "action", action)
	}
	for reason, n := range s.SendErrors {
		m.Counter("rota_dns_send_errors_total", "Answers that could not be sent.", n, "reason", reason)
	}
	m.Counter("rota_dns_panics_total", "Queries that met a bug and got SERVFAIL.", s.Panics)
	m.Gauge("rota_dns_tcp_connections", "TCP connections now.", float64(s.TCPOpen))
	m.Counter("rota_dns_tcp_refused_total", "TCP connections closed to make room, or refused.", s.TCPClosed)
	m.Histogram("rota_dns_response_duration_seconds", "From packet read to packet written.", latencyHistogram(s))
}

func latencyHistogram(s nameserver.Stats) rota.Histogram {
	h := rota.Histogram{Sum: s.Took.Seconds()}
	var faster uint64
	for _, step := range s.Latency {
		h.Counts = append(h.Counts, step.Count-faster)
		faster = step.Count
		if step.Le > 0 {
			h.Bounds = append(h.Bounds, step.Le.Seconds())
		}
	}
	return h
}

func transferMetrics(m api.MetricWriter, t *nameserver.Transfers) {
	whole, incremental := t.Sent()
	for kind, n := range map[string]uint64{"whole": whole, "incremental": incremental} {
		m.Counter("rota_dns_transfers_total", "Zone transfers to secondaries.", n, "type", kind)
	}
}

func (n *Node) proofMetrics(m api.MetricWriter) {
	dnsWatchMetrics(m, n.dnsWatch.Status(), n.dnsWatch.Disagreements())
}

func dnsWatchMetrics(m api.MetricWriter, zones []witness.ZoneStatus, differ []witness.Disagreement) {
	for _, z := range zones {
		labels := []string{"publisher", z.Publisher, "zone", z.Zone}
		m.Histogram("rota_visible_seconds", "From the decision until every server showed the change.", z.Visible, labels...)
		m.Gauge("rota_proof_pending_changes", "Changes that not every server shows yet.", float64(z.Pending), labels...)
		oldest := 0.0
		if !z.Oldest.IsZero() {
			oldest = time.Since(z.Oldest).Seconds()
		}
		m.Gauge("rota_proof_oldest_pending_seconds", "For how long the oldest of them is waited for.", oldest, labels...)
		m.Gauge("rota_proof_blind", "1 while something of the zone cannot be seen from here.", min(1, float64(len(z.Blind))), labels...)
		if z.Trust != "" {
			m.Bool("rota_dnssec_secure", "1 while the parent's servers have the DS of a key that signs.", z.Trust == dnssec.TrustSecure, "zone", z.Zone)
		}
		states, codes := map[string]int{}, map[string]int{}
		for _, s := range z.Servers {
			states[string(s.State)]++
		}
		for _, f := range z.Findings {
			codes[f.Code]++
		}
		allStates, _ := witness.ServerState("").Enum()
		for _, s := range allStates {
			m.Gauge("rota_proof_servers", "Authoritative addresses by how they answer.", float64(states[s]), append(labels, "state", s)...)
		}
		for _, c := range witness.Codes() {
			m.Gauge("rota_proof_findings", "What is wrong, as seen from outside.", float64(codes[c]), append(labels, "code", c)...)
		}
	}
	for _, d := range differ {
		m.Gauge("rota_publishers_disagree", "1 for a service whose publishers do not hold the same.", 1, "service", d.Service)
	}
}

func (own *ownLog) discoveryMetrics(m api.MetricWriter) {
	for _, s := range own.node.current.Load().kubernetes.All() {
		kubernetesMetrics(m, s.Status())
	}
	m.Gauge("rota_host_names_failing", "Host names of endpoints that the leader cannot look up, so that their known addresses stay.",
		float64(own.discovery.FailingHostNames()))
}

func kubernetesMetrics(m api.MetricWriter, st kube.Status) {
	m.Bool("rota_kubernetes_connected", "1 while everything in the Kubernetes cluster is watched; only the leader does.", st.Connected, "source", st.Source)
	m.Counter("rota_kubernetes_errors_total", "Failed requests to the API server.", st.Errors, "source", st.Source)
	m.Gauge("rota_kubernetes_services", "Services that have addresses or names from rota.", float64(st.Services), "source", st.Source)
	m.Gauge("rota_kubernetes_notices", "What rota cannot do as the cluster asks; each has an Event.", float64(st.Notices), "source", st.Source)
}

func (rp *reporting) metrics(m api.MetricWriter) {
	said := rp.selfReports.Stats()
	for _, kind := range cluster.SelfReportRefusals {
		m.Counter("rota_said_refused_total", "What was said of endpoints and refused, by kind.", said[kind], "result", kind)
	}
}

// electionMetrics sends who leads, and whether this node is up to date. The names have "raft" in every mode.
func (n *Node) electionMetrics(m api.MetricWriter) {
	s := n.mode.Status()
	m.Bool("rota_raft_is_leader", "1 while this node leads.", s.Leading)
	m.Gauge("rota_raft_term", "The term.", float64(s.Term))
	m.Gauge("rota_raft_applied_index", "Index of the last event in the state.", float64(s.Applied))
	m.Gauge("rota_raft_commit_index", "Index that a majority holds.", float64(s.Commit))
	m.Bool("rota_raft_has_leader", "1 while a node leads, as far as this one knows.", s.Leader != "")
	m.Bool("rota_raft_decides", "1 while what is to be decided can be, as far as this node knows.", n.mode.whyUndecided(s) == "")
	m.Gauge("rota_raft_behind_entries", "Entries that are known to be ordered and are not in this node's state yet.", float64(s.Behind))
	stale := 0.0
	if !s.StaleSince.IsZero() {
		stale = n.clock.Now().Sub(s.StaleSince).Seconds()
	}
	m.Gauge("rota_state_stale_seconds", "How long this node's state may have been older than the cluster's; 0: it is current.", stale)
	m.Bool("rota_deciding_alone", "1 while this node decides alone, for its own name server or for publishers.", !n.local.aloneSince().IsZero())
	m.Gauge("rota_node_troubles", "What is wrong although the node serves.", float64(len(s.Trouble)))
}

func (own *ownLog) memberMetrics(m api.MetricWriter) {
	s := own.raft.Status()
	m.Gauge("rota_raft_voters", "Voters there are.", float64(s.Voters))
	healthy := 0
	for _, x := range own.raft.Members() {
		if x.Voter && (x.Self && (s.Leading || s.Leader != "") || s.Leading && x.LastContact >= 0 && x.LastContact < heardWithin) {
			healthy++
		}
	}
	if s.Leading || s.Voters <= 1 {
		m.Gauge("rota_raft_healthy_voters", "Voters that are heard; only who leads knows.", float64(healthy))
	}
	clockMetrics(m, own.raft.Clocks())
	if own.net != nil {
		portMetrics(m, own.net.Port.Stats(), own.net.Credentials.Expires(), own.net.Credentials.RenewAt())
	}
}

// clockMetrics sends the offsets between the nodes' clocks. If two nodes have the same name, the second one is shown by
// its id, since Prometheus refuses duplicate series.
func clockMetrics(m api.MetricWriter, clocks []cluster.NodeClock) {
	named := map[string]bool{}
	for _, x := range clocks {
		if named[x.Name] {
			x.Name = x.ID
		}
		named[x.Name] = true
		if !x.Self {
			m.Gauge("rota_node_clock_offset_seconds", "How far a node's clock is ahead of this node's.", x.Ahead.Seconds(), "node", x.Name)
		}
		m.Bool("rota_node_clock_apart", "1 while a node's clock is more than 5 s from those of most voters, or from this node's where no majority agrees.", x.Wrong, "node", x.Name)
	}
}

// heardWithin is how recently a voter must have answered to count as healthy.
const heardWithin = 5 * time.Second

// portMetrics sends the metrics of the cluster port and of its certificate.
func portMetrics(m api.MetricWriter, s link.PortStats, expires, renew time.Time) {
	m.Counter("rota_port_accepted_total", "Connections to the cluster's port, whatever became of them.", s.Accepted)
	m.Gauge("rota_port_connections", "Connections of peers that were let in.", float64(s.Open))
	for why, n := range s.Refused {
		m.Counter("rota_port_refused_total", "Connections refused, in both directions.", n, "reason", string(why))
	}
	m.Time("rota_certificate_expiry_timestamp_seconds", "When this node's certificate ends.", expires)
	m.Time("rota_certificate_renewal_timestamp_seconds", "When this node's certificate is due to be renewed, after two thirds of its time.", renew)
}
