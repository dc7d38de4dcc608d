package exporter

import (
	"fmt"
	"hash/maphash"
	"io"
	"math"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota/rule"
)

// Limits of what is read from a page.
const (
	maxCores  = 8192
	maxSeries = 1024 // that match one rule
)

// MinSampleGap is the least time between the two samples of a rate: counters of processor time have steps of 10 ms.
const MinSampleGap = 200 * time.Millisecond

// Indexes into the singles of a rule.
const (
	indexLoad                            = 0
	indexReceived, indexSent, indexSpeed = 0, 1, 2
	metricsPerRule                       = 3
)

// singleMetric is a metric that has one series on a page.
type singleMetric struct {
	value float64
	count int // of series on the page
}

// number returns the value. The error says why there is none.
func (s singleMetric) number(name string) (float64, error) {
	switch {
	case s.count == 0:
		return 0, absent("%s is missing", name)
	case s.count > 1:
		return 0, fmt.Errorf("%s is on the page %d times", name, s.count)
	case math.IsNaN(s.value) || math.IsInf(s.value, 0) || s.value < 0:
		return 0, fmt.Errorf("%s is %g", name, s.value)
	}
	return s.value, nil
}

// counter returns the value, or NaN.
func (s singleMetric) counter() float64 {
	if v, err := s.number(""); err == nil {
		return v
	}
	return math.NaN()
}

// Sample is the part of a page that the next probe needs to compute rates: the counters and the time of the request.
type Sample struct {
	At            time.Time
	clock         singleMetric // node_time_seconds
	collectorHash uint64       // changes with each new page: hash of node_scrape_collector_duration_seconds; 0: not on the page
	cores         []core       // by number of the core
	bytes         [][2]float64 // received and sent, one for each rule about an interface; NaN: not on the page
}

// Page has the values of one request.
type Page struct {
	Sample
	cpuProblem    string // why the counters of cores cannot be used
	memory        [memoryMetricCount]singleMetric
	singleMetrics []singleMetric  // by rule
	matched       []matchedSeries // by rule
}

// matchedSeries are the series that match a rule about a metric.
type matchedSeries struct {
	values  []float64
	seen    map[uint64]bool // hashes of their labels
	problem string
}

// add adds a series. Its labels may come in any order, so the sum of their hashes identifies it.
func (s *matchedSeries) add(labels []label, v float64) {
	var sum uint64
	for _, l := range labels {
		var h maphash.Hash
		h.SetSeed(hashSeed)
		_, _ = h.Write(l.name)
		_ = h.WriteByte(0xff)
		_, _ = h.Write(l.value)
		sum += h.Sum64()
	}
	switch {
	case s.seen[sum]:
		s.problem = "a series is on the page twice"
	case len(s.values) == maxSeries:
		s.problem = fmt.Sprintf("more than %d series fit", maxSeries)
	case math.IsNaN(v) || math.IsInf(v, 0):
		s.problem = fmt.Sprintf("it is %g", v)
	default:
		if s.seen == nil {
			s.seen = map[uint64]bool{}
		}
		s.seen[sum] = true
		s.values = append(s.values, v)
	}
}

// keepCounters copies the counters of interfaces into the sample.
func (r *Page) keepCounters(e *Rules) {
	for i, p := range e.rules {
		if p.Measure == rule.MeasureNet {
			s := r.singleMetrics[i*metricsPerRule:]
			r.bytes = append(r.bytes, [2]float64{s[indexReceived].counter(), s[indexSent].counter()})
		}
	}
}

// Read reads at most limit bytes of a page that was requested at a time, and also returns how many there were. An
// error is a TextError or comes from in.
func (e *Rules) Read(in io.Reader, limit int, at time.Time) (*Page, int, error) {
	page := &Page{
		Sample:        Sample{At: at},
		singleMetrics: make([]singleMetric, metricsPerRule*len(e.rules)),
		matched:       make([]matchedSeries, len(e.rules)),
	}
	size, err := e.selector.read(in, limit, page)
	if err != nil {
		return nil, size, err
	}
	page.keepCounters(e)
	return page, size, nil
}

// sampleGap is the difference between two samples.
type sampleGap struct {
	length time.Duration
	stale  bool  // both are of the same page
	err    error // why no rate can be computed
}

// errNeedsSample means that a rate cannot be computed from these samples, but perhaps with the next one.
type errNeedsSample struct{ error }

func needsSample(format string, args ...any) error {
	return errNeedsSample{fmt.Errorf(format, args...)}
}

// errAbsent says that the machine does not have a number. That may never change, and is no sign of a broken exporter.
type errAbsent struct {
	error
	hasSeries bool // the page has the series, but its value means "unknown"
}

func absent(format string, args ...any) error { return errAbsent{error: fmt.Errorf(format, args...)} }

// clockTolerance is how much the exporter's clock may differ from ours over a time d.
func clockTolerance(d time.Duration) time.Duration { return d/10 + 250*time.Millisecond }

// gapSince compares a sample with an earlier one. The time between them is measured by our own monotonic clock.
//
// A proxy may return an old page. The page is old if node_time_seconds has not changed. A page without that metric is
// old if the durations of the collectors have not changed, which differ in every new page. A page without these as well
// is old if no counter has changed.
func (s *Sample) gapSince(last *Sample) sampleGap {
	d := s.At.Sub(last.At)
	was, err := last.clock.number("")
	is, err2 := s.clock.number("")
	if err != nil || err2 != nil {
		if s.collectorHash != last.collectorHash && !s.hasCores() {
			return sampleGap{length: d}
		}
		return sampleGap{length: d, stale: s.collectorHash != 0 && s.collectorHash == last.collectorHash || s.hasCounters() && s.sameCounters(last)}
	}
	moved := time.Duration((is - was) * 1e9)
	if is == was {
		return sampleGap{length: d, stale: true}
	}
	if (moved - d).Abs() > clockTolerance(d) {
		return sampleGap{length: d, err: needsSample("the page's clock moved by %v in %v: the clock was set, or a proxy returns old pages", moved.Round(time.Millisecond), d.Round(time.Millisecond))}
	}
	return sampleGap{length: d}
}

func (s *Sample) hasCounters() bool {
	return s.hasCores() || slices.ContainsFunc(s.bytes, func(b [2]float64) bool { return !math.IsNaN(b[0]) || !math.IsNaN(b[1]) })
}

// sameCounters reports whether all counters are equal to those of another sample.
func (s *Sample) sameCounters(last *Sample) bool {
	equal := func(a, b float64) bool { return a == b || math.IsNaN(a) && math.IsNaN(b) }
	sameCore := func(a, b core) bool {
		return equal(a.idle, b.idle) && a.waiting == b.waiting && equal(a.busy, b.busy)
	}
	return slices.EqualFunc(s.cores, last.cores, sameCore) &&
		slices.EqualFunc(s.bytes, last.bytes, func(a, b [2]float64) bool { return equal(a[0], b[0]) && equal(a[1], b[1]) })
}

func labelValue(labels []label, name string) string {
	for _, l := range labels {
		if string(l.name) == name {
			return string(l.value)
		}
	}
	return ""
}

var hashSeed = maphash.MakeSeed()
