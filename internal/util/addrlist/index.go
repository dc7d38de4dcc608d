package addrlist

import "net/netip"

// Index finds elements of a list by their address. The first searches read the list; later ones use a map, so that a search for each
// endpoint of a large service takes linear time in all.
type Index[T any] struct {
	list      []T
	address   func(*T) netip.Addr
	searches  int
	positions map[netip.Addr]int
}

// searchesWithoutMap is also more than most services have endpoints.
const searchesWithoutMap = 32

// NewIndex returns an index of a list. address returns that of an element.
func NewIndex[T any](list []T, address func(*T) netip.Addr) Index[T] {
	return Index[T]{list: list, address: address}
}

// Position returns where the element with an address is, or -1.
func (x *Index[T]) Position(a netip.Addr) int {
	if x.searches++; min(x.searches, len(x.list)) <= searchesWithoutMap {
		for i := range x.list {
			if x.address(&x.list[i]) == a {
				return i
			}
		}
		return -1
	}
	if x.positions == nil {
		x.positions = make(map[netip.Addr]int, len(x.list))
		for i := range x.list {
			x.positions[x.address(&x.list[i])] = i
		}
	}
	if i, ok := x.positions[a]; ok {
		return i
	}
	return -1
}

// Find returns the element with an address, or nil.
func (x *Index[T]) Find(a netip.Addr) *T {
	if i := x.Position(a); i >= 0 {
		return &x.list[i]
	}
	return nil
}

// FindAt is find for an address that is probably at position i, because the order of the configuration seldom changes.
func (x *Index[T]) FindAt(i int, a netip.Addr) *T {
	if i < len(x.list) && x.address(&x.list[i]) == a {
		return &x.list[i]
	}
	return x.Find(a)
}
