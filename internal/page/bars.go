package page

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// bars shows the past in a table, where a step of a chart would be too thin to see. Each bar has the worst state of
// some steps. A bar is one unit wide, and up to 12 units high.
type bars struct {
	Count int
	Label string // what the picture shows, in words
	Runs  []barRun
}

// barRun is neighboring bars with the same state.
type barRun struct{ Class, D, Tooltip string }

// mostBars leaves each bar about 7 pixels, in the overview and on a phone.
const mostBars = 30

type barShape struct {
	state string
	look  look
	top   int
}

// barShapes has the best state first, in the order of history.State. A worse state has a taller bar, so that the picture
// can be read without color.
var barShapes = []barShape{
	{"", look{Word: "not recorded", Class: "unrecorded"}, 10},
	{"up", lookUp, 5},
	{"unknown", lookUnknown, 8},
	{"draining", lookDraining, 3},
	{"degraded", lookPart, 2},
	{"down", lookDown, 0},
	{"panic", lookPanic, 0},
}

func barRank(state string) int {
	return slices.IndexFunc(barShapes, func(s barShape) bool { return s.state == state })
}

// stepsPerBar returns how many steps of the period a bar has.
func (p period) stepsPerBar() int { return (p.steps() + mostBars - 1) / mostBars }

// barLength returns the time that a bar stands for.
func (p period) barLength() time.Duration { return time.Duration(p.stepsPerBar()) * p.step }

// newBars draws the states of the steps of a period.
func newBars(states []string, in period) bars {
	return joinedBars(states, in.stepsPerBar(), in.step, func(from, to int) string {
		return in.label(in.begin(from)) + " to " + in.label(in.begin(to)) + ": "
	})
}

// joinedBars draws a bar for every few steps. The last bar is complete, so the first may have fewer steps. when returns the
// beginning of the tooltip for some steps.
func joinedBars(states []string, stepsPerBar int, step time.Duration, when func(from, to int) string) bars {
	out := bars{Count: (len(states) + stepsPerBar - 1) / stepsPerBar, Label: newStrip(states, step).Label}
	firstStep := func(bar int) int { return max(len(states)-(out.Count-bar)*stepsPerBar, 0) }
	worst := make([]string, out.Count)
	for i := range worst {
		steps := states[firstStep(i):firstStep(i+1)]
		worst[i] = slices.MaxFunc(steps, func(a, b string) int { return barRank(a) - barRank(b) })
	}
	for _, shape := range barShapes {
		for from, to := range runsOf(worst, shape.state) {
			var d strings.Builder
			block(shape.top)(&d, from, to)
			begin, end := firstStep(from), firstStep(to)
			for states[begin] != shape.state { // the tooltip is as exact as the steps
				begin++
			}
			for states[end-1] != shape.state {
				end--
			}
			out.Runs = append(out.Runs, barRun{shape.look.Class, d.String(), when(begin, end) + shape.look.Word})
		}
	}
	return out
}

func (b bars) viewBox() string { return fmt.Sprintf("0 0 %d 12", b.Count) }

// gaps returns a line that the style sheet draws with a dash between each two bars.
func (b bars) gaps() string { return fmt.Sprintf("M.75 6H%d", b.Count) }
