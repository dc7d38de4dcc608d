package clients

import (
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Location is what a database says about an address. Each field may be empty.
type Location struct {
	Subregion rota.Area // a part of Region, such as FR-75 in FR-IDF
	Region    rota.Area
	Country   rota.Area
	Continent rota.Area
}

// areas returns the smallest first.
func (l Location) areas() [4]rota.Area {
	return [...]rota.Area{l.Subregion, l.Region, l.Country, l.Continent}
}

// Locations is a whole location database. It never changes. Nil is a database that knows no address.
type Locations struct {
	list   []Location // the first is empty
	ranges addressRanges[uint16]
}

// Of returns the location of an address.
func (l *Locations) Of(a netip.Addr) Location {
	if l == nil {
		return Location{}
	}
	return l.list[l.ranges.valueOf(a)]
}

// Missing returns the areas that sites serve and in which the database has no address, sorted.
func (l *Locations) Missing(sites []rota.Site) (missing []rota.Area) {
	known := map[rota.Area]bool{rota.AreaDefault: true}
	if l != nil {
		for _, location := range l.list {
			for _, a := range location.areas() {
				known[a] = true
			}
		}
	}
	for _, s := range sites {
		for _, a := range s.Areas {
			if !known[a] {
				missing = append(missing, a)
			}
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// LocationsBuilder makes Locations. The addresses of each family must be added in ascending order.
type LocationsBuilder struct {
	made    Locations
	numbers map[Location]uint16
}

// NewLocationsBuilder returns a builder in which no address has a location.
func NewLocationsBuilder() *LocationsBuilder {
	return &LocationsBuilder{Locations{[]Location{{}}, newAddressRanges[uint16]()}, map[Location]uint16{{}: 0}}
}

// Number returns the number of a location: 0 for the empty one, and the next free one for a new one.
func (b *LocationsBuilder) Number(l Location) (uint16, error) {
	if _, ok := b.numbers[l]; !ok {
		if len(b.made.list) > math.MaxUint16 {
			return 0, fmt.Errorf("more than %d countries and regions", math.MaxUint16)
		}
		b.numbers[l], b.made.list = uint16(len(b.made.list)), append(b.made.list, l)
	}
	return b.numbers[l], nil
}

// Add gives a location to a network.
func (b *LocationsBuilder) Add(network netip.Prefix, number uint16) {
	b.AddFrom(network.Addr(), number)
	b.AddFrom(addressAfter(network), 0)
}

// AddFrom gives a location to all addresses of a family from start on.
func (b *LocationsBuilder) AddFrom(start netip.Addr, number uint16) { b.made.ranges.set(start, number) }

// Locations returns what was added.
func (b *LocationsBuilder) Locations() *Locations {
	made := b.made
	made.ranges.shrink()
	return &made
}
