package page

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// service is the page of one service.
type service struct {
	Name         string
	Heading      heading
	Notice       *notice
	Chain        []link
	Problems     problemList
	Decide       string // how many votes a verdict needs
	Past         *past
	Availability availability
	Balancing    balancing
	Failover     failover
	Shift        shiftPart
	Readiness    readinessPart
	Routes       []status.RouteView
	Client       *clientForm // nil: all clients get the same
	Derived      []string
	Endpoints    []endpointRow
	Choices      []string // addresses and aliases whose failure can be simulated
	Servers      []serverRow
	Incidents    []incident.Incident
	Changes      []status.LatestChange

	AskedFailover api.FailoverRequest // what the form for a failover has
	AskedShift    shiftForm
	Preview       *outcome // what would follow from an order; nil: nothing was asked
}

// link is a step on the way from a check to the answers of the name servers.
type link struct {
	Name string
	Look look
	Text string
	Cut  bool // what is true here is not true at the next step
}

type endpointRow struct {
	Look          look
	Address, Site string
	Alias         string   // that has the address
	Note          string   // whether clients get it
	Expected      bool     // it is down as expected
	states        []string // in the period of the page
	Votes         []voteRow
}

type voteRow struct {
	Vantage string
	Look    look
	Text    string
	states  []string
	took    []float64
}

type serverRow struct {
	Look                  look
	Name, Publisher, Text string
}

// serviceData is what the API knows of a service.
type serviceData struct {
	now       time.Time
	detail    *status.ServiceDetail
	summary   *status.Summary
	checks    []status.CheckView
	vantages  *status.VantageList
	proof     *status.Proof
	changes   []status.LatestChange
	overrides []rota.Override // of all services

	checksOf   map[netip.Addr][]*status.CheckView
	checkLines map[netip.Addr][]checkLine
	strips     map[stripKey]api.Strip
}

type stripKey struct {
	endpoint netip.Addr
	vantage  string
}

func (s *Site) service(w http.ResponseWriter, r *http.Request) {
	sent := s.replies.take(r)
	p := &service{Notice: sent.notice, Preview: sent.preview}
	if sent.form != nil {
		p.AskedFailover, p.AskedShift = failoverOf(r), shiftFormOf(r)
	}
	f := s.frame(r, "/")
	d, err := s.serviceData(r, f.Now)
	switch {
	case err != nil && statusOf(err) == http.StatusNotFound:
		f.Title, f.Icon = "No such service", "unknown"
		s.renderStatus(w, r, f, unknownService(f, heading{
			Look: lookUnknown, Title: "No service " + r.PathValue("name"), Text: "rota does not check this name, and does not change its DNS records.",
		}), http.StatusNotFound)
		return
	case err != nil:
		s.fail(w, r, err)
		return
	}
	name := rota.Name(d.detail.Service.Service + ".")
	in := s.servicePeriod(r, name.Short(), f.Now)
	strips := s.strips(name.Short(), true, in)
	for _, x := range strips {
		d.strips[stripKey{x.Endpoint, x.Vantage}] = x
	}
	p.fill(d)
	p.Shift = newShiftPart(s.api.Reader.View(), d.detail)
	incidents := s.incidents(r.Context(), p.Name, 0)
	p.Incidents = incidents[:min(len(incidents), incidentsBeside)]
	p.Past = s.past(r, d.detail, in, strips)
	p.Past.Moments = newMoments(name, incidents, s.api.Reader.Records(), in.from, f.Now)
	p.Past.Checks = newCheckCharts(p.Endpoints, in)
	uptimes := s.history.Availability(name, true, api.AvailabilityPeriods...)
	p.Availability = newAvailability(s.api.Reader.View().State, name, uptimes, d.detail.Members)
	p.Availability.Days = newDays(s.history.Days(name))
	s.askClient(r, p, &d.detail.Service)
	f.Title, f.Icon = p.Heading.Title, p.Heading.Look.Icon
	s.renderStatus(w, r, f, servicePage(f, p), sent.status)
}

func (s *Site) serviceData(r *http.Request, now time.Time) (*serviceData, error) {
	ctx, name := r.Context(), r.PathValue("name")
	d := &serviceData{now: now, checksOf: map[netip.Addr][]*status.CheckView{}, strips: map[stripKey]api.Strip{}}
	var err error
	if d.detail, err = s.api.Reader.Service(ctx, &api.NameInput{Name: name}); err != nil {
		return nil, err
	}
	name = d.detail.Service.Service
	if d.summary, err = s.api.Reader.Summary(name); err != nil {
		return nil, err
	}
	checks, err := s.api.Reader.Checks(ctx, &api.FilterInput{Match: name})
	if err == nil { // a service without endpoints has none
		d.checks = checks.Items
	}
	d.assignChecks(s.api.Reader.View().State, s.probe)
	overrides, err := s.api.Reader.Overrides(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, o := range overrides.Items {
		d.overrides = append(d.overrides, o.Override)
	}
	d.vantages = s.api.Reader.Voters()
	if d.proof, err = s.api.Reader.Proof(ctx, nil); err != nil {
		d.proof = &status.Proof{} // this node does not watch name servers
	}
	d.changes = s.api.Reader.View().LatestChanges(name, 10)
	return d, nil
}

// assignChecks finds the checks of each endpoint. The address of a check does not tell its endpoint: with `monitor`,
// rota probes another host.
func (d *serviceData) assignChecks(st *state.State, probe func(rota.TargetID) readiness.Probe) {
	d.checkLines = map[netip.Addr][]checkLine{}
	svc := st.Service(rota.Name(d.detail.Service.Service + "."))
	if svc == nil { // the service was removed a moment ago
		return
	}
	byTarget := make(map[rota.TargetID]*status.CheckView, len(d.checks))
	for i := range d.checks {
		byTarget[d.checks[i].Target] = &d.checks[i]
	}
	for _, e := range svc.Endpoints {
		e.Checks = st.Health().BestChecks(&e)
		for target := range e.Targets() {
			line := newCheckLine(target, probe(target.ID).Certificate, d.now)
			d.checkLines[e.Address] = append(d.checkLines[e.Address], line)
			if c := byTarget[target.ID]; c != nil {
				d.checksOf[e.Address] = append(d.checksOf[e.Address], c)
			}
		}
	}
}

func (p *service) fill(d *serviceData) {
	x := &d.detail.Service
	p.Name = x.Service
	p.Problems = newProblemList(withoutOwnSections(d.summary))
	p.Readiness = serviceReadiness(d.detail.Failover)
	p.Decide = decideText(d.vantages)
	p.Balancing, p.Failover = newBalancing(d.detail, d.checkLines, d.overrides), newFailover(d.detail, d.overrides)
	if i := slices.IndexFunc(d.summary.Problems, isWaitingFailback); i >= 0 {
		p.Failover.Held, p.Failover.Since = d.summary.Problems[i].Text, d.summary.Problems[i].Since
	}
	for _, i := range balancingOrder(d.detail.Members) {
		p.Endpoints = append(p.Endpoints, d.endpointRow(&d.detail.Members[i]))
	}
	for _, e := range p.Endpoints {
		if e.Alias == "" || !slices.Contains(p.Choices, e.Alias) {
			p.Choices = append(p.Choices, cmp.Or(e.Alias, e.Address))
		}
	}
	p.Routes, p.Derived = d.detail.Routes, status.DerivedLines(d.detail.Derived)
	p.Servers = d.servers()
	p.Chain = d.chain(p)
	p.Heading = d.heading()
	for _, o := range p.Failover.ByHand {
		p.Heading.Text = strings.TrimSpace(p.Heading.Text + " Somebody has manually failed over from " + failoverSubject(o.Match) + ".")
	}
	p.Changes = d.changes
}

func (d *serviceData) heading() heading {
	x, h := &d.detail.Service, summaryHeading(d.summary)
	h.Sums = totals(d.summary)[1:]
	if !h.Named {
		h.Sums = slices.Insert(h.Sums, 0, sum{"service", x.Service})
	}
	if len(d.summary.Incidents) == 0 && h.Text == "" { // else they say it
		h.Text = clientsGet(x)
		if doubts := slices.Concat(x.Unprobed, x.Unsaid, x.Undecided, x.Unstable); x.Obstacle != "" {
			h.Text = x.Obstacle + "."
		} else if len(doubts) > 0 {
			h.Text += " " + doubts[0] + "."
		}
	}
	return h
}

func clientsGet(x *status.ServiceView) string {
	if len(x.Publish) == 0 {
		return status.WantedText(cmp.Or(humanize.Few(x.Answer, ", "), "no address")) + ", but the service has no publisher."
	}
	if len(x.Untouched) > 0 { // Answer has addresses that the DNS may lack
		return "Clients get " + status.WithUntouched(humanize.Few(x.Clients, ", "), x.Untouched) + "."
	}
	if x.Blocked != "" || x.ClientsUnknown() {
		return status.WantedText(cmp.Or(humanize.Few(x.Answered(), ", "), "no address")) + "."
	}
	return "Clients get " + cmp.Or(humanize.Few(x.Answered(), ", "), "no address") + status.ByPlace(x.Place, x.Answer) + "."
}

var lookNotAsked = lookUnknown.as("not asked yet")

// changeTakes is how long name servers may take to have a change before the page says that they differ.
const changeTakes = 5 * time.Second

// chain follows what is true from the checks to the name servers, and marks where it stops.
func (d *serviceData) chain(p *service) []link {
	x := &d.detail.Service
	votes, failing, unknown := 0, 0, 0
	var reasons []string
	seen := map[string]bool{}
	for _, e := range p.Endpoints {
		if e.Expected {
			continue
		}
		for _, v := range e.Votes {
			votes++
			if v.Look == lookUnknown {
				unknown++
			}
			if v.Look.Class == lookDown.Class {
				failing++
				if !seen[v.Text] {
					seen[v.Text] = true
					reasons = append(reasons, v.Text)
				}
			}
		}
	}
	checks := link{Name: "Checks", Look: lookUp.as("all succeed")}
	switch {
	case votes == 0:
		checks.Look, checks.Text = lookUnknown.as("none"), "There are no check results for these endpoints."
	case failing > 0:
		checks.Look, checks.Text = lookDown.as(fmt.Sprintf("%d of %d fail", failing, votes)), humanize.Names(reasons, 3)+"."
	case unknown > 0:
		checks.Look, checks.Text = lookUnknown.as(of(unknown, votes)+" unknown"), d.asked()
	case x.ExpectedDown > 0:
		checks.Look, checks.Text = lookUp.as("as expected"), d.asked()
	default:
		checks.Text = d.asked()
	}
	verdict := link{Name: "Verdict", Look: lookUp.as(of(x.Up, x.Endpoints) + " up"), Text: p.Decide}
	if x.Down > x.ExpectedDown {
		verdict.Look = lookDown.as(of(x.Down, x.Endpoints) + " down")
	}
	answer := link{Name: "Answer", Look: lookUp.as(countAnswer(x.Answered())), Text: fmt.Sprintf("Resolvers may cache the answer for %d s.", x.TTL)}
	switch {
	case len(x.Replaced) > 0:
		answer.Look, answer.Text = lookHeld.as("old addresses"), "None of the new endpoints is up, so the answer keeps the old addresses: "+humanize.Few(x.Replaced, ", ")+"."
		verdict.Cut = true
	case x.Lost != "":
		answer.Look, answer.Text = lookDown.as("no "+x.Lost), "No "+x.Lost+" endpoint is up. "+clientsGet(x)
	case x.ModeA == selection.ModeFallback || x.ModeAAAA == selection.ModeFallback:
		answer.Look = lookPart.as("fallback")
	case len(x.Answer) == 0:
		answer.Look, answer.Text = lookDown.as("no address"), ""
	case x.PanicFor != "":
		answer.Look, answer.Text = lookPanic.as("panic"), "Checks are ignored for "+x.PanicFor+"."
		verdict.Cut = true
	case (x.ModeA.Panic() || x.ModeAAAA.Panic()) && x.Served.Gets == problem.GetsFewer:
		answer.Look, answer.Text = lookPanic.as("panic"), "Too few endpoints are up. The answer contains "+humanize.Few(x.Answered(), ", ")+"."
	case x.ModeA.Panic() || x.ModeAAAA.Panic():
		answer.Look, answer.Text = lookPanic.as("panic"), "Checks are ignored. The answer contains "+humanize.Few(x.Answered(), ", ")+"."
		verdict.Cut = true
	case slices.ContainsFunc(x.Dead, func(a string) bool { return slices.Contains(x.Answer, a) }):
		answer.Look, answer.Text = lookDown.as("dead address"), "The answer contains addresses that fail their checks: "+humanize.Few(x.Dead, ", ")+"."
		verdict.Cut = true
	}
	servers := link{Name: "Name servers", Look: lookUp.as(of(x.Agreeing, x.Servers) + " in sync"), Text: "The name servers give this answer."}
	switch {
	case x.Servers == 0:
		servers.Look, servers.Text = lookNotAsked, "This node has not yet queried the name servers for this name."
	case x.Agreeing < x.Servers && d.now.Sub(x.Changed) < changeTakes:
		servers.Look, servers.Text = lookUnknown.as(of(x.Agreeing, x.Servers)+" in sync"), "The answer has just changed."
	case x.Agreeing < x.Servers:
		servers.Look, servers.Text = lookFailing.as(of(x.Servers-x.Agreeing, x.Servers)+" not in sync"), "Some name servers give a different answer."
		answer.Cut = true
	}
	if x.Level != problem.LevelOutage {
		for _, l := range []*link{&checks, &verdict, &answer, &servers} {
			l.Look = l.Look.harmless()
		}
	}
	return []link{checks, verdict, answer, servers}
}

// asked says which checks run, how often, and from how many vantages.
func (d *serviceData) asked() string {
	var names []string
	seen := map[string]bool{}
	for _, c := range d.checks {
		if text := fmt.Sprintf("the check %s every %s", c.Check, span(c.Interval)); !seen[text] {
			seen[text] = true
			names = append(names, text)
		}
	}
	return "rota runs " + humanize.Names(names, 2) + ", from " + humanize.Count(len(d.vantages.Items), "vantage point") + "."
}

func (d *serviceData) endpointRow(e *status.EndpointView) endpointRow {
	out := endpointRow{Look: endpointLook(e), Address: e.Endpoint.String(), Site: e.Site, Expected: e.Expected, states: d.strip(e.Endpoint, "").States}
	if e.Alias {
		out.Alias = e.Name
	}
	switch {
	case e.Omitted && e.InDNS != status.InDNSYes:
		out.Note = "left out by max_records"
	case e.Alias && !e.InAnswer && slices.Contains(d.detail.Service.Answer, e.Name):
		out.Note = "its alias is still in the answer"
	case !e.InAnswer && getsSpill(d.detail.Balancing, e):
		out.Note = "only for clients of an overloaded site"
	case !e.InAnswer || e.InDNS != status.InDNSYes:
		out.Note = e.InDNSText()
	case e.Verdict == rota.Down:
		out.Note = "still in the answer"
	}
	for _, v := range d.votes(e.Endpoint) {
		strip := d.strip(e.Endpoint, v.Vantage)
		row := voteRow{Vantage: v.Vantage, Look: healthLook(v.Status), Text: v.Reason, states: strip.States, took: strip.Took}
		if v.Status == rota.Up || row.Text == "" {
			row.Text = row.Look.Word
		}
		if v.Status == rota.Up && v.Took > 0 {
			row.Text += ", " + milliseconds(v.Took)
		}
		out.Votes = append(out.Votes, row)
	}
	return out
}

// endpointLook shows what a person has said of an endpoint, or else its verdict.
func endpointLook(e *status.EndpointView) look {
	switch {
	case e.Override != nil:
		return actionLook(e.Override.Action)
	case e.Expected:
		return lookUnknown.as("down, as expected")
	}
	return healthLook(e.Verdict)
}

// votes returns the worst vote of each vantage on the checks of an endpoint, sorted by vantage.
func (d *serviceData) votes(a netip.Addr) []status.VoteView {
	worst := map[string]status.VoteView{}
	rank := func(s rota.Status) int {
		return slices.Index([]rota.Status{rota.Up, rota.Unknown, rota.Draining, rota.Down}, s)
	}
	for _, c := range d.checksOf[a] {
		for _, v := range c.Votes {
			if c.Address != a { // the endpoint itself may be healthy
				v.Reason = "monitor " + c.Address.String() + ": " + cmp.Or(v.Reason, healthLook(v.Status).Word)
			}
			old, ok := worst[v.Vantage]
			slower := v.Status == old.Status && v.Took > old.Took
			if !ok || slower || rank(v.Status) > rank(old.Status) {
				worst[v.Vantage] = v
			}
		}
	}
	out := make([]status.VoteView, 0, len(worst))
	for _, v := range worst {
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b status.VoteView) int { return cmp.Compare(a.Vantage, b.Vantage) })
	return out
}

func (d *serviceData) strip(a netip.Addr, vantage string) api.Strip {
	return d.strips[stripKey{a, vantage}]
}

// servers returns the name servers of the service's zones, those with trouble first.
func (d *serviceData) servers() []serverRow {
	x := &d.detail.Service
	var out []serverRow
	for _, z := range d.proof.Zones {
		if z.Zone != x.Zone && !strings.HasSuffix(x.Service, "."+z.Zone) || !slices.Contains(x.Publish, z.Publisher) {
			continue
		}
		for _, server := range z.Servers {
			r := serverRow{Name: server.Server, Publisher: "by " + z.Publisher, Look: lookUp.as("in sync"), Text: "the current answer"}
			if z.Publisher == rota.Embedded {
				r.Publisher = "rota itself"
			}
			switch server.State {
			case witness.ServerInStep:
				if x.Servers == 0 { // the state only compares the serial numbers of the zone
					r.Look, r.Text = lookNotAsked, "it serves the zone, but this node has not yet queried it for this name"
				} else if x.Agreeing == 0 {
					r.Look, r.Text = lookUnknown.as("not confirmed"), "it has not yet been seen to give the new answer"
				}
			case witness.ServerBehind:
				r.Look, r.Text = lookFailing.as("not in sync"), "older records than the others"
			case witness.ServerLame:
				r.Look, r.Text = lookFailing.as("refuses"), "it does not answer for "+z.Zone
			case witness.ServerSilent:
				r.Look, r.Text = lookUnknown.as("silent"), "nothing"
			default:
				r.Look, r.Text = lookUnknown.as("not asked"), "rota will query this server after the next change"
			}
			for _, problem := range z.Findings {
				if problem.Server == server.Server && (problem.Name == "" || problem.Name == x.Service) {
					r.Look, r.Text = lookFailing.as("not in sync"), problem.Text
				}
			}
			out = append(out, r)
		}
	}
	slices.SortStableFunc(out, func(a, b serverRow) int {
		order := []string{lookFailing.Class, lookUnknown.Class, lookUp.Class}
		return cmp.Compare(slices.Index(order, a.Look.Class), slices.Index(order, b.Look.Class))
	})
	return out
}

// countAnswer counts the addresses and the aliases of an answer.
func countAnswer(answer []string) string {
	aliases := 0
	for _, text := range answer {
		if _, err := netip.ParseAddr(text); err != nil {
			aliases++
		}
	}
	switch aliases {
	case 0:
		return addresses(len(answer))
	case len(answer):
		return humanize.Count(aliases, "CNAME")
	}
	return addresses(len(answer)-aliases) + ", " + humanize.Count(aliases, "CNAME")
}

func addresses(n int) string {
	if n == 1 {
		return "1 address"
	}
	return fmt.Sprintf("%d addresses", n)
}
