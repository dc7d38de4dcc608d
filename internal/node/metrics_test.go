package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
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
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/witness"
)

// writeFullNode writes the metrics of a node with a cluster, probes, publishers and a name server.
func writeFullNode(m api.MetricWriter) {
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
	problemMetrics(m, map[status.ProblemClass]int{{Kind: "node", Level: problem.LevelWarning, Trouble: rota.TroubleLogFile}: 1})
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
func metricsOf(t *testing.T, r prometheus.Gatherer) map[string]string {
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
	there := metricsOf(t, prometheus.Gatherers{n.registry()})
	more := prometheus.Gatherers{checked(writeFullNode), checked(leaderCollector(n).WriteMetrics)}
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
		r := checked(func(m api.MetricWriter) { publisherMetrics(m, c.status, time.Minute) })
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

// checked returns the metrics of a function. Gatherers also fails on duplicate series and on invalid names.
func checked(write func(api.MetricWriter)) prometheus.Gatherer {
	return prometheus.Gatherers{api.Metrics{Write: write}}
}

// queryCounters returns the counters of a name server after queries of many kinds, several times. It runs in real time,
// since it has real clients.
func queryCounters(t *testing.T) []nameserver.Stats {
	t.Helper()
	n, err := New(parsed(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {lb.example.test: {ns: [ns.example.net]}}}
services: {www.lb.example.test: {endpoints: [192.0.2.1]}}
`, t.TempDir()), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	awaitLeadership(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.dns.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		n.own.Load().raft.Close()
	}()
	conn, err := net.Dial("udp", n.dns.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var out []nameserver.Stats
	for range 20 {
		for _, q := range []struct {
			name  string
			qtype uint16
			class uint16
			code  int
		}{
			{"www.lb.example.test.", dns.TypeA, dns.ClassINET, dns.OpcodeQuery},
			{"lb.example.test.", dns.TypeAXFR, dns.ClassINET, dns.OpcodeQuery},
			{"lb.example.test.", dns.TypeSOA, dns.ClassINET, dns.OpcodeUpdate},
			{"lb.example.test.", dns.TypeSOA, dns.ClassINET, dns.OpcodeNotify},
			{"version.bind.", dns.TypeTXT, dns.ClassCHAOS, dns.OpcodeQuery},
			{"www.example.com.", dns.TypeA, dns.ClassINET, dns.OpcodeQuery},
			{"nobody.lb.example.test.", dns.TypeA, dns.ClassINET, dns.OpcodeQuery},
		} {
			m := new(dns.Msg).SetQuestion(q.name, q.qtype)
			m.Question[0].Qclass, m.Opcode = q.class, q.code
			b, err := m.Pack()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write(b); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Read(make([]byte, 4096)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := conn.Write([]byte("no question at all")); err != nil {
			t.Fatal(err)
		}
		out = append(out, n.dns.Stats())
	}
	return out
}

// queriedServer reports these counters one after the other, and begins again after a restart.
type queriedServer struct {
	stats []nameserver.Stats
	next  int
}

func (a *queriedServer) write(m api.MetricWriter) {
	nameserverMetrics(m, a.stats[a.next%len(a.stats)])
	a.next++
}

// No alert fires in a week without faults, although there are deploys, restarts of endpoints and of nodes, a new
// leader, edits, maintenance, a publisher in a dry run, a disabled service, and queries of strangers. The days are
// short, since few rules look back for longer.
//
// There are three exceptions, which `rota status` also lists. The removed service and the edited record each leave a
// note. The disabled service has an outage while its host is off, because clients still get that address.
func TestNoAlertInQuietWeek(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	t.Parallel()
	strangers := queryCounters(t)
	dir := t.TempDir()
	var read *nodetest.Scrapes
	synctest.Test(t, func(t *testing.T) {
		queries := checked((&queriedServer{stats: strangers}).write)
		c := nodetest.Start(t, dir, nodetest.WeekText, func(c *nodetest.Cluster) { c.MoreMetrics = queries })
		day := func(what string, f func()) {
			t.Helper()
			begun := time.Now()
			c.Log("%s", what)
			f()
			c.Advance(30*time.Minute - time.Since(begun))
		}
		day("a deploy, one host after the other", func() {
			for _, a := range []string{"192.0.2.10", "192.0.2.11", "192.0.2.12"} {
				c.SetOverride(1, rota.ActionDrain, "www.example.test", 4*time.Minute, a)
				c.Advance(2 * time.Minute)
				c.SetStatus(rota.Down, a)
				c.Advance(time.Minute)
				c.SetStatus(rota.Up, a)
				c.Advance(4 * time.Minute)
			}
		})
		day("five deploys within half an hour", func() {
			for range 5 {
				c.SetOverride(0, rota.ActionDrain, "www.example.test", time.Hour, "192.0.2.10")
				c.Advance(2 * time.Minute)
				c.Order(0, "DELETE overrides?match=www.example.test/192.0.2.10", nil)
				c.Advance(4 * time.Minute)
			}
		})
		day("new versions of rota, one node after the other, the leader among them", func() {
			for _, m := range c.Nodes {
				m.End()
				c.Advance(2 * time.Minute)
				m.Start()
				c.Advance(5 * time.Minute)
			}
		})
		day("edits, one of them in two steps", func() {
			c.Edit("services:\n", "services:\n  new.example.test: {endpoints: [192.0.2.40, 192.0.2.41], checks: [alive], publish: [bind]}\n")
			c.Advance(15 * time.Minute)
			c.Edit("services:\n", "services:\n  half")
			c.Advance(time.Minute)
			c.Edit("services:\n  half", "services:\n")
			c.Advance(5 * time.Minute)
			c.Edit("  new.example.test: {endpoints: [192.0.2.40, 192.0.2.41], checks: [alive], publish: [bind]}\n", "")
		})
		day("maintenance of hosts that are off meanwhile", func() {
			c.SetOverride(2, rota.ActionMaintenance, "www.example.test", 30*time.Minute, "192.0.2.10")
			c.SetOverride(0, rota.ActionMaintenance, "api.example.test", 30*time.Minute, "192.0.2.20")
			c.SetStatus(rota.Down, "192.0.2.10", "192.0.2.20", "192.0.2.20:81")
			c.Advance(28 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.10", "192.0.2.20", "192.0.2.20:81")
		})
		day("another leader, and a service that is switched off before its hosts are", func() {
			was := c.Leader()
			c.Transfer("")
			c.Advance(10 * time.Minute)
			if c.Leader() == was {
				t.Error("the same node leads")
			}
			c.Edit("disabled: false", "disabled: true")
			c.Advance(time.Minute)
			c.SetStatus(rota.Down, "192.0.2.30")
			c.Advance(17 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.30")
		})
		day("a host restarts, and somebody edits a record by hand", func() {
			c.SetStatus(rota.Down, "192.0.2.11")
			c.Advance(3 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.11")
			c.ChangeRecord("slow", rota.Key{Name: "www.example.test.", Type: rota.TypeA}, "192.0.2.99")
		})
		day("a freeze, in which a host restarts", func() {
			c.Order(0, "POST freeze", api.FreezeRequest{Reason: "a test"})
			c.Advance(5 * time.Minute)
			c.SetStatus(rota.Down, "192.0.2.12")
			c.Advance(3 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.12")
			c.Advance(15 * time.Minute)
			c.Order(0, "DELETE freeze", nil)
		})
		read = c.Scrapes
	})
	allAlerts := nodetest.Question{
		Expr: `max by (alertname, kind) (max_over_time(ALERTS{alertstate="firing"}[7d]))`,
		At:   read.End(),
		Want: []string{
			`{alertname="RotaNote",kind="overwritten"}`,
			`{alertname="RotaNote",kind="removed"}`,
			`{alertname="RotaOutage",kind="dead"}`,
		},
	}
	const (
		outage    = `ALERTS{alertstate="firing",alertname="RotaOutage"}`
		hostIsOff = `rota_service_dead_addresses{service="old.example.test"} > 0`
	)
	otherOutages := nodetest.Question{Expr: "max_over_time((" + outage + " unless on () " + hostIsOff + ")[4h:1m])", At: read.End()}
	read.Ask(t, nodetest.AsTheyAre, allAlerts, otherOutages)
}
