package page

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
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
	case d.Service.Blocked == status.ZoneStandby:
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

// moment is an incident or an action of a person, which the charts mark.
type moment struct {
	At, Until time.Time // they are equal for an action
	Look      look
	Text      string
	Link      string // empty: it is an action
}

// momentsListed is how many moments are described below their marks. The others have only a tooltip.
const momentsListed = 5

// newMoments returns what has happened to a service between two times, oldest first.
func newMoments(service rota.Name, incidents []incident.Incident, records []explain.Record, from, now time.Time) []moment {
	var out []moment
	for _, x := range incidents {
		if until := cmp.Or(x.Ended, now); !until.Before(from) {
			l := impactLook(x.Shown().Impact)
			l.Icon = lookFailing.Icon
			out = append(out, moment{x.Began, until, l, text.Hide(x.Title), incidentPath(&x)})
		}
	}
	for i := range records {
		e := &records[i].Event
		if e.At.Before(from) || records[i].Refused != "" {
			continue
		}
		if what := actionText(service, &records[i]); what != "" {
			what += " by " + personOf(e) + humanize.InBrackets(e.Reason)
			out = append(out, moment{e.At, e.At, lookAction, text.Hide(text.Clean(what)), ""})
		}
	}
	slices.SortStableFunc(out, func(a, b moment) int { return a.At.Compare(b.At) })
	return out
}

// personOf returns who gave an order. All failovers have the same author, so their actor tells more.
func personOf(e *state.Event) string {
	if e.Author != "" && e.Author != rota.FailoverAuthor && e.Kind == state.EventOverride {
		return eventtext.Actor(e.Author)
	}
	return eventtext.Person(strings.TrimPrefix(cmp.Or(e.Actor, "rota"), "token:"))
}

// actionText names what a person has done to a service with an event. It is empty for other events.
func actionText(service rota.Name, r *explain.Record) string {
	e := &r.Event
	var addresses []string
	for i := range e.Overrides {
		if id := &e.Overrides[i].Endpoint; id.Service == service {
			addresses = append(addresses, id.Address.String())
		}
	}
	for _, id := range e.Lift {
		if id.Service == service {
			addresses = append(addresses, id.Address.String())
		}
	}
	named := humanize.Names(addresses, 2)
	changesAnswer := func() bool {
		return slices.ContainsFunc(r.Transitions, func(t explain.Transition) bool {
			return t.Service == service && len(t.Before) > 0
		})
	}
	switch {
	case e.Kind == state.EventOverride && addresses != nil && e.Overrides[0].Kind == rota.OverrideForFailover:
		return "failover from " + named
	case e.Kind == state.EventOverride && addresses != nil:
		return string(e.Overrides[0].Action) + " of " + named
	case e.Kind == state.EventLift && addresses != nil:
		return named + " brought back"
	case e.Shift != nil && e.Shift.Service == service:
		return shiftMoment(r)
	case e.Kind == state.EventFreeze, e.Kind == state.EventThaw, slices.Contains(e.Failback, service):
		return string(e.Kind)
	case (e.Kind == state.EventSpec || e.Kind == state.EventService) && changesAnswer():
		return "configuration changed"
	}
	return ""
}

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
