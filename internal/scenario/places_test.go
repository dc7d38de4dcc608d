package scenario_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// addPlaces says with sites what a story says with priorities. The measured clients are those of the default place: the sites of priority 1 share them, those of
// priority 2 are next, and the others follow by themselves. Each site also has clients of its own.
func (w *world) addPlaces(spec *rota.Spec) {
	var byPriority [4][]string
	for i := range spec.Services {
		v := &spec.Services[i]
		v.Policy.Place = rota.PlaceNearest
		for j := range v.Endpoints {
			e := &v.Endpoints[j]
			if e.Site = cmp.Or(e.Site, "pool"); !slices.Contains(byPriority[e.Priority], e.Site) {
				byPriority[e.Priority] = append(byPriority[e.Priority], e.Site)
			}
			e.Priority = 1
		}
	}
	for priority, names := range byPriority {
		for _, name := range names {
			site := rota.Site{Name: name, Areas: []rota.Area{rota.Area(name)}, Vantages: w.regions[name]}
			if priority == 1 {
				site.Areas, site.Next = append(site.Areas, rota.AreaDefault), byPriority[2]
			}
			spec.Sites = append(spec.Sites, site)
		}
	}
}

// expectAtHome fails unless the clients of the site of these hosts get exactly them.
func (w *world) expectAtHome(hosts []*host) {
	st := w.run.State()
	place, _ := st.Catalog().SiteMap().OfArea(rota.Area(hosts[0].Site))
	if got := st.RecordsFor(w.services[0].Name, place).Addresses(); !slices.Equal(got, addresses(hosts)) {
		w.failf("the clients of %s get %v", hosts[0].Site, got)
	}
}

// sitesFailInTurn fails the own site, the next one, and one of two others. No client of a site that works moves.
func sitesFailInTurn(w *world, f fault) {
	sites := [][]*host{w.hosts(w.size/4, "lon", 1), w.hosts(w.size/4, "fra", 2), w.hosts(w.size/4, "sin", 3), w.hosts(w.size/4, "nyc", 3)}
	w.names(1, sites...)
	w.start()
	w.always = func() {
		for _, hosts := range sites {
			if hosts[0].failures == 0 {
				w.expectAtHome(hosts)
			}
		}
	}
	for i, right := range [][][]*host{sites[1:2], sites[2:], sites[3:]} {
		w.set(f, sites[i]...)
		w.wait(noticeTime)
		w.expectOnly(right...)
		w.wait(time.Minute)
	}
	w.set(healthy, slices.Concat(sites[:3]...)...)
}

var outagesOfPlaces = []outage{
	{"three of four sites die in turn", false, func(w *world) { sitesFailInTurn(w, dead) }},
	{"three of four sites answer with errors in turn", false, func(w *world) { sitesFailInTurn(w, failing) }},
}

func TestOutagesByPlace(t *testing.T) {
	testhelp.Full(t)
	for _, o := range append(allOutages(), outagesOfPlaces...) {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			for _, s := range settings(o) {
				if s.placed = true; !*full && (s.nodes != 3 || s.size != 20) {
					continue
				}
				w := newWorld(s)
				o.play(w)
				if w.finish(); w.failure != "" {
					t.Fatal(w.report())
				}
			}
		})
	}
}

func TestRegionLeavesASiteThatOnlyItCannotReach(t *testing.T) {
	w := newWorld(setting{nodes: 3, agents: 2, placed: true})
	lon, fra := w.hosts(3, "lon", 1), w.hosts(3, "fra", 2)
	w.names(1, lon, fra)
	w.regions = map[string][]string{"lon": {"v4", "v5"}}
	w.start()
	w.always = func() { w.expectAtHome(fra) }
	w.cutFrom = map[string]string{"v4": "lon"}
	w.wait(2 * time.Minute)
	w.expectNoChange()
	w.cutFrom["v5"], w.excuse = "lon", func() bool { return len(w.cutFrom) > 0 } // the measure knows only that lon serves
	w.wait(noticeTime)
	w.expectOnly(fra)
	clear(w.cutFrom)
	w.wait(w.returnTime())
	if w.expectOnly(lon); w.failure != "" {
		t.Fatal(w.report())
	}
}
