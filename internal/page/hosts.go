package page

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// manyServices is the number of services above which the pages of hosts and sites do not update by themselves. The
// state has no index of hosts, so these pages look at all services.
const manyServices = 2000

func hostPath(host string) string { return "/hosts/" + url.PathEscape(host) }

func sitePath(site string) string { return "/sites/" + url.PathEscape(site) }

// hostList is the page with all sites and hosts.
type hostList struct {
	Query        string
	Nothing      string // why there may be no rows
	Sites, Hosts []*groupRow
	More         pageLink
}

func (s *Site) hosts(w http.ResponseWriter, r *http.Request) {
	f, v := s.frame(r, "/hosts"), s.api.Reader.View()
	st, p := v.State, &hostList{Query: r.FormValue("q"), Nothing: "No host matches."}
	wanted, rest, err := cutHealth(p.Query)
	if err != nil {
		p.Nothing = capitalized(err.Error()) + "."
	}
	words := newWords(st, strings.Join(rest, " "))
	hosts, sites := groupRows{}, groupRows{}
	for svc := range st.ServiceList().All() {
		sel := st.Selection(svc.Name)
		for i := range svc.Endpoints {
			e := &svc.Endpoints[i]
			var t tally
			t.add(v, svc, sel, e)
			found := err == nil && allWords(words, func(w *word) bool { return w.findsEndpoint(svc.Name, e) || w.isInText(e.Site) })
			hosts.add(api.HostOf(e), svc, e, t).keepIf(found)
			if e.Site != "" {
				sites.add(e.Site, svc, e, t).keepIf(found)
			}
		}
	}
	p.Sites = sites.kept(wanted).sorted()
	p.Hosts, p.More = onePage(r, hosts.kept(wanted).sorted(), "more host")
	f.Title, f.Static = "Hosts and sites", st.ServiceList().Len() > manyServices
	s.render(w, r, f, hostsPage(f, p))
}

// onePage returns the rows that a request asks for, and the link to the following rows if there are any.
func onePage[T any](r *http.Request, all []T, what string) (rows []T, next pageLink) {
	after, _ := strconv.Atoi(r.FormValue("after"))
	if after < 0 || after >= len(all) {
		after = 0
	}
	end := min(after+rowsOnPage, len(all))
	if end < len(all) {
		query := r.URL.Query()
		query.Set("after", strconv.Itoa(end))
		next = pageLink{Path: r.URL.EscapedPath() + "?" + query.Encode(), Text: humanize.Count(len(all)-end, what)}
	}
	return all[after:end], next
}

// tally counts the states of some endpoints. Each endpoint is in at most one of the counts after all.
type tally struct {
	all, up, down, out, unknown int

	// Of those that are taken out, the DNS keeps some, is about to drop some, and was not read for others.
	kept, leaving, unread int
}

// add counts an endpoint of a service. sel is the selection of the service, or nil.
func (t *tally) add(v *status.View, svc *rota.Service, sel *selection.Selection, e *rota.Endpoint) {
	st, now := v.State, v.Now
	t.all++
	if sel == nil || sel.Candidate(e.Address) == nil {
		t.unknown++
		return
	}
	candidate := *sel.Candidate(e.Address)
	if st.IsLocal() || st.Frozen() != nil || svc.Disabled { // the selection does not follow the verdicts then
		if verdict, onTrial, checked := st.DecidingVerdict(svc.Name, e); checked && !onTrial {
			candidate.Health = verdict.Status
		}
	}
	override := st.Override(rota.EndpointID{Service: svc.Name, Address: e.Address})
	takenOut := st.IsActive(override, now) && override.Action != rota.ActionForceUp
	switch {
	case takenOut || candidate.Health == rota.Draining:
		t.addTakenOut(v, svc, e, candidate.Serves())
	case st.ExpectationOf(svc, sel).Down(&candidate):
	case candidate.Health == rota.Down:
		t.down++
	case candidate.Health == rota.Unknown || candidate.Cause == selection.CauseDisputed:
		t.unknown++
	default:
		t.up++
	}
}

// addTakenOut counts an endpoint that is meant to get no clients. serves says whether rota uses it all the same.
func (t *tally) addTakenOut(v *status.View, svc *rota.Service, e *rota.Endpoint, serves bool) {
	t.out++
	staysInDNS := func() bool { // a written answer keeps an address whose alias serves through another address
		d := v.Delivery(svc)
		return d.Written || d.Obstacle != ""
	}
	switch inDNS := v.InDNS(svc)(e); {
	case inDNS == status.InDNSNo:
	case serves, inDNS == status.InDNSYes && staysInDNS():
		t.kept++
	case inDNS == status.InDNSYes:
		t.leaving++
	default:
		t.unread++
	}
}

func (t *tally) include(o tally) {
	t.all += o.all
	t.up += o.up
	t.down += o.down
	t.out += o.out
	t.unknown += o.unknown
	t.kept += o.kept
	t.leaving += o.leaving
	t.unread += o.unread
}

func (t tally) look() look {
	switch {
	case t.down == t.all:
		return lookDown
	case t.down > 0:
		return lookPart
	case t.kept > 0:
		return lookPart.as("still in the DNS")
	case t.out == t.all && t.leaving+t.unread > 0:
		return lookDraining.as("meant to be out")
	case t.out == t.all:
		return lookDraining.as("taken out")
	case t.out > 0:
		return lookDraining.as("partly taken out")
	case t.unknown > 0:
		return lookUnknown.as("not confirmed")
	case t.up == 0:
		return lookUnknown.as("down, as expected")
	}
	return lookUp
}

// health returns the words after `health:` that find a row with the look of the tally.
func (t tally) health() []string {
	switch l := t.look(); {
	case l == lookUp:
		return []string{healthUp}
	case l == lookDown:
		return []string{healthDown, healthBad}
	case l == lookPart:
		return []string{healthDegraded, healthBad}
	case t.kept > 0:
		return []string{healthBad}
	case t.out == 0 && t.unknown > 0:
		return []string{healthWarmup, healthBad}
	}
	return nil
}

// groupRow is a host or a site in a list.
type groupRow struct {
	tally
	Name, Site string
	Names      int       // that depend on it
	last       rota.Name // of these
	address    netip.Addr
	found      bool // by the filter
}

// keepIf notes whether the filter finds an endpoint of the row. The row still counts all its endpoints, so that a filter
// cannot make a host look healthier.
func (r *groupRow) keepIf(found bool) { r.found = r.found || found }

// groupRows collects hosts or sites by their names.
type groupRows map[string]*groupRow

// add counts an endpoint. The endpoints of a service must follow each other.
func (g groupRows) add(name string, svc *rota.Service, e *rota.Endpoint, t tally) *groupRow {
	row := g[name]
	if row == nil {
		row = &groupRow{Name: name}
		row.address, _ = netip.ParseAddr(name) // names have none, and are sorted as text
		g[name] = row
	}
	row.include(t)
	row.Site = cmp.Or(row.Site, e.Site)
	if row.last != svc.Name {
		row.last = svc.Name
		row.Names++
	}
	return row
}

// kept removes the rows that the filter has not found.
func (g groupRows) kept(wanted healthFilter) groupRows {
	maps.DeleteFunc(g, func(_ string, row *groupRow) bool { return !row.found || !wanted.finds(row.health()...) })
	return g
}

// sorted returns the rows with trouble first.
func (g groupRows) sorted() []*groupRow {
	return slices.SortedFunc(maps.Values(g), func(a, b *groupRow) int {
		return cmp.Or(a.compare(b.tally), a.address.Compare(b.address), cmp.Compare(a.Name, b.Name))
	})
}

// compare puts failed endpoints first, and then those that are taken out.
func (t tally) compare(o tally) int {
	return cmp.Or(min(o.down, 1)-min(t.down, 1), min(o.out, 1)-min(t.out, 1))
}

// group is the page of a host or of a site: of endpoints that fail together, in whatever services they are.
type group struct {
	subject
	Kind    string // host or site
	Path    string
	Notice  *notice
	Preview *outcome

	tally
	Period    period
	Names     int
	Unspared  int               // names that have no other endpoint that is up and in service
	spareOut  int               // those of them that have another endpoint that is taken out
	lost      int               // those of them whose endpoints here are all down
	obstacles []status.Delivery // of the names whose DNS keeps an endpoint that is taken out
	Rows      []dependent
	Failed    []failedCheck // the first ones, of the rows that are shown
	More      pageLink
	Related   []*groupRow     // the hosts of a site, or the sites of a host
	Overrides []rota.Override // one of each order
	Forecast  *api.Forecast   // of its failure; nil: it was not simulated

	CanBringBack bool          // it has an override that is no failover, which has its own end
	ordered      time.Time     // when its latest override was set
	stop         progress.Stop // only read if all its endpoints are taken out
}

// dependent is a name that has endpoints in a group.
type dependent struct {
	name         rota.Name
	addresses    []netip.Addr // in the group
	Here, Others tally

	// The rest is only set for the rows that are shown.
	Answered string
	Past     bars
	Uptime   api.Uptime
}

// failedCheck says why and since when an address is down.
type failedCheck struct {
	Text  string
	Since time.Time
}

const failuresListed = 5

// overridesListed limits the orders that the page of a group describes.
const overridesListed = 5

// groupOf returns the host or the site in the path of a request.
func groupOf(r *http.Request) *group {
	if site := r.PathValue("site"); site != "" {
		return &group{subject: subject{"site:" + site, "site " + site}, Kind: "site", Path: sitePath(site)}
	}
	host := r.PathValue("host")
	match := host
	if _, err := netip.ParseAddr(host); err != nil {
		match = "*/" + host // a service may have the same name
	}
	return &group{subject: subject{match, host}, Kind: "host", Path: hostPath(host)}
}

func (s *Site) group(w http.ResponseWriter, r *http.Request) {
	p, sent := groupOf(r), s.replies.take(r)
	p.Notice, p.Preview = sent.notice, sent.preview
	f, v := s.frame(r, "/hosts"), s.api.Reader.View()
	ids, err := v.State.Matcher().Match(p.Match)
	if err != nil {
		s.failWith(w, r, fmt.Errorf("no service has an endpoint at %.300s", p.Name), http.StatusNotFound)
		return
	}
	p.Period = s.nodePeriod(r, f.Now)
	p.Rows, p.More = onePage(r, p.count(v, ids), "more name")
	if p.isOut() {
		p.stop = s.api.Drains.Stop(r.Context(), p.Match)
	}
	for i := range p.Rows {
		s.describeDependent(v, &p.Rows[i], p.Period)
		p.noteFailures(v, &p.Rows[i])
	}
	f.Static = v.State.ServiceList().Len() > manyServices
	// A node runs one simulation at a time, so a page that updates itself must not delay the preview of an order.
	openedByReader := sent.form == nil && !isUpdate(r)
	maySimulate := !f.Static && auth.AccessKnown.Allows(f.Caller.Role)
	if openedByReader && maySimulate && !p.isDown() {
		p.Forecast = s.simulate(r, api.WhatIfRequest{If: []string{p.failure()}})
	}
	h := p.heading(f.Now)
	f.Title, f.Icon = h.Title, h.Look.Icon
	s.renderStatus(w, r, f, groupPage(f, h, p), sent.status)
}

// count adds up the endpoints of the group, which are sorted. It returns their names, those that need attention first.
func (p *group) count(v *status.View, ids []rota.EndpointID) (names []dependent) {
	st, now := v.State, v.Now
	for i, id := range ids {
		if i == 0 || ids[i-1].Service != id.Service {
			names = append(names, dependent{name: id.Service})
		}
		last := &names[len(names)-1]
		last.addresses = append(last.addresses, id.Address)
		p.noteOverrides(st, id, now)
	}
	related := groupRows{}
	for i := range names {
		d := &names[i]
		svc, sel := st.Service(d.name), st.Selection(d.name)
		servesIPv4 := slices.ContainsFunc(d.addresses, netip.Addr.Is4)
		for j := range svc.Endpoints {
			e := &svc.Endpoints[j]
			var t tally
			t.add(v, svc, sel, e)
			if !d.has(e.Address) {
				if e.Address.Is4() || !servesIPv4 { // many clients cannot use an IPv6 address instead
					d.Others.include(t)
				}
				continue
			}
			d.Here.include(t)
			if p.Kind == "site" {
				related.add(api.HostOf(e), svc, e, t)
			} else if e.Site != "" {
				related.add(e.Site, svc, e, t)
			}
		}
		p.include(d.Here)
		if d.Here.kept+d.Here.unread > 0 {
			p.obstacles = append(p.obstacles, v.Delivery(svc))
		}
		p.Unspared += rota.OneIf(d.Others.up == 0)
		p.spareOut += rota.OneIf(d.Others.up == 0 && d.Others.out > 0)
		p.lost += rota.OneIf(d.Others.up == 0 && d.Here.down == d.Here.all)
	}
	p.Names, p.Related = len(names), related.sorted()
	slices.SortFunc(names, func(a, b dependent) int {
		return cmp.Or(a.Here.compare(b.Here), min(a.Others.up, 1)-min(b.Others.up, 1), cmp.Compare(a.name, b.name))
	})
	return names
}

func (d *dependent) has(a netip.Addr) bool {
	_, found := slices.BinarySearchFunc(d.addresses, a, netip.Addr.Compare)
	return found
}

func (p *group) noteOverrides(st *state.State, id rota.EndpointID, now time.Time) {
	for _, o := range st.OverridesOf(id) {
		if !st.IsActive(&o, now) {
			continue
		}
		p.CanBringBack = p.CanBringBack || o.Kind != rota.OverrideForFailover
		if o.Set.After(p.ordered) {
			p.ordered = o.Set
		}
		listed := slices.ContainsFunc(p.Overrides, func(x rota.Override) bool { return orderText(x) == orderText(o) })
		if !listed && len(p.Overrides) < overridesListed {
			p.Overrides = append(p.Overrides, o)
		}
	}
}

func (p *group) isDown() bool { return p.down == p.all }

func (p *group) isOut() bool { return p.out == p.all }

// noteFailures adds the failed checks of a name. A failure that several names share is listed once.
func (p *group) noteFailures(v *status.View, d *dependent) {
	svc := v.State.Service(d.name)
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if !d.has(e.Address) || len(p.Failed) == failuresListed {
			continue
		}
		verdict, _, checked := v.State.DecidingVerdict(d.name, e)
		if !checked || verdict.Status != rota.Down {
			continue
		}
		words := e.Address.String() + " fails its check" + failureReason(v.LatestVotes(verdict)) + "."
		if !slices.ContainsFunc(p.Failed, func(x failedCheck) bool { return x.Text == words }) {
			p.Failed = append(p.Failed, failedCheck{words, verdict.Since})
		}
	}
}

// failureReason says who has found a failure, and what they saw, as the end of a sentence.
func failureReason(votes []rota.Vote) string {
	var vantages []string
	reason := ""
	for _, v := range votes {
		if v.Status == rota.Down {
			vantages = append(vantages, v.Vantage)
			reason = cmp.Or(reason, explain.FailureOf(v))
		}
	}
	if vantages == nil {
		return ""
	}
	return " from " + humanize.Names(vantages, namesInRow) + humanize.InBrackets(text.Clean(reason))
}

// othersText describes the endpoints of a name outside the group. An endpoint that is taken out may well be up.
func (d *dependent) othersText() string {
	switch o := d.Others; {
	case o.all == 0:
		return "none"
	case o.out == 0:
		return of(o.up, o.all) + " up"
	case o.out == o.all:
		return fmt.Sprintf("%d taken out", o.out)
	default:
		return fmt.Sprintf("%s up, %d more taken out", of(o.up, o.all-o.out), o.out)
	}
}

// orderText describes the order that an override belongs to.
func orderText(o rota.Override) string {
	if o.Kind == rota.OverrideForFailover { // its reason names the person
		return "failover from " + failoverSubject(failoverMatch(o)) + humanize.InBrackets(o.Reason)
	}
	what := cmp.Or(strings.TrimPrefix(o.Match, "*/"), o.Endpoint.String())
	return string(o.Action) + " of " + what + " by " + o.Author + humanize.InBrackets(o.Reason)
}

func (s *Site) describeDependent(v *status.View, d *dependent, in period) {
	endpoints := v.Endpoints(v.State.Service(d.name), func(e *rota.Endpoint) bool { return d.has(e.Address) })
	if text := answeredText(endpoints); text != d.Here.look().Word {
		d.Answered = text
	}
	d.Uptime = s.history.Availability(d.name, false, in.length)[0].Periods[0]
	worst := make([]string, in.steps())
	for _, x := range s.strips(d.name.Short(), true, in) {
		if x.Vantage != "" || !d.has(x.Endpoint) {
			continue
		}
		for i, state := range x.States {
			if state == "down" || worst[i] == "" {
				worst[i] = state
			}
		}
	}
	d.Past = newBars(worst, in)
}

// answeredText says whether clients get one of these endpoints.
func answeredText(endpoints []status.EndpointView) string {
	order := []status.InDNS{status.InDNSYes, status.InDNSUnknown, status.InDNSNo}
	likeliest := slices.MinFunc(endpoints, func(a, b status.EndpointView) int {
		return slices.Index(order, a.InDNS) - slices.Index(order, b.InDNS)
	})
	return likeliest.InDNSText()
}

// failure returns the step of a simulation in which the group fails.
func (p *group) failure() string { return "down " + stepTarget(p.Match) }

func (p *group) heading(now time.Time) heading {
	h := heading{Look: p.look(), Title: p.Name + " is " + p.look().Word}
	h.Text = p.sparesText()
	switch {
	case p.kept > 0 && p.isOut():
		h.Title, h.Tone = p.Name+" still gets clients, although it is taken out", toneWarn
	case p.kept > 0 && p.down == 0:
		h.Title, h.Tone = p.Name+" still gets clients of names from which it is taken out", toneWarn
	case p.isOut():
		p.describeStop(&h, now)
	}
	if hasLeftDNS := p.stop.Safe || !p.stop.CachedUntil.IsZero(); !hasLeftDNS {
		for _, warning := range status.ObstacleTexts(p.obstacles) {
			h.Text, h.Tone = capitalized(warning)+". "+h.Text, toneWarn
		}
	}
	if p.Kind == "site" && strings.HasPrefix(h.Title, p.Name) {
		h.Title = capitalized(h.Title)
	}
	if p.lost > 0 {
		h.Tone = toneAlarm
	} else if p.down > 0 {
		h.Tone = toneWarn
	}
	h.Sums = []sum{{"names", strconv.Itoa(p.Names)}, {"endpoints up", of(p.up, p.all)}}
	return h
}

// drainTakes is how long after an order, and before the end of the TTL, the page of a group expects the next step.
const drainTakes = time.Minute

// describeStop sets the headline of a group whose endpoints are all taken out.
func (p *group) describeStop(h *heading, now time.Time) {
	h.Title = p.stop.Statement(p.Name, now.Location())
	if remark := p.stop.Remark(); remark != "" {
		h.Text = "Note: " + remark + ". " + h.Text
	}
	switch {
	case p.stop.Safe:
		h.Text = "Open connections may remain, and some clients cache an address beyond its TTL. " + h.Text
	case p.stop.InUse > 0:
		h.Text = "Those names have one of its addresses under another host name or site. " + h.Text
		h.Tone = toneWarn
	case p.stop.CachedUntil.IsZero():
		h.Tone, h.ChangesSoon = toneUnsure, now.Sub(p.ordered) < drainTakes
	default:
		h.Tone, h.ChangesSoon = toneUnsure, p.stop.CachedUntil.Sub(now) < drainTakes
	}
}

// sparesText says whether the names could do without the group.
func (p *group) sparesText() string {
	if p.Unspared == 0 {
		return "Every name that uses this " + p.Kind + " has a working endpoint elsewhere."
	}
	var sentences []string
	if n := p.Unspared - p.spareOut; n > 0 {
		sentences = append(sentences, humanize.Counted(n, "name", "has", "have")+" no working endpoint elsewhere.")
	}
	if p.spareOut > 0 {
		sentences = append(sentences, humanize.Count(p.spareOut, "name")+" would depend on an endpoint that is taken out.")
	}
	return strings.Join(sentences, " ")
}
