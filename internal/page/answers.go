package page

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// answers is the part of a page with the counted answers of a service.
type answers struct {
	Chart   *chart // nil: there are no answers
	Layers  []layer
	Total   uint64
	Instead string // of the chart
	Missing string // nodes whose answers are unknown
	Notes   []string
}

// The names of layers and lanes that are no endpoint and no site.
const noSite, removedEarlier = "no site", "removed earlier"

// mostLayers is the number of colors in the style sheet.
const mostLayers = 8

func (s *Site) answers(r *http.Request, d *status.ServiceDetail, in period, bySite bool) *answers {
	p := new(answers)
	counts, err := s.api.Diagnostics.Answers(r.Context(), &api.AnswersInput{Name: d.Service.Service, For: in.counts})
	if err != nil {
		p.Instead = "The counts cannot be shown: " + err.Error() + "."
		return p
	}
	since := p.describeNodes(counts, in)
	p.Notes = append(p.Notes, uncounted(counts, d)...)
	if since.IsZero() {
		return p
	}
	if in.length > day {
		p.Notes = append(p.Notes, "rota keeps the counts for 24 hours.")
	}
	layers := endpointLayers(counts, d.Members)
	if bySite {
		layers = siteLayers(layers)
	}
	stepsBefore := max(int(in.from.Sub(counts.From)/counts.Step), 0)
	// The period may begin within a step, whose rate must still be calculated from all of its time.
	if first := counts.From.Add(time.Duration(stepsBefore) * counts.Step); first.After(since) {
		since = first
	}
	for _, l := range layers {
		clear(l.counts[:min(stepsBefore, len(l.counts))])
	}
	p.Layers = colored(layers)
	for _, l := range p.Layers {
		p.Total += l.total()
	}
	if p.Total == 0 {
		p.Instead = "No answers were counted in this period."
	} else {
		p.Chart = newChart(p.Layers, timeAxis{counts.From, since, counts.Until, counts.Step}, in)
	}
	return p
}

// describeNodes says whose answers the chart has. It returns since when it has any; zero: no node counts.
func (p *answers) describeNodes(c *api.AnswerCounts, in period) (since time.Time) {
	var counting, missing []string
	for _, n := range c.Nodes {
		switch {
		case n.Error != "":
			missing = append(missing, n.Node)
			continue
		case n.Since.After(c.From) && n.Since.After(in.begin(1)):
			counting = append(counting, n.Node+" (since "+in.label(n.Since)+")")
		default:
			counting = append(counting, n.Node)
		}
		if since.IsZero() || n.Since.Before(since) {
			since = n.Since
		}
	}
	if missing != nil {
		p.Missing = "The answers of " + humanize.Names(missing, len(missing)) + " are missing. A node is left out if it cannot be reached."
	}
	if counting != nil {
		p.Notes = append(p.Notes, "Counted by "+humanize.Names(counting, len(counting))+".",
			"The chart counts queries from resolvers, not clients. A resolver can give the same answer to many clients. If an answer has several addresses, only the first one is counted.")
	}
	return since
}

// uncounted says which name servers the chart never has.
func uncounted(c *api.AnswerCounts, d *status.ServiceDetail) (notes []string) {
	if c.Unasked {
		notes = append(notes, "The chart does not include the answers of other standby replicas. For the total, add up the metric `rota_endpoint_answers_total` of all replicas.")
	}
	if len(c.Uncounted) > 0 {
		notes = append(notes, "rota cannot count the answers of external name servers: "+humanize.Names(c.Uncounted, 5)+".")
	} else if len(c.Nodes) == 0 {
		notes = append(notes, "rota's own name server does not answer for this service.")
	}
	if slices.ContainsFunc(d.Balancing.Answers, func(a status.AnswerShares) bool { return a.Secondaries }) {
		notes = append(notes, "rota cannot count the answers of secondary name servers.")
	}
	return notes
}

// endpointLayers begins with all configured endpoints, so that a failover changes no color. The addresses of an alias count for the alias.
func endpointLayers(c *api.AnswerCounts, members []status.EndpointView) (layers []layer) {
	shownAs := map[string]string{"": removedEarlier}
	for _, i := range balancingOrder(members) {
		e := &members[i]
		layers = append(layers, layer{Name: e.AnsweredAs(), Site: e.Site})
		shownAs[e.Endpoint.String()] = e.AnsweredAs()
	}
	for _, e := range c.Endpoints {
		if l := (layer{Name: cmp.Or(shownAs[e.Endpoint], e.Endpoint), Site: e.Site, counts: e.Answers}); l.total() > 0 {
			layers = append(layers, l)
		}
	}
	return joined(layers)
}

// joined adds up the layers that have the same name.
func joined(layers []layer) (out []layer) {
	sums := map[string][]uint64{}
	for _, l := range layers {
		if sums[l.Name] == nil {
			sums[l.Name] = make([]uint64, traffic.Steps)
			out = append(out, layer{Name: l.Name, Site: l.Site, counts: sums[l.Name]})
		}
		for i, n := range l.counts {
			sums[l.Name][i] += n
		}
	}
	return out
}

func siteLayers(endpoints []layer) (sites []layer) {
	for _, l := range endpoints {
		sites = append(sites, layer{Name: cmp.Or(l.Site, noSite), counts: l.counts})
	}
	return joined(sites)
}

// colored gives each layer a color. Of too many, the smallest share the last one.
func colored(layers []layer) []layer {
	if len(layers) > mostLayers {
		small := slices.SortedStableFunc(slices.Values(layers), func(a, b layer) int { return cmp.Compare(b.total(), a.total()) })[mostLayers-1:]
		isSmall := map[string]bool{}
		for i, l := range small {
			isSmall[l.Name], small[i] = true, layer{Name: fmt.Sprint(len(small), " others"), counts: l.counts}
		}
		layers = append(slices.DeleteFunc(layers, func(l layer) bool { return isSmall[l.Name] }), joined(small)...)
	}
	for i := range layers {
		layers[i].Color = fmt.Sprint("c", i+1)
	}
	return layers
}

// share returns the part that a layer has of all answers in the chart.
func (p *answers) share(l layer) string { return api.ShareText(float64(l.total()) / float64(p.Total)) }

func answerCount(n uint64) string {
	if n == 1 {
		return "1 answer"
	}
	return longNumber(n) + " answers"
}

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
