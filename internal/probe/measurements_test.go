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

func TestTypicalTime(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name string
		took []time.Duration
		want time.Duration
	}{
		{"never up", nil, 0},
		{"the first counts", []time.Duration{2 * ms}, 2 * ms},
		{"small differences", []time.Duration{2 * ms, 2300 * time.Microsecond, 1700 * time.Microsecond, 2500 * time.Microsecond, 2500 * time.Microsecond}, 2 * ms},
		{"one slow probe", []time.Duration{2 * ms, 900 * ms, 2 * ms, 900 * ms}, 2 * ms},
		{"one slow and one fast probe", []time.Duration{2 * ms, 900 * ms, ms, 900 * ms}, 2 * ms},
		{"slower from now on", []time.Duration{2 * ms, 20 * ms, 20 * ms}, 20 * ms},
		{"faster from now on", []time.Duration{20 * ms, 2 * ms, 2 * ms}, 2 * ms},
	} {
		var got typicalTime
		for _, took := range c.took {
			got = got.next(took)
		}
		if got.rounded().Duration() != c.want {
			t.Errorf("%s: %v, want %v", c.name, got.rounded().Duration(), c.want)
		}
	}
	if got := typicalTime(0).next(time.Hour).next(time.Hour); got.rounded() != rota.MaxProbeTime {
		t.Errorf("an hour is step %d", got.rounded())
	}
}

// How long probes take is in the reports, but alone it causes at most one report in timesGap, with the same opinions.
func TestReportedTimes(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(50)
		took := func(r *rota.Report) time.Duration {
			_, took := r.Find(ts[7].ID)
			return took.Duration()
		}
		p.Set(ts)
		time.Sleep(time.Minute)
		synctest.Wait()
		before := p.Report()
		if len(before.Times) != len(ts) || took(before) != time.Millisecond {
			t.Fatalf("times %v, want 1ms for each of %d targets", before.Times, len(ts))
		}
		w.mu.Lock()
		w.took = 20 * time.Millisecond
		w.mu.Unlock()
		time.Sleep(time.Minute)
		synctest.Wait()
		after := p.Report()
		if got := took(after); got != 20*time.Millisecond {
			t.Errorf("a probe takes %v, want 20ms", got)
		}
		if n := after.Seq - before.Seq; n > 6 {
			t.Errorf("%d reports in a minute", n)
		}
		if &after.Opinions[0] != &before.Opinions[0] {
			t.Error("the opinions were copied")
		}
		w.always(down(rota.ClassRefused, "connect: refused"))
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := took(p.Report()); got != 0 {
			t.Errorf("a probe of a target that is down takes %v", got)
		}
	})
}
