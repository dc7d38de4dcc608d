package page

import (
	"fmt"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

// latency is how long the probes of a vantage took, as a line of 60 × 12 units.
type latency struct {
	Line  string // points of the line; empty: nothing was recorded
	Last  string // the newest value
	Label string
}

// newLatency draws milliseconds, one value for each step; 0 means that nothing was recorded.
func newLatency(took []float64) latency {
	least, most, last := 0.0, 0.0, 0.0
	for _, ms := range took {
		if ms > 0 {
			last, most = ms, max(most, ms)
			if least == 0 || ms < least {
				least = ms
			}
		}
	}
	if last == 0 {
		return latency{}
	}
	var line strings.Builder
	points := 0
	for i, ms := range took {
		if ms > 0 {
			points++
			fmt.Fprintf(&line, "%.1f,%.1f ", (float64(i)+0.5)*60/float64(len(took)), 11.5-10*ms/most)
		}
	}
	if points < 2 {
		line.Reset()
	}
	return latency{Line: strings.TrimSpace(line.String()), Last: milliseconds(last), Label: fmt.Sprintf("%s to %s in the past hour", milliseconds(least), milliseconds(most))}
}

func milliseconds(ms float64) string {
	if ms < 1 {
		return fmt.Sprintf("%.1f ms", ms)
	}
	return fmt.Sprintf("%.0f ms", ms)
}

// days is the availability of a service, a day a step.
type days struct {
	States  []string
	Picture strip
	Text    string
}

func newDays(list []api.Day) days {
	var d days
	var down, known time.Duration
	for _, x := range list {
		state := "up"
		switch missing := x.Known - x.Up; {
		case x.Known == 0:
			state = ""
		case x.Up == 0:
			state = "down"
		case missing > 0:
			state = "degraded"
		}
		d.States = append(d.States, state)
		down, known = down+x.Known-x.Up, known+x.Known
	}
	if known == 0 {
		return days{}
	}
	d.Picture = newStrip(d.States, "days")
	if d.Text = "The service was up for the whole recorded time (" + span(known) + ")."; down > 0 {
		d.Text = fmt.Sprintf("All endpoints were down for %s. The recorded history covers %s.", span(down), span(known))
	}
	return d
}
