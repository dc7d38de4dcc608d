package reportwire

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

const (
	// timesInReport is the largest number of targets for which a packed report has probe times. No decision uses the times, so they may be some reports old.
	timesInReport    = largeTable
	minTimesInReport = 1 << 10 // with less room a report has none, because they would get too old
	timesOverhead    = 16      // bytes for the tag, the length and the bounds of a part
	maxPartOfTimes   = timesInReport + timesOverhead
	timesKept        = time.Minute // after a longer pause between two reports, the times of the first are forgotten

	moreTimes = 1 << 7 // see fieldTimes
)

// packTimes returns the field with the probe times of a report, in at most room bytes. The parts of a large table take turns. sameTargets says that the report has opinions on
// the targets of the table and no others; then they need not be compared, which takes much longer than the rest.
func (t *Table) packTimes(r *rota.Report, sameTargets bool, room int) (tag byte, payload []byte) {
	size := min(timesInReport, room-timesOverhead) // of a part
	if len(r.Times) == 0 || size < minTimesInReport {
		return 0, nil
	}
	from, to := 0, len(t.ids)
	if tag = fieldTimes; to > size {
		parts := (to + size - 1) / size
		from = int(r.Seq%uint64(parts)) * size
		to = min(to, from+size)
		tag, payload = fieldSomeTimes, binary.AppendUvarint(binary.AppendUvarint(nil, uint64(from)), uint64(to-from))
	}
	if sameTargets {
		return tag, appendTimes(payload, r.Times[min(from, len(r.Times)):min(to, len(r.Times))])
	}
	return tag, appendTimes(payload, t.timesIn(r, from, to))
}

// timesIn returns the probe times that a report has for the targets of the table, from one position up to another.
func (t *Table) timesIn(r *rota.Report, from, to int) []rota.ProbeTime {
	out := make([]rota.ProbeTime, to-from)
	t.eachOpinion(r, from, to, func(i, j int) { out[i-from] = r.TimeAt(j) })
	return out
}

// appendTimes adds times in the form of fieldTimes.
func appendTimes(to []byte, times []rota.ProbeTime) []byte {
	for len(times) > 0 {
		n := 1
		for n < len(times) && times[n] == times[0] {
			n++
		}
		switch value := byte(min(times[0], rota.MaxProbeTime)); {
		case value == 0 && n == len(times):
		case n == 1:
			to = append(to, value)
		default:
			to = binary.AppendUvarint(append(to, value|moreTimes), uint64(n-1))
		}
		times = times[n:]
	}
	return to
}

// lastTimes returns the probe times of the last report in the order of a table, or nil. at is the time of the next report.
func (u *Unpacker) lastTimes(t *Table, at time.Time) []rota.ProbeTime {
	switch {
	case u.last == nil || u.last.Times == nil || at.Sub(u.last.At) > timesKept:
		return nil
	case u.table.mark == t.mark:
		return u.last.Times
	}
	return t.timesIn(u.last, 0, len(t.ids))
}

// readTimes returns the probe times of all targets, or nil. last has the last ones, or is nil; if none has changed, it is the result. Values of later versions
// become MaxProbeTime.
func (p *packed) readTimes(targets int, last []rota.ProbeTime) ([]rota.ProbeTime, error) {
	if len(p.times) == 0 {
		return nil, nil
	}
	rest, from, count := p.times, 0, targets
	if p.some {
		before, n := binary.Uvarint(rest)
		in, m := binary.Uvarint(rest[max(n, 0):])
		if n <= 0 || m <= 0 || before > uint64(targets) || in > uint64(targets)-before {
			return nil, fmt.Errorf("%w: the part with probe times is incomplete or beyond the %d targets", ErrReport, targets)
		}
		rest, from, count = rest[n+m:], int(before), int(in)
	}
	part := make([]rota.ProbeTime, count)
	for at := 0; len(rest) > 0; {
		value, more, size := min(rota.ProbeTime(rest[0]&^moreTimes), rota.MaxProbeTime), uint64(0), 0
		if rest[0]&moreTimes != 0 {
			if more, size = binary.Uvarint(rest[1:]); size <= 0 {
				return nil, fmt.Errorf("%w: the probe time of target %d is incomplete", ErrReport, from+at)
			}
		}
		if more >= uint64(count-at) {
			return nil, fmt.Errorf("%w: more probe times than the %d targets", ErrReport, count)
		}
		for range more + 1 {
			part[at] = value
			at++
		}
		rest = rest[1+size:]
	}
	switch {
	case last != nil && slices.Equal(last[from:from+count], part):
		return last, nil
	case count == targets:
		return part, nil
	}
	out := make([]rota.ProbeTime, targets)
	copy(out, last)
	copy(out[from:], part)
	return out, nil
}
