package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// RouteView says which sites serve the clients of one place.
type RouteView struct {
	Place       string   `json:"place" doc:"The sites that these clients belong to, such as fra or ams+fra; default if there is none."`
	Clients     string   `json:"clients" doc:"Their areas and networks in words for people. Long lists are cut."`
	Serving     []string `json:"serving" nullable:"false" doc:"Sites that serve them now."`
	Standby     []string `json:"standby" nullable:"false" doc:"Sites that would serve them if those failed now, and then the sites in held."`
	Held        []string `json:"held,omitempty" doc:"Sites of standby that wait for a failback. Until then they serve only if no other can."`
	Order       []string `json:"order,omitempty" doc:"All sites that they may use, the preferred first, in words for people."`
	MovedFrom   []string `json:"moved_from,omitempty" doc:"Sites that serve them when all is well, and do not now."`
	Unreachable []string `json:"unreachable,omitempty" doc:"Sites with endpoints that only the vantages of these clients cannot reach."`
	Panic       bool     `json:"panic,omitempty" doc:"None of the sites that they may use has enough endpoints up."`
	Spill       int      `json:"spill_percent,omitempty" doc:"So many percent of their networks get another site because of load."`
	Answer      []string `json:"answer" nullable:"false" doc:"Addresses or names that they get."`
	Note        string   `json:"note,omitempty" doc:"What is unusual, in words for people."`
}

// StandbyText lists the sites that would serve next.
func (r RouteView) StandbyText() string {
	if len(r.Held) == 0 {
		return SitesText(r.Standby)
	}
	next := slices.DeleteFunc(slices.Clone(r.Standby), func(site string) bool { return slices.Contains(r.Held, site) })
	return SitesText(next) + " (" + SitesText(r.Held) + " after a failback)"
}

// SitesText lists sites for a table.
func SitesText(sites []string) string { return cmp.Or(humanize.Names(sites, maxNamed), "none") }

func isPlaced(svc *rota.Service) bool { return svc.Policy.Place == rota.PlaceNearest }

// siteCountries returns the countries nearest to the coordinates of the sites of a service with places.
func (v *View) siteCountries(svc *rota.Service) map[string]rota.Area {
	if !isPlaced(svc) || v.sources.SiteCountries == nil {
		return nil
	}
	all, out := v.sources.SiteCountries(), map[string]rota.Area{}
	for _, e := range slices.Concat(svc.Endpoints, svc.ByName) {
		if country, located := all[e.Site]; located {
			out[e.Site] = country
		}
	}
	return out
}

// routeViews returns the route of each place, at its position; nil if the service has no places. It selects once more for each place, so it is not for lists.
func routeViews(st *state.State, svc *rota.Service) []RouteView {
	routes := st.Routes(svc.Name)
	if routes == nil {
		return nil
	}
	clients := describePlaces(st.Catalog().SiteMap())
	out := make([]RouteView, len(routes))
	for i, r := range routes {
		sel, records := st.SelectionFor(svc.Name, r.Place), st.RecordsFor(svc.Name, r.Place)
		x := RouteView{
			Place: r.Name, Clients: clients[r.Place], Serving: siteNames(r.Serving), Standby: siteNames(slices.Concat(r.Standby, r.Held)), MovedFrom: movedFrom(svc, sel),
			Held: siteNames(r.Held), Unreachable: siteNames(r.Unreachable), Panic: r.Panic, Answer: answerOf(records), Order: explain.SiteOrder(st, svc, r.Place),
		}
		var notes []string
		switch {
		case x.Panic:
			notes = append(notes, "PANIC: none of their sites has enough endpoints up")
		case sel.AwaitsFailback():
			notes = append(notes, "they wait for a failback")
		case len(x.MovedFrom) > 0:
			notes = append(notes, "moved from "+SitesText(x.MovedFrom))
		}
		if len(x.Unreachable) > 0 {
			notes = append(notes, "their vantages cannot reach "+SitesText(x.Unreachable))
		}
		v4, v6 := sitesIn(svc, selection.Records{records.Of(rota.TypeA)}), sitesIn(svc, selection.Records{records.Of(rota.TypeAAAA)})
		if len(v4) > 0 && len(v6) > 0 && !slices.Equal(v4, v6) {
			notes = append(notes, fmt.Sprintf("IPv4 from %s, IPv6 from %s", SitesText(v4), SitesText(v6)))
		}
		for _, to := range st.SpillsFor(svc.Name, r.Place) {
			notes = append(notes, fmt.Sprintf("%d %% of their networks go to %s because of load", to.Percent-x.Spill, SitesText(sitesIn(svc, to.Records))))
			x.Spill = to.Percent
		}
		x.Note = strings.Join(notes, "; ")
		out[i] = x
	}
	return out
}

// onlyPublishers describes a place that has no clients in rota's own name server.
const onlyPublishers = "those of its publishers"

// describePlaces says for each place who its clients are.
func describePlaces(m *rota.SiteMap) []string {
	areas, networks, counts := make([][]string, m.Places()), make([][]string, m.Places()), make([]int, m.Places())
	for _, continents := range []bool{true, false} { // the largest areas come first, so that they are not cut
		for _, site := range m.Sites() {
			for _, a := range site.Areas {
				if p, _ := m.OfArea(a); a != rota.AreaDefault && continents == (a.ContinentCode() != "") {
					areas[p] = append(areas[p], a.Describe())
				}
			}
		}
	}
	for network, p := range m.Networks() {
		if counts[p]++; counts[p] < maxNamed {
			networks[p] = append(networks[p], network.String())
		}
	}
	out := make([]string, m.Places())
	for p := range m.Places() {
		words := humanize.Distinct(areas[p])
		if more := len(words) - maxNamed; more > 1 {
			words = append(words[:maxNamed], humanize.Count(more, "more area"))
		}
		if counts[p] > len(networks[p]) {
			networks[p] = []string{humanize.Count(counts[p], "network")}
		}
		if words = append(words, networks[p]...); p == rota.DefaultPlace {
			words = append(words, "all others")
		}
		out[p] = cmp.Or(strings.Join(words, ", "), onlyPublishers)
	}
	return out
}

// clientsOf names the clients of some places in a few words.
func clientsOf(m *rota.SiteMap, places []rota.Place) string {
	var names, parts []string
	for _, p := range places {
		if len(m.SitesOf(p)) > 0 {
			names = append(names, m.Name(p))
		}
	}
	if len(names) > 0 {
		parts = append(parts, "the clients of "+sitesText(names))
	}
	if len(names) < len(places) {
		parts = append(parts, "the clients without a site")
	}
	return strings.Join(parts, ", and ")
}

// siteNames returns each site once, sorted, with words for that of the endpoints without one.
func siteNames(sites []string) []string {
	out := make([]string, len(sites))
	for i, site := range sites {
		out[i] = cmp.Or(site, "(no site)")
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// sitesWith returns the sites that have such a candidate.
func sitesWith(svc *rota.Service, sel *selection.Selection, such func(selection.Candidate) bool) []string {
	var out []string
	for i := range svc.Endpoints {
		if m := sel.Candidate(svc.Endpoints[i].Address); m != nil && such(*m) {
			out = append(out, svc.Endpoints[i].Site)
		}
	}
	return siteNames(out)
}

// sitesIn returns the sites of the endpoints in records.
func sitesIn(svc *rota.Service, records selection.Records) []string {
	answer := slices.Sorted(slices.Values(answerOf(records)))
	var out []string
	for i := range svc.Endpoints {
		if _, found := slices.BinarySearch(answer, answeredAs(&svc.Endpoints[i])); found {
			out = append(out, svc.Endpoints[i].Site)
		}
	}
	return siteNames(out)
}

// movedFrom returns the sites of the first rank that do not serve in the selection of a place.
func movedFrom(svc *rota.Service, place *selection.Selection) []string {
	first := sitesWith(svc, place, func(m selection.Candidate) bool { return m.Priority == 1 && m.Weight > 0 })
	serving := sitesWith(svc, place, selection.Candidate.Serves)
	return slices.DeleteFunc(first, func(site string) bool { return slices.Contains(serving, site) })
}

// placePanic is the panic of a service as its clients have it. The selection for all clients also counts endpoints that those in panic must not use.
type placePanic struct {
	sel    *selection.Selection // of the first of places, or else for all clients
	places []rota.Place         // in panic; nil: all or none are
	who    string               // their clients
}

func panicOf(st *state.State, svc *rota.Service, all *selection.Selection) placePanic {
	out := placePanic{sel: all}
	if !isPlaced(svc) || all == nil || all.Panic() == nil {
		return out
	}
	sites := st.Catalog().SiteMap()
	for p := range sites.Places() {
		if sel := st.SelectionFor(svc.Name, p); sel.Panic() != nil {
			if out.places = append(out.places, p); len(out.places) == 1 {
				out.sel = sel
			}
		}
	}
	if len(out.places) == int(sites.Places()) {
		out.places = nil
	}
	out.who = clientsOf(sites, out.places)
	return out
}

// forWhom returns the end of a sentence about the panic, or "" if all clients have it.
func (p *placePanic) forWhom() string {
	if p.who == "" {
		return ""
	}
	return " for " + p.who
}

// sitesText returns such as "site ams" or "sites ams and fra".
func sitesText(sites []string) string {
	if len(sites) == 1 {
		return "site " + sites[0]
	}
	return "sites " + humanize.Names(sites, maxNamed)
}

// ByPlace returns the words that follow the answer of a service if no client gets all of it.
func ByPlace(p rota.Placement, answer []string) string {
	if p == "" || len(answer) < 2 {
		return ""
	}
	return ", depending on their site"
}
