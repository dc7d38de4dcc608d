package rota

import "net/netip"

// MaxEndpoints is how many endpoints a configuration or files with targets may give to one service. Each verdict selects among all of them again.
const MaxEndpoints = 20_000

// addressIndex finds elements of a list by their address. The first searches read the list; later ones use a map, so that a search for each
// endpoint of a large service takes linear time in all.
type addressIndex[T any] struct {
	list      []T
	address   func(*T) netip.Addr
	searches  int
	positions map[netip.Addr]int
}

// searchesWithoutMap is also more than most services have endpoints.
const searchesWithoutMap = 32

// NewIndex returns an index of a list. address returns that of an element.
func NewIndex[T any](list []T, address func(*T) netip.Addr) addressIndex[T] {
	return addressIndex[T]{list: list, address: address}
}

// index returns an index of the candidates by address.
func (p *FamilyPick) index() addressIndex[Candidate] {
	return NewIndex(p.Candidates, func(m *Candidate) netip.Addr { return m.Address })
}

// position returns where the element with an address is, or -1.
func (x *addressIndex[T]) position(a netip.Addr) int {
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

// find returns the element with an address, or nil.
func (x *addressIndex[T]) find(a netip.Addr) *T {
	if i := x.position(a); i >= 0 {
		return &x.list[i]
	}
	return nil
}

// findAt is find for an address that is probably at position i, because the order of the configuration seldom changes.
func (x *addressIndex[T]) findAt(i int, a netip.Addr) *T {
	if i < len(x.list) && x.address(&x.list[i]) == a {
		return &x.list[i]
	}
	return x.find(a)
}

// indexedService is a service of which many endpoints are looked up.
type indexedService struct {
	*Service
	endpoints addressIndex[Endpoint]
}

func (v *Service) indexed() *indexedService {
	return &indexedService{v, NewIndex(v.Endpoints, func(e *Endpoint) netip.Addr { return e.Address })}
}
