package api

import (
	"context"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

// CollectorOptions configure a Collector. Source is required.
type CollectorOptions struct {
	Source       Source
	Records      func(after uint64, limit int) []explain.Record // as in Options
	Reports      func() []*rota.Report                          // as in Options
	Cluster      func() status.ClusterStatus                    // as in Options
	VantageStats func() []cluster.VantageStats                  // as in Options
	Publishers   func() []status.PublisherStatus                // as in Options
	Proof        func() status.Proof                            // as in Options
	LastSeen     func(string, rota.Name) []witness.LastAnswer   // as in Options
	Frozen       func() *rota.Freeze                            // as in Options
	Answered     func() *state.State                            // as in Options
	Failover     func() *status.FailoverReport                  // as in Options
	Probe        func(rota.TargetID) readiness.Probe            // what this node's probes of a target have seen; may be nil
	Node         string                                         // this node's name
	Version      string
	NoEndpoints  bool             // no metrics with one series per endpoint; also without it above MaxEndpointMetrics
	Now          func() time.Time // default time.Now
}

// Above MaxEndpointMetrics endpoints there are no metrics with one series per endpoint, and those of services only for services that are not wholly up: a
// scrape has ten seconds, and series of 100,000 names would take minutes. rota_metrics_reduced says so.
const (
	MaxEndpointMetrics = 10_000
	maxServiceMetrics  = 5_000 // services with series then
)

// Collector computes metrics from the state at each scrape: rota_state_*, rota_service_*, rota_endpoint_*,
// rota_vantage_*, rota_overrides and rota_build_info. Labels have only configured names, nothing that came from the
// network. Only the transitions of endpoints are counted continuously, by Run.
type Collector struct {
	o CollectorOptions

	mu          sync.Mutex // guards the fields below
	after       uint64     // index of the last event that was counted
	transitions map[rota.EndpointID]uint64
	ordered     map[rota.EndpointID]uint64 // of the transitions, those after an override or an edit
}

// NewCollector makes a collector that counts transitions from now on.
func NewCollector(o CollectorOptions) *Collector {
	if o.Records == nil {
		o.Records = func(uint64, int) []explain.Record { return nil }
	}
	if o.VantageStats == nil {
		o.VantageStats = func() []cluster.VantageStats { return nil }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Collector{o: o, after: o.Source.State().Index(), transitions: map[rota.EndpointID]uint64{}, ordered: map[rota.EndpointID]uint64{}}
}

// Run counts transitions until ctx ends and returns nil. Without it, those that leave the history between two scrapes
// are missed.
func (c *Collector) Run(ctx context.Context) error {
	for {
		changed := c.o.Source.Changed()
		c.mu.Lock()
		c.countNew(c.o.Source.State())
		c.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// count counts the new events and returns the transitions of each configured endpoint.
func (c *Collector) count(s *state.State) map[rota.EndpointID]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.countNew(s)
	return maps.Clone(c.transitions)
}

// countNew counts the new events, and forgets endpoints that are no longer configured. c.mu must be held.
func (c *Collector) countNew(s *state.State) {
	if s.Catalog().CountAllEndpoints() > MaxEndpointMetrics { // they have no series, so their counts would only need memory
		clear(c.transitions)
		clear(c.ordered)
		c.after = max(c.after, s.Index())
		return
	}
	respecified := false
	for _, r := range c.o.Records(c.after, 0) {
		c.after = r.Event.Index
		respecified = respecified || r.Event.Kind == state.EventSpec || r.Event.Kind == state.EventRestore
		for _, t := range r.Transitions {
			for _, a := range difference(slices.Sorted(slices.Values(t.Before)), slices.Sorted(slices.Values(t.After))) {
				addr, err := netip.ParseAddr(a)
				if err != nil {
					continue
				}
				id := rota.EndpointID{Service: t.Service, Address: addr}
				c.transitions[id]++
				if r.Event.Kind.ByPerson() {
					c.ordered[id]++
				}
			}
		}
	}
	if respecified || len(c.transitions) > 2*s.Catalog().CountAllEndpoints() { // requests and sources remove endpoints too often to look at all each time
		for id := range c.transitions {
			if sel := s.Selection(id.Service); sel == nil || !configured(sel, id.Address) {
				delete(c.transitions, id)
				delete(c.ordered, id)
			}
		}
	}
}

// orderedTransitions returns how often an override or an edit added an endpoint to the answer or removed it.
func (c *Collector) orderedTransitions(id rota.EndpointID) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ordered[id]
}

// difference returns the texts that are in only one of two sorted lists.
func difference(a, b []string) []string {
	var out []string
	for _, x := range a {
		if _, both := slices.BinarySearch(b, x); !both {
			out = append(out, x)
		}
	}
	for _, x := range b {
		if _, both := slices.BinarySearch(a, x); !both {
			out = append(out, x)
		}
	}
	return out
}

// WriteMetrics computes all metrics from the same state.
func (c *Collector) WriteMetrics(w MetricWriter) {
	v := (&status.Sources{
		Node: c.o.Node, Now: c.o.Now, State: c.o.Source.State, Reports: c.o.Reports, Cluster: c.o.Cluster,
		Publishers: c.o.Publishers, Proof: c.o.Proof, LastSeen: c.o.LastSeen, Frozen: c.o.Frozen, Answered: c.o.Answered,
		Failover: c.o.Failover,
	}).OwnView().View()
	s := v.State
	w.Gauge("rota_build_info", "The build of this process.", 1, "version", c.o.Version, "goversion", runtime.Version())
	w.Gauge("rota_state_index", "Index of the last event in the state.", float64(s.Index()))
	if !s.At().IsZero() {
		w.Time("rota_state_timestamp_seconds", "Time of the last event in the state.", s.At())
	}
	byAction := map[rota.Action]int{rota.ActionDrain: 0, rota.ActionMaintenance: 0, rota.ActionForceUp: 0, rota.ActionForceDown: 0}
	under := rota.EndpointID{}
	for _, o := range s.Overrides() { // sorted by endpoint; the first one of each is in effect
		if o.Endpoint != under && s.IsActive(&o, v.Now) {
			under = o.Endpoint
			byAction[o.Action]++
		}
	}
	for a, n := range byAction {
		w.Gauge("rota_overrides", "Endpoints under an override.", float64(n), "action", string(a))
	}

	vs := v.Vantages(c.o.VantageStats())
	disagreements := v.CountOpinions(vs.Items)
	if v.Leads {
		w.Gauge("rota_vantage_voting", "Votes that count now.", float64(vs.Voting))
	}
	w.Gauge("rota_vantage_quorum", "Votes that a change of verdict needs.", float64(vs.Need))
	for _, x := range vs.Items {
		c.vantage(v, x, w)
	}

	c.geoIP(w)
	if v.Removed {
		return // this node was removed from the cluster, so its services are out of date
	}
	endpoints := s.Catalog().CountAllEndpoints()
	reduced := endpoints > MaxEndpointMetrics
	w.Gauge("rota_services", "Services.", float64(s.ServiceList().Len()))
	w.Gauge("rota_endpoints", "Endpoints of all services.", float64(endpoints))
	w.Bool("rota_metrics_reduced", "1 while there are so many endpoints that they have no series of their own, and services only while not all of their endpoints are up.", reduced)
	failoverMetrics(v.Failover(), w)
	shiftMetrics(v, w)
	disputed := map[rota.Name]bool{}
	for _, d := range disagreements {
		disputed[d.Service] = d.Split > 0
	}
	silent := v.UnreadableTargets()
	if reduced {
		left := maxServiceMetrics
		for svc := range status.ServicesAmong(s, v.Unusual()) {
			if disputed[svc.Name] || v.NeedsAllMetrics(svc, s.Selection(svc.Name), silent) {
				c.service(v, svc, disputed[svc.Name], silent, false, w)
				if left--; left == 0 {
					break
				}
			}
		}
		return
	}
	for svc := range s.ServiceList().All() {
		c.service(v, svc, disputed[svc.Name], silent, !c.o.NoEndpoints, w)
	}
	if c.o.NoEndpoints {
		return
	}
	moves := c.count(s)
	for svc := range s.ServiceList().All() {
		for _, e := range svc.Endpoints {
			id := rota.EndpointID{Service: svc.Name, Address: e.Address}
			w.Counter("rota_endpoint_transitions_total", "How often the endpoint came into the answer or left it.", moves[id],
				"service", id.Service.Short(), "endpoint", e.Address.String())
			w.Counter("rota_endpoint_ordered_transitions_total", "Of these, how often because of an override or an edit.",
				c.orderedTransitions(id), "service", id.Service.Short(), "endpoint", e.Address.String())
			c.certificateMetric(svc.Name, &e, w)
		}
	}
}

// geoIP sends the metrics of this node's database, if one is configured.
func (c *Collector) geoIP(w MetricWriter) {
	if c.o.Cluster == nil {
		return
	}
	if db := c.o.Cluster().GeoIP; db != nil {
		w.Bool("rota_geoip_last_load_successful", "0 while the file of dns.geoip cannot be used.", db.Error == "")
		w.Time("rota_geoip_build_timestamp_seconds", "When the GeoIP database in use was made; 0: none is in use.", db.Built)
	}
}

// vantage sends the metrics of a vantage. Without its report there are none, so that nobody takes a missing report for
// a fault.
func (c *Collector) vantage(v *status.View, x status.VantageView, w MetricWriter) {
	if x.State == status.VantageUnknown {
		return
	}
	labels := []string{"vantage", x.Vantage}
	if !x.Report.IsZero() {
		w.Gauge("rota_vantage_report_age_seconds", "Since its last report was taken in; absent while there was none.", v.Now.Sub(x.Report).Seconds(), labels...)
	}
	w.Time("rota_vantage_last_report_timestamp_seconds", "When the vantage was last heard; 0: never.", x.Report, labels...)
	w.Bool("rota_vantage_abstains", "1 while it does not trust its own eyes and has no vote.", x.State == status.VantageAbstaining, labels...)
	if !v.Leads {
		return
	}
	w.Gauge("rota_vantage_failing_targets", "Targets that it holds up and that failed and are not forgiven yet.", float64(x.Failing), labels...)
	w.Gauge("rota_vantage_dissent_targets", "Targets of which more than half of the others claim the opposite.", float64(x.Against), labels...)
	w.Bool("rota_vantage_outlier", "1 while it contradicts the others so often that it is more likely wrong than they are.", x.Outlier, labels...)
	if x.From == "" && len(x.Refused) == 0 {
		return // it is this node, which sends itself no reports over the network, or a vantage without a report
	}
	w.Gauge("rota_vantage_clock_offset_seconds", "How far its clock is behind this node's, with the way here.", x.Offset.Seconds(), labels...)
	w.Gauge("rota_vantage_report_bytes", "Size of its last report.", float64(x.Bytes), labels...)
	const reports, help = "rota_vantage_reports_total", "Reports that arrived, by what became of them."
	w.Counter(reports, help, x.Taken, "vantage", x.Vantage, "result", "taken")
	for kind, n := range x.Refused {
		w.Counter(reports, help, n, "vantage", x.Vantage, "result", kind)
	}
}

// service sends the metrics of a service. disputed: vantages disagree about at least one of its targets. unreadable has
// the targets whose exporter cannot be read. With endpoints it also sends those of its endpoints.
func (c *Collector) service(v *status.View, svc *rota.Service, disputed bool, unreadable map[rota.TargetID]bool, endpoints bool, w MetricWriter) {
	sel := v.State.Selection(svc.Name)
	if sel == nil {
		return
	}
	name := svc.Name.Short()
	all, healthy, draining, published, split, observed, unlearnt := 0, 0, 0, 0, 0, 0, 0
	expected, available, missing := 0, 0, 0
	expectation := v.State.ExpectationOf(svc, sel)
	for _, m := range sel.Candidates() {
		if m.Cause == selection.CauseReplaced && m.Step == selection.StepKept {
			published++
		}
		if m.Cause == selection.CauseRemoved || m.Cause == selection.CauseReplaced { // it is no endpoint of the service
			continue
		}
		all++
		if m.Health == rota.Up {
			healthy++
		}
		if m.Health == rota.Draining {
			draining++
		}
		switch override := v.OverrideAction(svc.Name, m.Address); {
		case override == rota.ActionForceUp, override == "" && m.Health == rota.Up:
			expected++
			available++
		case override == "":
			expected++
			if m.Health != rota.Draining {
				missing++
			}
		}
		if m.Step == selection.StepKept {
			published++
		}
		if !endpoints {
			continue
		}
		address := m.Address.String()
		for _, s := range []rota.Status{rota.Up, rota.Down, rota.Draining, rota.Unknown} {
			w.Bool("rota_endpoint_verdict", "1 for the verdict that the quorum holds of the endpoint.", m.Health == s,
				"service", name, "endpoint", address, "verdict", s.String())
		}
		w.Bool("rota_endpoint_verdict_counts", "0 while a person has spoken of the endpoint, its service is disabled, or it is down as expect_up expects, so that its verdict decides nothing.",
			v.OverrideAction(svc.Name, m.Address) == "" && !svc.Disabled && !expectation.Down(&m), "service", name, "endpoint", address)
		w.Gauge("rota_endpoint_share", "Share of its weight that counts, 0 to 1.", min(1, float64(m.Counts())/float64(max(uint64(m.Weight)*100, 1))),
			"service", name, "endpoint", address)
	}
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if svc.Disabled || v.OverrideAction(svc.Name, e.Address) != "" {
			continue // a user already takes care of it
		}
		if disputed && v.IsSplit(e) {
			split++
		}
		if v.ObservedReason(e) != "" {
			observed++
		}
		if len(unreadable) > 0 && slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return unreadable[e.Target(u).ID] }) {
			unlearnt++
		}
	}
	if svc.Policy.ExpectUp > 0 {
		replicas := max(missing-expectation.Missing(), 0)
		expected, missing = expected-replicas, missing-replicas
		w.Gauge("rota_service_unexpected_endpoints", "Endpoints that are up beyond expect_up; only with that key.", float64(len(status.Surplus(svc, sel))), "service", name)
	}
	if svc.Policy.Failback.TakesPerson() {
		w.Bool("rota_service_awaits_failback", "1 while a better priority is up again and waits for a person; only with manual failback.", status.IsFailbackDue(svc, sel), "service", name)
	}
	if unreachable, judged := v.UnreachableFromRegion(svc); judged {
		w.Bool("rota_service_unreachable_from_region", "1 while the vantages of a site cannot reach an endpoint that is up; only with place and such vantages.", unreachable, "service", name)
	}
	// The first five have the same labels, so that queries can divide one by another.
	policy := string(svc.Safety.OnAllDown.Word())
	w.Gauge("rota_service_endpoints", "Endpoints that are configured.", float64(all), "service", name, "policy", policy)
	w.Gauge("rota_service_healthy_endpoints", "Endpoints whose verdict is up.", float64(healthy), "service", name, "policy", policy)
	w.Gauge("rota_service_expected_endpoints", "Endpoints that no person has taken out, without those that expect_up expects to be down.", float64(expected), "service", name, "policy", policy)
	w.Gauge("rota_service_available_endpoints", "Of those expected, the ones that are up, or forced up.", float64(available), "service", name, "policy", policy)
	w.Gauge("rota_service_missing_endpoints", "Of those expected, the ones that neither are up nor drain by their own word.", float64(missing), "service", name, "policy", policy)
	w.Gauge("rota_service_draining_endpoints", "Endpoints that say themselves that they drain.", float64(draining), "service", name)
	w.Gauge("rota_service_checks_on_trial", "Checks that no endpoint has passed since they are new.", float64(len(v.State.Health().Trials(svc.Name))), "service", name)
	w.Gauge("rota_service_observed_down_endpoints", "Endpoints that a check finds down which decides nothing, without those of which a person has spoken.", float64(observed), "service", name)
	w.Gauge("rota_service_unlearnt_endpoints", "Endpoints of which an exporter, an agent or a command does not say how they are.", float64(unlearnt), "service", name)
	w.Bool("rota_service_disabled", "1 while neither verdicts nor time change its answer.", svc.Disabled, "service", name)
	w.Gauge("rota_service_published_endpoints", "Endpoints whose addresses publishers get.", float64(published), "service", name)
	if v.Leads {
		w.Gauge("rota_service_split_endpoints", "Endpoints on which vantages disagree, some up and some down, without those of which a person has spoken.", float64(split), "service", name)
	}
	w.Gauge("rota_service_dead_addresses", "Addresses that clients get although they fail their checks.", float64(len(v.DeadAddresses(svc))), "service", name)
	w.Bool("rota_service_panic", "1 while health is not believed.", sel.HasPanicMode(), "service", name)
	isLastResort := sel.HasPanicMode() && new(v.Served(svc)).IsLastResort() // only a panic uses drained endpoints
	w.Bool("rota_service_last_resort", "1 while clients are served, but only by endpoints that are drained.", isLastResort, "service", name)
}

func configured(sel *selection.Selection, a netip.Addr) bool {
	m := sel.Candidate(a)
	return m != nil && m.Cause != selection.CauseRemoved && m.Cause != selection.CauseReplaced
}

// failoverMetrics sends how many services are ready, and why the others are not. The labels have only rota's own codes,
// so the number of series does not grow with the installation.
func failoverMetrics(r status.FailoverReport, w MetricWriter) {
	for state, n := range map[readiness.State]int{
		readiness.Ready: r.Ready, readiness.NotReady: r.NotReady, readiness.NoFailover: r.NoFailover, readiness.Unknown: r.Unknown,
	} {
		w.Gauge("rota_failover_services", "Services, by whether their next failover would work.", float64(n), "state", string(state))
	}
	for f, n := range r.Failing {
		w.Gauge("rota_failover_not_ready_services", "Services whose next failover may not work, by cause; absent while no service has the cause.", float64(n),
			"condition", string(f.Condition), "severity", string(f.Severity), "cause", string(f.Cause))
	}
}

// certificateMetric sends when the first of the certificates expires that this node's checks of an endpoint have seen.
func (c *Collector) certificateMetric(service rota.Name, e *rota.Endpoint, w MetricWriter) {
	if c.o.Probe == nil {
		return
	}
	var first time.Time
	for t := range e.Targets() {
		end := c.o.Probe(t.ID).Certificate.NotAfter
		if !end.IsZero() && (first.IsZero() || end.Before(first)) {
			first = end
		}
	}
	if !first.IsZero() {
		w.Time("rota_endpoint_certificate_expiry_timestamp_seconds", "When the certificate expires that this node's checks of the endpoint saw last.", first,
			"service", service.Short(), "endpoint", e.Address.String())
	}
}

// shiftMetrics sends the series of the services whose shift runs or has just ended.
func shiftMetrics(v *status.View, w MetricWriter) {
	for x := range v.State.Shifts() {
		if !x.IsRecent(v.Now) {
			continue
		}
		share := 0.0
		if x.Runs() {
			share = float64(x.Share) / 100
		}
		w.Gauge("rota_service_shift_share", "Share that the shift of the service has reached, 0 to 1; 0 for an hour after its end.",
			share, "service", x.Service.Short())
		w.Bool("rota_service_shift_aborted", "1 while rota warns that it has ended the shift early.",
			v.WarnsOfShift(x), "service", x.Service.Short())
	}
}
