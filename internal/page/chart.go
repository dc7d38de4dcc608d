package page

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// chart shows rates over time, stacked. Its paths are one unit wide for each step, and chartHeight units high.
type chart struct {
	ViewBox  string
	Unit     string   // of the rates: "per second"
	Paths    []string // by layer
	Rates    []mark
	Tooltips []mark
	Unknown  float64 // percent of the width, at the beginning, that were not recorded
}

// mark is a text at a position on an axis.
type mark struct{ At, Text string }

// layer is one color of a chart.
type layer struct {
	Name, Site string
	Color      string // a class of the style sheet
	counts     []uint64
}

func (l layer) total() (n uint64) {
	for _, c := range l.counts {
		n += c
	}
	return n
}

// timeAxis has the steps of a chart. Counts are known from since to until.
type timeAxis struct {
	from, since, until time.Time
	step               time.Duration
}

const chartHeight = 1000

func (a timeAxis) begin(step int) time.Time { return a.from.Add(time.Duration(step) * a.step) }

func (a timeAxis) inSteps(d time.Duration) float64 { return d.Seconds() / a.step.Seconds() }

// known returns for how much of a step there are counts.
func (a timeAxis) known(step int) time.Duration {
	return min(a.until.Sub(a.begin(step)), a.step) - max(a.since.Sub(a.begin(step)), 0)
}

// drawn returns the first and the last step with a rate. A step of which little is known is left out: one answer would be a high peak there.
func (a timeAxis) drawn() (first, last int) {
	last = int((a.until.Sub(a.from) - 1) / a.step)
	first = min(max(int(a.since.Sub(a.from)/a.step), 0), last)
	if first < last && a.known(last) < a.step/6 {
		last--
	}
	if first < last && a.known(first) < a.step/6 {
		first++
	}
	return first, last
}

// newChart places the steps of the counts on the axis of a period, whose steps may be longer or shorter.
func newChart(layers []layer, a timeAxis, in period) *chart {
	first, last := a.drawn()
	c := &chart{
		ViewBox: fmt.Sprintf("%.5g 0 %.5g %d", a.inSteps(in.from.Sub(a.from)), a.inSteps(in.length), chartHeight),
		Unknown: in.percent(a.begin(first)),
	}
	edges := [][]float64{make([]float64, last+1-first)} // between the layers, per second
	for i, l := range layers {
		edge := slices.Clone(edges[i])
		for x := range edge {
			edge[x] += float64(l.counts[first+x]) / max(a.known(first+x).Seconds(), 1)
		}
		edges = append(edges, edge)
	}
	top := c.scale(slices.Max(edges[len(layers)]))
	for i := range layers {
		c.Paths = append(c.Paths, area(edges[i], edges[i+1], first, top))
	}
	for step := first; step <= last; step++ {
		c.Tooltips = append(c.Tooltips, mark{strconv.Itoa(step), tooltip(layers, a, step, in)})
	}
	return c
}

// scale chooses the unit and the marks for rates up to a peak per second. It returns the rate at the top.
func (c *chart) scale(peak float64) float64 {
	seconds := 1.0
	switch c.Unit = "per second"; {
	case peak*60 < 2:
		c.Unit, seconds = "per hour", 3600
	case peak < 2:
		c.Unit, seconds = "per minute", 60
	}
	peak = max(peak*seconds, 1)
	every := uint64(1)
	for i := 0; peak > 5*float64(every); i++ {
		every = []uint64{2, 5, 10}[i%3] * uint64(math.Pow10(i/3))
	}
	lines := uint64(peak)/every + 1
	for i := range lines + 1 {
		c.Rates = append(c.Rates, mark{fmt.Sprintf("%.1f%%", 100-100*float64(i)/float64(lines)), shortNumber(i * every)})
	}
	return float64(lines*every) / seconds
}

// area returns the path around the steps between two edges. They begin at left.
func area(lower, upper []float64, left int, top float64) string {
	var b strings.Builder
	y := func(rate float64) int { return chartHeight - int(math.Round(chartHeight*rate/top)) }
	fmt.Fprintf(&b, "M%d %d", left, y(lower[0]))
	for _, rate := range upper {
		fmt.Fprintf(&b, "V%dh1", y(rate))
	}
	for _, rate := range slices.Backward(lower) {
		fmt.Fprintf(&b, "V%dh-1", y(rate))
	}
	return b.String() + "z"
}

// tooltip lists the counts of a step, the top layer first.
func tooltip(layers []layer, a timeAxis, step int, in period) string {
	lines := []string{fmt.Sprintf("%s, in %s", in.label(a.begin(step)), span(a.known(step)))}
	for _, l := range slices.Backward(layers) {
		if n := l.counts[step]; n > 0 {
			lines = append(lines, l.Name+": "+longNumber(n))
		}
	}
	if len(lines) == 1 {
		return lines[0] + ": none"
	}
	return strings.Join(lines, "\n")
}

// shortNumber writes a round number, such as 1.5k.
func shortNumber(n uint64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%gM", float64(n)/1e6)
	case n >= 1e3:
		return fmt.Sprintf("%gk", float64(n)/1e3)
	}
	return strconv.FormatUint(n, 10)
}

// longNumber writes all digits, such as 1,500.
func longNumber(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10)
	}
	return fmt.Sprintf("%s,%03d", longNumber(n/1000), n%1000)
}
