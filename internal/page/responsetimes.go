package page

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// checkChart shows how long the checks of an endpoint took, and when they failed. Its paths are one unit wide for each
// step, and 100 units high.
type checkChart struct {
	endpointRow
	Top        string // the time at the upper edge; empty: no time was recorded
	Label      string
	Down       string // path
	Unrecorded string // path
	Lines      []stripPath
	Vantages   []voteRow // nil unless they have disagreed
}

// lineStyles is the number of styles for the lines of vantages in the style sheet.
const lineStyles = 4

func lineStyle(vantage int) string { return fmt.Sprint("v", vantage%lineStyles+1) }

// newCheckCharts gives all charts the same scale, so that endpoints can be compared.
func newCheckCharts(endpoints []endpointRow, in period) (out []checkChart) {
	peak := 0.0
	for _, e := range endpoints {
		peak = max(peak, e.slowest())
	}
	top := roundUp(peak)
	for _, e := range endpoints {
		states := e.states
		if states == nil {
			states = make([]string, in.steps())
		}
		c := checkChart{endpointRow: e, Down: columns(states, "down"), Unrecorded: columns(states, "")}
		c.Label = newStrip(states, in.step).Label
		if slowest := e.slowest(); slowest > 0 {
			c.Top = milliseconds(top)
			c.Label += "; checks took up to " + milliseconds(slowest)
		}
		for i, v := range e.Votes {
			c.Lines = append(c.Lines, stripPath{lineStyle(i), stepLine(v.successes(), top)})
			if len(e.Votes) > 1 && columns(v.states, "down") != c.Down {
				c.Vantages = e.Votes
			}
		}
		out = append(out, c)
	}
	return out
}

// successes returns the response times without the steps of failures, which the mean of an hour would cover.
func (v voteRow) successes() []float64 {
	took := slices.Clone(v.took)
	for from, to := range runsOf(v.states, "down") {
		clear(took[from:to])
	}
	return took
}

// slowest returns the longest response time in milliseconds.
func (e *endpointRow) slowest() (ms float64) {
	for _, v := range e.Votes {
		if len(v.took) > 0 {
			ms = max(ms, slices.Max(v.took))
		}
	}
	return ms
}

// roundUp returns the next number above x among 1, 2, 5, 10, 20 and so on.
func roundUp(x float64) float64 {
	for i := 0; ; i++ {
		if round := []float64{1, 2, 5}[i%3] * math.Pow10(i/3); round > x {
			return round
		}
	}
}

// columns returns a path that fills the steps with a state.
func columns(states []string, state string) string {
	var d strings.Builder
	for from, to := range runsOf(states, state) {
		fmt.Fprintf(&d, "M%d 0H%dV100H%dz", from, to, from)
	}
	return d.String()
}

// stepLine returns a line with a level for each step. It has a gap where nothing was recorded.
func stepLine(took []float64, top float64) string {
	var d strings.Builder
	for i, ms := range took {
		y := 100 - int(math.Round(100*ms/top))
		switch {
		case ms == 0:
			continue
		case i == 0 || took[i-1] == 0:
			fmt.Fprintf(&d, "M%d %d", i, y)
		case took[i-1] != ms:
			fmt.Fprintf(&d, "V%d", y)
		}
		if i+1 == len(took) || took[i+1] != ms {
			fmt.Fprintf(&d, "H%d", i+1)
		}
	}
	return d.String()
}

func milliseconds(ms float64) string {
	switch {
	case ms < 1:
		return fmt.Sprintf("%.1f ms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.3g s", ms/1000)
}
