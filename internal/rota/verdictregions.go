package rota

import (
	"slices"
	"strings"
)

// MinRegionVantages is how many of Site.Vantages must agree at least. One alone may have a broken network.
const MinRegionVantages = 2

// unreachableFrom returns Verdict.UnreachableFrom for the next verdict. As in a verdict, only a majority of the configured vantages changes anything.
func (b *Ballot) unreachableFrom(next *Verdict, votes []Vote) (sites []string) {
	if next.Status != Up || len(next.UnreachableFrom) == 0 && !slices.ContainsFunc(votes, func(v Vote) bool { return v.Status == Down }) {
		return nil
	}
	for _, site := range b.state.Catalog().SiteMap().Sites() {
		var c StatusCounts
		for _, v := range votes {
			if slices.Contains(site.Vantages, v.Vantage) {
				c.Add(v.Status)
			}
		}
		need := max(MinRegionVantages, c.Total()/2+1)
		if c.Down >= need || c.Total() >= need && c.Up < need && slices.Contains(next.UnreachableFrom, site.Name) {
			sites = append(sites, site.Name)
		}
	}
	placed := func(n Name) bool { return isPlaced(b.state.Service(n)) }
	if len(sites) == 0 || !slices.ContainsFunc(b.state.Catalog().ServicesWith(next.Target), placed) {
		return nil
	}
	return sites
}

// isUnreachableFrom reports whether the endpoint is up, but not for the vantages of one of these sites.
func (s *endpointState) isUnreachableFrom(sites []string) bool {
	return s.health == Up && slices.ContainsFunc(s.unreachableFrom, func(site string) bool { return slices.Contains(sites, site) })
}

// seenFrom returns endpoints with the health that they have for the clients of some sites, in the families that count, and whether any differs.
func seenFrom(sites []string, endpoints []endpointState, counts func(Type) bool) (out []endpointState, differs bool) {
	out = endpoints
	for i := range endpoints {
		if s := &endpoints[i]; s.isUnreachableFrom(sites) && counts(s.family) {
			if !differs {
				out, differs = slices.Clone(endpoints), true
			}
			out[i].setLost()
		}
	}
	return out, differs
}

// describeRegion says why an endpoint is down only for the explained place, or returns "".
func (v *explainedService) describeRegion(m Candidate) string {
	if v.place == nil {
		return ""
	}
	sites := v.state.Catalog().SiteMap()
	for _, verdict := range v.requiredVerdicts(m.Address) {
		for _, name := range sites.SitesOf(*v.place) {
			if !slices.Contains(verdict.UnreachableFrom, name) {
				continue
			}
			regional := Verdict{Status: Down}
			var who []string
			for _, vote := range verdict.Votes {
				if vote.Status != Up && slices.Contains(sites.Site(name).Vantages, vote.Vantage) {
					regional.Votes, who = append(regional.Votes, vote), append(who, vote.Vantage)
				}
			}
			return strings.TrimSuffix("down for these clients only: "+strings.Join(who, " and ")+" cannot reach it: "+agreeing(regional), ": ")
		}
	}
	return ""
}
