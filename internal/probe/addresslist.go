package probe

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
)

// addressList has the addresses of targets. An IPv4 address needs 4 bytes here; a netip.Addr has 24.
type addressList struct {
	v4     [][4]byte // of each target; 0.0.0.0: the address is in others
	others []placedAddress
}

// placedAddress is the address of the target at a place.
type placedAddress struct {
	place uint32
	addr  netip.Addr
}

// changePlaces removes and adds addresses. added returns the new one with a number.
func (l *addressList) changePlaces(c placeChange, added func(n int) netip.Addr) {
	l.v4 = changePlaces(l.v4, c, [4]byte{})
	l.others = slices.DeleteFunc(l.others, func(a placedAddress) bool {
		_, removed := slices.BinarySearch(c.removed, int(a.place))
		return removed
	})
	for i := range l.others {
		l.others[i].place = c.after(l.others[i].place)
	}
	for n := range c.added {
		if a, place := added(n), c.ofAdded(n); a.Is4() && !a.IsUnspecified() {
			l.v4[place] = a.As4()
		} else {
			l.others = append(l.others, placedAddress{uint32(place), a})
		}
	}
	slices.SortFunc(l.others, func(a, b placedAddress) int { return cmp.Compare(a.place, b.place) })
}

// at returns the address of the target at a place.
func (l *addressList) at(i int) netip.Addr {
	if v4 := l.v4[i]; v4 != [4]byte{} {
		return netip.AddrFrom4(v4)
	}
	at, _ := slices.BinarySearchFunc(l.others, uint32(i), func(a placedAddress, i uint32) int { return cmp.Compare(a.place, i) })
	return l.others[at].addr
}

// all yields each place with its address, in no order.
func (l *addressList) all() iter.Seq2[int, netip.Addr] {
	return func(yield func(int, netip.Addr) bool) {
		for i, v4 := range l.v4 {
			if v4 != [4]byte{} && !yield(i, netip.AddrFrom4(v4)) {
				return
			}
		}
		for _, a := range l.others {
			if !yield(int(a.place), a.addr) {
				return
			}
		}
	}
}
