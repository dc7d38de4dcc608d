package nodetest

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// alertsFile is relative to the folder of the test, which must be two levels below the root of the repository.
const alertsFile = "../../config/alerts.yaml"

// Advance lets time pass. Meanwhile the metrics of all nodes are read every minute, as by Prometheus.
func (w *Machines) Advance(d time.Duration) {
	w.c.T.Helper()
	for ; d > 0; d -= w.Scrapes.every {
		time.Sleep(w.Scrapes.every)
		var names []string
		read := map[string]prometheus.Gatherer{}
		for _, m := range w.c.Nodes {
			names = append(names, m.Name)
			switch {
			case !m.IsRunning():
			case m.Index == 0 && w.MoreMetrics != nil:
				read[m.Name] = prometheus.Gatherers{m, w.MoreMetrics}
			default:
				read[m.Name] = m
			}
		}
		w.Scrapes.next(w.c.T, names, read)
	}
}

// Scrapes has the metrics that a Prometheus has read, in the format of promtool.
type Scrapes struct {
	begun  time.Time // time of the first scrape
	every  time.Duration
	times  int
	series map[string]*readings
}

// readings has the values of one series. Equal values are stored once, with their number.
type readings struct {
	text  strings.Builder
	last  float64 // NaN: the series is not there
	count int     // how often last was read in a row
}

func newScrapes(every time.Duration) *Scrapes {
	return &Scrapes{every: every, series: map[string]*readings{}}
}

// End returns the time from the first scrape to the last.
func (s *Scrapes) End() time.Duration { return time.Duration(s.times-1) * s.every }

// write writes the values that are not written yet.
func (r *readings) write() {
	switch {
	case r.count == 0:
	case math.IsNaN(r.last):
		fmt.Fprintf(&r.text, "_x%d ", r.count)
	default:
		fmt.Fprintf(&r.text, "%vx%d ", r.last, r.count-1)
	}
	r.count = 0
}

func (r *readings) add(v float64) {
	same := v == r.last || math.IsNaN(v) && math.IsNaN(r.last)
	if !same {
		r.write()
		if math.IsNaN(v) { // Prometheus records at once that a series is gone
			r.text.WriteString("stale ")
			r.last = v
			return
		}
	}
	r.last = v
	r.count++
}

// next adds the metrics of all instances at one time. An instance that is missing could not be read.
func (s *Scrapes) next(t testing.TB, instances []string, read map[string]prometheus.Gatherer) {
	t.Helper()
	if s.times == 0 {
		s.begun = time.Now()
	}
	now := map[string]float64{}
	for _, instance := range instances {
		up := 0.0
		if r := read[instance]; r != nil {
			up = 1
			families, err := r.Gather()
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range families {
				s.take(now, instance, f)
			}
		}
		now[fmt.Sprintf(`up{job="rota",instance=%q}`, instance)] = up
	}
	for key, v := range now {
		r := s.series[key]
		if r == nil {
			r = &readings{last: math.NaN(), count: s.times}
			s.series[key] = r
		}
		r.add(v)
	}
	for key, r := range s.series {
		if _, ok := now[key]; !ok {
			r.add(math.NaN())
		}
	}
	s.times++
}

// take adds a family of metrics. Histograms are left out, since no alert uses them.
func (s *Scrapes) take(into map[string]float64, instance string, f *dto.MetricFamily) {
	if !strings.HasPrefix(f.GetName(), "rota_") || f.GetType() == dto.MetricType_HISTOGRAM {
		return
	}
	for _, m := range f.GetMetric() {
		key := fmt.Sprintf(`%s{job="rota",instance=%q`, f.GetName(), instance)
		for _, l := range m.GetLabel() {
			key += fmt.Sprintf(",%s=%q", l.GetName(), l.GetValue())
		}
		v := m.GetGauge().GetValue() + m.GetCounter().GetValue()
		if strings.HasSuffix(f.GetName(), "_timestamp_seconds") && v != 0 { // promtool's time begins with 0, but a timestamp of 0 must still mean never
			v -= float64(s.begun.UnixNano()) / 1e9
		}
		into[key+"}"] = v
	}
}

// Question is an expression with its expected result, at a time after the first scrape.
type Question struct {
	Expr string
	At   time.Duration
	Want []string // samples, each of value 1
}

// Labelling changes the labels of a series, as the configuration of a Prometheus does.
type Labelling func(string) string

// AsTheyAre changes no label.
func AsTheyAre(series string) string { return series }

// ByServiceMonitor adds the labels of a ServiceMonitor with honorLabels: rota's own labels win.
func ByServiceMonitor(series string) string {
	for _, l := range []string{`,service="rota"`, `,endpoint="api"`} {
		if name, _, _ := strings.Cut(l, `"`); !strings.Contains(series, name) {
			series = strings.TrimSuffix(series, "}") + l + "}"
		}
	}
	return series
}

// ByPlainServiceMonitor is ByServiceMonitor without honorLabels.
func ByPlainServiceMonitor(series string) string {
	return ByServiceMonitor(strings.NewReplacer(",service=", ",exported_service=", ",endpoint=", ",exported_endpoint=").Replace(series))
}

// Ask runs promtool with the rules in config/alerts.yaml and the metrics so far.
func (s *Scrapes) Ask(t *testing.T, labelled Labelling, questions ...Question) {
	t.Helper()
	promtool := peers.Program(t, "promtool", "prometheus")
	rules, err := filepath.Abs(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "rule_files: [%q]\nevaluation_interval: %v\ntests:\n- interval: %[2]v\n  input_series:\n", rules, s.every)
	for _, key := range slices.Sorted(maps.Keys(s.series)) {
		r := s.series[key]
		r.write()
		fmt.Fprintf(&b, "  - {series: '%s', values: '%s'}\n", labelled(key), strings.TrimSpace(r.text.String()))
	}
	b.WriteString("  promql_expr_test:\n")
	for _, q := range questions {
		fmt.Fprintf(&b, "  - expr: '%s'\n    eval_time: %v\n    exp_samples: [", q.Expr, q.At)
		for i, w := range q.Want {
			if i > 0 {
				b.WriteString(", ")
			}
			fmt.Fprintf(&b, "{labels: '%s', value: 1}", w)
		}
		b.WriteString("]\n")
	}
	file := filepath.Join(t.TempDir(), "week.yaml")
	if err := os.WriteFile(file, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// AlertRule is a rule of Prometheus.
type AlertRule struct {
	Alert, Expr, For string
	Labels           map[string]string
	Annotations      map[string]string
}

// AlertRules returns the rules in config/alerts.yaml.
func AlertRules(t *testing.T) []AlertRule {
	t.Helper()
	b, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	var rules struct {
		Groups []struct{ Rules []AlertRule }
	}
	if err := yaml.Unmarshal(b, &rules); err != nil {
		t.Fatal(err)
	}
	var out []AlertRule
	for _, g := range rules.Groups {
		out = append(out, g.Rules...)
	}
	if len(out) == 0 {
		t.Fatal("config/alerts.yaml has no rule")
	}
	return out
}
