package migrate

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
)

// siteClients are those of an area or of a network.
type siteClients struct {
	area    rota.Area
	network netip.Prefix
}

var allClients = siteClients{area: rota.AreaDefault}

func (c siteClients) String() string {
	if c.area != "" {
		return string(c.area)
	}
	return c.network.String()
}

// wider returns the next larger area or network, and at last allClients.
func (c siteClients) wider() siteClients {
	if c.network.Bits() > 0 {
		return siteClients{network: netip.PrefixFrom(c.network.Addr(), c.network.Bits()-1).Masked()}
	}
	continent := c.area.Continent()
	if continent != "" && len(c.area) > 2 {
		return siteClients{area: c.area[:2]}
	}
	return siteClients{area: cmp.Or(continent, rota.AreaDefault)}
}

// longestMatch returns the key that is nearest to c and includes it.
func longestMatch(entries map[siteClients]int, c siteClients) siteClients {
	for ; c != allClients; c = c.wider() {
		if _, ok := entries[c]; ok {
			break
		}
	}
	return c
}

// geoMap is a map of the plugin geoip: a list of datacenters for each client.
type geoMap struct {
	name        string
	datacenters []string
	lists       [][]string          // each once; the first is that of allClients
	entries     map[siteClients]int // positions in lists
	database    string
	byArea      bool // it has entries that need the database
	auto        bool // it has auto_dc_coords
	ignoreECS   bool
}

// find returns the position of the list for some clients.
func (m *geoMap) find(c siteClients) int { return m.entries[longestMatch(m.entries, c)] }

func (m *geoMap) set(c siteClients, order []string) {
	i := slices.IndexFunc(m.lists, func(l []string) bool { return slices.Equal(l, order) })
	if i < 0 {
		i, m.lists = len(m.lists), append(m.lists, order)
	}
	m.entries[c] = i
	m.byArea = m.byArea || c.area != "" && i > 0
}

var geoMapKeys = []string{"datacenters", "geoip2_db", "map", "nets", "ignore_ecs", "auto_dc_coords", "auto_dc_limit"}

// mapOf returns the map of a resource. That of metafo has one list for all clients.
func (g *gdnsdFile) mapOf(r metaResource) (*geoMap, error) {
	if r.plugin == "metafo" {
		return g.readMap(r.String(), r.tree)
	}
	name := r.str("map")
	if m := g.maps[name]; m != nil {
		return m, nil
	}
	t := g.plugins.get("geoip", "maps", name)
	if t == nil {
		return nil, g.source.errorf(r.line, "%s has the map %q; want one of those in maps", r, name)
	}
	for _, p := range t.pairs {
		if strings.HasPrefix(p.key, "geoip_db") || p.key == "city_no_region" {
			return nil, noEquivalent("rota reads only the databases of geoip2_db, not the older ones of geoip_db")
		}
		if !slices.Contains(geoMapKeys, p.key) {
			return nil, g.source.errorf(p.line, "gdnsd's maps have no key %q; they have %s", p.key, strings.Join(geoMapKeys, ", "))
		}
	}
	m, err := g.readMap(name, t)
	g.maps[name] = m
	return m, err
}

func (g *gdnsdFile) readMap(name string, t *tree) (m *geoMap, err error) {
	m = &geoMap{name: name, entries: map[siteClients]int{}, database: t.str("geoip2_db"), auto: t.get("auto_dc_coords") != nil}
	for _, item := range cmp.Or(t.get("datacenters"), &tree{}).list() {
		m.datacenters = append(m.datacenters, item.text)
	}
	if m.datacenters = unique(m.datacenters); len(m.datacenters) == 0 {
		return nil, g.source.errorf(t.line, "%s has no datacenters", name)
	}
	if m.ignoreECS, err = g.boolean(t, "ignore_ecs"); err != nil {
		return nil, err
	}
	if m.auto {
		g.doc.loseOne(name, "auto_dc_coords is not converted (write `at` in rota's sites), so clients without a list of their own get the order of `datacenters`, in these maps")
	}
	areas := cmp.Or(t.get("map"), &tree{kind: yaml.MappingNode})
	if areas.kind != yaml.MappingNode || !areas.empty() && m.database == "" {
		return nil, g.source.errorf(areas.line, "want map => { … } with a geoip2_db beside it")
	}
	if err := g.readArea(m, areas, nil, m.datacenters); err != nil {
		return nil, err
	}
	return m, g.readNets(m, t.get("nets"))
}

// readList reads a list of datacenters.
func (g *gdnsdFile) readList(m *geoMap, t *tree) (order []string, err error) {
	if t.kind == yaml.MappingNode {
		return nil, g.source.errorf(t.line, "this is %s; want a list of datacenters", t)
	}
	for _, item := range t.list() {
		if item.text == "auto" && m.auto {
			return m.datacenters, nil
		}
		if !slices.Contains(m.datacenters, item.text) {
			return nil, g.source.errorf(item.line, "the map %s has no datacenter %s; it has %s", m.name, item, strings.Join(m.datacenters, ", "))
		}
		order = append(order, item.text)
	}
	return unique(order), nil
}

// readArea reads the value at some keys of `map`, and all below it. above is the list that it inherits.
func (g *gdnsdFile) readArea(m *geoMap, t *tree, keys, above []string) (err error) {
	order, own := above, t
	if t.kind == yaml.MappingNode {
		own = t.get("default")
	}
	if own != nil {
		if order, err = g.readList(m, own); err != nil {
			return err
		}
	}
	area, continent := areaAt(keys)
	c, label := siteClients{area: area}, strings.Join(keys, "/")
	_, named := m.entries[c]
	switch {
	case area == "" && len(keys) == 1:
		return g.source.errorf(t.line, "%q is no continent; want AF, AN, AS, EU, NA, OC, SA or default", label)
	case len(keys) < 2 || area != "" && area.Continent() == continent:
		m.set(c, order)
	case slices.Equal(order, above): // it says nothing new
	case area == "":
		g.doc.loseOne(label, "rota knows only countries and two levels of subdivisions, so these places get the datacenters of the area around them")
	default:
		g.doc.loseOne(label, "gdnsd ignored a country if the database has it in another continent; rota does not, so check")
		if !named {
			m.set(c, order)
		}
	}
	if c.mayBeSubregion() {
		g.doc.change("if a region in `sites` lies inside another, as FR-75 in FR-IDF, each map that names the larger must name the smaller below it. Otherwise add it there and convert again.")
	}
	if skip, err := g.boolean(t, "skip_level"); err != nil || skip {
		g.doc.loseOne(path.Join(m.name, label), "rota has no skip_level, so only the default counts in")
		return err
	}
	for _, p := range t.pairs {
		if p.key == "default" || p.key == "skip_level" {
			continue
		}
		if err := g.readArea(m, p.value, append(slices.Clip(keys), p.key), order); err != nil {
			return err
		}
	}
	return nil
}

// mayBeSubregion reports whether c is a region that may lie inside another, which only the database knows. The countries here have one level.
func (c siteClients) mayBeSubregion() bool {
	return len(c.area) > 2 && c.area.Continent() != "" && !slices.Contains([]rota.Area{"AU", "BR", "CA", "CN", "DE", "IN", "RU", "US"}, c.area[:2])
}

// areaAt returns the area at some keys of `map`, or "" if rota has none, and the continent that the keys begin with.
func areaAt(keys []string) (area, continent rota.Area) {
	if len(keys) == 0 {
		return rota.AreaDefault, ""
	}
	continent = rota.ContinentOfCode(strings.ToUpper(keys[0]))
	switch last := keys[len(keys)-1]; {
	case len(keys) == 1:
		return continent, continent
	case len(keys) > 4 || len(keys[1]) != 2:
	case len(keys) == 2:
		area, _ = rota.ParseArea(last)
	case len(last) > 2 && last != strings.ToUpper(last) && last != strings.ToLower(last): // a city, even one as short as Ufa
	default:
		area, _ = rota.ParseArea(keys[1] + "-" + last)
	}
	return area, continent
}

// readNets reads `nets`: networks, or the name of a file with them.
func (g *gdnsdFile) readNets(m *geoMap, t *tree) error {
	if t == nil {
		return nil
	}
	if t.kind == yaml.ScalarNode {
		file, err := g.source.file(g.geoipPath(t.text))
		if err != nil {
			return g.source.errorf(t.line, "nets: %v", err)
		}
		g.doc.change("the networks of %s are copied into `sites`. If a program updates that file, let it write one for each site instead: `serves: [{file: PATH}]`.", t.text)
		if t, err = g.source.vscfFile(file, 0, new(maxValues)); err != nil {
			return err
		}
	}
	if t.kind != yaml.MappingNode {
		return g.source.errorf(t.line, "nets is %s; want NETWORK => DATACENTERS", t)
	}
	covering := 0 // length of the longest network so far that includes all of IPv4
	for _, p := range t.pairs {
		network, err := netip.ParsePrefix(p.key)
		if err != nil {
			return g.source.errorf(p.line, "%q is no network; want one such as 10.0.0.0/8", p.key)
		}
		order, err := g.readList(m, p.value)
		if err != nil {
			return err
		}
		if network = network.Masked(); network.Bits() >= 96 && network.Overlaps(v4Compatible) {
			network = netip.PrefixFrom(netip.AddrFrom4([4]byte(network.Addr().AsSlice()[12:])), network.Bits()-96)
		}
		if network == allIPv4 {
			covering = 96
		} else if network.Overlaps(v4Compatible) && network.Bits() >= covering {
			covering = network.Bits()
			m.set(siteClients{network: allIPv4}, order)
		}
		m.set(siteClients{network: network}, order)
	}
	return nil
}

var (
	allIPv4      = netip.MustParsePrefix("0.0.0.0/0")
	v4Compatible = netip.MustParsePrefix("::/96") // where gdnsd keeps IPv4, so ::/0 includes it
)

// geoipPath returns where gdnsd finds a file that a map names.
func (g *gdnsdFile) geoipPath(name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(path.Dir(g.source.name), "geoip", name)
}
