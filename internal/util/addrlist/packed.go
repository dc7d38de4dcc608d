package addrlist

import "net/netip"

// Packed has addresses one after the other: for each the number of its bytes, 4 or 16, and these bytes. An address that does not fit, because it has a zone id
// or is none, takes one byte, 0, and stands elsewhere.
type Packed string

// fitsPacked reports whether Packed can have an address.
func fitsPacked(a netip.Addr) bool { return a.IsValid() && a.Zone() == "" }

// Unpackable returns an address that does not fit into Packed, or the zero value for others.
func Unpackable(a netip.Addr) netip.Addr {
	if fitsPacked(a) {
		return netip.Addr{}
	}
	return a
}

// Append adds an address to packed ones.
func Append(to []byte, a netip.Addr) []byte {
	switch {
	case !fitsPacked(a):
		return append(to, 0)
	case a.Is4():
		b := a.As4()
		return append(append(to, 4), b[:]...)
	default:
		b := a.As16()
		return append(append(to, 16), b[:]...)
	}
}

// Next returns the first address and the others. elsewhere counts if the address stands elsewhere.
func (p Packed) Next(elsewhere netip.Addr) (netip.Addr, Packed) {
	size := 1 + int(p[0])
	switch p[0] {
	case 4:
		return netip.AddrFrom4([4]byte([]byte(p[1:size]))), p[size:]
	case 16:
		return netip.AddrFrom16([16]byte([]byte(p[1:size]))), p[size:]
	}
	return elsewhere, p[size:]
}
