package leader_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// newSharedRun has the sites a to d. The first ones share DefaultPlace.
func newSharedRun(t *testing.T, sharing int) *loadRun {
	r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: 80}, "a b c d")
	spec := r.state.Spec()
	spec.Sites = []rota.Site{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}
	for i := range sharing {
		spec.Sites[i].Areas = []rota.Area{rota.AreaDefault}
	}
	r.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
	return r
}

// settle lets half an hour pass with a demand in each place. It returns the mean loads and the steps of the last ten minutes.
func (r *loadRun) settle(demand map[rota.Place]float64, size [4]float64) (mean [4]float64, steps int) {
	all := map[rota.Place]*resolverPopulation{}
	for p := range demand {
		all[p] = newResolverPopulation(uint64(p))
		all[p].place = p
		for range 30 { // fills the caches
			all[p].demand(r.state)
		}
	}
	for now := range 180 {
		var loads [4]float64
		for p, resolvers := range all {
			for site, d := range resolvers.demand(r.state) {
				loads[site] += math.Round(demand[p] * d / size[site])
			}
		}
		before := len(r.moves)
		if r.report(loads[:]...); now >= 120 {
			steps += len(r.moves) - before
			for site, load := range loads {
				mean[site] += load / 60
			}
		}
	}
	r.Logf("loads %.0f, %d late steps", mean, steps)
	return mean, steps
}

func TestSpillAmongSitesOfOnePlace(t *testing.T) {
	for name, c := range map[string]struct {
		sharing int
		demand  float64
		size    [4]float64
		farther bool // d is needed
	}{
		"two":                     {2, 260, [4]float64{1, 4, 1, 1}, false},
		"the second is smaller":   {2, 260, [4]float64{4, 1, 1, 1}, false},
		"three, two of them full": {3, 330, [4]float64{1, 1.2, 5, 1}, false},
		"three, one fills up":     {3, 390, [4]float64{1, 2.2, 3, 1}, false},
		"together too small":      {2, 280, [4]float64{1, 2.1, 2, 2}, true},
		"no site serves them":     {0, 480, [4]float64{1, 3, 3, 3}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSharedRun(t, c.sharing)
			if loads, steps := r.settle(map[rota.Place]float64{0: c.demand}, c.size); slices.Max(loads[:]) > 81 || (loads[3] > 0) != c.farther || steps > 4 {
				t.Errorf("it has not settled: %+v", r.state.Balance(balanced))
			}
			r.hold(20*time.Minute, 30, 30, 30, 30)
			if percent, _ := r.spill(); percent > 0 {
				t.Errorf("%d %% do not come back", percent)
			}
		})
	}
}

func TestSharingSiteThatFailsByLoadReturnsWithLess(t *testing.T) {
	r := newSharedRun(t, 2)
	r.hold(time.Minute, 130, 30, 85, 85)
	before, _ := r.spill()
	if x, _ := explain.AnswerFor(r.state, balanced, rota.TypeA, 0); !strings.Contains(x.Summary, "of a+b spill to b (set at a load of 130 % in a;") {
		t.Error(x.Summary)
	}
	r.hold(2*time.Minute, isDown, 60, 85, 85)
	r.hold(time.Minute, 75, 40, 85, 85)
	if percent, _ := r.spill(); percent != before+(100-before)/2 {
		t.Errorf("%d %% spill after the return, and %d %% before", percent, before)
	}
	r.report(75, isDown, 85, 85)
	if percent, to := r.spill(); percent > 0 {
		t.Errorf("b is down, and %d %% get %v", percent, to.Addresses())
	}
}

// Caches of different sizes, chosen by distance and capacity without a map. The clients without a country use all sites, and must not keep others from spilling.
func TestSpillByDistance(t *testing.T) {
	cfg, err := config.Parse("rota.yaml", []byte(`
dns: {ecs: true, geoip: country.mmdb, zones: {example.org: {ns: ns.example.net}}}
sites: {waw: {at: [52.2, 21.0]}, ams: {at: [52.4, 4.9]}, dub: {at: [53.3, -6.3]}, syd: {at: [-33.9, 151.2]}}
services:
  www.example.org:
    endpoints: [{address: 192.0.2.1, site: waw}, {address: 192.0.2.2, site: ams}, {address: 192.0.2.3, site: dub}, {address: 192.0.2.4, site: syd}]
    policy: {place: nearest, answers: 1}
`), config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	r := newLoadRun(t, rota.Policy{Place: rota.PlaceNearest, SpillAbove: 80}, "waw ams dub syd")
	spec := r.state.Spec()
	spec.Sites = cfg.Spec.Sites
	r.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
	in := func(a rota.Area) rota.Place { return clients.PlaceOf(r.state.Catalog().SiteMap(), a) }
	loads, steps := r.settle(map[rota.Place]float64{in("PL"): 150, in("NL"): 50, in("IE"): 30, in("NZ"): 10, rota.DefaultPlace: 8}, [4]float64{1, 1, 3, 1})
	var to []string
	for _, x := range r.state.SpillsInForce(balanced, in("PL")) {
		to = append(to, x.To...)
	}
	if slices.Max(loads[:]) > 81 || steps > 4 || !slices.Equal(to, []string{"ams", "dub"}) {
		t.Errorf("clients in Poland spill to %v", to)
	}
}
