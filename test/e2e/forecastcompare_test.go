//go:build linux

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"sync"
	"testing"
	"time"
)

// answerLog has the answers to each question: the first, and each that differs from the one before.
type answerLog map[dnsQuestion][]timedAnswer

type timedAnswer struct {
	at   time.Duration
	text string
}

func (a timedAnswer) String() string { return fmt.Sprintf("(%.1fs: %s)", a.at.Seconds(), a.text) }

func (l answerLog) add(q dnsQuestion, at time.Duration, text string) {
	if list := l[q]; len(list) == 0 || list[len(list)-1].text != text {
		l[q] = append(list, timedAnswer{at, text})
	}
}

func (l answerLog) before(t time.Duration) map[dnsQuestion]string {
	out := map[dnsQuestion]string{}
	for q, list := range l {
		for _, a := range list {
			if a.at < t {
				out[q] = a.text
			}
		}
	}
	return out
}

func (l answerLog) last() map[dnsQuestion]string { return l.before(forever) }

const forever = 1000 * time.Hour

// period is the time during which an answer is given.
type period struct{ from, to time.Duration }

func periodOf(list []timedAnswer, i int, end time.Duration) period {
	if i+1 < len(list) {
		end = list[i+1].at
	}
	return period{list[i].at, end}
}

// outside returns by how much a time is after the period, or, below 0, before it.
func (p period) outside(t time.Duration) time.Duration { return t - min(max(t, p.from), p.to) }

// occurrence identifies an answer in all phases: it comes for the nth time since a step.
type occurrence struct {
	text      string
	step, nth int
}

// foretold has for each answer to one question the time from its earliest beginning to its latest end.
type foretold map[occurrence]period

// stepsUntil returns how many steps have happened at a time.
func (p *outagePlan) stepsUntil(t time.Duration) int {
	return sort.Search(len(p.steps), func(i int) bool { return p.steps[i].at > t })
}

func (f foretold) add(p *outagePlan, list []timedAnswer) {
	seen := map[occurrence]int{}
	for i, a := range list {
		k, now := occurrence{text: a.text, step: p.stepsUntil(a.at)}, periodOf(list, i, forever)
		seen[k]++
		k.nth = seen[k]
		if old, ok := f[k]; ok {
			now = period{min(old.from, now.from), max(old.to, now.to)}
		}
		f[k] = now
	}
}

// difference returns by how much a real answer has stayed too long, or, below 0, has come too early.
func (f foretold) difference(text string, given period) (worst time.Duration) {
	for t := given.from; t < given.to+askEvery; t += askEvery {
		nearest := forever
		for k, p := range f {
			if d := p.outside(min(t, given.to)); k.text == text && (d.Abs() < nearest.Abs() || d == nearest.Abs()) {
				nearest = d
			}
		}
		if nearest.Abs() > worst.Abs() {
			worst = nearest
		}
	}
	return worst
}

// changesNear reports whether an answer begins or ends within some distance of a time.
func (f foretold) changesNear(t, distance time.Duration) bool {
	for _, p := range f {
		if min((p.from-t).Abs(), (p.to-t).Abs()) <= distance {
			return true
		}
	}
	return false
}

// forecastFigures sums up the comparisons of all seeds.
type forecastFigures struct {
	mu                         sync.Mutex
	seeds, failed              int
	steps, changing, uncertain int
	intermediate               int
	differences                []float64 // in intervals, one for each real answer that is not intermediate
}

// compare runs a plan in each phase, and fails the test for each real answer that none has foretold within one interval.
func (x *forecastFigures) compare(t *testing.T, p *outagePlan, actual answerLog, end time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var phases []answerLog
	var refused [][]bool
	for _, f := range forecastsOf(t, p) {
		refused, phases = append(refused, f.run(p.steps, end+time.Minute)), append(phases, f.log)
	}
	for i, s := range p.steps {
		if !slices.ContainsFunc(refused, func(r []bool) bool { return r[i] == s.refused }) {
			t.Errorf("%v: refused is %v, which no phase has foretold", s.Step, s.refused)
		}
	}
	for _, q := range p.questions() {
		x.compareAnswers(t, p, q, actual[q], phases, end)
	}
	x.countSteps(p, actual, phases, end)
	if x.seeds++; t.Failed() {
		x.failed++
		t.Log(p)
	}
}

func (x *forecastFigures) compareAnswers(t *testing.T, p *outagePlan, q dnsQuestion, actual []timedAnswer, phases []answerLog, end time.Duration) {
	f := foretold{}
	for _, l := range phases {
		f.add(p, l[q])
	}
	var wrong []timedAnswer
	for i, a := range actual {
		given := periodOf(actual, i, end)
		d := f.difference(a.text, given)
		if d.Abs() > p.interval {
			// Hosts that change together are noticed in any order.
			if given.to-given.from <= p.interval && f.changesNear(a.at, p.interval) {
				x.intermediate++
				continue
			}
			wrong = append(wrong, a)
		}
		x.differences = append(x.differences, float64(d)/float64(p.interval))
	}
	if len(wrong) > 0 {
		t.Errorf("%v: not foretold within %v: %v\nreal     %v\nearliest %v\nspread   %v\nlatest   %v", q, p.interval, wrong, actual, phases[len(phases)-1][q], phases[1][q], phases[0][q])
	}
}

func (x *forecastFigures) countSteps(p *outagePlan, actual answerLog, phases []answerLog, end time.Duration) {
	for _, s := range slices.Backward(p.steps) {
		begin := s.at - time.Second // a step has the time at which it was complete
		if x.steps++; !maps.Equal(actual.before(begin), actual.before(end)) {
			x.changing++
		}
		if slices.ContainsFunc(phases, func(l answerLog) bool { return !maps.Equal(l.before(end), phases[0].before(end)) }) {
			x.uncertain++
		}
		end = begin
	}
}

func (x *forecastFigures) String() string {
	text := fmt.Sprintf("%d seeds, %d failed\n%d steps: %d changed an answer, %d ended with different answers in the phases\n%d intermediate answers, and %d others:\n",
		x.seeds, x.failed, x.steps, x.changing, x.uncertain, x.intermediate, len(x.differences))
	rest := slices.Sorted(slices.Values(x.differences))
	for _, class := range []struct {
		upTo float64
		name string
	}{
		{-1, "over an interval early"},
		{-0.5, "up to an interval early"},
		{-0.1, "up to 0.5 early"},
		{-1e-12, "up to 0.1 early"},
		{0, "between the phases"},
		{0.1, "up to 0.1 late"},
		{0.5, "up to 0.5 late"},
		{1, "up to an interval late"},
		{1e12, "over an interval late, or not foretold"},
	} {
		n := sort.Search(len(rest), func(i int) bool { return rest[i] > class.upTo })
		text, rest = text+fmt.Sprintf("%6d %s\n", n, class.name), rest[n:]
	}
	return text
}

func TestForecastDifference(t *testing.T) {
	const s = time.Second
	f := foretold{}
	f.add(&outagePlan{}, []timedAnswer{{0, "a"}, {10 * s, "b"}, {40 * s, "a"}})
	f.add(&outagePlan{}, []timedAnswer{{0, "a"}, {20 * s, "b"}, {50 * s, "a"}})
	for _, tt := range []struct {
		text           string
		from, to, want time.Duration
	}{
		{"b", 15 * s, 45 * s, 0},
		{"b", 7 * s, 45 * s, -3 * s},
		{"a", 0, 24 * s, 4 * s},
		{"a", 0, 60 * s, 10 * s}, // b is missing
		{"c", 15 * s, 16 * s, forever},
	} {
		if got := f.difference(tt.text, period{tt.from, tt.to}); got != tt.want {
			t.Errorf("%s from %v to %v: %v, want %v", tt.text, tt.from, tt.to, got, tt.want)
		}
	}
}
