package rota

import (
	"cmp"
	"slices"
	"time"
)

// ProbeTime is how long successful probes take, in steps of about 25 %. So it needs one byte and seldom changes. The zero value means unknown.
// No decision uses it.
type ProbeTime uint8

// MaxProbeTime is the longest ProbeTime, 80 seconds. It also stands for longer times.
const MaxProbeTime ProbeTime = 63

// probeTimes has the duration of each ProbeTime: 50 µs, 63 µs, 80 µs, 100 µs and so on (the preferred numbers R10 of ISO 3).
var probeTimes = func() (out [MaxProbeTime + 1]time.Duration) {
	steps := [...]time.Duration{10_000, 12_500, 16_000, 20_000, 25_000, 31_500, 40_000, 50_000, 63_000, 80_000}
	const first = 7 // 50 µs
	for i, scale := first, time.Duration(1); i < first+int(MaxProbeTime); i++ {
		if i%len(steps) == 0 {
			scale *= 10
		}
		out[i-first+1] = steps[i%len(steps)] * scale
	}
	return out
}()

// ProbeTimeOf returns the nearest ProbeTime; never 0.
func ProbeTimeOf(d time.Duration) ProbeTime {
	i, _ := slices.BinarySearch(probeTimes[1:], d)
	above := ProbeTime(i + 1)
	switch {
	case above > MaxProbeTime:
		return MaxProbeTime
	case above > 1 && d-probeTimes[above-1] < probeTimes[above]-d:
		return above - 1
	}
	return above
}

// Duration returns the time; 0 if it is unknown.
func (p ProbeTime) Duration() time.Duration { return probeTimes[min(p, MaxProbeTime)] }

// Milliseconds returns the time in milliseconds; 0 if it is unknown.
func (p ProbeTime) Milliseconds() float64 { return float64(p.Duration()) / float64(time.Millisecond) }

// TimeAt returns the probe time that belongs to the opinion at a position.
func (r *Report) TimeAt(i int) ProbeTime {
	if i < len(r.Times) {
		return r.Times[i]
	}
	return 0
}

// ChangedTimes lists the targets with different probe times in a and b, sorted. Either may be nil.
func ChangedTimes(a, b *Report) []TargetID {
	if a == nil {
		a = &Report{}
	}
	if b == nil {
		b = &Report{}
	}
	if n := len(a.Times); n == len(b.Times) && len(a.Opinions) == len(b.Opinions) && (n == 0 || &a.Times[0] == &b.Times[0]) {
		return nil // the same slice
	}
	var changed []TargetID
	for i, j := 0, 0; i < len(a.Opinions) || j < len(b.Opinions); {
		order := 0
		switch {
		case i == len(a.Opinions):
			order = 1
		case j == len(b.Opinions):
			order = -1
		case a.Opinions[i] != b.Opinions[j]:
			order = cmp.Compare(a.Opinions[i].Target, b.Opinions[j].Target)
		}
		var was, is ProbeTime
		var target TargetID
		if order <= 0 {
			target, was = a.Opinions[i].Target, a.TimeAt(i)
			i++
		}
		if order >= 0 {
			target, is = b.Opinions[j].Target, b.TimeAt(j)
			j++
		}
		if was != is {
			changed = append(changed, target)
		}
	}
	return changed
}
