package config

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // the container image has no zoneinfo files

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// maintenanceKeys are the keys of a planned absence.
var maintenanceKeys = []field{
	{
		key: "match", doc: "What is taken out: as in `rota drain`, or a map with site and labels, which must all hold.", must: true,
		shape: either{scalar{want: "a pattern such as site:ams or 192.0.2.10", json: "string", parse: filledLine}, labels},
		bind: by(func(_ *scope, n *syntax.Node, w *rota.Window) { w.Match = patterns(n) }, func(w *rota.Window) any {
			if len(w.Match) == 1 {
				return w.Match[0]
			}
			m := mapOf()
			for _, p := range w.Match {
				if label, ok := strings.CutPrefix(p, "label:"); ok {
					k, v, _ := strings.Cut(label, "=")
					m.set(k, v)
				} else {
					m.set("site", strings.TrimPrefix(p, "site:"))
				}
			}
			return m
		}),
	},
	{
		key: "from", doc: "When it begins. With time_zone it needs no offset.", shape: scalar{want: "a time such as 2026-12-01T01:00:00Z", json: "string", parse: parsed(parseTime)}, must: true,
		bind: by(func(_ *scope, n *syntax.Node, w *rota.Window) { w.From, _ = parseTime(n.Text) }, func(w *rota.Window) any { return w.From.Format(time.RFC3339) }),
	},
	{
		key: "time_zone", doc: "The time zone of from and every, such as Europe/Berlin, with its daylight saving time. Default: UTC.",
		shape: scalar{want: "a time zone such as Europe/Berlin", json: "string", parse: parsed(parseTimeZone)},
		bind:  to(func(w *rota.Window) any { return &w.TimeZone }),
	},
	{key: "for", doc: "How long it lasts, at most 366 days.", shape: span, must: true, bind: to(func(w *rota.Window) any { return &w.For })},
	{
		key: "every", doc: "day or week: it begins again each day or week, at the same time in time_zone. Default: once.", shape: word("day", "week"),
		bind: by(func(_ *scope, n *syntax.Node, w *rota.Window) { w.Every = repeats[n.Text] }, func(w *rota.Window) any {
			for _, word := range []string{"day", "week"} {
				if repeats[word] == w.Every {
					return word
				}
			}
			return ""
		}),
	},
	{
		key: "state", doc: "drain (default): an endpoint still answers if no other is up; maintenance: it does not.", shape: word("drain", "maintenance"),
		bind: to(func(w *rota.Window) any { return &w.Action }),
	},
	{
		key: "reason", doc: "Why, for people.", shape: plainText,
		bind: by(func(_ *scope, n *syntax.Node, w *rota.Window) { w.Reason = text.CleanReason("%s", n.Text) }, func(w *rota.Window) any { return w.Reason }),
	},
}

var repeats = map[string]time.Duration{"day": day, "week": 7 * day}

// patterns returns what a match says, as Matcher.Match takes it.
func patterns(n *syntax.Node) []string {
	if n.Kind == syntax.Scalar {
		return []string{n.Text}
	}
	var out []string
	for _, e := range anyKey.entries(n) {
		if e.Key == "site" {
			out = append(out, "site:"+e.Value.Text)
		} else {
			out = append(out, "label:"+e.Key+"="+e.Value.Text)
		}
	}
	return out
}

// parseTime reads a time. Seconds may be left out. Without an offset it is read as UTC, which useTimeZone corrects.
func parseTime(s string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if t, err := time.Parse(layout, strings.Replace(s, " ", "T", 1)); err == nil {
			return t.UTC(), nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is no time: want one such as 2026-12-01T01:00:00Z, or with time_zone 2026-12-01 02:00", s)
}

// hasOffset reports whether a time that parseTime has accepted says how it differs from UTC.
func hasOffset(s string) bool { return strings.ContainsAny(s[len(time.DateOnly):], "Z+-") }

// useTimeZone makes a window follow its time zone. from is its beginning as written, which parseTime has accepted.
func useTimeZone(w *rota.Window, from string) error {
	local := !hasOffset(from)
	if w.TimeZone == "" {
		if local {
			return fmt.Errorf("%q has no time zone: add a key such as time_zone: Europe/Berlin, or append Z for UTC", from)
		}
		return nil
	}
	zone, err := parseTimeZone(w.TimeZone)
	if err != nil {
		return err
	}
	if wall := w.From; local {
		if w.From = fromWallClock(wall, zone); !wallClock(w.From, zone).Equal(wall) {
			return fmt.Errorf("clocks in %s skip %q: choose another time or day", w.TimeZone, from)
		}
	}
	w.Shifts = shifts(w, zone)
	return nil
}

// readMaintenance reads the planned absences. c has the services.
func readMaintenance(in *input, list *syntax.Node, c *Config) (windows []rota.Window) {
	var places []syntax.Place
	index := sync.OnceValue(func() state.WindowIndex { return state.NewWindowIndex(c.Services) })
	for _, n := range elements(list) {
		w := rota.Window{Action: rota.ActionDrain}
		in.readMap(maintenanceKeys, n, &w)
		if from := n.Get("from"); from != nil {
			if err := useTimeZone(&w, from.Text); err != nil {
				in.Fail(from.At, "", "maintenance: %v", err)
				continue
			}
		}
		if err := state.CheckWindow(&w); err != nil {
			in.Fail(n.At, "", "maintenance: %v", err)
			continue
		}
		if i := slices.IndexFunc(windows, func(o rota.Window) bool { return slices.Equal(o.Match, w.Match) && overlap(&o, &w) }); i >= 0 {
			in.Fail(n.At, "write one that lasts as long as both", "maintenance of %s overlaps the one at %s", w.Pattern(), places[i].SeenFrom(n.At))
			continue
		}
		windows, places = append(windows, w), append(places, n.At)
		if _, until, ok := w.At(in.o.Now()); !ok {
			in.Warn(n.At, "remove it", "maintenance of %s is over since %s", w.Pattern(), until.Format("2006-01-02 15:04Z"))
			continue
		}
		warnOfReach(in.Report, c, index(), n.At, &w)
	}
	return windows
}

// overlap reports whether both windows can run at the same time.
func overlap(a, b *rota.Window) bool {
	for _, x := range [][2]*rota.Window{{a, b}, {b, a}} {
		if from, _, ok := x[0].At(x[1].From); ok && from.Before(x[1].From.Add(x[1].For)) {
			return true
		}
	}
	return false
}

// warnOfReach warns of a window that takes out nothing, or all of a service.
func warnOfReach(r *syntax.Report, c *Config, index state.WindowIndex, at syntax.Place, w *rota.Window) {
	some := c.FindsServices()
	matches := state.WindowMatcher(w)
	for v := range index.Candidates(w) {
		n := 0
		for _, endpoints := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
			for j := range endpoints {
				if matches(v, &endpoints[j]) {
					n++
				}
			}
		}
		some = some || n > 0
		if n > 0 && n == len(v.Endpoints)+len(v.ByName) {
			r.Warn(at, "", "maintenance of %s would take out every endpoint of service %q, so they stay in use there", w.Pattern(), v.Name.Short())
		}
	}
	if !some {
		r.Warn(at, "", "maintenance of %s matches no endpoint", w.Pattern())
	}
}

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
