package config

import (
	"fmt"
	"time"
	_ "time/tzdata" // the container image has no zoneinfo files

	"github.com/rota-dns/rota/internal/rota"
)

// parseTimeZone reads a name of the IANA time zone database. That of the machine is refused, because nodes may differ in it.
func parseTimeZone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" || name == "localtime" {
		return nil, fmt.Errorf("%q is no time zone: want a name such as Europe/Berlin or America/New_York", name)
	}
	return zone, nil
}

func utcOffset(t time.Time, zone *time.Location) time.Duration {
	_, seconds := t.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}

// wallClock returns what clocks in a zone show at t, as a time in UTC.
func wallClock(t time.Time, zone *time.Location) time.Time { return t.UTC().Add(utcOffset(t, zone)) }

// fromWallClock undoes wallClock. A time that clocks show twice or skip has the offset from before the change; time.Date leaves this open.
func fromWallClock(wall time.Time, zone *time.Location) time.Time {
	before, after := wall.Add(-utcOffset(wall.Add(-day), zone)), wall.Add(-utcOffset(wall.Add(day), zone))
	if !wallClock(before, zone).Equal(wall) && wallClock(after, zone).Equal(wall) {
		return after
	}
	return before
}

// lastShiftYear ends the shifts of a window. It is fixed, so that the same file gives the same configuration in every year.
const lastShiftYear = 2099

// shifts returns what keeps a repeated window at the same local time.
func shifts(w *rota.Window, zone *time.Location) []rota.Shift {
	if w.Every == 0 {
		return nil
	}
	var out []rota.Shift
	var last time.Duration
	var stable time.Time // the zone keeps its offset until then, which saves most look-ups
	offset := utcOffset(w.From, zone)
	for run, t := 1, w.From.Add(w.Every); t.Year() <= lastShiftYear; run, t = run+1, t.Add(w.Every) {
		if t.Add(2 * day).Before(stable) {
			continue
		}
		_, stable = t.Add(-2 * day).In(zone).ZoneBounds()
		if by := fromWallClock(t.Add(offset), zone).Sub(t); by != last {
			out, last = append(out, rota.Shift{Run: run, Seconds: int(by / time.Second)}), by
		}
	}
	return out
}
