package page

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestShortFailureFillsABar(t *testing.T) {
	in := periodUntil(start.Add(45*time.Minute), "2h") // from 01:00
	states := slices.Repeat([]string{"up"}, in.steps())
	clear(states[:5])
	states[61], states[62] = "degraded", "down"
	want := []barRun{
		{"unrecorded", "M0 10h1v2H0z", "01:00:00 to 01:04:00: not recorded"},
		{"up", "M1 5h14v7H1z", "01:05:00 to 02:00:00: up"},
		{"up", "M16 5h14v7H16z", "02:04:00 to 03:00:00: up"},
		{"down", "M15 0h1v12H15z", "02:02:00 to 02:03:00: down"},
	}
	if diff := cmp.Diff(want, newBars(states, in).Runs); diff != "" {
		t.Error(diff)
	}
}

func TestStrip(t *testing.T) {
	s := newStrip([]string{"up", "up", "down", "", "unknown", "panic"}, time.Minute)
	want := strip{Steps: 6, Label: "up for about 2 min, unknown for at most 60 s, panic for at most 60 s, down for at most 60 s", Paths: []stripPath{
		{"up", "M0 9h2v3H0z"}, {"unknown", "M4 9h.4v3h-.4z"}, {"panic", "M5 12l.5-12 .5 12z"}, {"down", "M2 0h1v12H2z"},
	}}
	if diff := cmp.Diff(want, s); diff != "" {
		t.Error(diff)
	}
	if s := newStrip(nil, time.Minute); s.Label != "not recorded" || len(s.Paths) != 0 {
		t.Errorf("without records: %+v", s)
	}
}
