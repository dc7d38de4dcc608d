package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// deadSites returns the sites of the failing endpoints of some groups, sorted, if no endpoint in these sites is up.
// Otherwise the hosts are to blame, and it returns nil.
func (in *situation) deadSites(groups ...*troubleGroup) []string {
	var sites []string
	for _, g := range groups {
		for i := range g.services {
			t := &g.services[i]
			if !t.onlySitesLost() && !in.reachesNoFailing(t) { // an error in every reply is more likely the application's
				return nil
			}
			for _, e := range t.failing {
				sites = append(sites, e.Site)
			}
		}
	}
	slices.Sort(sites)
	sites = slices.Compact(sites)
	if slices.ContainsFunc(sites, func(site string) bool { return site == "" || !in.isAllDown(site) }) {
		return nil
	}
	return sites
}

// isAllDown reports whether every endpoint in a site is known to be down, in all services. The search is long if the site
// has failed, so its result is kept.
func (in *situation) isAllDown(site string) bool {
	allDown, isKnown := in.sitesAllDown.Load(site)
	if !isKnown {
		allDown = in.searchAllDown(site)
		in.sitesAllDown.Store(site, allDown)
	}
	return allDown.(bool)
}

func (in *situation) siteMayWork(site string) bool { return !in.isAllDown(site) }

func (in *situation) searchAllDown(site string) bool {
	usesSite := func(svc *rota.Service) bool {
		return slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool { return e.Site == site })
	}
	for svc := range in.state.ServiceList().Like(usesSite) {
		for i := range svc.Endpoints {
			e := &svc.Endpoints[i]
			if e.Site != site {
				continue
			}
			if verdict, _, _ := in.state.DecidingVerdict(svc.Name, e); verdict.Status != rota.Down {
				return false
			}
		}
	}
	return true
}

// reachesNoFailing reports whether the failing endpoints of a service accept no connection.
func (in *situation) reachesNoFailing(t *serviceTrouble) bool {
	return !slices.ContainsFunc(t.failing, func(e *rota.Endpoint) bool {
		verdict, _, _ := in.state.DecidingVerdict(t.Name, e)
		return !verdict.Unreachable
	})
}

// sitesAre gives the state of some sites, such as "site ams is down".
func sitesAre(sites []string, state string) string {
	if len(sites) == 1 {
		return sitesText(sites) + " is " + state
	}
	return sitesText(sites) + " are " + state
}

// withDeadSites returns the title of a notification, with the dead sites that have caused its problem.
func (in *situation) withDeadSites(f *Finding, title string) string {
	g := f.group
	if g == nil || f.LastResort || in.view.isOnlyUnreachable(&g.services[0]) {
		return title
	}
	sites := in.deadSites(g)
	switch {
	case len(sites) == 0:
		return title
	case g.lostSite && title == "":
		return sitesAre(sites, "down")
	case g.lostSite:
		return title + humanize.InBrackets(sitesAre(sites, "down"))
	case g.kind == problem.KindDown && g.services[0].sel.LostFamily() == "":
		state := humanize.Clause(g.subject(), problem.TraitsOf(g.kind).Is)
		return state + humanize.InBrackets(sitesAre(sites, "down"))
	}
	return title
}
