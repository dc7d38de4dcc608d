package page

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// past is the charts of a service. They stand below each other and have the same time axis.
type past struct {
	Period   period
	Axis     []mark
	Grouping []pageLink // by endpoint or by site; nil: there is only one site
	Moments  []moment
	Lanes    []lane
	Note     string // on the lanes
	Counts   *answers
	Checks   []checkChart
}

// lane shows when an endpoint or a site was in the answer.
type lane struct {
	Name, Site string
	Color      string
	steps      []string // as api.Strip.Answered
}

// answeredOrder has the values of api.Strip.Answered. In a lane of several endpoints, the last that applies is shown.
var answeredOrder = []string{"", "out", "in", "failing"}

var groupings = []option{{"endpoint", "By endpoint"}, {"site", "By site"}}

// past returns the charts of the answers. strips are those of the service in the period.
func (s *Site) past(r *http.Request, d *status.ServiceDetail, in period, strips []api.Strip) *past {
	p := &past{Period: in, Axis: in.axis()}
	grouping := "endpoint"
	if slices.ContainsFunc(d.Members, func(e status.EndpointView) bool { return e.Site != d.Members[0].Site }) {
		if len(d.Routes) > 0 || len(d.Members) > mostLayers {
			grouping = "site"
		}
		grouping, p.Grouping = choose(r, "by", groupings, grouping)
	}
	bySite := grouping == "site"
	p.Lanes = newLanes(d.Members, strips, bySite)
	p.Counts = s.answers(r, d, in, bySite)
	p.colorLanes()
	switch {
	case len(d.Service.Publish) == 0:
		p.Note = "This service is not published in any DNS."
	case d.Service.Blocked == "standby":
		p.Note = "Only the leader reads the DNS, so this node shows the answers that rota has chosen."
	}
	return p
}

func (s *Site) strips(service string, endpoints bool, in period) []api.Strip {
	return s.history.Strips(rota.Name(service+"."), endpoints, in.from, in.step, in.steps())
}

// newLanes returns the lanes of the configured endpoints, followed by those of the endpoints that have been removed.
func newLanes(members []status.EndpointView, strips []api.Strip, bySite bool) (lanes []lane) {
	byName := map[string]int{}
	laneFor := func(l lane) int {
		if bySite {
			l = lane{Name: cmp.Or(l.Site, noSite)}
		}
		if _, known := byName[l.Name]; !known {
			byName[l.Name] = len(lanes)
			lanes = append(lanes, l)
		}
		return byName[l.Name]
	}
	byAddress := map[netip.Addr]int{}
	for _, i := range balancingOrder(members) {
		e := &members[i]
		byAddress[e.Endpoint] = laneFor(lane{Name: e.AnsweredAs(), Site: e.Site})
	}
	for _, x := range strips {
		if x.Answered == nil {
			continue
		}
		i, configured := byAddress[x.Endpoint]
		if !configured {
			i = laneFor(lane{Name: removedEarlier})
		}
		lanes[i].add(x.Answered)
	}
	return lanes
}

func (l *lane) add(steps []string) {
	if l.steps == nil {
		l.steps = make([]string, len(steps))
	}
	for i, x := range steps {
		if slices.Index(answeredOrder, x) > slices.Index(answeredOrder, l.steps[i]) {
			l.steps[i] = x
		}
	}
}

// colorLanes gives each lane the color that its endpoint has among the counted answers.
func (p *past) colorLanes() {
	layers := p.Counts.Layers
	for i := range p.Lanes {
		color := i % mostLayers
		if len(layers) > 0 {
			color = slices.IndexFunc(layers, func(l layer) bool { return l.Name == p.Lanes[i].Name })
		}
		if color < 0 {
			color = mostLayers - 1
		}
		p.Lanes[i].Color = fmt.Sprint("c", color+1)
	}
}

// picture draws a lane. Its three states differ in height, so that it can be read without color.
func (l lane) picture(in period) strip {
	out := strip{Steps: in.steps(), Label: "not recorded"}
	var words []string
	for _, shape := range []struct {
		state, class, words string
		height              float64
	}{
		{"out", "out", "not in the answer", 1},
		{"in", l.Color, "in the answer", 7},
		{"failing", lookDown.Class, "failing while in the answer", 12},
	} {
		var d strings.Builder
		count := 0
		for from, to := range runsOf(l.steps, shape.state) {
			fmt.Fprintf(&d, "M%d %gH%dv%gH%dz", from, 6-shape.height/2, to, shape.height, from)
			count += to - from
		}
		if count > 0 {
			out.Paths = append(out.Paths, stripPath{shape.class, d.String()})
			words = append(words, shape.words+" "+stepsText(shape.state, count, in.step))
			out.Label = strings.Join(words, ", ")
		}
	}
	return out
}
