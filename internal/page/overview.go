package page

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const firstService = `services:
  www.example.org:
    endpoints: [192.0.2.10, 192.0.2.11]
    check: https://{}/health
    publish: rfc2136://ns1.example.org/example.org?key=file:/etc/rota/tsig.key`

// rowsOnPage is the number of services on one page. The others are behind a link, so that the page stays small.
const rowsOnPage = 100

type overview struct {
	Heading     heading
	First       bool // there is no service yet
	Demo        []DemoServer
	DemoClients []DemoClient
	DemoPast    *past
	Period      period
	Problems    problemList
	Readiness   readinessPart
	Changes     []status.LatestChange
	Incidents   []incident.Incident
	Query       string
	FilterError string
	Rows        []serviceRow
	Nothing     string // why there are no rows
	Rest        string // text of the link to more rows
	RestLink    string
}

type serviceRow struct {
	Look        look
	Note        look // what the status does not say
	Name        string
	Up          string
	Past        bars
	Uptime      api.Uptime
	First, More string // of what clients get
	InSync      inSync
	Changed     time.Time
}

func (s *Site) overview(w http.ResponseWriter, r *http.Request) {
	f, p, err := s.readOverview(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	s.render(w, r, f, overviewPage(f, p))
}

// readOverview lets open pages take turns, but does not queue a load that a reader has caused. During a large
// outage, each update takes half a second, and twenty at once would leave the probes too little processor time.
func (s *Site) readOverview(r *http.Request) (*frame, *overview, error) {
	ctx := r.Context()
	if isUpdate(r) && !isSearch(r) {
		select {
		case s.overviewTurn <- struct{}{}:
			defer func() { <-s.overviewTurn }()
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	f := s.frame(r, "/")
	p := &overview{Query: r.FormValue("q"), Period: s.nodePeriod(r, f.Now)}
	if !f.Embed && s.demo != nil {
		p.Demo, p.DemoClients, p.DemoPast = s.demo.Servers(), s.demo.Clients(ctx), s.demoPast(r, p.Period)
	}
	after, _ := strconv.Atoi(r.FormValue("after"))
	summary, err := s.api.Reader.Summary("")
	if err != nil {
		return nil, nil, err
	}
	p.First, p.Problems, p.Heading = len(summary.Services) == 0, newProblemList(summary), overviewHeading(summary)
	f.Title, f.Icon = p.Heading.Title, p.Heading.Look.Icon
	if !p.First {
		p.Readiness = overviewReadiness(s.api.Reader.View().Failover(), summary)
		s.addServices(ctx, p, summary, max(after, 0))
		if !f.Embed {
			p.Changes = s.api.Reader.View().LatestChanges("", 8)
			p.Incidents = s.incidents(ctx, "", incidentsBeside)
		}
	}
	return f, p, nil
}

func overviewHeading(s *status.Summary) heading {
	h := summaryHeading(s)
	if len(s.Services) > 0 {
		h.Sums = totals(s)
	}
	return h
}

func of(n, all int) string { return fmt.Sprintf("%d of %d", n, all) }

// addServices adds the rows of the services that the filter selects: the worst first, then by name.
func (s *Site) addServices(ctx context.Context, p *overview, summary *status.Summary, after int) {
	all, err := s.filtered(ctx, p.Query, summary)
	if err != nil {
		p.FilterError = err.Error()
		return
	}
	total := len(all)
	if after >= total { // there were more when the address was made
		after = 0
	}
	rows := all[after:min(after+rowsOnPage, total)]
	hasServerProblem := nameServerProblems(summary.Problems)
	for _, n := range rows {
		x, impact := summary.Describe(n)
		row := newServiceRow(&x, impact)
		row.InSync = newInSync(&x, hasServerProblem(&x))
		row.Past = newBars(s.strips(x.Service, false, p.Period)[0].States, p.Period)
		row.Uptime = s.history.Availability(n, false, p.Period.length)[0].Periods[0]
		p.Rows = append(p.Rows, row)
	}
	if total == 0 {
		p.Nothing = "No service matches."
	}
	if end := after + len(rows); end < total {
		next := url.Values{"after": {strconv.Itoa(end)}, "span": {p.Period.value}}
		if p.Query != "" {
			next.Set("q", p.Query)
		}
		p.Rest, p.RestLink = fmt.Sprintf("%s more", humanize.Count(total-end, "service")), "/?"+next.Encode()+"#sv"
	}
}

func newServiceRow(x *status.ServiceView, impact status.Impact) serviceRow {
	r := serviceRow{Look: rowLook(x), Name: x.Service, Up: of(x.Up, x.Endpoints), Changed: x.Changed}
	switch {
	case impact == status.ImpactUnknown && x.Status != selection.ServiceWarmup:
		r.Note = lookUnknown.as("not confirmed")
	case impact == status.ImpactNotInSync:
		r.Note = lookHeld.as("not in sync")
	case impact == status.ImpactMaybeDead:
		r.Note = lookDown.as("not in sync")
	case x.Held > 0:
		r.Note = lookDraining.as("override")
	case x.Draining > 0:
		r.Note = lookDraining
	}
	if x.Level != problem.LevelOutage {
		r.Note = r.Note.harmless()
	}
	clients := x.Clients
	if len(clients) == 0 && (x.Blocked == "" || x.Blocked == status.ZoneStandby) {
		clients = x.Answered()
	}
	if len(clients) > 0 {
		r.First = clients[0]
	}
	if n := len(clients) - 1; n > 0 {
		r.More = fmt.Sprintf("+%d", n)
	}
	if len(clients) > 0 && x.ClientsUnknown() {
		r.More += " (wanted)"
	}
	return r
}

func servicePath(name string) string { return "/services/" + url.PathEscape(name) }

// inSync is a cell of the column "DNS in sync".
type inSync struct {
	Word string
	Why  string // the tooltip
}

// newInSync says whether the DNS has the answer of a service. rota asks the name servers only for some names of a zone.
// For the other names, the read-back counts as long as no name server of the zone has a problem.
func newInSync(x *status.ServiceView, hasServerProblem bool) inSync {
	agreeing := of(x.Agreeing, x.Servers) + " name servers give this answer."
	switch {
	case len(x.Publish) == 0:
		return inSync{"no DNS", "No publisher writes this name."}
	case x.Agreeing < x.Servers:
		return inSync{of(x.Agreeing, x.Servers), agreeing}
	case x.Blocked == status.ZoneStandby, x.Blocked == status.ZoneUnread:
		return inSync{"unknown", x.Obstacle}
	case x.Blocked != "":
		return inSync{"no", x.Obstacle}
	case x.Servers > 0:
		return inSync{"yes", agreeing}
	case hasServerProblem:
		return inSync{"unknown", "A name server of the zone has a problem, and rota has not asked it for this name."}
	}
	return inSync{"yes", "The DNS that rota updates has this answer. rota has not asked each name server for this name."}
}

// nameServerProblems returns a function that reports whether a fault of a name server affects a service.
func nameServerProblems(all []problem.Problem) func(*status.ServiceView) bool {
	var affects []func(*status.ServiceView) bool
	for i := range all {
		if all[i].Kind == problem.KindDiffers {
			affects = append(affects, status.Affects(&all[i]))
		}
	}
	return func(x *status.ServiceView) bool {
		return slices.ContainsFunc(affects, func(f func(*status.ServiceView) bool) bool { return f(x) })
	}
}

// filter selects services, such as `health:down site:ams shop`. All terms have to match.
type filter struct {
	health healthFilter
	site   string
	labels []string // KEY=VALUE
	words  []*word
}

// filtered returns the services that a filter selects: the worst first, then by name.
func (s *Site) filtered(ctx context.Context, query string, summary *status.Summary) ([]rota.Name, error) {
	selected, err := s.selectServices(ctx, query, summary)
	if err != nil {
		return nil, err
	}
	type rank struct {
		level    problem.Level
		gets     problem.Gets
		impact   status.Impact
		severity int
	}
	names := map[rank][]rota.Name{}
	for i := range summary.Services {
		x := &summary.Services[i]
		r := rank{x.Level, x.Served.Gets, min(summary.Impacts[x.Service], status.ImpactUpdating), x.Severity()} // the other impacts need no attention
		names[r] = append(append(names[r], rota.Name(x.Service+".")), summary.Unlisted[x.Service]...)
	}
	var out []rota.Name
	for _, r := range slices.SortedFunc(maps.Keys(names), func(a, b rank) int {
		return cmp.Or(a.level.Compare(b.level), a.gets.Compare(b.gets), cmp.Compare(a.impact, b.impact), cmp.Compare(a.severity, b.severity))
	}) {
		slices.SortFunc(names[r], func(a, b rota.Name) int { return cmp.Compare(a.Short(), b.Short()) })
		out = append(out, names[r]...)
	}
	return slices.DeleteFunc(out, func(n rota.Name) bool { return selected != nil && !selected[n] }), nil
}

// selectServices returns the services that a filter selects, or nil if the filter is empty.
func (s *Site) selectServices(ctx context.Context, query string, summary *status.Summary) (map[rota.Name]bool, error) {
	st := s.api.Reader.View().State
	f, err := parseFilter(st, query)
	if err != nil || query == "" {
		return nil, err
	}
	views, err := s.candidates(ctx, &f, summary)
	if err != nil {
		return nil, err
	}
	selected := map[rota.Name]bool{}
	for svc := range st.ServiceList().Scan() {
		if x := views[svc.Name]; x != nil && f.matches(st, svc, x) {
			selected[svc.Name] = true
		}
	}
	return selected, nil
}

// candidates returns the services that have the site and the labels of a filter, each with a view that has its state.
// That may be the view of a similar service, because describing every service takes long.
func (s *Site) candidates(ctx context.Context, f *filter, summary *status.Summary) (map[rota.Name]*status.ServiceView, error) {
	listed, unlisted := summary.Services, summary.Unlisted
	if f.site != "" || len(f.labels) > 0 {
		some, err := s.api.Reader.Services(ctx, f.input())
		if err != nil {
			return nil, err
		}
		listed, unlisted = some.Items, nil
	}
	views := map[rota.Name]*status.ServiceView{}
	for i := range listed {
		x := &listed[i]
		views[rota.Name(x.Service+".")] = x
		for _, similar := range unlisted[x.Service] {
			views[similar] = x
		}
	}
	return views, nil
}

func parseFilter(st *state.State, text string) (filter, error) {
	var f filter
	if utf8.RuneCountInString(text) > maxFilter {
		return filter{}, fmt.Errorf("the filter is too long: use at most %d characters", maxFilter)
	}
	health, terms, err := cutHealth(text)
	if err != nil {
		return f, err
	}
	f.health = health
	for _, term := range terms {
		key, value, ok := strings.Cut(asConfigured(st, term), ":")
		switch key = strings.ToLower(key); {
		case ok && key == "site":
			if f.site != "" {
				return f, fmt.Errorf("the filter can name only one site")
			}
			f.site = value
		case ok && key == "label":
			if !strings.Contains(value, "=") {
				return f, fmt.Errorf("label:%s is incomplete: use label:KEY=VALUE", value)
			}
			f.labels = append(f.labels, value)
		default: // also IPv6 addresses
			f.words = append(f.words, newWord(st, term))
		}
	}
	return f, nil
}

// input returns the part of the filter that the API applies.
func (f filter) input() *api.FilterInput {
	in := &api.FilterInput{Label: f.labels}
	if f.site != "" {
		in.Match = "site:" + f.site
	}
	return in
}

// matches applies the rest of the filter. Of x, it reads only the state.
func (f filter) matches(st *state.State, svc *rota.Service, x *status.ServiceView) bool {
	return f.health.finds(healthOf(x)...) && allWords(f.words, func(w *word) bool {
		return w.isInText(x.Label()) || w.findsService(st, svc)
	})
}

// healthOf returns the words after `health:` that find a service. Like the word in its row, they follow from what its
// clients get. A row that is not green is bad, even if its word is "up".
func healthOf(x *status.ServiceView) []string {
	word := healthOfClients[x.Served.Gets]
	if x.Label() == string(selection.ServiceDisabled) {
		word = healthDisabled
	}
	out := []string{word}
	if x.Status == selection.ServicePanic {
		out = append(out, healthPanic)
	}
	if word != healthUp && word != healthDisabled || levelLook(x.Level) != lookUp {
		out = append(out, healthBad)
	}
	return out
}

var healthOfClients = map[problem.Gets]string{
	problem.GetsPlanned: healthUp, problem.GetsUnknown: healthWarmup, problem.GetsFewer: healthDegraded,
	problem.GetsStandby: healthDegraded, problem.GetsSomeDead: healthDown, problem.GetsNothing: healthDown,
}

// findsService searches the name, the zone and the endpoints of a service. It also searches the answer,
// which may be a fallback.
func (w *word) findsService(st *state.State, svc *rota.Service) bool {
	if w.isInName(svc.Name) || w.isInName(svc.Zone) {
		return true
	}
	for i := range svc.Endpoints {
		if w.findsEndpoint(svc.Name, &svc.Endpoints[i]) {
			return true
		}
	}
	answer := st.Records(svc.Name)
	return slices.ContainsFunc(answer.Addresses(), w.isInAddress) || w.isInName(answer.Alias())
}
