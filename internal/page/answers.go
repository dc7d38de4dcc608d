package page

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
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
		p.Missing = "The answers of " + humanize.Names(missing, len(missing)) + " are missing. A node is left out if it cannot be reached or runs an older version of rota."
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
