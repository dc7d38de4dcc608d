package api

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/rota-dns/rota/internal/rota"
)

// Metrics is a prometheus.Gatherer that calls Write at each scrape.
//
// It builds the families of metrics itself, because a prometheus.Registry needs several times as long for the 130,000
// series of 9,000 endpoints. It does not look for duplicate series, so tests wrap it in prometheus.Gatherers, which does.
type Metrics struct {
	Write  func(MetricWriter)
	Others prometheus.Gatherer // has further metrics with other names; may be nil
}

// Gather returns the families sorted by name, and their series sorted by labels.
func (m Metrics) Gather() (families []*dto.MetricFamily, err error) {
	if m.Others != nil {
		families, err = m.Others.Gather()
	}
	s := &scrape{families: map[string]*dto.MetricFamily{}, pairs: map[[2]string]*dto.LabelPair{}}
	s.collect(m.Write)
	for _, f := range s.families {
		slices.SortFunc(f.Metric, compareLabels)
		families = append(families, f)
	}
	slices.SortFunc(families, func(a, b *dto.MetricFamily) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return families, errors.Join(err, s.err)
}

func compareLabels(a, b *dto.Metric) int {
	byValue := func(x, y *dto.LabelPair) int { return cmp.Compare(x.GetValue(), y.GetValue()) }
	return slices.CompareFunc(a.Label, b.Label, byValue)
}

// scrape has the metrics that have been written so far. Series share their labels, which nobody changes afterwards.
type scrape struct {
	families   map[string]*dto.MetricFamily
	pairs      map[[2]string]*dto.LabelPair // by name and value
	lastLabels []string                     // of the last series, as they were written
	lastPairs  []*dto.LabelPair             // the same labels, sorted by name
	err        error
}

// collect turns a panic into an error, because a fault in a metric must not end the node.
func (s *scrape) collect(write func(MetricWriter)) {
	defer func() {
		if p := recover(); p != nil {
			s.err = fmt.Errorf("collecting the metrics has failed: %v", p)
		}
	}()
	write(MetricWriter{s})
}

func (s *scrape) add(kind dto.MetricType, name, help string, series *dto.Metric, labels []string) {
	f := s.families[name]
	if f == nil {
		f = &dto.MetricFamily{Name: new(name), Help: new(help), Type: new(kind)}
		s.families[name] = f
	}
	series.Label = s.pairsOf(labels)
	f.Metric = append(f.Metric, series)
}

func (s *scrape) pairsOf(labels []string) []*dto.LabelPair {
	if slices.Equal(labels, s.lastLabels) {
		return s.lastPairs
	}
	pairs := make([]*dto.LabelPair, len(labels)/2)
	for i := range pairs {
		pairs[i] = s.pair(labels[2*i], labels[2*i+1])
	}
	slices.SortFunc(pairs, func(a, b *dto.LabelPair) int { return cmp.Compare(a.GetName(), b.GetName()) })
	s.lastLabels, s.lastPairs = append(s.lastLabels[:0], labels...), pairs
	return pairs
}

func (s *scrape) pair(name, value string) *dto.LabelPair {
	key := [2]string{name, value}
	p := s.pairs[key]
	if p == nil {
		p = &dto.LabelPair{Name: new(name), Value: new(value)}
		s.pairs[key] = p
		if !utf8.ValidString(value) {
			s.err = fmt.Errorf("the value %q of the label %s is not valid UTF-8", value, name)
		}
	}
	return p
}

// MetricWriter adds metrics to a scrape. Labels are alternating names and values. Only one goroutine may use it.
type MetricWriter struct{ to *scrape }

// gaugeSeries has the parts of a series in one allocation. Most series are gauges.
type gaugeSeries struct {
	metric dto.Metric
	gauge  dto.Gauge
	value  float64
}

// Gauge sends a value that may rise and fall.
func (w MetricWriter) Gauge(name, help string, v float64, labels ...string) {
	s := &gaugeSeries{value: v}
	s.metric.Gauge, s.gauge.Value = &s.gauge, &s.value
	w.to.add(dto.MetricType_GAUGE, name, help, &s.metric, labels)
}

// Bool sends 1 or 0.
func (w MetricWriter) Bool(name, help string, v bool, labels ...string) {
	n := 0.0
	if v {
		n = 1
	}
	w.Gauge(name, help, n, labels...)
}

// Time sends a time in seconds since 1970; the zero time is 0.
func (w MetricWriter) Time(name, help string, t time.Time, labels ...string) {
	w.Gauge(name, help, seconds(t), labels...)
}

func seconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixNano()) / float64(time.Second)
}

// Counter sends a value that only rises.
func (w MetricWriter) Counter(name, help string, v uint64, labels ...string) {
	w.to.add(dto.MetricType_COUNTER, name, help, &dto.Metric{Counter: &dto.Counter{Value: new(float64(v))}}, labels)
}

// Histogram sends a histogram.
func (w MetricWriter) Histogram(name, help string, h rota.Histogram, labels ...string) {
	var buckets []*dto.Bucket
	var count uint64
	for i, n := range h.Counts {
		count += n
		if i < len(h.Bounds) {
			buckets = append(buckets, &dto.Bucket{UpperBound: new(h.Bounds[i]), CumulativeCount: new(count)})
		}
	}
	histogram := &dto.Histogram{SampleCount: new(count), SampleSum: new(h.Sum), Bucket: buckets}
	w.to.add(dto.MetricType_HISTOGRAM, name, help, &dto.Metric{Histogram: histogram}, labels)
}
