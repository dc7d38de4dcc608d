package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Route says which sites serve the clients of one place. The lists are sorted; "" stands for endpoints without a site.
type Route struct {
	Place       rota.Place
	Name        string
	Own         []string // as in SiteMap.SitesOf
	Serving     []string
	Standby     []string // they would serve if those of Serving failed now
	Held        []string // they would serve after a failback, or if those of Standby failed, too
	Unreachable []string // they have endpoints that only the vantages of this place cannot reach
	Panic       bool
}

// Routing says where the clients of each place go, and where they would go if sites failed or were full.
type Routing struct {
	chooser *placeChooser
	current *Selection
}

// Routing returns the routing for the current selection of the service.
func (in Input) Routing(current *Selection) *Routing {
	c := in.placeChooser()
	c.findAwaitingFailback(current.OfPlace)
	return &Routing{c, current}
}

// Routes returns a route for each place.
func (r *Routing) Routes() []Route {
	c := r.chooser
	var out []Route
	for p := range c.sites.Places() {
		sel := r.current.OfPlace(p)
		route := Route{
			Place: p, Name: c.sites.Name(p), Own: c.sites.SitesOf(p), Serving: c.servingSites(sel),
			Panic: sel.WithAliasAddresses(r.current).Panic() != nil,
		}
		next := c.without(p, sel, route.Serving)
		route.Standby = c.sitesWith(next, func(m *Candidate) bool { return m.Serves() && m.EffectiveHealth() == rota.Up })
		route.Held = c.sitesWith(next, func(m *Candidate) bool { return m.Cause == CauseAwaitsFailback && m.Priority < next.FailedOverTo() })
		route.Held = slices.DeleteFunc(route.Held, func(site string) bool { return slices.Contains(route.Standby, site) })
		for i := range c.endpoints {
			if e := &c.endpoints[i]; e.isUnreachableFrom(route.Own) {
				route.Unreachable = append(route.Unreachable, e.Endpoint.Site)
			}
		}
		slices.Sort(route.Unreachable)
		route.Unreachable = slices.Compact(route.Unreachable)
		out = append(out, route)
	}
	return out
}

// without returns what a place would get, after its selection now, if all endpoints of some sites failed.
func (c placeChooser) without(p rota.Place, now *Selection, sites []string) *Selection {
	c.endpoints = slices.Clone(c.endpoints)
	for i := range c.endpoints {
		if e := &c.endpoints[i]; slices.Contains(sites, e.Endpoint.Site) {
			e.setLost()
			e.Override = nil
		}
	}
	return c.choose(c.service, p, now)
}

// servingSites returns the sites in the answer of a place, sorted.
func (c *placeChooser) servingSites(place *Selection) []string {
	return c.sitesWith(place, (*Candidate).Serves)
}

func (c *placeChooser) sitesWith(place *Selection, such func(*Candidate) bool) []string {
	addresses, aliases := place.splitAliases()
	index := (&FamilyPick{Candidates: slices.Concat(addresses.Answered(rota.TypeA).Candidates, addresses.Answered(rota.TypeAAAA).Candidates, aliases.Candidates)}).Index()
	var out []string
	for i := range c.endpoints {
		if m := index.Find(c.endpoints[i].Address); m != nil && such(m) {
			out = append(out, c.endpoints[i].Endpoint.Site)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
