package promises

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// All times are durations since the start of the story. Before and after it, the world stays as it is.
const (
	longAgo time.Duration = math.MinInt64 / 4
	never   time.Duration = math.MaxInt64 / 4
)

// span is the time from one moment until just before another.
type span struct{ from, to time.Duration }

func (s span) length() time.Duration { return s.to - s.from }

// times is the set of moments at which something holds. Its spans are sorted, and do not touch.
type times []span

func between(from, to time.Duration) times {
	if from >= to {
		return nil
	}
	return times{{from, to}}
}

func (t times) or(others ...times) times {
	all := slices.Concat(append([]times{t}, others...)...)
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	return all.bridge(0)
}

// bridge joins the spans that are at most a gap apart.
func (t times) bridge(gap time.Duration) (out times) {
	for _, s := range t {
		if last := len(out) - 1; last >= 0 && s.from-out[last].to <= gap {
			out[last].to = max(out[last].to, s.to)
		} else {
			out = append(out, s)
		}
	}
	return out
}

func (t times) not() (out times) {
	from := longAgo
	for _, s := range t {
		out = append(out, between(from, s.from)...)
		from = s.to
	}
	return append(out, between(from, never)...)
}

func (t times) and(other times) times { return t.not().or(other.not()).not() }

func (t times) without(other times) times { return t.and(other.not()) }

func (t times) within(from, to time.Duration) times { return t.and(between(from, to)) }

// touches reports whether the set has any moment from one time to another, including both.
func (t times) touches(from, to time.Duration) bool {
	return slices.ContainsFunc(t, func(s span) bool { return s.from <= to && from < s.to })
}

func (t times) has(at time.Duration) bool { return t.touches(at, at) }

func (t times) total() (sum time.Duration) {
	for _, s := range t {
		sum += s.length()
	}
	return sum
}

// reach returns the moment at which the spans add up to a duration, or never.
func (t times) reach(sum time.Duration) time.Duration {
	for _, s := range t {
		if s.length() > sum {
			return s.from + sum
		}
		sum -= s.length()
	}
	return never
}

// lookBack returns the moment since which the spans add up to a duration at a given time.
func (t times) lookBack(at, sum time.Duration) time.Duration {
	for _, s := range slices.Backward(t.within(longAgo, at)) {
		if s.length() >= sum {
			return s.to - sum
		}
		sum -= s.length()
	}
	return longAgo
}

func (t times) longerThan(length time.Duration) times {
	return slices.DeleteFunc(slices.Clone(t), func(s span) bool { return s.length() <= length })
}
