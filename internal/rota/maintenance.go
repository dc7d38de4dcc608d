package rota

import (
	"strings"
	"time"
)

// Window is a planned absence of endpoints. While it runs, the leader keeps an OverrideForWindow for each of them.
type Window struct {
	Match  []string      `json:"match"` // patterns as in Matcher.Match; an endpoint has to match all
	From   time.Time     `json:"from"`
	For    time.Duration `json:"for_ns"`
	Every  time.Duration `json:"every_ns,omitempty"` // it begins again after this time; 0: once
	Action Action        `json:"action"`             // ActionDrain or ActionMaintenance
	Reason string        `json:"reason,omitempty"`

	// Only Shifts decide: all nodes must compute the same times, whichever time zone database they have.
	TimeZone string  `json:"time_zone,omitempty"`
	Shifts   []Shift `json:"shifts,omitempty"` // sorted
}

// Shift moves the runs of a repeated window, up to the next shift, because local time has changed its offset.
type Shift struct {
	Run     int `json:"run"` // the first one that it moves; run 0 begins at Window.From
	Seconds int `json:"seconds"`
}

// At returns when the window runs: now, or if it does not, the next time. It returns false if it is over.
func (w *Window) At(now time.Time) (from, until time.Time, ok bool) {
	from = w.From
	if w.Every > 0 && now.After(from) {
		run := max(0, int(now.Sub(from)/w.Every)-1) // with a shift, the run before may not be over
		for last := run + 3; run < last && !now.Before(w.begin(run).Add(w.For)); {
			run++
		}
		from = w.begin(run)
	}
	until = from.Add(w.For)
	return from, until, now.Before(until)
}

// begin returns when a run begins.
func (w *Window) begin(run int) time.Time {
	seconds := 0
	for _, s := range w.Shifts {
		if s.Run > run {
			break
		}
		seconds = s.Seconds
	}
	return w.From.Add(time.Duration(run) * w.Every).Add(time.Duration(seconds) * time.Second)
}

// Runs reports whether the window runs, and since and until when.
func (w *Window) Runs(now time.Time) (from, until time.Time, ok bool) {
	from, until, ok = w.At(now)
	return from, until, ok && !now.Before(from)
}

// Pattern writes what the window matches.
func (w *Window) Pattern() string { return strings.Join(w.Match, " and ") }
