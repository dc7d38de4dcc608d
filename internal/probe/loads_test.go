package probe

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
)

func TestProbesMeasureLoads(t *testing.T) {
	const page = "node_load1 3\nnode_memory_MemAvailable_bytes 25\nnode_memory_MemTotal_bytes 100\napp_queue{q=\"a\"} 7\napp_queue{q=\"b\"} 9\n" +
		"node_cpu_seconds_total{cpu=\"0\",mode=\"idle\"} 1\nnode_cpu_seconds_total{cpu=\"1\",mode=\"idle\"} 1\n"
	exporter := exporterCheck(rules("load1", "<= cores", "load1", "< 5", "mem_free", "> 5%", "app_queue", "< 10", "app_missing", "< 1"))
	web := rota.Check{Kind: rota.KindHTTP, Timing: rota.DefaultTiming(), JSON: []rule.JSONRule{{Pointer: "/a", Want: "< 90"}, {Pointer: "/b/0", Want: "< 90"}}}
	for _, c := range []struct {
		check    rota.Check
		body     string
		measures rota.RuleSet
		want     []float32
	}{
		{exporter, page, 0b11111, []float32{150, 3, 75, 9}},
		{exporter, page, 0, nil},
		{web, `{"a": 95, "b": [0.5]}`, 0b11, []float32{95, 0.5}},
		{web, `{"a": 1, "b": [0]}`, 0b10, []float32{0}},
		{web, `{"a": -1, "b": [1e999]}`, 0b11, nil},
		{web, `{"a": "1"}`, 0b11, nil},
		{web, `{"a": 1`, 0b11, nil},
	} {
		at := serve(t, answers("HTTP/1.0 200 OK\r\n\r\n"+c.body))
		c.check.Port, c.check.Timeout = at.Port(), time.Minute
		trace := New(Options{}).runJob(t.Context(), job{addr: at.Addr(), plan: newCheckPlan(c.check), measures: c.measures}, nil, nil, new(run))
		var got []float32
		for _, m := range trace.loads {
			got = append(got, m.Load)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%q: loads %v, want %v (%s)", c.body, got, c.want, trace.Observation.Reason)
		}
	}
}

// Each probe finds another load. That causes at most one report in timesGap, with the same opinions.
func TestReportedLoads(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, _ *fakeNetwork) {
		reportWith := func(measures rota.RuleSet) *rota.Report {
			ts := targets(50)
			for i := range ts {
				ts[i].Measures = measures
			}
			p.Set(ts)
			time.Sleep(time.Minute)
			synctest.Wait()
			return p.Report()
		}
		before, with, after := reportWith(0), reportWith(1), reportWith(0)
		if len(before.Loads) != 0 || len(with.Loads) != 50 || len(after.Loads) != 0 {
			t.Errorf("%d, %d and %d loads", len(before.Loads), len(with.Loads), len(after.Loads))
		}
		if n := with.Seq - before.Seq; n > 7 || &after.Opinions[0] != &before.Opinions[0] {
			t.Errorf("%d reports in a minute, or other opinions", n)
		}
	})
}
