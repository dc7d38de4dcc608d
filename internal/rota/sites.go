package rota

import (
	"fmt"
	"iter"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/util/immutable"
)

// Site says which clients the endpoints of one site serve, in services with PlaceNearest.
type Site struct {
	Name     string         `json:"name"`
	Networks []netip.Prefix `json:"networks,omitempty"`
	Areas    []Area         `json:"areas,omitempty"`
	Next     []string       `json:"next,omitempty"` // sites that take its clients when it is down, in this order

	// Vantages probe from where its clients are. If they agree that they cannot reach an endpoint, it is down for these clients.
	Vantages []string `json:"vantages,omitempty"`

	// Publishers get the answer for its clients.
	Publishers []string `json:"publishers,omitempty"`
}

// Private reports whether the site serves only networks. It gets other clients only through Next.
func (s *Site) Private() bool { return len(s.Networks) > 0 && len(s.Areas) == 0 }

// MaxPlaces limits the places of a SiteMap, because each service with PlaceNearest has a selection for each.
const MaxPlaces = 255

// Place stands for all clients that the same sites serve. It is a position in one SiteMap.
type Place uint8

// DefaultPlace has the clients of AreaDefault. If no site serves them, all sites do that are not private.
const DefaultPlace Place = 0

// SiteMap has the sites and the places that follow from them. It never changes, and neither must the slices that it returns.
type SiteMap struct {
	sites      []Site
	byName     map[string]*Site
	places     [][]string // the sites of each, sorted
	names      []string   // of each place
	areas      map[Area]Place
	networks   []placedNetwork // sorted
	publishers map[string]Place
	wider      [][]Place // for each place, those of the next wider entries
}

type placedNetwork struct {
	network netip.Prefix
	place   Place
}

// NoSites is the map without sites: all clients have DefaultPlace.
var NoSites = &SiteMap{places: [][]string{nil}, names: []string{placeName(nil)}}

// NewSiteMap finds the places of these sites. It returns an error if they contradict each other.
func NewSiteMap(sites []Site) (*SiteMap, error) {
	m := &SiteMap{sites: sites, byName: map[string]*Site{}, areas: map[Area]Place{}, publishers: map[string]Place{}}
	areas, networks := map[Area][]string{}, map[netip.Prefix][]string{}
	for i := range sites {
		s := &sites[i]
		if s.Name == "" || m.byName[s.Name] != nil {
			return nil, fmt.Errorf("site %q is configured twice or has no name", s.Name)
		}
		m.byName[s.Name] = s
		for _, a := range s.Areas {
			areas[a] = append(areas[a], s.Name)
		}
		for _, n := range s.Networks {
			if !n.IsValid() || n != n.Masked() {
				return nil, fmt.Errorf("site %s: %v is no network", s.Name, n)
			}
			networks[n] = append(networks[n], s.Name)
		}
	}
	known := map[string]Place{}
	placeOf := func(sites []string) Place {
		sites = slices.Compact(slices.Sorted(slices.Values(sites)))
		key := strings.Join(sites, "\x00")
		if _, ok := known[key]; !ok {
			known[key], m.places, m.names = Place(len(m.places)), append(m.places, sites), append(m.names, placeName(sites))
		}
		return known[key]
	}
	placeOf(areas[AreaDefault])
	for _, s := range sites {
		for _, a := range s.Areas {
			m.areas[a] = placeOf(areas[a])
		}
		for _, n := range s.Networks {
			m.networks = append(m.networks, placedNetwork{n, placeOf(networks[n])})
		}
		for _, p := range s.Publishers {
			m.publishers[p] = placeOf([]string{s.Name})
		}
	}
	if len(m.places) > MaxPlaces {
		return nil, fmt.Errorf("the clients have %d different sites or groups of sites: want at most %d", len(m.places), MaxPlaces)
	}
	slices.SortFunc(m.networks, func(a, b placedNetwork) int { return a.network.Compare(b.network) })
	m.networks = slices.Compact(m.networks)
	m.findWider()
	return m, nil
}

func (m *SiteMap) findWider() {
	m.wider = make([][]Place, len(m.places))
	add := func(p, wider Place) {
		if !slices.Contains(m.wider[p], wider) {
			m.wider[p] = append(m.wider[p], wider)
		}
	}
	for a, p := range m.areas {
		wider := DefaultPlace
		for _, around := range []Area{a.Continent(), a[:min(2, len(a))]} {
			if q, ok := m.areas[around]; ok && around != a && a.Continent() != "" {
				wider = q
			}
		}
		add(p, wider)
	}
	var around []placedNetwork
	for _, n := range m.networks {
		around = slices.DeleteFunc(around, func(x placedNetwork) bool { return !x.network.Contains(n.network.Addr()) })
		if around = append(around, n); len(around) == 1 {
			add(n.place, DefaultPlace)
		} else {
			add(n.place, around[len(around)-2].place)
		}
	}
}

// PlaceIn returns the place whose order of sites the clients of p have in a service. It is p, unless the service has neither a site of p nor one of their Next.
// Then it is that of the next wider entries with one, if they all lead to the same.
func (m *SiteMap) PlaceIn(v *Service, p Place) Place {
	isServed := func(p Place) bool {
		return slices.ContainsFunc(m.places[p], func(name string) bool {
			at := func(e Endpoint) bool { return e.Site == name || slices.Contains(m.byName[name].Next, e.Site) }
			return slices.ContainsFunc(v.Endpoints, at) || slices.ContainsFunc(v.ByName, at)
		})
	}
	if p == DefaultPlace || v.Policy.Stay || isServed(p) {
		return p
	}
	var found []Place
	for seen, i := []Place{p}, 0; i < len(seen); i++ {
		if seen[i] == DefaultPlace || isServed(seen[i]) {
			found = append(found, seen[i])
			continue
		}
		for _, q := range m.wider[seen[i]] {
			if !slices.Contains(seen, q) {
				seen = append(seen, q)
			}
		}
	}
	if len(found) != 1 {
		return p
	}
	return found[0]
}

func placeName(sites []string) string {
	if len(sites) == 0 {
		return string(AreaDefault)
	}
	return strings.Join(sites, "+")
}

// With returns the map of other sites, or m if they are the same.
func (m *SiteMap) With(sites []Site) (*SiteMap, error) {
	if immutable.SameOrEmpty(m.sites, sites) || reflect.DeepEqual(m.sites, sites) {
		return m, nil
	}
	if len(sites) == 0 {
		return NoSites, nil
	}
	return NewSiteMap(sites)
}

// Sites returns all sites.
func (m *SiteMap) Sites() []Site { return m.sites }

// Site returns a site by name, or nil.
func (m *SiteMap) Site(name string) *Site { return m.byName[name] }

// Places returns the number of places, at least 1. Use it with range.
func (m *SiteMap) Places() Place { return Place(len(m.places)) }

// SitesOf returns the sites that serve a place when all is well, sorted. Only DefaultPlace may have none.
func (m *SiteMap) SitesOf(p Place) []string { return m.places[p] }

// Name names a place by its sites, as in "fra" or "ams+fra"; without any it is "default".
func (m *SiteMap) Name(p Place) string { return m.names[p] }

// Named returns the place with a name, and false if there is none.
func (m *SiteMap) Named(name string) (Place, bool) {
	i := slices.Index(m.names, name)
	return Place(max(i, 0)), i >= 0
}

// OfArea returns the place of an area, and false if no site names it.
func (m *SiteMap) OfArea(a Area) (Place, bool) {
	p, ok := m.areas[a]
	return p, ok
}

// OfPublisher returns the place whose answer a publisher gets.
func (m *SiteMap) OfPublisher(name string) Place { return m.publishers[name] }

// Networks yields each network that a site names, sorted by address and then by length.
func (m *SiteMap) Networks() iter.Seq2[netip.Prefix, Place] {
	return func(yield func(netip.Prefix, Place) bool) {
		for _, n := range m.networks {
			if !yield(n.network, n.place) {
				return
			}
		}
	}
}

// Order returns when the clients of a place use a site: 0 for their own, then one number for each of Next, then one for all others. allowed is false if
// they must not use it, because it is private or because of Policy.Stay. Private sites have the highest number.
func (m *SiteMap) Order(p Place, site string, stay bool) (order int, allowed bool) {
	own := m.places[p]
	if slices.Contains(own, site) {
		return 0, true
	}
	others := 1
	for _, name := range own {
		next := m.byName[name].Next
		if i := slices.Index(next, site) + 1; i > 0 && (order == 0 || i < order) {
			order = i
		}
		others = max(others, len(next)+1)
	}
	switch s := m.byName[site]; {
	case order > 0:
		return order, true
	case s != nil && s.Private():
		return others + 1, false
	}
	return others, !stay || len(own) == 0
}
