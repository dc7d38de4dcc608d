package config

import (
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// byClient checks the policies of a service or template that depend on the client. v has its publishers.
func (b *serviceBuilder) byClient(v *rota.Service, n *syntax.Node, what string) {
	policy := n.Get("policy")
	if v.Policy.Stay {
		switch at, answer := policy.Get("stay").At, v.Safety.OnAllDown; {
		case !policy.Has("place"):
			b.Fail(at, "add place: nearest", "%s: stay needs place", what)
		case answer == rota.OnAllDownNone || answer == rota.OnAllDownFallback:
			b.Fail(at, "write safety: {on_all_down: keep} here, or remove stay",
				"%s: stay cannot be combined with on_all_down: %s: resolvers could keep the answer of one failed site for all clients", what, answer)
		default:
			b.sites.stay(at, what)
		}
	}
	if v.Policy.Place != "" {
		b.place(v, policy.Get("place").At, what)
	}
	if v.Policy.Pick == rota.PickSticky {
		b.sticky(v, policy, what)
	}
}

func (b *serviceBuilder) place(v *rota.Service, at syntax.Place, what string) {
	if len(b.sites.defined) == 0 && !b.sites.refused {
		b.Fail(at, "write sites: {NAME: {serves: [europe, default]}} at the top level", "%s: place needs sites, which says who serves which clients", what)
	}
	if v.Policy.ExpectUp > 0 {
		b.Fail(at, "remove one of them", "%s: place cannot be combined with expect_up, which gives all clients the same endpoints", what)
	}
	if slices.Contains(v.Publish, rota.Embedded) {
		b.wantsECS()
		if area := b.sites.firstArea; area != nil && b.lacksGeoIP() {
			b.Fail(area.At, "write dns: {geoip: PATH} with a database in MaxMind format (.mmdb)", "sites: without dns.geoip, rota cannot know which clients are in %s", area.Text)
		}
	}
	for p := range b.publishers.of(v) {
		if r := p.routing(); r != nil {
			b.sites.routable(p.Name, r)
		} else if p.Site == "" {
			b.Warn(at, viaCNAME+", or write site: NAME in the publisher", "%s: publisher %q cannot answer by client: all its clients get the answer for default", what, p.Name)
		}
	}
}

// viaCNAME is the usual way to answer by client for a name in another DNS.
const viaCNAME = "point a CNAME there to a service in a zone under dns.zones, unless the name is the apex of its zone"

func (b *serviceBuilder) sticky(v *rota.Service, policy *syntax.Node, what string) {
	if v.Policy.Answers > 1 {
		b.Fail(policy.Get("answers").At, "remove answers", "%s: pick: sticky answers with one address of each family, not with %d", what, v.Policy.Answers)
	}
	if slices.Contains(v.Publish, rota.Embedded) {
		b.wantsECS()
	}
	for p := range b.publishers.of(v) {
		b.Warn(policy.Get("pick").At, viaCNAME, "%s: publisher %q cannot answer by client: pick: sticky has no effect there", what, p.Name)
	}
}

// wantsECS gives the same warning for each service, so that it is shown once.
func (b *serviceBuilder) wantsECS() {
	if ecs := b.dns.Get("ecs"); b.dns != nil && !boolOr(ecs, false) {
		b.Warn(ecs.PlaceOr(b.dns.At), "write ecs: true", "dns: without ecs, place and sticky use the address of the resolver: all its users count as one client")
	}
}

func (b *serviceBuilder) lacksGeoIP() bool {
	old := b.dns.Child("geoip")
	return b.dns != nil && (!b.dns.Has("geoip") || old != nil && len(old.Entries) == 0)
}

// maxRoutedAreas is the 100 sets that Route 53 has for one name, without the set for all other clients.
const maxRoutedAreas = 99

// routable names the clients that a publisher cannot tell from others.
func (b *siteBuilder) routable(publisher string, r settings.Routing) {
	if first := b.uses("routing", publisher); !first || b.siteMap == nil {
		return
	}
	routed := map[rota.Area]bool{}
	for _, s := range b.written {
		at := b.defined[s.Name].At
		if lost := r.Unroutable(s); len(lost) > 0 {
			b.Warn(at, viaCNAME, "site %q: publisher %q cannot answer by %s: these clients get the answer for their country, their continent or default",
				s.Name, publisher, humanize.Names(lost, maxSuggested))
		}
		for _, a := range s.Areas {
			if a != rota.AreaDefault && len(r.Unroutable(rota.Site{Areas: []rota.Area{a}})) == 0 {
				routed[a] = true
			}
		}
	}
	if len(routed) > maxRoutedAreas {
		b.Fail(b.at, "use continents, and name only the countries that differ", "sites name %d regions, countries and continents, and publisher %q takes %d", len(routed), publisher, maxRoutedAreas)
	}
}

// endpoint checks the site of an endpoint of a service with place. n has the keys of the endpoint; if it is nil, at is where they are missing.
func (b *siteBuilder) endpoint(n *syntax.Node, at syntax.Place, what string) {
	switch site := n.Get("site"); {
	case len(b.defined) == 0: // reported at place
	case site != nil:
		b.known(site.Text, site.At, what)
	case n == nil:
		b.Fail(at, "write endpoint: {site: NAME}", "%s: with place, each endpoint needs a site", what)
	case n.Kind == syntax.Scalar:
		b.Fail(n.At, "write {address: ADDRESS, site: NAME}", "%s: with place, each endpoint needs a site", what)
	case !n.Has("site"):
		b.Fail(n.At, "add site: NAME", "%s: with place, each endpoint needs a site", what)
	}
}

// siteUse is a site in a service with or without stay.
type siteUse struct {
	site string
	stay bool
}

// placesOf returns a bit for each place whose clients may use a site.
func (b *siteBuilder) placesOf(u siteUse) *big.Int {
	if b.places[u] == nil {
		bits := new(big.Int)
		for p := range b.siteMap.Places() {
			if _, allowed := b.siteMap.Order(p, u.site, u.stay); allowed {
				bits.SetBit(bits, int(p), 1)
			}
		}
		b.places[u] = bits
	}
	return b.places[u]
}

// servesAll refuses a service that has no endpoint for some clients, in an address family that it has for others.
func (b *siteBuilder) servesAll(v *rota.Service, at syntax.Place, what string) {
	if b.siteMap == nil || v.Shared { // clusters add endpoints to a shared service
		return
	}
	const named = "endpoint" // a host name or an alias may have both families
	served, sites := map[string]*big.Int{}, map[string]bool{}
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		kind := named
		switch {
		case b.siteMap.Site(e.Site) == nil: // refused before
			return
		case e.Address.Zone() != "":
			continue
		case e.Address.Is4():
			kind = "IPv4 endpoint"
		case e.Address.Is6():
			kind = "IPv6 endpoint"
		}
		if sites[e.Site] = true; served[kind] == nil {
			served[kind] = new(big.Int)
		}
		served[kind].Or(served[kind], b.placesOf(siteUse{e.Site, v.Policy.Stay}))
	}
	if both := served[named]; both != nil && len(served) > 1 {
		delete(served, named)
		for _, bits := range served {
			bits.Or(bits, both)
		}
	}
	for _, kind := range sortedKeys(served) {
		bits := served[kind]
		for p := range b.siteMap.Places() {
			if bits.Bit(int(p)) == 0 {
				if b.OnlyCounted() {
					return
				}
				b.unserved(p, v.Policy.Stay, at, what+" has no "+kind)
			}
		}
	}
	if !v.Policy.Stay && len(sites) > 1 {
		b.wantsSecondSite(v, sites, at, what)
	}
}

// wantsSecondSite warns if some clients may use only one of the sites of a service.
func (b *siteBuilder) wantsSecondSite(v *rota.Service, sites map[string]bool, at syntax.Place, what string) {
	once, twice := new(big.Int), new(big.Int)
	for site := range sites {
		places := b.placesOf(siteUse{site: site})
		twice.Or(twice, new(big.Int).And(once, places))
		once.Or(once, places)
	}
	for p := range b.siteMap.Places() {
		if own := b.siteMap.SitesOf(p); len(own) > 0 && once.Bit(int(p)) == 1 && twice.Bit(int(p)) == 0 && b.siteMap.PlaceIn(v, p) == p {
			accepted := v.AcceptsRisk(rota.RiskInValidate(rota.WarnNoSecondSite).Condition)
			warnOfRisk(b.Report, accepted, at, "add one of its other sites to sites."+own[0]+".next",
				"%s has no second site for the clients of %s: its other sites serve only networks", what, b.siteMap.Name(p))
			return
		}
	}
}

// unserved says why the clients of a place may use none of the sites of a service.
func (b *siteBuilder) unserved(p rota.Place, stay bool, at syntax.Place, what string) {
	const private = "a site that serves only networks takes other clients only through next"
	own := b.siteMap.SitesOf(p)
	if len(own) == 0 {
		b.Fail(at, "add default to serves of a site that has one", "%s for the clients that no site serves: %s", what, private)
		return
	}
	why := private
	if stay {
		why = "with stay, they use only their own site and its next"
	}
	b.Fail(at, fmt.Sprintf("add one there, or add a site that has one to sites.%s.next", own[0]), "%s for the clients of %s: %s", what, strings.Join(own, " and "), why)
}

func hasPlace(v *rota.Service) bool { return v.Policy.Place != "" }

// unused warns of sites that change no answer.
func (b *siteBuilder) unused(c *Config) {
	if len(c.Spec.Sites) == 0 || c.Offer != nil {
		return
	}
	idle, asked := map[string]bool{}, false
	for _, s := range b.written {
		if len(s.Next) == 0 && len(s.Vantages) == 0 { // with these, a site without endpoints says where its clients go
			idle[s.Name] = true
		}
	}
	use := func(v *rota.Service, site string) {
		if hasPlace(v) {
			asked = true
			delete(idle, site)
		}
	}
	for _, f := range c.TargetFiles {
		if hasPlace(&f.Service) {
			return // their targets may have any site
		}
	}
	for _, t := range c.Spec.Registers {
		use(&t.Service, t.Endpoint.Site)
	}
	for _, k := range c.Kubernetes {
		use(&k.Service, k.Site)
	}
	for v := range c.Services.Like(hasPlace) {
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			use(v, e.Site)
		}
		if len(idle) == 0 {
			return
		}
	}
	if !asked {
		b.Warn(b.at, "write policy: {place: nearest} in a service", "sites has no effect: no service has place")
		return
	}
	for _, name := range sortedKeys(idle) {
		b.Warn(b.defined[name].At, "write site: "+name+" in an endpoint, or next: with the sites for its clients", "site %q has no endpoint in any service with place", name)
	}
}

// siteSpellings warns of sites that differ only in letter case. They are two sites, so a drain or the loss of one leaves out the endpoints of the other.
func (x *crossChecker) siteSpellings(root *syntax.Node) {
	firstOf, warned := map[string]string{}, map[string]bool{}
	differs := func(site string) bool {
		lower := strings.ToLower(site)
		if firstOf[lower] == "" {
			firstOf[lower] = site
		}
		return firstOf[lower] != site && !warned[site]
	}
	check := func(site string, at syntax.Place) {
		if differs(site) {
			warned[site] = true
			x.Warn(at, "if they are one site, write it the same way everywhere", "the sites %q and %q differ only in letter case, and count as two", firstOf[strings.ToLower(site)], site)
		}
	}
	for _, e := range anyKey.entries(root.Child("sites")) {
		check(e.Key, e.At)
	}
	owners := append(elements(root.Get("vantage").Get("agents").Get("accept")), root.Get("node"))
	for _, block := range elements(root.Get("discover")) {
		owners = append(owners, block, block.Get("endpoint"))
	}
	for _, n := range owners {
		if site := n.Get("site"); site != nil {
			check(site.Text, site.At)
		}
	}
	inOther := func(e rota.Endpoint) bool { return differs(e.Site) }
	for v := range x.c.Services.Like(func(v *rota.Service) bool {
		return slices.ContainsFunc(v.Endpoints, inOther) || slices.ContainsFunc(v.ByName, inOther)
	}) {
		at, _ := x.placeOf(v.Name)
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			check(e.Site, at)
		}
	}
}
