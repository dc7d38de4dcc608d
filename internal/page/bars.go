package page

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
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

// A strip shows the past in steps from left to right, 12 units high. The taller a step, the worse was its state; so it can be read without color.
var stripShapes = []struct {
	state string
	look  look
	draw  func(b *strings.Builder, from, to int)
}{
	{"up", lookUp, block(9)},
	{"degraded", lookPart, block(6)},
	{"draining", lookDraining, each("M%d 6h.6v6h-.6z")},
	{"unknown", lookUnknown, each("M%d 9h.4v3h-.4z")},
	{"panic", lookPanic, each("M%d 12l.5-12 .5 12z")},
	{"down", lookDown, block(0)},
}

// block draws one rectangle for all steps, from a height to the lower edge.
func block(top int) func(*strings.Builder, int, int) {
	return func(b *strings.Builder, from, to int) {
		fmt.Fprintf(b, "M%d %dh%dv%dH%dz", from, top, to-from, 12-top, from)
	}
}

// each draws one shape for each step.
func each(shape string) func(*strings.Builder, int, int) {
	return func(b *strings.Builder, from, to int) {
		for x := from; x < to; x++ {
			fmt.Fprintf(b, shape, x)
		}
	}
}

// stripPath is all steps of one state as one SVG path.
type stripPath struct{ Class, D string }

// strip is the picture of the past of one service, endpoint or vote.
type strip struct {
	Steps int
	Label string // what the picture shows, in words
	Paths []stripPath
}

func (s strip) viewBox() string { return "0 0 " + strconv.Itoa(s.Steps) + " 12" }

// newStrip draws states, one for each step, oldest first. Steps with an empty state were not recorded and stay empty.
func newStrip(states []string, step time.Duration) strip {
	s := strip{Steps: max(len(states), 1)}
	var words []string
	for _, shape := range stripShapes {
		var d strings.Builder
		count := 0
		for from, to := range runsOf(states, shape.state) {
			shape.draw(&d, from, to)
			count += to - from
		}
		if count == 0 {
			continue
		}
		s.Paths = append(s.Paths, stripPath{shape.look.Class, d.String()})
		if count == len(states) {
			words = append(words, shape.look.Word+" all the time")
		} else {
			words = append(words, shape.look.Word+" "+stepsText(shape.state, count, step))
		}
	}
	s.Label = strings.Join(words, ", ")
	if s.Label == "" {
		s.Label = "not recorded"
	}
	return s
}

// stepsText says for how long a state has lasted. A step has the worst of its states, so trouble may have been shorter
// than its steps, and an ordinary state may have been longer.
func stepsText(state string, steps int, step time.Duration) string {
	length := lengthText(time.Duration(steps) * step)
	switch state {
	case "up", "in", "out":
		return "for about " + length
	}
	return "for at most " + length
}

// runsOf yields the first step and the end of each run of steps that have a state.
func runsOf(states []string, state string) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		for from := 0; from < len(states); from++ {
			to := from
			for to < len(states) && states[to] == state {
				to++
			}
			if to > from && !yield(from, to) {
				return
			}
			from = to
		}
	}
}
