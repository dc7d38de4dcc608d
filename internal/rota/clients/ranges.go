package clients

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
	"slices"
)

// ranges gives every address of one family a value. Neighbours have different values. K is an address as a number.
type ranges[K, V comparable] struct {
	starts []K // ascending, and the first is 0
	values []V
}

// set gives a value to all addresses from start on, which must not be lower than in the call before.
func (r *ranges[K, V]) set(start K, value V) {
	if last := len(r.starts) - 1; last >= 0 && r.starts[last] == start {
		r.starts, r.values = r.starts[:last], r.values[:last]
	}
	if last := len(r.starts) - 1; last < 0 || r.values[last] != value {
		r.starts, r.values = append(r.starts, start), append(r.values, value)
	}
}

// addressRanges gives every address a value. The ranges are numbered in the order of netip.Addr: IPv4 first.
type addressRanges[V comparable] struct {
	v4 ranges[uint32, V]
	v6 ranges[uint128, V]
}

func newAddressRanges[V comparable]() (r addressRanges[V]) {
	var zero V
	r.v4.set(0, zero)
	r.v6.set(uint128{}, zero)
	return r
}

// set ignores the zero Addr, which follows the last address of a family.
func (r *addressRanges[V]) set(start netip.Addr, value V) {
	switch {
	case start.Is4():
		r.v4.set(number4(start), value)
	case start.Is6():
		r.v6.set(number6(start), value)
	}
}

func (r *addressRanges[V]) len() int { return len(r.v4.starts) + len(r.v6.starts) }

func (r *addressRanges[V]) at(i int) (start netip.Addr, value V) {
	var b [16]byte
	if i < len(r.v4.starts) {
		binary.BigEndian.PutUint32(b[:], r.v4.starts[i])
		return netip.AddrFrom4([4]byte(b[:])), r.v4.values[i]
	}
	i -= len(r.v4.starts)
	binary.BigEndian.PutUint64(b[:], r.v6.starts[i].high)
	binary.BigEndian.PutUint64(b[8:], r.v6.starts[i].low)
	return netip.AddrFrom16(b), r.v6.values[i]
}

func (r *addressRanges[V]) valueOf(a netip.Addr) V {
	if a.Is4() {
		return r.v4.values[rangeOf4(r.v4.starts, number4(a))]
	}
	return r.v6.values[rangeOf6(r.v6.starts, number6(a))]
}

// shrink frees the room that append has reserved.
func (r *addressRanges[V]) shrink() {
	r.v4.starts, r.v4.values = slices.Clone(r.v4.starts), slices.Clone(r.v4.values)
	r.v6.starts, r.v6.values = slices.Clone(r.v6.starts), slices.Clone(r.v6.values)
}

// overlay returns the ranges in which each address has the combination of its values in a and b.
func overlay[A, B, V comparable](a *addressRanges[A], b *addressRanges[B], combine func(A, B) V) (out addressRanges[V]) {
	out.v4 = overlayFamily(a.v4, b.v4, func(x, y uint32) bool { return x < y }, combine)
	out.v6 = overlayFamily(a.v6, b.v6, func(x, y uint128) bool { return x.below(y) == 1 }, combine)
	return out
}

func overlayFamily[K, A, B, V comparable](a ranges[K, A], b ranges[K, B], less func(K, K) bool, combine func(A, B) V) (out ranges[K, V]) {
	var start K
	for i, j := 0, 0; ; {
		out.set(start, combine(a.values[i], b.values[j]))
		switch moreA, moreB := i+1 < len(a.starts), j+1 < len(b.starts); {
		case moreA && (!moreB || less(a.starts[i+1], b.starts[j+1])):
			i, start = i+1, a.starts[i+1]
		case moreB:
			j, start = j+1, b.starts[j+1]
		default:
			return out
		}
	}
}

// rangeOf4 returns the position of the last start that is not above n. It does not branch on the data: the processor cannot predict clients.
func rangeOf4(starts []uint32, n uint32) (i int) {
	for size := len(starts); size > 1; size -= size >> 1 {
		i += size >> 1 &^ int((int64(n)-int64(starts[i+size>>1]))>>63)
	}
	return i
}

// rangeOf6 is rangeOf4 for IPv6, whose networks are too close together for an index of leading bits. It reads three starts in each step, so that
// it waits for memory half as often.
func rangeOf6(starts []uint128, n uint128) (i int) {
	size := len(starts)
	for ; size >= 4; size -= 3 * (size >> 2) {
		quarter := size >> 2
		i += quarter * (3 - n.below(starts[i+quarter]) - n.below(starts[i+2*quarter]) - n.below(starts[i+3*quarter]))
	}
	for ; size > 1; size -= size >> 1 {
		i += size >> 1 & (n.below(starts[i+size>>1]) - 1)
	}
	return i
}

// addressAfter returns the first address above a network, or the zero Addr if its family has none.
func addressAfter(network netip.Prefix) netip.Addr {
	b := network.Addr().As16()
	for i, host := 15, network.Addr().BitLen()-network.Bits(); host > 0; i, host = i-1, host-8 {
		b[i] |= 0xff >> max(8-host, 0)
	}
	if network.Addr().Is4() {
		return netip.AddrFrom16(b).Unmap().Next()
	}
	return netip.AddrFrom16(b).Next()
}

type uint128 struct{ high, low uint64 }

func number4(a netip.Addr) uint32 {
	b := a.As4()
	return binary.BigEndian.Uint32(b[:])
}

func number6(a netip.Addr) uint128 {
	b := a.As16()
	return uint128{binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:])}
}

// below returns 1 if n is less than m, else 0.
func (n uint128) below(m uint128) int {
	_, borrow := bits.Sub64(n.low, m.low, 0)
	_, borrow = bits.Sub64(n.high, m.high, borrow)
	return int(borrow)
}

func (n uint128) previous() uint128 {
	low, borrow := bits.Sub64(n.low, 1, 0)
	return uint128{n.high - borrow, low}
}

// commonBits returns how many leading bits are the same.
func (n uint128) commonBits(m uint128) int {
	if n.high != m.high {
		return bits.LeadingZeros64(n.high ^ m.high)
	}
	return 64 + bits.LeadingZeros64(n.low^m.low)
}
