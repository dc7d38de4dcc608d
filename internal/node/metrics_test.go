package node

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

// fullNode sends the metrics of a node with a cluster, probes, publishers and a name server.
type fullNode struct{ n *Node }

func (fullNode) Describe(chan<- *prometheus.Desc) {}

func (b fullNode) Collect(out chan<- prometheus.Metric) {
	m := api.MetricWriter{Out: out}
	probeMetrics(m, probe.Stats{Kinds: []probe.KindStats{{Kind: rota.KindTCP, Results: []probe.ResultCount{{Class: rota.ClassOK}}}}})
	publisherMetrics(m, publish.Status{Publisher: "bind", Leading: true, Zones: []publish.ZoneStatus{{Zone: "example.org.", RRsets: 1, LastRight: time.Now()}}}, time.Minute)
	publisherMetrics(m, publish.Status{Publisher: "trial", Leading: true, DryRun: true, Zones: []publish.ZoneStatus{{Zone: "example.org."}}}, time.Minute)
	nameserverMetrics(m, nameserver.Stats{Queries: []nameserver.QueryCount{{Zone: "example.org.", Proto: "udp", Rcode: "NOERROR"}}, Updates: map[string]uint64{"NOERROR": 1}})
	dnsWatchMetrics(m, []witness.ZoneStatus{{ProofZone: witness.ProofZone{Publisher: "bind", Zone: "example.org"}, Trust: dnssec.TrustSecure, Visible: rota.Histogram{Counts: []uint64{0}}}}, []witness.Disagreement{{Service: "www.example.org"}})
	clockMetrics(m, []cluster.NodeClock{{Name: "fra", ID: "n1"}, {Name: "fra", ID: "n2"}}) // both nodes have the same name
	dnssecMetrics(m, dnssec.SignedZones{{Name: "example.org.", Keys: []dnssec.ZoneKey{{Step: dnssec.KeyActive}}}})
	answerMetrics(m, slices.Values([]traffic.Total{{Service: "www.example.org.", Endpoint: "192.0.2.1"}}))
	missingKeyMetric(m, false)
	notifyMetrics(m, []notify.Status{{Name: "ops"}})
	problemMetrics(m, map[status.ProblemClass]int{{Kind: "node", Level: status.LevelWarning, Trouble: rota.TroubleLogFile}: 1})
	kubernetesMetrics(m, kube.Status{Source: "kubernetes"})
	portMetrics(m, link.PortStats{Refused: map[link.Reason]uint64{link.NotTLS: 1}}, time.Now(), time.Now())
}

// leaderCollector is the collector of a leader that gets reports of another vantage.
func leaderCollector(n *Node) *api.Collector {
	reports := []*rota.Report{{Vantage: "fra", Seq: 3, At: time.Now()}}
	return api.NewCollector(api.CollectorOptions{
		Source: n.own.Load().raft, Reports: func() []*rota.Report { return reports }, Version: "v1", Node: "ams",
		Cluster: func() status.ClusterStatus {
			return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams", Leader: "ams", Leading: true, GeoIP: &rota.GeoIPStatus{Built: time.Now()}}}
		},
		Failover: func() *status.FailoverReport {
			return &status.FailoverReport{Report: readiness.Report{Failing: map[readiness.Failure]int{{Cause: readiness.LongTTL}: 1}}}
		},
		Probe: func(rota.TargetID) readiness.Probe {
			return readiness.Probe{Certificate: readiness.Certificate{NotAfter: time.Now()}}
		},
		VantageStats: func() []cluster.VantageStats {
			return []cluster.VantageStats{{Vantage: "fra", From: "192.0.2.2:1", Accepted: 1}}
		},
	})
}

// metricsOf returns the names of a registry's metrics, with their labels.
func metricsOf(t *testing.T, r *prometheus.Registry) map[string]string {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, f := range families {
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, "`"+l.GetName()+"`")
		}
		out[f.GetName()] = strings.Join(labels, ", ")
	}
	return out
}

// docs/reference/metrics.md lists exactly the existing metrics and their labels, and alerts use only existing metrics.
func TestMetricsAreOnThePage(t *testing.T) {
	n := newServingNode(t, 2)
	awaitLeadership(t, n)
	spec := n.State().Spec()
	spec.Vantages = append(slices.Clone(spec.Vantages), rota.Vantage{Name: "fra", Site: "fra"})
	spec.Services[0].Policy = rota.Policy{Failback: rota.FailbackManual, ExpectUp: 1} // these keys have metrics of their own
	placed := spec.Services[0]
	placed.Name, placed.Policy = "www2.example.test.", rota.Policy{Place: rota.PlaceNearest}
	placed.Endpoints = statustest.Service("www2.example.test", "192.0.2.1").Endpoints // with a check
	shifted := spec.Services[0]
	shifted.Name, shifted.Policy = "www3.example.test.", rota.Policy{}
	spec.Services = append(spec.Services, placed, shifted)
	spec.Sites = []rota.Site{{Name: "fra", Areas: []rota.Area{rota.AreaDefault}, Vantages: []string{"a", "fra"}}}
	if _, err := n.own.Load().raft.AppendLocal(t.Context(), state.Event{Kind: state.EventSpec, Actor: "a", Spec: &spec}); err != nil {
		t.Fatal(err)
	}
	order := rota.ShiftOrder{Service: shifted.Name, To: []string{"192.0.2.2"}, Percent: 5}
	if _, err := n.own.Load().raft.AppendLocal(t.Context(), state.Event{Kind: state.EventShift, Actor: "a", Shift: &order}); err != nil {
		t.Fatal(err)
	}
	there := metricsOf(t, n.registry())
	more := prometheus.NewRegistry()
	more.MustRegister(fullNode{n}, leaderCollector(n))
	for name, labels := range metricsOf(t, more) {
		there[name] = labels
	}
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	written := map[string]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `(rota_\\w+)` \\| (.*?) *\\| .+ \\|$").FindAllStringSubmatch(string(page), -1) {
		written[m[1]] = m[2]
		if labels, ok := there[m[1]]; !ok {
			t.Errorf("docs/reference/metrics.md has %s, which /metrics has not", m[1])
		} else if labels != m[2] {
			t.Errorf("docs/reference/metrics.md gives %s the labels %q, /metrics %q", m[1], m[2], labels)
		}
	}
	for name := range there {
		if _, ok := written[name]; strings.HasPrefix(name, "rota_") && !ok {
			t.Errorf("docs/reference/metrics.md says nothing of %s", name)
		}
	}
	for _, a := range nodetest.AlertRules(t) {
		for _, name := range regexp.MustCompile(`rota_\w+`).FindAllString(a.Expr, -1) {
			if _, ok := there[name]; !ok {
				t.Errorf("%s is about %s, which /metrics has not", a.Alert, name)
			}
		}
	}
}

// Every alert has a summary and a severity.
func TestAlertsAreComplete(t *testing.T) {
	var names []string
	for _, a := range nodetest.AlertRules(t) {
		if a.For != "" {
			if _, err := time.ParseDuration(a.For); err != nil {
				t.Errorf("%s: for: %v", a.Alert, err)
			}
		}
		if a.Annotations["summary"] == "" || !slices.Contains([]string{"critical", "warning", "info"}, a.Labels["severity"]) {
			t.Errorf("%s: severity %q, summary %q", a.Alert, a.Labels["severity"], a.Annotations["summary"])
		}
		if slices.Contains(names, a.Alert) {
			t.Errorf("%s stands twice", a.Alert)
		}
		names = append(names, a.Alert)
	}
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if !strings.Contains(string(page), fmt.Sprintf("`%s`", name)) {
			t.Errorf("docs/reference/metrics.md says nothing of the alert %s", name)
		}
	}
}

// Only a leader reports failures or delays of a publisher. What a person or a limit holds back is no failure.
func TestPublisherMetrics(t *testing.T) {
	now := time.Now()
	seconds := func(t time.Time) float64 { return float64(t.UnixNano()) / float64(time.Second) }
	failing, frozen := &provider.Reason{Code: provider.CodeServfail}, &provider.Reason{Code: provider.CodeFrozen}
	bad := publish.ZoneStatus{
		Zone: "example.org.", RRsets: 2, Failures: 9, Drift: 2, Reasons: []*provider.Reason{failing}, LastRight: now.Add(-time.Hour), LastTry: now, Writes: 5,
		Held: []rota.HeldChange{{Change: rota.Change{Old: rota.RRset{Data: []string{"192.0.2.1"}}}}},
	}
	waits := publish.ZoneStatus{Zone: "example.org.", RRsets: 2, Drift: 2, Reasons: []*provider.Reason{frozen}, LastRight: now.Add(-time.Hour), LastTry: now}
	for name, c := range map[string]struct {
		status publish.Status
		want   map[string]float64 // -1: the metric must be absent
	}{
		"the leader fails": {publish.Status{Leading: true, Zones: []publish.ZoneStatus{bad}, Lost: []*provider.Reason{failing}}, map[string]float64{
			"rota_publish_consecutive_failures": 9, "rota_publish_drift_records": 2, "rota_publish_held_records": 1, "rota_publish_lost_names": 1,
			"rota_publish_writes_total": 5, "rota_reconcile_last_success_timestamp_seconds": seconds(bad.LastRight), "rota_publish_stopped": -1,
		}},
		"it led and failed": {publish.Status{Zones: []publish.ZoneStatus{bad}, Lost: []*provider.Reason{failing}}, map[string]float64{
			"rota_publish_consecutive_failures": 0, "rota_publish_drift_records": 0, "rota_publish_held_records": 0, "rota_publish_lost_names": 0,
			"rota_publish_writes_total": 5, "rota_reconcile_last_success_timestamp_seconds": -1, "rota_publish_stopped": -1,
		}},
		"frozen": {publish.Status{Leading: true, Zones: []publish.ZoneStatus{waits}}, map[string]float64{
			"rota_publish_drift_records": 2, "rota_reconcile_last_success_timestamp_seconds": seconds(now), "rota_publish_stopped": 1,
		}},
		"a dry run that was right once": {publish.Status{Leading: true, DryRun: true, Zones: []publish.ZoneStatus{bad}}, map[string]float64{
			"rota_publish_drift_records": 2, "rota_reconcile_last_success_timestamp_seconds": -1, "rota_publish_stopped": 1,
		}},
		"no service is left in the zone": {
			publish.Status{Leading: true, Zones: []publish.ZoneStatus{{Zone: "example.org.", LastRight: now.Add(-time.Hour)}}},
			map[string]float64{"rota_reconcile_last_success_timestamp_seconds": -1, "rota_publish_stopped": -1},
		},
	} {
		r := prometheus.NewPedanticRegistry()
		r.MustRegister(collects(func(m api.MetricWriter) { publisherMetrics(m, c.status, time.Minute) }))
		families, err := r.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]float64{}
		for _, f := range families {
			got[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue() + f.GetMetric()[0].GetCounter().GetValue()
		}
		for metric, want := range c.want {
			if v, ok := got[metric]; want >= 0 && (!ok || v != want) || want < 0 && ok {
				t.Errorf("%s: %s is %v (there: %v), want %v", name, metric, v, ok, want)
			}
		}
	}
}

// collects makes a collector of a function.
type collects func(api.MetricWriter)

func (collects) Describe(chan<- *prometheus.Desc)       {}
func (c collects) Collect(out chan<- prometheus.Metric) { c(api.MetricWriter{Out: out}) }
