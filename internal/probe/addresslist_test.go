package probe

import (
	"net/netip"
	"testing"
)

func TestAddressList(t *testing.T) {
	all := []netip.Addr{
		netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("0.0.0.0"),
		netip.MustParseAddr("fe80::1%eth0"),
		{},
		netip.MustParseAddr("::ffff:192.0.2.1"), netip.MustParseAddr("192.0.2.2"),
	}
	var l addressList
	check := func(all ...netip.Addr) {
		t.Helper()
		for i, want := range all {
			if got := l.at(i); got != want {
				t.Errorf("%d: %v, want %v", i, got, want)
			}
		}
	}
	l.changePlaces(placeChange{added: make([]int, len(all))}, func(n int) netip.Addr { return all[n] })
	check(all...)
	more := []netip.Addr{netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("192.0.2.3")}
	l.changePlaces(placeChange{removed: []int{1, 6}, added: []int{0, 3}}, func(n int) netip.Addr { return more[n] })
	check(more[0], all[0], all[2], all[3], more[1], all[4], all[5])
}
