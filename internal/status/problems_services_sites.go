package status

import (
	"iter"
	"net/netip"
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
	for _, status := range in.healthAt(site) {
		if status != rota.Down {
			return false
		}
	}
	return true
}

// leastDownServers is how many servers of a site must be down before their services are one problem. Two servers of a
// working site stay two problems, but twelve servers do not become twelve problems because a thirteenth has no check.
const leastDownServers = 3

// isHalfDown reports whether a site has failed, or at least half of its addresses with a verdict. The
// result is kept, like that of isAllDown.
func (in *situation) isHalfDown(site string) bool {
	halfDown, isKnown := in.sitesHalfDown.Load(site)
	if !isKnown {
		halfDown = in.isAllDown(site) || in.searchHalfDown(site)
		in.sitesHalfDown.Store(site, halfDown)
	}
	return halfDown.(bool)
}

// searchHalfDown counts the addresses of a site. An address works if it passes the checks of any service.
func (in *situation) searchHalfDown(site string) bool {
	downAnywhere := in.downAddresses()
	down, working := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for address, status := range in.healthAt(site) {
		switch {
		case len(downAnywhere) < max(len(working), leastDownServers): // This ends the search early in a site that works.
			return false
		case status == rota.Up || status == rota.Draining:
			working[address] = true
			delete(down, address)
		case status == rota.Down && !working[address]:
			down[address] = true
		}
	}
	perFamily := map[rota.Type]int{} // A server may have an address in each family.
	for address := range down {
		perFamily[rota.AddressType(address)]++
	}
	servers := max(perFamily[rota.TypeA], perFamily[rota.TypeAAAA])
	return servers >= leastDownServers && len(down) >= len(working)
}

// findDownAddresses returns the addresses that are down in any service.
func (in *situation) findDownAddresses() map[netip.Addr]bool {
	down := map[netip.Addr]bool{}
	for u := range in.state.UnusualServices() {
		for _, address := range u.Down {
			down[address] = true
		}
	}
	return down
}

// healthAt yields the address and the verdict of each endpoint in a site, for all services.
func (in *situation) healthAt(site string) iter.Seq2[netip.Addr, rota.Status] {
	usesSite := func(svc *rota.Service) bool {
		return slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool { return e.Site == site })
	}
	return func(yield func(netip.Addr, rota.Status) bool) {
		for svc := range in.state.ServiceList().Like(usesSite) {
			for i := range svc.Endpoints {
				e := &svc.Endpoints[i]
				if e.Site != site {
					continue
				}
				verdict, _, _ := in.state.DecidingVerdict(svc.Name, e)
				if !yield(e.Address, verdict.Status) {
					return
				}
			}
		}
	}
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
