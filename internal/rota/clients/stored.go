package clients

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"net/netip"

	"github.com/rota-dns/rota/internal/rota"
)

// The tables are stored for the next start. Their files have a checksum and the number of a format, which must grow when anything here changes.

var errStoredRanges = errors.New("the stored ranges of addresses are damaged")

// appendRanges appends for each range the length of its first address, that address, and its value in two octets.
func appendRanges[V comparable](b []byte, r *addressRanges[V], number func(V) uint16) []byte {
	for i := range r.len() {
		start, value := r.at(i)
		b = append(append(b, byte(start.BitLen()/8)), start.AsSlice()...)
		b = binary.BigEndian.AppendUint16(b, number(value))
	}
	return b
}

// readRanges is the reverse of appendRanges. All numbers must be below limit.
func readRanges[V comparable](b []byte, limit int, value func(uint16) V) (addressRanges[V], error) {
	r := newAddressRanges[V]()
	var last netip.Addr
	for len(b) > 0 {
		end := 1 + int(b[0])
		if len(b) < end+2 {
			return r, errStoredRanges
		}
		start, _ := netip.AddrFromSlice(b[1:end])
		number := binary.BigEndian.Uint16(b[end:])
		if !last.Less(start) || int(number) >= limit {
			return r, errStoredRanges
		}
		r.set(start, value(number))
		last, b = start, b[end+2:]
	}
	if !last.Is6() {
		return r, errStoredRanges
	}
	r.shrink()
	return r, nil
}

// MarshalBinary returns what Find needs.
func (m *Map) MarshalBinary() ([]byte, error) {
	return appendRanges(nil, &m.ranges, func(r clientRange) uint16 {
		if r.inBlock {
			return 1<<8 | uint16(r.place)
		}
		return uint16(r.place)
	}), nil
}

// UnmarshalBinary makes a map that is only good for Find: it has neither the sites nor the database.
func (m *Map) UnmarshalBinary(b []byte) error {
	ranges, err := readRanges(b, 2<<8, func(n uint16) clientRange { return clientRange{rota.Place(n), n>>8 == 1} })
	if err == nil {
		*m = Map{sites: rota.NoSites, ranges: ranges}
		m.makeIndex()
	}
	return err
}

// MarshalBinary returns the whole database.
func (l *Locations) MarshalBinary() ([]byte, error) {
	list, err := json.Marshal(l.list)
	b := append(binary.AppendUvarint(nil, uint64(len(list))), list...)
	return appendRanges(b, &l.ranges, func(n uint16) uint16 { return n }), err
}

// UnmarshalBinary is the reverse of MarshalBinary.
func (l *Locations) UnmarshalBinary(b []byte) (err error) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) || json.Unmarshal(b[n:][:size], &l.list) != nil {
		return errStoredRanges
	}
	l.ranges, err = readRanges(b[n:][size:], len(l.list), func(n uint16) uint16 { return n })
	return err
}
