package leader

import (
	"cmp"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

const (
	// spillRoom is the part of Policy.SpillAbove below which a site gets more clients: its own that were spilled, or those of another. Between the two nothing moves.
	spillRoom = 0.9

	// firstSpill is added to a percentage before it is multiplied, so that it can grow from 0.
	firstSpill = 10

	// Limits of one step, as parts of what a site has.
	mostGiven = 0.25
	mostTaken = 0.5
)

// spillStep is one step of the spills of a service. In it, Spill.Percent has only the networks of that spill, without those of the ones before.
type spillStep struct {
	limit    float64
	loads    siteLoads
	spilling map[string]bool // sites
	resting  map[string]bool // sites that have endpoints, of which none serves
}

// fullPlace has the sites that serve a place, and the fullest of them.
type fullPlace struct {
	from []string
	site string
}

// nextSpills returns the spills after one step, and whether they have moved. It marks the endpoints that serve spilled clients.
func (v *serviceLoad) nextSpills(s *state.State, endpoints []*loadedEndpoint) (next []rota.Spill, moved bool) {
	n, sites := v.service.Name(), s.Catalog().SiteMap()
	routing, last := s.Routing(n), s.Balance(n)
	step := spillStep{limit: v.service.Settings().Policy.SpillAbove, spilling: map[string]bool{}, resting: restingSites(endpoints)}
	places, current := make([]selection.SpillingPlace, sites.Places()), make([][]rota.Spill, sites.Places())
	for p := range sites.Places() {
		places[p] = routing.Spilling(p)
		for _, x := range places[p].InForce(last) {
			current[p] = append(current[p], x.Spill)
			markServing(endpoints, x.Selection)
		}
	}
	step.loads = loadsOfSites(endpoints)
	full := map[string]fullPlace{}
	for p, place := range places {
		if giving := step.loads.sorted(relieved(place, current[p])); len(giving) > 0 {
			fullest := giving[len(giving)-1]
			step.spilling[fullest] = step.spilling[fullest] || len(current[p]) > 0
			if step.loads.highest(giving).latest > step.limit {
				full[sites.Name(rota.Place(p))] = fullPlace{place.From, fullest}
			}
		}
	}
	for p, place := range places {
		name := sites.Name(rota.Place(p))
		next = append(next, accumulated(step.move(name, place, separated(current[p])))...)
		failed := rota.Spill{Place: name, To: place.From}
		if was := v.full[name]; step.resting[was.site] {
			failed.From = was.from
		}
		next = append(next, step.kept(last.SpillsOf(name), failed)...)
	}
	if v.full = full; last == nil {
		return next, len(next) > 0
	}
	return next, !slices.EqualFunc(next, last.Spills, func(a, b rota.Spill) bool {
		return a.Place == b.Place && a.Percent == b.Percent && slices.Equal(a.From, b.From) && slices.Equal(a.To, b.To)
	})
}

// relieved returns the sites that have fewer clients because of the spills of a place: those that serve it, and take none of them.
func relieved(place selection.SpillingPlace, spills []rota.Spill) []string {
	return slices.DeleteFunc(slices.Clone(place.From), func(site string) bool {
		return slices.ContainsFunc(spills, func(x rota.Spill) bool { return slices.Contains(x.To, site) })
	})
}

func markServing(endpoints []*loadedEndpoint, sel *selection.Selection) {
	index := (&selection.FamilyPick{Candidates: slices.Concat(sel.V4.Candidates, sel.V6.Candidates)}).Index()
	for _, e := range endpoints {
		m := index.Find(e.Address)
		e.serves = e.serves || m != nil && m.Serves()
	}
}

func restingSites(endpoints []*loadedEndpoint) map[string]bool {
	out := map[string]bool{}
	for _, e := range endpoints {
		rests, known := out[e.site]
		out[e.site] = (rests || !known) && !e.serves
	}
	return out
}

// separated returns spills of one place with the percentages of a spillStep.
func separated(spills []rota.Spill) []rota.Spill {
	out := slices.Clone(spills)
	for i := 1; i < len(out); i++ {
		out[i].Percent -= spills[i-1].Percent
	}
	return out
}

// accumulated is the reverse of separated. It leaves out spills without clients.
func accumulated(spills []rota.Spill) (out []rota.Spill) {
	sum := 0
	for _, x := range spills {
		if x.Percent = min(sum+x.Percent, rota.MaxSpill); x.Percent > sum {
			out, sum = append(out, x), x.Percent
		}
	}
	return out
}

// move returns the spills of a place after the step. Each side has a step in proportion to the clients that it has, because they may differ much in size.
func (s *spillStep) move(name string, place selection.SpillingPlace, spills []rota.Spill) []rota.Spill {
	own, stay, used := s.loads.highest(relieved(place, spills)), 100, map[string]bool{}
	change := func(x *rota.Spill, by int) int {
		if by = max(by, -x.Percent); by != 0 && !math.IsNaN(own.load) {
			x.Load = rota.RoundLoad(own.load)
		}
		x.Percent += by
		return by
	}
	sentBack := 0
	for i := range spills {
		x := &spills[i]
		stay -= x.Percent
		if other := s.loads.highest(x.To); min(other.load, other.latest) > s.limit {
			sentBack -= change(x, min(s.taken(x.Percent, other), -1))
		}
		for _, site := range x.To {
			used[site] = true
		}
	}
	// The average lags behind, and a single measurement is noisy. So only what both say counts.
	leave := 0
	switch low, high := min(own.load, own.latest), max(own.load, own.latest); {
	case low > s.limit:
		leave = max(int(math.Round(-float64(stay)*max(s.factor(low)-1, -mostGiven))), 1) + sentBack
	case high < spillRoom*s.limit:
		back := max(int(math.Round(float64(stay)*min(s.factor(high)-1, maxLoadStep))), 1) - sentBack
		for i := len(spills) - 1; i >= 0 && back > 0; i-- {
			back += change(&spills[i], -back)
		}
	default:
		leave = sentBack
	}
	// A farther site gets clients only if the nearer ones are filling up, and take less than half. A spill keeps its sites, or all its clients would move at once.
	for i, rest := 0, leave; 2*rest > leave; i++ {
		if i == len(spills) {
			to := s.nextWithRoom(place, used)
			if to == nil {
				break
			}
			for _, site := range to {
				used[site] = true
			}
			spills = append(spills, rota.Spill{Place: name, From: place.From, To: to})
		}
		has := spills[i].Percent
		if slices.Contains(place.From, spills[i].To[0]) {
			has += stay / len(place.From)
		} else if slices.ContainsFunc(place.From, func(site string) bool { return used[site] && s.loads.highest([]string{site}).hasRoom(s.limit) }) {
			continue // a farther site would also take clients from this one
		}
		if other := s.loads.highest(spills[i].To); other.hasRoom(s.limit) {
			rest -= change(&spills[i], min(rest, max(s.taken(has, other), 1)))
			if max(other.load, other.latest) < s.limit/2 {
				break // it takes more in the next steps
			}
		}
	}
	return spills
}

// nextWithRoom returns the sites for another spill of a place, or nil. Those that serve it come first, the emptiest first. Each of them gets a spill of its own,
// so that one that fills up does not stop the others.
func (s *spillStep) nextWithRoom(place selection.SpillingPlace, used map[string]bool) []string {
	free := func(site string) bool { return s.loads.highest([]string{site}).hasRoom(s.limit) && !used[site] }
	for _, own := range s.loads.sorted(place.From) {
		if !free(own) {
			continue
		}
		if to, _ := place.Among(func(site string) bool { return site == own }); to != nil {
			return to
		}
	}
	to, _ := place.Among(func(site string) bool { return free(site) && !s.spilling[site] && !slices.Contains(place.From, site) })
	return to
}

// factor returns by how much the clients of a site with a load should change in one step. It goes half of the way, because clients follow only as their caches expire.
func (s *spillStep) factor(load float64) float64 {
	return math.Sqrt(s.limit * (1 + spillRoom) / 2 / load)
}

// taken returns how many more percent the sites of a spill can take in one step, if they have so many.
func (s *spillStep) taken(has int, other measuredLoad) int {
	return int(math.Round(float64(has+firstSpill) * min(s.factor(max(other.load, other.latest))-1, mostTaken)))
}

// kept returns the spills of a place from sites of which some do not serve now. They count again when these return, or the same clients would overload them again.
// If sites have failed since they were full at the last step, half of the clients that they had will stay where they are now. failed says so, without a percentage.
func (s *spillStep) kept(stored []rota.Spill, failed rota.Spill) []rota.Spill {
	rest := func(sites []string) bool {
		return slices.ContainsFunc(sites, func(site string) bool { return s.resting[site] })
	}
	out := slices.DeleteFunc(stored, func(x rota.Spill) bool { return !rest(x.From) })
	if !rest(failed.From) || len(failed.To) == 0 {
		return out
	}
	var own []rota.Spill
	out = slices.DeleteFunc(out, func(x rota.Spill) bool {
		if slices.Equal(x.From, failed.From) {
			own, failed.Percent = append(own, x), x.Percent
			return true
		}
		return false
	})
	own, failed.Percent, failed.Load = separated(own), (100-failed.Percent)/2, s.limit
	if i := slices.IndexFunc(own, func(x rota.Spill) bool { return slices.Equal(x.To, failed.To) }); i >= 0 {
		own[i].Percent += failed.Percent
	} else {
		own = append(own, failed)
	}
	return append(out, accumulated(own)...)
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

// sorted returns some sites, the one with the lowest load first.
func (l siteLoads) sorted(sites []string) []string {
	return slices.SortedStableFunc(slices.Values(sites), func(a, b string) int { return cmp.Compare(l[a].load, l[b].load) })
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
