package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// Alerts depend on endpoints without an override that takes them out: a draining endpoint is not missing, and one that
// is forced up is available.
func TestMissingEndpoints(t *testing.T) {
	addrs := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4", "192.0.2.5", "192.0.2.6", "192.0.2.7"}
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("www.example.org", addrs...)}}})
	status := []rota.Status{rota.Up, rota.Down, rota.Draining, rota.Up, rota.Down, rota.Down, rota.Down}
	var verdicts []rota.Verdict
	for i, a := range addrs {
		verdicts = append(verdicts, statustest.Verdict(a, status[i], "x"))
	}
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: verdicts})
	for i, action := range []rota.Action{rota.ActionDrain, rota.ActionMaintenance, rota.ActionForceDown, rota.ActionForceUp} {
		f.Must(t, state.Event{At: statustest.Start.Add(2 * time.Second), Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr(addrs[3+i])}, Action: action,
			Author: "a", Reason: "r", Set: statustest.Start, Expires: statustest.Start.Add(time.Hour),
		}}})
	}
	now := statustest.Start.Add(time.Minute)
	reg := gathererOf(NewCollector(CollectorOptions{Source: f, Now: func() time.Time { return now }}))
	o := options(t, f)
	o.Registry = reg
	want := func(metric string, n int) {
		t.Helper()
		line := fmt.Sprintf("rota_service_%s_endpoints{policy=\"keep\",service=\"www.example.org\"} %d\n", metric, n)
		if text := get(server(t, o), "/metrics").Body.String(); !strings.Contains(text, line) {
			t.Errorf("no %s in\n%s", line, text)
		}
	}
	want("expected", 4)
	want("available", 2)
	want("missing", 1)
	now = statustest.Start.Add(2 * time.Hour) // all overrides have ended
	want("expected", 7)
	want("available", 2)
	want("missing", 4)
}

func TestMetrics(t *testing.T) {
	f := statustest.Night(t)
	now := statustest.Start.Add(time.Minute)
	c := NewCollector(CollectorOptions{
		Source: f, Records: f.Records, Reports: func() []*rota.Report { return statustest.Reports(now)[:2] }, Version: "v1", Now: func() time.Time { return now },
	})
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.12", rota.Down, "x")}})
	reg := gathererOf(c)
	o := options(t, f)
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, want := range []string{
		`rota_endpoint_verdict{endpoint="192.0.2.11",service="www.example.org",verdict="down"} 1`,
		`rota_endpoint_verdict{endpoint="192.0.2.11",service="www.example.org",verdict="up"} 0`,
		`rota_service_endpoints{policy="keep",service="www.example.org"} 4`,
		`rota_service_healthy_endpoints{policy="keep",service="www.example.org"} 2`,
		`rota_service_split_endpoints{service="www.example.org"} 1`,
		`rota_vantage_voting 2`, `rota_vantage_quorum 2`,
		`rota_vantage_last_report_timestamp_seconds{vantage="nyc"} 0`,
		`rota_overrides{action="drain"} 0`, `rota_state_index 4`, `rota_build_info{goversion=`,
		`rota_endpoint_transitions_total{endpoint="192.0.2.11",service="www.example.org"} 0`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if got := c.count(f.State()); len(got) > 5 {
		t.Errorf("counts %v", got)
	}
}

// Metrics show which verdicts have no effect, so that no alert fires while somebody works on an endpoint. A removed
// node has no metrics of services.
func TestMetricsOfWhatIsWorkedOn(t *testing.T) {
	f := statustest.Night(t)
	at := statustest.Start.Add(time.Minute)
	for author, action := range map[string]rota.Action{"a": rota.ActionMaintenance, "b": rota.ActionDrain} {
		f.Must(t, state.Event{At: at, Kind: state.EventOverride, Author: author, Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr("192.0.2.11")}, Action: action,
			Author: author, Reason: "r", Set: at, Expires: at.Add(time.Hour),
		}}})
	}
	removed := false
	reg := gathererOf(NewCollector(CollectorOptions{
		Source: f, Records: f.Records, Now: func() time.Time { return at }, Cluster: func() status.ClusterStatus {
			return status.ClusterStatus{NodeStatus: rota.NodeStatus{Removed: removed}}
		},
	}))
	o := options(t, f)
	o.Registry = reg
	s := server(t, o)
	text := get(s, "/metrics").Body.String()
	for _, want := range []string{
		`rota_endpoint_verdict{endpoint="192.0.2.11",service="www.example.org",verdict="down"} 1`,
		`rota_endpoint_verdict_counts{endpoint="192.0.2.11",service="www.example.org"} 0`,
		`rota_endpoint_verdict_counts{endpoint="192.0.2.10",service="www.example.org"} 1`,
		`rota_overrides{action="drain"} 0`, `rota_overrides{action="maintenance"} 1`, // the stricter one is in effect
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	removed = true
	if text := get(s, "/metrics").Body.String(); strings.Contains(text, "rota_service") || strings.Contains(text, "rota_endpoint") {
		t.Errorf("a node that was removed goes on to speak of services:\n%s", text)
	}
}

func TestTransitionsFollowAnswers(t *testing.T) {
	f := statustest.Night(t)
	c := NewCollector(CollectorOptions{Source: f, Records: f.Records})
	id := rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr("192.0.2.10")}
	for i := range 3 {
		at := statustest.Start.Add(time.Duration(i+1) * time.Hour)
		o := rota.Override{Endpoint: id, Action: rota.ActionDrain, Author: "a", Reason: "r", Set: at, Expires: at.Add(time.Minute)}
		f.Must(t, state.Event{At: at, Kind: state.EventOverride, Overrides: []rota.Override{o}})
		f.Must(t, state.Event{At: at.Add(time.Second), Kind: state.EventLift, Lift: []rota.EndpointID{id}})
	}
	if got := c.count(f.State())[id]; got != 6 {
		t.Errorf("counted %d, want 6", got)
	}
	if got := c.count(f.State())[id]; got != 6 {
		t.Errorf("counted again: %d", got)
	}
	if got := c.orderedTransitions(id); got != 6 {
		t.Errorf("%d of 6 were a person's word", got)
	}
	f.Must(t, state.Event{At: statustest.Start.Add(9 * time.Hour), Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("one.example.org", "198.51.100.1")}}})
	if got := c.count(f.State()); len(got) != 0 {
		t.Errorf("counts of endpoints that left stay: %v", got)
	}
}

// With many endpoints, only services that are not wholly up have series.
func TestMetricsOfManyEndpoints(t *testing.T) {
	f := statustest.Night(t)
	services := []rota.Service{statustest.Service("www.example.org", "192.0.2.10", "192.0.2.11", "192.0.2.12")}
	for i := range MaxEndpointMetrics / 2 {
		v := statustest.Service(fmt.Sprintf("s%d.example.org", i), fmt.Sprintf("10.0.%d.%d", i/250, 1+i%250), fmt.Sprintf("10.1.%d.%d", i/250, 1+i%250))
		for j := range v.Endpoints {
			v.Endpoints[j].Checks = nil // so they are up
		}
		services = append(services, v)
	}
	at := statustest.Start.Add(time.Hour)
	c := NewCollector(CollectorOptions{Source: f, Records: f.Records, Now: func() time.Time { return at }})
	f.Must(t, state.Event{At: at, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: services}})
	reg := gathererOf(c)
	o := options(t, f)
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, want := range []string{"rota_metrics_reduced 1", "rota_endpoints 10003", "rota_services 5001", `rota_service_endpoints{policy="keep",service="www.example.org"} 3`} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%.3000s", want, text)
		}
	}
	for _, no := range []string{"rota_endpoint_verdict", `service="s1.example.org"`} {
		if strings.Contains(text, no) {
			t.Errorf("there is %s", no)
		}
	}
	if n := len(c.count(f.State())); n > 0 {
		t.Errorf("%d endpoints are counted that have no series", n)
	}
	f.Must(t, state.Event{At: at, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: services[1:3]}})
	f.Must(t, state.Event{At: at, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: services[1:4]}})
	if n := len(c.count(f.State())); n != 2 {
		t.Errorf("after an edit that left few services, the answers of %d new endpoints are counted, want 2", n)
	}
}

func TestCountsOfDeletedEndpointsAreForgotten(t *testing.T) {
	deleted := explain.Record{Event: state.Event{Index: 1, Kind: state.EventService}, Transitions: []explain.Transition{{Service: "gone.test.", Before: []string{"192.0.2.1"}}}}
	c := &Collector{transitions: map[rota.EndpointID]uint64{}, ordered: map[rota.EndpointID]uint64{}}
	c.o.Records = func(uint64, int) []explain.Record { return []explain.Record{deleted} }
	if counts := c.count(new(state.State)); len(counts)+len(c.ordered) > 0 {
		t.Error(counts, c.ordered)
	}
}

// gathererOf returns the metrics of a collector. Gatherers also fails on duplicate series and on invalid names.
func gathererOf(c *Collector) prometheus.Gatherer {
	return prometheus.Gatherers{Metrics{Write: c.WriteMetrics}}
}

func scraped(f func(MetricWriter)) *httptest.ResponseRecorder {
	r := Metrics{Write: f}
	w := httptest.NewRecorder()
	promhttp.HandlerFor(r, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return w
}

// Names, labels, help and types are written as given. A metric that cannot be written fails the scrape and not the process.
func TestMetricWriter(t *testing.T) {
	got := scraped(func(w MetricWriter) {
		h := rota.NewHistogram([]float64{1, 2})
		h.Add(1)
		h.Add(3)
		w.Histogram("rota_a", "A.", h, "x", "1")
		w.Counter("rota_b", "B.", 6, "y", "3", "x", "1")
		w.Counter("rota_b", "B.", 5, "y", "2", "x", "1")
		w.Gauge("rota_c", "C.", 0.5)
		w.Bool("rota_d", "D.", true)
		w.Bool("rota_e", "E.", false)
		w.Time("rota_f", "F.", time.Unix(10, 5e8))
		w.Time("rota_g", "G.", time.Time{})
	})
	want := `# HELP rota_a A.
# TYPE rota_a histogram
rota_a_bucket{x="1",le="1"} 1
rota_a_bucket{x="1",le="2"} 1
rota_a_bucket{x="1",le="+Inf"} 2
rota_a_sum{x="1"} 4
rota_a_count{x="1"} 2
# HELP rota_b B.
# TYPE rota_b counter
rota_b{x="1",y="2"} 5
rota_b{x="1",y="3"} 6
# HELP rota_c C.
# TYPE rota_c gauge
rota_c 0.5
# HELP rota_d D.
# TYPE rota_d gauge
rota_d 1
# HELP rota_e E.
# TYPE rota_e gauge
rota_e 0
# HELP rota_f F.
# TYPE rota_f gauge
rota_f 10.5
# HELP rota_g G.
# TYPE rota_g gauge
rota_g 0
`
	if got.Code != http.StatusOK || got.Body.String() != want {
		t.Errorf("status %d\n%s\nwant\n%s", got.Code, got.Body, want)
	}
	if bad := scraped(func(w MetricWriter) { w.Gauge("rota_a", "A.", 1, "x", "\xff") }); bad.Code != http.StatusInternalServerError {
		t.Errorf("a label that is no UTF-8: status %d\n%s", bad.Code, bad.Body)
	}
	if bad := scraped(func(MetricWriter) { panic("a fault") }); bad.Code != http.StatusInternalServerError {
		t.Errorf("a panic: status %d\n%s", bad.Code, bad.Body)
	}
}
