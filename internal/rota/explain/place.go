package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// AnswerFor is Explain for the clients of one place.
func AnswerFor(s *state.State, n rota.Name, t rota.Type, p rota.Place) (Explanation, bool) {
	return LatestVotes(nil).AnswerFor(s, n, t, p)
}

// AnswerFor is the function AnswerFor with the latest reasons.
func (latest LatestVotes) AnswerFor(s *state.State, n rota.Name, t rota.Type, p rota.Place) (Explanation, bool) {
	v := explained(s, n)
	if v == nil || v.selection.CountPlaces() == 0 || !v.Service.IsPlaced() || t != rota.TypeA && t != rota.TypeAAAA {
		return latest.Answer(s, n, t)
	}
	all, own := v.selection, s.SelectionFor(n, p)
	v.selection, v.place, v.latest = own, &p, latest
	var others []selection.Candidate
	usable := own.Family(t).Index()
	for _, m := range all.Family(t).Candidates {
		if usable.Find(m.Address) == nil {
			m.Step, m.Cause = selection.StepPlace, selection.CauseNoClients
			others = append(others, m)
		}
	}
	return v.explain(t, others), true
}

// placeNote says in which order the clients use sites.
func (v *explainedService) placeNote(*selection.FamilyPick) string {
	if !v.Service.IsPlaced() {
		return ""
	}
	if v.place == nil {
		return "each client gets only the endpoints of its nearest site that is up"
	}
	sites := v.state.Catalog().SiteMap()
	place := sites.PlaceIn(v.Service, *v.place)
	parts := SiteOrder(v.state, v.Service, *v.place)
	if len(parts) == 0 {
		return "no site of these clients has an endpoint, so they use the other sites"
	}
	if place != *v.place {
		return "the service has no endpoint at the site of these clients, so like the clients of " + sites.Name(place) + " they use " + strings.Join(parts, ", then ")
	}
	return "these clients use " + strings.Join(parts, ", then ")
}

// SiteOrder returns the sites of a service in the order in which the clients of a place use them. Those that they use together are one element.
func SiteOrder(s *state.State, v *rota.Service, p rota.Place) []string {
	var orders [][]string
	sites := s.Catalog().SiteMap()
	place := sites.PlaceIn(v, p)
	for i := range v.Endpoints {
		site := v.Endpoints[i].Site
		if order, allowed := sites.Order(place, site, v.Policy.Stay); allowed {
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
	return parts
}

func siteText(site string) string {
	if site == "" {
		return "(no site)"
	}
	return site
}

// groupOf names the endpoints that serve or stand by together with one: those of its priority, and with PlaceNearest of its site.
func (v *explainedService) groupOf(m selection.Candidate) string {
	switch e := v.ByAddress.Find(m.Address); {
	case e == nil:
		return fmt.Sprint("priority ", m.Priority)
	case !v.Service.IsPlaced():
		return fmt.Sprint("priority ", e.Priority)
	case m.Step == selection.StepPriority:
		return fmt.Sprintf("priority %d at site %s", e.Priority, siteText(e.Site))
	default:
		return "site " + siteText(e.Site)
	}
}

// groupKind says what serves instead of the group of an endpoint.
func groupKind(m selection.Candidate) string {
	if m.Step == selection.StepPlace {
		return "site"
	}
	return "priority"
}

// whyNoClients is the sentence for CauseNoClients.
func (v *explainedService) whyNoClients(m selection.Candidate) string {
	e := v.ByAddress.Find(m.Address)
	if v.place == nil || e == nil {
		return v.evidence(m, m.Health.String()) + "; no clients are sent to " + v.groupOf(m)
	}
	if site := v.state.Catalog().SiteMap().Site(e.Site); site != nil && site.Private() {
		return v.groupOf(m) + " serves only its own networks, and the sites that list it in `next`"
	}
	return "because of policy.stay, these clients do not use " + v.groupOf(m)
}

// describeFailover says where a family stays until a person lets it return.
func (v *explainedService) describeFailover(p *selection.FamilyPick) string {
	if v.Service.IsPlaced() {
		return "; clients that have failed over stay where they are until " + v.failbackCommand()
	}
	return fmt.Sprintf("; stays at priority %d until %s", p.FailedOverTo, v.failbackCommand())
}

// describeRegion says why an endpoint is down only for the explained place, or returns "".
func (v *explainedService) describeRegion(m selection.Candidate) string {
	if v.place == nil {
		return ""
	}
	sites := v.state.Catalog().SiteMap()
	for _, verdict := range v.requiredVerdicts(m.Address) {
		for _, name := range sites.SitesOf(*v.place) {
			if !slices.Contains(verdict.UnreachableFrom, name) {
				continue
			}
			regional := rota.Verdict{Status: rota.Down}
			var who []string
			for _, vote := range verdict.Votes {
				if vote.Status != rota.Up && slices.Contains(sites.Site(name).Vantages, vote.Vantage) {
					regional.Votes, who = append(regional.Votes, vote), append(who, vote.Vantage)
				}
			}
			return strings.TrimSuffix("down for these clients only: "+strings.Join(who, " and ")+" cannot reach it: "+agreeing(regional), ": ")
		}
	}
	return ""
}
