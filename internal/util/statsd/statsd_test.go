package statsd

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
)

// source has one metric of each type, two of them with values that must not change the line.
func source(t *testing.T) (r *prometheus.Registry, probes *prometheus.CounterVec, took prometheus.Histogram) {
	t.Helper()
	r = prometheus.NewRegistry()
	up := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "rota_service_healthy_endpoints"}, []string{"service"})
	offset := prometheus.NewGauge(prometheus.GaugeOpts{Name: "rota_clock_offset_seconds"})
	other := prometheus.NewGauge(prometheus.GaugeOpts{Name: "go_goroutines"})
	probes = prometheus.NewCounterVec(prometheus.CounterOpts{Name: "rota_probe_total"}, []string{"kind", "result"})
	took = prometheus.NewHistogram(prometheus.HistogramOpts{Name: "rota_probe_duration_seconds"})
	r.MustRegister(up, offset, other, probes, took)
	up.WithLabelValues("www.example.org").Set(2)
	up.WithLabelValues("a|b,c#d:1\n").Set(1)
	offset.Set(-1.5)
	probes.WithLabelValues("https", "up").Add(3)
	probes.WithLabelValues("icmp", "down").Add(1)
	took.Observe(0.010)
	took.Observe(0.020)
	return r, probes, took
}

func TestLines(t *testing.T) {
	r, probes, took := source(t)
	for _, c := range []struct {
		dialect       Dialect
		compat        string
		first, second []string
	}{
		{
			dialect: Plain,
			first: []string{
				"rota.clock_offset_seconds:0|g", "rota.clock_offset_seconds:-1.5|g",
				"rota.probe_duration:15|ms|@0.5",
				"rota.probe_total.kind.https.result.up:3|c", "rota.probe_total.kind.icmp.result.down:1|c",
				"rota.service_healthy_endpoints.service.a_b_c_d_1_:1|g", "rota.service_healthy_endpoints.service.www_example_org:2|g",
			},
			second: []string{
				"rota.clock_offset_seconds:0|g", "rota.clock_offset_seconds:-1.5|g",
				"rota.probe_duration:40|ms",
				"rota.probe_total.kind.https.result.up:1|c",
				"rota.service_healthy_endpoints.service.a_b_c_d_1_:1|g", "rota.service_healthy_endpoints.service.www_example_org:2|g",
			},
		},
		{
			dialect: DogStatsD,
			first: []string{
				"rota.clock_offset_seconds:0|g", "rota.clock_offset_seconds:-1.5|g",
				"rota.probe_duration:15|ms|@0.5",
				"rota.probe_total:3|c|#kind:https,result:up", "rota.probe_total:1|c|#kind:icmp,result:down",
				"rota.service_healthy_endpoints:1|g|#service:a_b_c_d:1_", "rota.service_healthy_endpoints:2|g|#service:www.example.org",
			},
		},
		{
			dialect: Plain, compat: RRDNSD,
			first: []string{
				"rota.fetch.cnt:3|c", "rota.probe.success.cnt:3|c", "rota.probe.failure.cnt:1|c", "rota.probe.duration:15|ms|@0.5", "rota.probe_time_msec:15|ms|@0.5",
				"rota.probe.load_factor:0.003|g",
			},
		},
	} {
		e := &encoder{dialect: c.dialect, prefix: "rota."}
		encode := e.lines
		if c.compat != "" {
			encode = e.rrdnsdLines
		}
		gather := func() []string {
			families, err := r.Gather()
			if err != nil {
				t.Fatal(err)
			}
			return encode(families)
		}
		if d := cmp.Diff(c.first, gather()); d != "" {
			t.Errorf("%s %s: %s", c.dialect, c.compat, d)
		}
		if c.second == nil {
			continue
		}
		probes.WithLabelValues("https", "up").Inc()
		took.Observe(0.040)
		if d := cmp.Diff(c.second, gather()); d != "" {
			t.Errorf("%s, the second time: %s", c.dialect, d)
		}
		r, probes, took = source(t)
	}
}

func TestPackets(t *testing.T) {
	long := strings.Repeat("x", 2*maxPacket)
	all := []string{strings.Repeat("a", maxPacket-2), "b", "c", long, "d"}
	got := packets(all)
	if want := []string{all[0] + "\nb", "c", long, "d"}; !slices.Equal(got, want) {
		t.Errorf("%d packets, want %d", len(got), len(want))
	}
}

// A server on this machine receives the metrics.
func TestRun(t *testing.T) {
	r, _, _ := source(t)
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, Options{Address: server.LocalAddr().String(), Dialect: DogStatsD, Prefix: "site.rota", Metrics: r, Log: slog.New(slog.DiscardHandler)})
	}()
	_ = server.SetReadDeadline(time.Now().Add(time.Minute))
	b := make([]byte, 2*maxPacket)
	n, _, err := server.ReadFrom(b)
	if text := string(b[:n]); err != nil || !strings.HasSuffix(text, "\nsite.rota.service_healthy_endpoints:2|g|#service:www.example.org") {
		t.Errorf("%q, %v", text, err)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
