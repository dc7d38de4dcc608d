package leader

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// unreachableFrom returns Verdict.UnreachableFrom for the next verdict. As in a verdict, only a majority of the configured vantages changes anything.
func (b *Ballot) unreachableFrom(next *rota.Verdict, votes []rota.Vote) (sites []string) {
	if next.Status != rota.Up || len(next.UnreachableFrom) == 0 && !slices.ContainsFunc(votes, func(v rota.Vote) bool { return v.Status == rota.Down }) {
		return nil
	}
	for _, site := range b.state.Catalog().SiteMap().Sites() {
		var c rota.StatusCounts
		for _, v := range votes {
			if slices.Contains(site.Vantages, v.Vantage) {
				c.Add(v.Status)
			}
		}
		need := max(rota.MinRegionVantages, c.Total()/2+1)
		if c.Down >= need || c.Total() >= need && c.Up < need && slices.Contains(next.UnreachableFrom, site.Name) {
			sites = append(sites, site.Name)
		}
	}
	placed := func(n rota.Name) bool { return b.state.Service(n).IsPlaced() }
	if len(sites) == 0 || !slices.ContainsFunc(b.state.Catalog().ServicesWith(next.Target), placed) {
		return nil
	}
	return sites
}
