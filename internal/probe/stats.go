package probe

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Stats has the counters of a Prober for metrics. Its size does not depend on the number of targets.
type Stats struct {
	Targets  int
	InFlight int         // probes
	Pauses   uint64      // how often this process was stopped or the machine was suspended
	Kinds    []KindStats // sorted by kind, without those that were never probed
}

// KindStats counts the probes of one kind.
type KindStats struct {
	Kind     rota.Kind
	InFlight int
	Results  []ResultCount  // sorted by status, then class
	Duration rota.Histogram // of probes, in seconds
	Lateness rota.Histogram // of the start of a probe after it was due, in seconds
	Changes  uint64         // changed opinions, with the first one of each target
	Forgiven uint64         // how often successes have reset the failures of a target that stayed up (damped flapping)
}

// ResultCount counts probes with one result.
type ResultCount struct {
	Status rota.Status
	Class  rota.Class
	Count  uint64
}

type resultKey struct {
	status rota.Status
	class  rota.Class
}

type kindCounters struct {
	inFlight           int
	changes, forgiven  uint64
	results            map[resultKey]*uint64
	lastKey            resultKey // the last result: mostly the next one is equal
	lastCount          *uint64   // its counter
	duration, lateness rota.Histogram
}

// counters collects what Stats returns.
type counters struct {
	targets                        int
	pauses                         uint64
	kinds                          map[rota.Kind]*kindCounters
	lastKind                       rota.Kind // the last kind: mostly the next one is equal
	lastCounters                   *kindCounters
	durationBounds, latenessBounds []float64
}

func newCounters() counters {
	return counters{
		kinds:          map[rota.Kind]*kindCounters{},
		durationBounds: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
		latenessBounds: []float64{.001, .005, .01, .025, .05, .1, .25, .5, 1, 5},
	}
}

func (t *counters) kind(k rota.Kind) *kindCounters {
	if t.lastCounters != nil && t.lastKind == k {
		return t.lastCounters
	}
	c := t.kinds[k]
	if c == nil {
		c = &kindCounters{results: map[resultKey]*uint64{}, duration: rota.NewHistogram(t.durationBounds), lateness: rota.NewHistogram(t.latenessBounds)}
		t.kinds[k] = c
	}
	t.lastKind, t.lastCounters = k, c
	return c
}

func (c *kindCounters) result(k resultKey) *uint64 {
	if c.lastCount != nil && c.lastKey == k {
		return c.lastCount
	}
	n := c.results[k]
	if n == nil {
		n = new(uint64)
		c.results[k] = n
	}
	c.lastKey, c.lastCount = k, n
	return n
}

func (t *counters) started(k rota.Kind, late time.Duration) {
	c := t.kind(k)
	c.inFlight++
	c.lateness.Add(late.Seconds())
}

func (t *counters) ended(k rota.Kind, o rota.Observation) {
	c := t.kind(k)
	c.inFlight--
	*c.result(resultKey{o.Status, o.Class})++
	c.duration.Add(o.Took.Seconds())
}

// clearInFlight is called when no probe runs any more. Cancelled probes were not counted as ended.
func (t *counters) clearInFlight() {
	for _, c := range t.kinds {
		c.inFlight = 0
	}
}

func (t *counters) snapshot() Stats {
	s := Stats{Targets: t.targets, Pauses: t.pauses}
	for _, k := range slices.Sorted(maps.Keys(t.kinds)) {
		c := t.kinds[k]
		ks := KindStats{Kind: k, InFlight: c.inFlight, Duration: c.duration, Lateness: c.lateness, Changes: c.changes, Forgiven: c.forgiven}
		ks.Duration.Counts, ks.Lateness.Counts = slices.Clone(c.duration.Counts), slices.Clone(c.lateness.Counts)
		for r, n := range c.results {
			ks.Results = append(ks.Results, ResultCount{r.status, r.class, *n})
		}
		slices.SortFunc(ks.Results, func(a, b ResultCount) int {
			return cmp.Or(cmp.Compare(a.Status, b.Status), cmp.Compare(a.Class, b.Class))
		})
		s.InFlight += c.inFlight
		s.Kinds = append(s.Kinds, ks)
	}
	return s
}

// Stats returns the counts since New.
func (p *Prober) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats.snapshot()
}

// Probes run late if they were delayed by lateFrom in lateWindows of the last latenessWindows windows. A single pause,
// such as the one for a large reload, therefore causes no warning.
const (
	lateFrom        = time.Second
	latenessWindow  = 10 * time.Second
	latenessWindows = 6
	lateWindows     = 3
)

// Lateness describes the longest recent delay of a probe.
type Lateness struct {
	Delay    time.Duration // between the time at which the probe was due and its start
	Usual    time.Duration // the longest time that the probe's check needs to notice a failure, without delays
	Expected time.Duration // the same with such delays
}

// recentLateness has the longest delay of each window, in a ring. The prober's mu guards it.
type recentLateness [latenessWindows]struct {
	window int64
	worst  Lateness
}

// waited records a probe that had to wait in the queue. Each probe that confirms a failure would wait as long.
func (r *recentLateness) waited(t *rota.Timing, delay time.Duration, now int64) {
	r.add(t, delay, t.Fall, now)
}

// postponed records a probe that was moved to a later slot after a pause.
func (r *recentLateness) postponed(t *rota.Timing, delay time.Duration, now int64) {
	r.add(t, delay, 1, now)
}

func (r *recentLateness) add(t *rota.Timing, delay time.Duration, probes int, now int64) {
	if delay < lateFrom {
		return
	}
	window := now / int64(latenessWindow)
	slot := &r[window%latenessWindows]
	if slot.window == window && slot.worst.Delay >= delay {
		return
	}
	usual := t.DetectionTime()
	slot.window = window
	slot.worst = Lateness{Delay: delay, Usual: usual, Expected: usual + time.Duration(probes)*delay}
}

// Lateness reports whether probes have repeatedly started late in the last minute, and returns the worst case.
func (p *Prober) Lateness() (worst Lateness, late bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	current := int64(time.Since(p.base) / latenessWindow)
	windows := 0
	for _, slot := range p.lateness {
		if slot.worst.Delay == 0 || slot.window <= current-latenessWindows {
			continue
		}
		windows++
		if slot.worst.Delay > worst.Delay {
			worst = slot.worst
		}
	}
	return worst, windows >= lateWindows
}
