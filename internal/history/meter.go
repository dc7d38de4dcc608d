package history

import (
	"math"
	"slices"
	"time"
)

// AvailabilityDays is for how many days the availability is kept, so that last year can still be reported in January.
const AvailabilityDays = 400

// meter adds up for how long a name or an endpoint was unavailable. It has the time up to the last change, so a meter
// of something that never changes needs no memory and no work.
type meter struct {
	Start  uint32 // seconds since 1970; 0: nothing was recorded
	Pieces []piece
}

// piece is the time from the end of the piece before it. Its sums include only time that the store has observed. A
// piece without a length has a loss that rota learned of afterwards. Only a clean piece reaches across the end of a month
// (UTC), so the sums of each month are exact.
type piece struct {
	End     uint32 // seconds since 1970
	Unknown uint32 // seconds without a verdict
	Lost    uint64 // milliseconds
}

// shortOutage is the length, in seconds, up to which the steps of an outage are stored as a single piece.
const shortOutage = 600

func (p piece) isClean() bool { return p.Unknown == 0 && p.Lost == 0 }

func (m *meter) begin(i int) uint32 {
	if i == 0 {
		return m.Start
	}
	return m.Pieces[i-1].End
}

func (m *meter) end() uint32 { return m.begin(len(m.Pieces)) }

// add appends a piece that does not end before the meter does.
func (m *meter) add(p piece) {
	if p.End == m.end() && p.isClean() {
		return
	}
	m.Pieces = append(slices.Clip(m.Pieces), p) // readers add the present to a copy of the meter
	before := len(m.Pieces) - 2
	if before < 0 {
		return
	}
	bothClean := p.isClean() && m.Pieces[before].isClean()
	sameOutage := p.Lost > 0 && m.Pieces[before].Lost > 0 && p.End-m.begin(before) <= shortOutage
	if bothClean || sameOutage && m.inOneMonth(before) {
		m.join(before)
	}
}

// extend adds the time until a second, with a piece for each month. sums returns the piece for a part of that time.
func (m *meter) extend(until uint32, sums func(from, to uint32) piece) {
	if until <= m.end() {
		return
	}
	if whole := sums(m.end(), until); whole.isClean() {
		m.add(whole)
		return
	}
	for from := m.end(); from < until; from = m.end() {
		_, next := monthOf(from)
		m.add(sums(from, min(next, until)))
	}
}

// monthOf returns the first second of the month (UTC) that has a second, and that of the next month.
func monthOf(at uint32) (first, next uint32) {
	year, month, _ := time.Unix(int64(at), 0).UTC().Date()
	firstOf := func(m time.Month) uint32 { return uint32(time.Date(year, m, 1, 0, 0, 0, 0, time.UTC).Unix()) }
	return firstOf(month), firstOf(month + 1)
}

// inOneMonth reports whether a piece and its successor belong to the same month. A piece without a length at the end of
// a month belongs to that month.
func (m *meter) inOneMonth(i int) bool {
	first, _ := monthOf(m.Pieces[i+1].End - 1)
	return m.begin(i) >= first && m.Pieces[i].End > first || m.begin(i) == m.Pieces[i+1].End
}

// join makes one piece of a piece and its successor.
func (m *meter) join(i int) {
	m.Pieces[i+1].Unknown += m.Pieces[i].Unknown
	m.Pieces[i+1].Lost += m.Pieces[i].Lost
	m.Pieces = slices.Delete(m.Pieces, i, i+1)
}

// limit forgets the pieces that are too old. Of too many pieces, it joins those that are shortest for their age. That
// keeps the sums of each month, and makes only the time of an old loss less exact.
func (m *meter) limit(most int, now uint32) {
	for len(m.Pieces) > 0 && m.Pieces[0].End+AvailabilityDays*secondsPerDay < now {
		m.Start = m.Pieces[0].End
		m.Pieces = m.Pieces[1:]
	}
	for len(m.Pieces) > most {
		best, least := -1, math.Inf(1)
		for i := range len(m.Pieces) - 1 {
			end := m.Pieces[i+1].End
			blur := float64(end-m.begin(i)) / (float64(now-end) + 1)
			if blur < least && m.inOneMonth(i) {
				best, least = i, blur
			}
		}
		if best < 0 {
			return
		}
		m.join(best)
	}
}

// between returns the sums of a period. A piece that is only partly inside counts in proportion.
func (m *meter) between(from, to uint32, observed series) Uptime {
	var known, lost float64 // seconds
	inexact := false
	for i, p := range m.Pieces {
		begin := m.begin(i)
		if p.End <= from || begin > to {
			continue
		}
		inside := float64(observed.secondsUp(max(from, begin), min(to, p.End)))
		part := 1.0
		if begin < from || p.End > to {
			whole := observed.secondsUp(begin, p.End)
			part = inside / float64(max(whole, 1))
			isPartlyLost := p.Lost > 0 && p.Lost < 1000*uint64(whole)
			isCut := part > 0 && part < 1
			inexact = inexact || isPartlyLost && isCut
		}
		known += max(inside-part*float64(p.Unknown), 0)
		lost += part * float64(p.Lost) / 1000
	}
	return Uptime{
		Observed:    time.Duration(milliseconds(known)) * time.Millisecond,
		Unavailable: time.Duration(milliseconds(min(lost, known))) * time.Millisecond,
		Inexact:     inexact,
	}
}

func milliseconds(seconds float64) uint64 { return uint64(math.Round(1000 * max(seconds, 0))) }
