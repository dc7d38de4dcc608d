package page

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/humanize"
	"github.com/rota-dns/rota/internal/rota"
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
	Problems    []problemRow
	Changes     []changeRow
	Query       string
	FilterError string
	Rows        []serviceRow
	Nothing     string // why there are no rows
	Rest        string // text of the link to more rows
	RestLink    string
}

type serviceRow struct {
	Look        look
	Name        string
	Up          string
	Past        strip
	First, More string // of the answer
	Agree       string
	Changed     time.Time
}

func (s *Site) overview(w http.ResponseWriter, r *http.Request) {
	ctx, f := r.Context(), s.frame(r, "/")
	p := &overview{Query: r.FormValue("q")}
	if !f.Embed {
		p.Demo = s.demoServers()
	}
	after, _ := strconv.Atoi(r.FormValue("after"))
	all, err := s.api.Services(ctx, &api.FilterInput{})
	if err != nil {
		s.fail(w, r, err)
		return
	}
	found, err := s.api.Problems(ctx, nil)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	p.First = len(all.Items) == 0
	p.Problems = problemRows(found.Items, "")
	wrong := slices.DeleteFunc(found.Items, func(x api.Problem) bool { return x.Kind == "removed" }) // such a notice may stay for long, and all works
	p.Heading = s.overviewHeading(ctx, all.Items, wrong)
	f.Title, f.Icon = tabTitle(p.Heading, wrong), p.Heading.Look.Icon
	if !p.First {
		s.addServices(ctx, p, all.Items, max(after, 0))
		if !f.Embed {
			p.Changes = s.latestChanges(ctx, 8)
		}
	}
	s.render(w, r, f, overviewPage(f, p))
}

// tabTitle is short, because tabs are narrow.
func tabTitle(h heading, found []api.Problem) string {
	if len(found) == 0 {
		return strings.TrimSuffix(h.Title, ", and DNS says so")
	}
	return humanize.Count(len(found), "problem")
}

func (s *Site) overviewHeading(ctx context.Context, all []api.ServiceView, found []api.Problem) heading {
	h := heading{Look: lookUp, Title: "Everything is up, and DNS says so"}
	up, asked, endpoints, endpointsUp, drained := 0, 0, 0, 0, 0
	for i := range all {
		x := &all[i]
		if x.Status == "up" || x.Status == "degraded" && x.Up > 0 {
			up++
		}
		if x.Servers > 0 {
			asked++
		}
		endpoints, endpointsUp, drained = endpoints+x.Endpoints-x.ExpectedDown, endpointsUp+x.Up, drained+x.Held
	}
	switch {
	case len(found) > 0:
		h = problemHeading(found)
	case len(all) == 0:
		return heading{Look: lookUnknown, Title: "No services yet", Text: "rota runs and waits. Name a service and its addresses, and this page shows them."}
	case up < len(all) || drained > 0: // a person wants it
		h.Title = "No problems"
	case asked < len(all):
		h.Title = "Everything is up"
	}
	if drained > 0 {
		h.Text = strings.TrimSpace(h.Text + " " + humanize.Count(drained, "endpoint") + " with an override, such as a drain.")
	} else if len(found) == 0 {
		h.Text = "Nothing is held, drained or frozen."
	}
	h.Sums = []sum{{"services up", of(up, len(all))}, {"endpoints up", of(endpointsUp, endpoints)}}
	if slices.ContainsFunc(found, func(p api.Problem) bool { return p.StopsVerdicts() }) {
		h.Sums[0].What, h.Sums[1].What = "services up, last known", "endpoints up, last known"
	}
	if v, err := s.api.Vantages(ctx, nil); err == nil && v.Voting >= 0 {
		h.Sums = append(h.Sums, sum{"vantages heard", of(v.Voting, v.Voices)})
	}
	return h
}

func of(n, all int) string { return fmt.Sprintf("%d of %d", n, all) }

// problemHeading is the worst problem, with the number of the others.
func problemHeading(found []api.Problem) heading {
	worst := &found[0]
	h := heading{Look: problemLook(worst), Bad: isAlarm(worst.Kind), Title: worst.Subject + ": " + worst.Text}
	if first, rest, ok := strings.Cut(worst.Text, ". "); ok {
		h.Title, h.Text = worst.Subject+": "+first, rest
	}
	if worst.Kind == "frozen" {
		h.Title, h.Text = "Frozen by "+cmp.Or(worst.By, "somebody"), worst.Text
	}
	h.Title, h.Text = strings.TrimSuffix(h.Title, "."), strings.TrimSpace(h.Text+remedy(worst))
	if n := len(found) - 1; n > 0 {
		h.Text = strings.TrimSpace(h.Text + " And " + humanize.Count(n, "more problem") + ".")
	}
	return h
}

// remedy returns a sentence with the command that ends a problem, after a space; or "".
func remedy(p *api.Problem) string {
	if !p.Ends {
		return ""
	}
	return " To end it: `" + p.Next + "`."
}

// isAlarm reports whether clients may get wrong answers because of a problem, or will when the next endpoint fails.
func isAlarm(kind string) bool {
	return kind != "warmup" && kind != "silent" && kind != "failback" && kind != "node"
}

// problemRows returns the rows of problems; with a service, only those that concern it.
func problemRows(found []api.Problem, service string) []problemRow {
	var out []problemRow
	for i := range found {
		x := &found[i]
		if service != "" && !x.Concerns(service) {
			continue
		}
		r := problemRow{Look: problemLook(x), Subject: x.Subject, Text: x.Text, Next: x.Next, Remedy: remedy(x), By: x.By, Since: x.Since}
		switch {
		case x.Kind == "held" && x.Publisher != "": // also of a single service, whose page cannot release it
			r.Link, r.LinkText = "/cluster#held", "Check and release"
		case x.Kind == "failback" && service == "":
			r.Link, r.LinkText = servicePath(append(slices.Clip(x.Services), x.Service)[0]), "Check and fail back"
		case x.Service != "":
			r.Link, r.LinkText = servicePath(x.Service), "See who sees what"
		case len(x.Services) > 0: // each of their pages shows the same votes
			r.Link, r.LinkText = servicePath(cmp.Or(service, x.Services[0])), "See who sees what"
		case x.Publisher != "" || x.Zone != "":
			r.Link, r.LinkText = "/cluster#dns", "See the DNS"
		default:
			r.Link, r.LinkText = "/cluster", "See the cluster"
		}
		out = append(out, r)
	}
	return out
}

// addServices adds the rows of the services that the filter selects: the worst first, then by name.
func (s *Site) addServices(ctx context.Context, p *overview, all []api.ServiceView, after int) {
	f, err := parseFilter(p.Query)
	if err != nil {
		p.FilterError = err.Error()
		return
	}
	if f.site != "" || len(f.labels) > 0 {
		some, err := s.api.Services(ctx, f.input())
		if err != nil {
			p.FilterError = err.Error()
			return
		}
		all = some.Items
	}
	s.findAddresses(ctx, &f)
	var rows []*api.ServiceView
	for i := range all {
		if f.matches(&all[i]) {
			rows = append(rows, &all[i])
		}
	}
	slices.SortStableFunc(rows, func(a, b *api.ServiceView) int {
		return cmp.Or(cmp.Compare(a.Severity(), b.Severity()), cmp.Compare(a.Service, b.Service))
	})
	total := len(rows)
	if after >= total { // there were more when the address was made
		after = 0
	}
	rows = rows[after:]
	rows = rows[:min(rowsOnPage, len(rows))]
	for _, x := range rows {
		p.Rows = append(p.Rows, s.serviceRow(x))
	}
	if total == 0 {
		p.Nothing = "No service matches."
	}
	if end := after + len(rows); end < total {
		next := url.Values{"after": {strconv.Itoa(end)}}
		if p.Query != "" {
			next.Set("q", p.Query)
		}
		p.Rest, p.RestLink = fmt.Sprintf("%s more", humanize.Count(total-end, "service")), "/?"+next.Encode()+"#sv"
	}
}

// findAddresses finds the services of the addresses in a filter. An address that is down is in no answer, but people search for it.
func (s *Site) findAddresses(ctx context.Context, f *filter) {
	f.owners = map[ownedAddress]bool{}
	for _, w := range f.words {
		if _, err := netip.ParseAddr(w); err != nil {
			continue
		}
		list, err := s.api.Services(ctx, &api.FilterInput{Match: w})
		if err != nil { // no endpoint has it
			continue
		}
		for i := range list.Items {
			f.owners[ownedAddress{w, list.Items[i].Service}] = true
		}
	}
}

func (s *Site) serviceRow(x *api.ServiceView) serviceRow {
	r := serviceRow{Look: serviceLook(x.Status), Name: x.Service, Up: of(x.Up, x.Endpoints), Changed: x.Changed}
	if len(x.Dead) > 0 && x.Status != "down" && x.Status != "panic" {
		r.Look = lookDown.as("dead address")
	}
	if len(x.Answer) > 0 {
		r.First = x.Answer[0]
	}
	if n := len(x.Answer) - 1; n > 0 {
		r.More = fmt.Sprintf("and %d more", n)
	}
	if x.Servers > 0 {
		r.Agree = of(x.Agreeing, x.Servers)
	}
	r.Past = newStrip(s.pastHour(x.Service), "min")
	return r
}

// pastHour returns the states of a service in the last 60 minutes.
func (s *Site) pastHour(service string) []string {
	n, err := rota.ParseName(service)
	if s.history == nil || err != nil {
		return nil
	}
	strips := s.history.Strips(n, false, s.now().Add(-time.Hour), time.Minute, 60)
	if len(strips) == 0 {
		return nil
	}
	return strips[0].States
}

func servicePath(name string) string { return "/services/" + url.PathEscape(name) }

// latestChanges returns what changed in the answers, newest first.
func (s *Site) latestChanges(ctx context.Context, most int) []changeRow {
	list, err := s.api.Changes(ctx, &api.LimitInput{Limit: 500})
	if err != nil {
		return nil
	}
	return changeRows(list.Items, "", most)
}

// changeRows describes changes of answers, newest first; with a service, only its own.
func changeRows(list []api.ChangeView, service string, most int) []changeRow {
	var out []changeRow
	for _, c := range slices.Backward(list) {
		if c.What != "answer" || c.Mode == rota.ModeWarmup || service != "" && c.Service != service {
			continue
		}
		text := strings.Join(c.Why, "; ")
		if text == "" {
			text = api.DataChange(c.Before, c.After)
		}
		if text == "" { // only the reasons of the same answer changed
			continue
		}
		if service == "" {
			text = c.Service + ": " + text
		}
		if out = append(out, changeRow{c.At, text}); len(out) == most {
			break
		}
	}
	return out
}
