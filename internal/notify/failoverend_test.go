package notify

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

func TestEndOfAFailoverWaitsForItsOtherNames(t *testing.T) {
	told := func(id, now, incident string) Entry {
		return Entry{
			ID: id, Told: "degraded", Now: problem.Kind(now), Times: 1, Changed: t0, Alerts: []Alert{{Incident: incident}},
			level: problem.LevelWarning, toldLevel: problem.LevelWarning, urgent: true, toldUrgent: true,
		}
	}
	back := told("a", "", "main")
	failedBack := back
	failedBack.byCommand = true
	for _, c := range []struct {
		name    string
		entries []Entry
		after   time.Duration
		due     bool
	}{
		{"another name is still away", []Entry{back, told("b", "degraded", "main")}, 4 * time.Minute, false},
		{"that name stays away", []Entry{back, told("b", "degraded", "main")}, 5 * time.Minute, true},
		{"all names are back", []Entry{back, told("b", "", "main")}, 2 * time.Minute, true},
		{"the other name has another cause", []Entry{back, told("b", "degraded", "other")}, 2 * time.Minute, true},
		{"a person has ended it", []Entry{failedBack, told("b", "degraded", "main")}, 2 * time.Minute, true},
	} {
		m := Memory{Told: t0.Add(-time.Hour), Entries: c.entries}
		if due := m.whatIsDue(t0.Add(c.after), Timing{Wait: 15 * time.Second}).reason == reasonOver; due != c.due {
			t.Errorf("%s: a message is due: %t, want %t", c.name, due, c.due)
		}
	}
}
