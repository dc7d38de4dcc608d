package clients

import (
	"math/bits"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Map gives each address its place. It never changes, and one serves all services.
type Map struct {
	sites     *rota.SiteMap
	locations *Locations
	ranges    addressRanges[clientRange]

	// index[n>>shift] is the range of the lowest IPv4 address that begins like n. It leaves a few neighbouring ranges to search.
	index []uint32
	shift int
}

type clientRange struct {
	place rota.Place

	// The clients of private and embedding blocks may be answered by another address. So no range, and no scope, reaches into one from outside.
	inBlock bool
}

// NewMap combines sites and a database, which may be nil. It passes once over both.
func NewMap(sites *rota.SiteMap, locations *Locations) *Map {
	m := &Map{sites: sites, locations: locations}
	if locations == nil {
		locations = NewLocationsBuilder().Locations()
	}
	ofLocation := make([]rota.Place, len(locations.list))
	for i, l := range locations.list {
		_, ofLocation[i] = placeOfLocation(sites, l)
	}
	networks, blocks := networkRanges(sites), newAddressRanges[bool]()
	for _, block := range slices.SortedFunc(slices.Values(slices.Concat(privateBlocks, embeddingBlocks)), netip.Prefix.Compare) {
		blocks.set(block.Addr(), true)
		blocks.set(addressAfter(block), false)
	}
	places := overlay(&locations.ranges, &networks, func(location uint16, n *siteNetwork) rota.Place {
		if n != nil {
			return n.place
		}
		return ofLocation[location]
	})
	m.ranges = overlay(&places, &blocks, func(p rota.Place, inBlock bool) clientRange { return clientRange{p, inBlock} })
	m.ranges.shrink()
	m.makeIndex()
	return m
}

func (m *Map) makeIndex() {
	starts := m.ranges.v4.starts
	width := min(bits.Len(uint(len(starts))), 16)
	m.index, m.shift = make([]uint32, 1<<width+1), 32-width
	for i := range 1 << width {
		m.index[i] = uint32(rangeOf4(starts, uint32(i)<<m.shift))
	}
	m.index[1<<width] = uint32(len(starts) - 1)
}

// placeOfLocation returns the smallest area of a location that a site serves, if any, and its place.
func placeOfLocation(m *rota.SiteMap, l Location) (rota.Area, rota.Place) {
	areas := l.areas()
	for _, a := range append(areas[:], rota.AreaDefault) {
		if p, ok := m.OfArea(a); ok {
			return a, p
		}
	}
	return "", rota.DefaultPlace
}

// PlaceOf returns the place of a client that a database finds in an area, and in no smaller one.
func PlaceOf(m *rota.SiteMap, a rota.Area) rota.Place {
	l := Location{Continent: a}
	if continent := a.Continent(); continent != "" {
		l = Location{Region: a, Country: a[:2], Continent: continent}
	}
	_, p := placeOfLocation(m, l)
	return p
}

// siteNetwork is a network of a site, with the place of its clients.
type siteNetwork struct {
	network netip.Prefix
	place   rota.Place
}

// networkRanges gives each address the longest network of a site that contains it, or nil.
func networkRanges(m *rota.SiteMap) addressRanges[*siteNetwork] {
	out := newAddressRanges[*siteNetwork]()
	open := []*siteNetwork{nil} // each contains the next
	closeBefore := func(a netip.Addr) {
		for last := len(open) - 1; last > 0 && !open[last].network.Contains(a); last-- {
			out.set(addressAfter(open[last].network), open[last-1])
			open = open[:last]
		}
	}
	for network, place := range m.Networks() {
		n := &siteNetwork{network, place}
		closeBefore(n.network.Addr())
		out.set(n.network.Addr(), n)
		open = append(open, n)
	}
	closeBefore(netip.Addr{})
	return out
}

// SiteMap returns the sites that the map was made from. Its places are positions in them.
func (m *Map) SiteMap() *rota.SiteMap { return m.sites }

// Locations returns the database that the map was made from, or nil.
func (m *Map) Locations() *Locations { return m.locations }

// Find returns the place of a client, and the scope (RFC 7871): the length of the widest prefix of a in which every address has that place. It is never
// 0, and counts the bits before an embedded IPv4 address. Find does not allocate.
func (m *Map) Find(a netip.Addr) (place rota.Place, scope int) {
	// The prefix is one bit longer than what a has in common with the nearest addresses outside its range. At the ends of a family these wrap
	// around. That does no harm, because the blocks keep the first and the last range within their halves.
	a, offset, _ := EmbeddedIPv4(a)
	if a.Is4() {
		n, r, next := number4(a), &m.ranges.v4, uint32(0)
		first, last := m.index[n>>m.shift], m.index[n>>m.shift+1]
		i := int(first) + rangeOf4(r.starts[first:last+1], n)
		if i+1 < len(r.starts) {
			next = r.starts[i+1]
		}
		return r.values[i].place, offset + 1 + bits.LeadingZeros32(min(n^(r.starts[i]-1), n^next))
	}
	n, r, next := number6(a), &m.ranges.v6, uint128{}
	i := rangeOf6(r.starts, n)
	if i+1 < len(r.starts) {
		next = r.starts[i+1]
	}
	return r.values[i].place, 1 + max(n.commonBits(r.starts[i].previous()), n.commonBits(next))
}

// Explanation says why a client has its place.
type Explanation struct {
	Location
	Matched string // the network or area of a site that decides, which may be "default"; empty: none
	Place   rota.Place
	Scope   int
}

// Explain is Find with the reason.
func (m *Map) Explain(a netip.Addr) (c Explanation) {
	c.Place, c.Scope = m.Find(a)
	a, _, _ = EmbeddedIPv4(a.WithZone(""))
	c.Location = m.locations.Of(a)
	area, _ := placeOfLocation(m.sites, c.Location)
	c.Matched = string(area)
	for network := range m.sites.Networks() {
		if network.Contains(a) { // the last one is the longest
			c.Matched = network.String()
		}
	}
	return c
}
