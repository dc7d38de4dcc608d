package addrlist

import (
	"net/netip"
	"testing"
)

func numberedAddress(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
}

// A search for each address of a list reads each element a few times, however long the list is.
func TestAddressIndexTakesLinearTime(t *testing.T) {
	for _, n := range []int{0, 3, 5000} {
		reads := 0
		x := Index[netip.Addr]{address: func(a *netip.Addr) netip.Addr { reads++; return *a }}
		for i := range n {
			x.list = append(x.list, numberedAddress(i))
		}
		for i := n - 1; i >= 0; i-- {
			if got := x.Position(numberedAddress(i)); got != i {
				t.Fatalf("address %d of %d is found at %d", i, n, got)
			}
		}
		if got := x.Find(numberedAddress(n)); got != nil {
			t.Errorf("%v is found, and not in the list", got)
		}
		if reads > 2*searchesWithoutMap*n {
			t.Errorf("%d elements were read %d times", n, reads)
		}
	}
}
