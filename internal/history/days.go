package history

import (
	"time"
)

// KeptDays is for how many days it is kept whether a service had an endpoint that was up, today included.
const KeptDays = 90

const secondsPerDay = 24 * 60 * 60

// days has for how long a service was up and known, for days with the same values together, oldest first.
type days []equalDays

type equalDays struct {
	First     uint16 // days since 1970
	N         uint16 // how many days
	Up, Known uint32 // seconds of each day
}

// add counts the time between two seconds since 1970 as known.
func (d *days) add(from, to uint32, up bool) {
	for from < to {
		day := uint16(from / secondsPerDay)
		end := min(to, (uint32(day)+1)*secondsPerDay)
		n := len(*d)
		if n == 0 || (*d)[n-1].First != day {
			d.join()
			*d = append(*d, equalDays{First: day, N: 1})
			n = len(*d)
		}
		last := &(*d)[n-1]
		last.Known += end - from
		if up {
			last.Up += end - from
		}
		from = end
	}
}

// join puts the last day together with those before if they are equal. Nothing may be added to it afterwards.
func (d *days) join() {
	n := len(*d)
	if n < 2 {
		return
	}
	a, b := &(*d)[n-2], (*d)[n-1]
	if a.First+a.N == b.First && a.Up == b.Up && a.Known == b.Known {
		a.N += b.N
		*d = (*d)[:n-1]
	}
}

// forget removes days before one.
func (d *days) forget(before uint16) {
	for len(*d) > 0 && (*d)[0].First+(*d)[0].N <= before {
		*d = (*d)[1:]
	}
}

// Day says for how long a service was up on one day (UTC).
type Day struct {
	Date  string        // such as 2026-12-21
	Up    time.Duration // at least one endpoint was up
	Known time.Duration // rota ran and knew the state
}

// list returns the last KeptDays days, oldest first.
func (d days) list(today uint16) []Day {
	out := make([]Day, KeptDays)
	first := today - KeptDays + 1
	for i := range out {
		out[i].Date = time.Unix(int64(first)*secondsPerDay+int64(i)*secondsPerDay, 0).UTC().Format(time.DateOnly)
	}
	for _, x := range d {
		for day := max(x.First, first); day < x.First+x.N && day <= today; day++ {
			out[day-first].Up += time.Duration(x.Up) * time.Second
			out[day-first].Known += time.Duration(x.Known) * time.Second
		}
	}
	return out
}
