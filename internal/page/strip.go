package page

import (
	"fmt"
	"iter"
	"strings"
	"time"
)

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
