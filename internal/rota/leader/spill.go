package leader

import (
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

const (
	// spillRoom is the part of Policy.SpillAbove below which a site gets more clients: its own that were spilled, or those of another. Between the two nothing moves.
	spillRoom = 0.9

	// firstSpill is added to a percentage before it is multiplied, so that it can grow from 0.
	firstSpill = 10
)

// nextSpills returns the spills after one step, and whether they have moved. It marks the endpoints that serve spilled clients.
func nextSpills(r *selection.Routing, sites *rota.SiteMap, limit float64, last *rota.Balance, endpoints []*loadedEndpoint) (next []rota.Spill, moved bool) {
	places, current, spilling := make([]selection.SpillingPlace, sites.Places()), make([]rota.Spill, sites.Places()), map[string]bool{}
	for p := range sites.Places() {
		var sel *selection.Selection
		places[p] = r.Spilling(p)
		if current[p], sel = places[p].InForce(last); sel == nil {
			continue
		}
		for _, site := range current[p].From {
			spilling[site] = true
		}
		index := (&selection.FamilyPick{Candidates: slices.Concat(sel.V4.Candidates, sel.V6.Candidates)}).Index()
		for _, e := range endpoints {
			m := index.Find(e.Address)
			e.serves = e.serves || m != nil && m.Serves()
		}
	}
	loads := loadsOfSites(endpoints)
	for p, place := range places {
		x := current[p]
		own := loads.highest(place.From).load
		if x.Percent == 0 && own > limit { // the sites stay the same until all clients are back, or they would all move at once
			x = rota.Spill{Place: sites.Name(rota.Place(p)), From: place.From}
			x.To, _ = place.Among(func(site string) bool { return loads.highest([]string{site}).hasRoom(limit) && !spilling[site] })
		}
		if percent := nextSpill(x.Percent, own, loads.highest(x.To), limit); percent != x.Percent {
			if x.Percent = percent; !math.IsNaN(own) {
				x.Load = rota.RoundLoad(own)
			}
		}
		if x.Percent > 0 {
			next = append(next, x)
		}
	}
	if last == nil {
		return next, len(next) > 0
	}
	return next, !slices.EqualFunc(next, last.Spills, func(a, b rota.Spill) bool {
		return a.Place == b.Place && a.Percent == b.Percent && slices.Equal(a.From, b.From) && slices.Equal(a.To, b.To)
	})
}

// nextSpill returns a percentage after one step. own is the load of the sites that spill, and other that of those that get the clients; NaN: unknown.
// Each side has a step in proportion to the clients that it has, because the two may differ much in size.
func nextSpill(percent int, own float64, other measuredLoad, limit float64) int {
	aim := limit * (1 + spillRoom) / 2
	gives := float64(100-percent) * (1 - limitStep(damped(aim, own)))
	takes := float64(percent+firstSpill) * (min(damped(aim, max(other.load, other.latest)), 1.5) - 1)
	step := 0.0
	if own > limit && other.hasRoom(limit) {
		step = max(min(gives, takes), 1)
	}
	if own < spillRoom*limit {
		step = min(gives, -1)
	}
	if other.load > limit {
		step = min(step, takes, -1)
	}
	return min(max(percent+int(math.Round(step)), 0), rota.MaxSpill)
}

// hasRoom reports whether a site can take clients of another. A small site is full long before its average says so.
func (x measuredLoad) hasRoom(limit float64) bool { return max(x.load, x.latest) < spillRoom*limit }

// siteLoads has the load of each site with a measurement.
type siteLoads map[string]measuredLoad

// loadsOfSites returns for each site the mean load of the endpoints that serve, or if none does, of those that stand by.
func loadsOfSites(endpoints []*loadedEndpoint) siteLoads {
	out, count, serves := siteLoads{}, map[string]float64{}, map[string]bool{}
	for _, e := range endpoints {
		serves[e.site] = serves[e.site] || e.serves
	}
	for _, e := range endpoints {
		if e.measured && (e.serves || !serves[e.site] && e.Step.StandsBy()) {
			count[e.site]++
			x, n := out[e.site], count[e.site]
			out[e.site] = measuredLoad{x.load + (e.load-x.load)/n, x.latest + (e.latest-x.latest)/n}
		}
	}
	return out
}

// highest returns the highest load of some sites, or NaN unless all have one.
func (l siteLoads) highest(sites []string) (out measuredLoad) {
	known := len(sites) > 0
	for _, site := range sites {
		x, ok := l[site]
		out, known = measuredLoad{max(out.load, x.load), max(out.latest, x.latest)}, known && ok
	}
	if !known {
		return measuredLoad{math.NaN(), math.NaN()}
	}
	return out
}
