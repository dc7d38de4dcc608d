package rota

import (
	"fmt"
	"slices"
	"strings"
)

// Route says which sites serve the clients of one place. The lists are sorted; "" stands for endpoints without a site.
type Route struct {
	Place       Place
	Name        string
	Own         []string // as in SiteMap.SitesOf
	Serving     []string
	Standby     []string // they would serve if those of Serving failed now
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
	c.findAwaitingFailback(current.ofPlace)
	return &Routing{c, current}
}

// Routes returns a route for each place.
func (r *Routing) Routes() []Route {
	c := r.chooser
	var out []Route
	for p := range c.sites.Places() {
		sel := r.current.ofPlace(p)
		route := Route{
			Place: p, Name: c.sites.Name(p), Own: c.sites.SitesOf(p), Serving: c.servingSites(sel),
			Panic: sel.withAliasAddresses(r.current).Panic() != nil,
		}
		route.Standby = c.sitesWith(c.without(p, sel, route.Serving), func(m *Candidate) bool { return m.Serves() && m.effectiveHealth() == Up })
		for i := range c.endpoints {
			if e := &c.endpoints[i]; e.isUnreachableFrom(route.Own) {
				route.Unreachable = append(route.Unreachable, e.endpoint.Site)
			}
		}
		slices.Sort(route.Unreachable)
		route.Unreachable = slices.Compact(route.Unreachable)
		out = append(out, route)
	}
	return out
}

// without returns what a place would get, after its selection now, if all endpoints of some sites failed.
func (c placeChooser) without(p Place, now *Selection, sites []string) *Selection {
	c.endpoints = slices.Clone(c.endpoints)
	for i := range c.endpoints {
		if e := &c.endpoints[i]; slices.Contains(sites, e.endpoint.Site) {
			e.setLost()
			e.override = nil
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
	index := (&FamilyPick{Candidates: slices.Concat(addresses.answered(TypeA).Candidates, addresses.answered(TypeAAAA).Candidates, aliases.Candidates)}).index()
	var out []string
	for i := range c.endpoints {
		if m := index.find(c.endpoints[i].address); m != nil && such(m) {
			out = append(out, c.endpoints[i].endpoint.Site)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// ExplainFor is Explain for the clients of one place.
func (s *State) ExplainFor(n Name, t Type, p Place) (Explanation, bool) {
	v := s.explained(n)
	if v == nil || v.selection.countPlaces() == 0 || !isPlaced(v.Service) || t != TypeA && t != TypeAAAA {
		return s.Explain(n, t)
	}
	all, own := v.selection, s.SelectionFor(n, p)
	v.selection, v.place = own, &p
	var others []Candidate
	usable := own.Family(t).index()
	for _, m := range all.Family(t).Candidates {
		if usable.find(m.Address) == nil {
			m.Step, m.Cause = StepPlace, CauseNoClients
			others = append(others, m)
		}
	}
	return v.explain(t, others), true
}

// placeNote says in which order the clients use sites.
func (v *explainedService) placeNote(*FamilyPick) string {
	if !isPlaced(v.Service) {
		return ""
	}
	if v.place == nil {
		return "each client gets only the endpoints of its nearest site that is up"
	}
	var orders [][]string
	for i := range v.Endpoints {
		site := v.Endpoints[i].Site
		if order, allowed := v.state.Catalog().SiteMap().Order(*v.place, site, v.Policy.Stay); allowed {
			orders = append(orders, make([][]string, max(0, order+1-len(orders)))...)
			orders[order] = append(orders[order], siteText(site))
		}
	}
	var parts []string
	for _, sites := range orders {
		if slices.Sort(sites); len(sites) > 0 {
			parts = append(parts, strings.Join(slices.Compact(sites), " and "))
		}
	}
	if len(parts) == 0 {
		return "no site of these clients has an endpoint, so they use the other sites"
	}
	return "these clients use " + strings.Join(parts, ", then ")
}

func siteText(site string) string {
	if site == "" {
		return "(no site)"
	}
	return site
}

// groupOf names the endpoints that serve or stand by together with one: those of its priority, and with PlaceNearest of its site.
func (v *explainedService) groupOf(m Candidate) string {
	switch e := v.endpoints.find(m.Address); {
	case e == nil:
		return fmt.Sprint("priority ", m.Priority)
	case !isPlaced(v.Service):
		return fmt.Sprint("priority ", e.Priority)
	case m.Step == StepPriority:
		return fmt.Sprintf("priority %d at site %s", e.Priority, siteText(e.Site))
	default:
		return "site " + siteText(e.Site)
	}
}

// groupKind says what serves instead of the group of an endpoint.
func groupKind(m Candidate) string {
	if m.Step == StepPlace {
		return "site"
	}
	return "priority"
}

// whyNoClients is the sentence for CauseNoClients.
func (v *explainedService) whyNoClients(m Candidate) string {
	e := v.endpoints.find(m.Address)
	if v.place == nil || e == nil {
		return v.evidence(m, m.Health.String()) + "; no clients are sent to " + v.groupOf(m)
	}
	if site := v.state.Catalog().SiteMap().Site(e.Site); site != nil && site.Private() {
		return v.groupOf(m) + " serves only its own networks, and the sites that have it in next"
	}
	return "with stay, these clients do not use " + v.groupOf(m)
}

// describeFailover says where a family stays until a person lets it return.
func (v *explainedService) describeFailover(p *FamilyPick) string {
	if isPlaced(v.Service) {
		return fmt.Sprintf("; clients that have failed over stay where they are until `rota failback %s`", v.Name.Short())
	}
	return fmt.Sprintf("; stays at priority %d until `rota failback %s`", p.FailedOverTo, v.Name.Short())
}
