package selection

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
)

// TestStickyHashIsFixed: if this fails, clients change their endpoint between the nodes of two releases. Never change the wanted values.
func TestStickyHashIsFixed(t *testing.T) {
	const service = "www.example.org."
	rrs := []RR{
		{Address: netip.MustParseAddr("192.0.2.1"), Weight: 100},
		{Address: netip.MustParseAddr("2001:db8::1"), Weight: 100},
		{Target: "cdn.example.net.", Weight: 200},
		{Address: netip.MustParseAddr("192.0.2.2")},
		{Address: netip.MustParseAddr("192.0.2.3"), Weight: 900, Last: true},
	}
	reversed := slices.Clone(rrs)
	slices.Reverse(reversed)
	const (
		v4 = "1102202222110222202122112221121220002011 --------------s-----s--------s-s--s-----"
		v6 = "1220112020022211121122222020021212222120 ---------------------sss--s-s---s----s--"
	)
	for clients, want := range map[string]string{
		"198.51.%d.0": v4, "198.51.%d.255": v4, "::ffff:198.51.%d.1": v4, "64:ff9b::198.51.%d.1": v4, "2002:c633:%x01::1": v4,
		"2001:db8:0:%x00::": v6, "2001:db8:0:%xff::1": v6,
	} {
		for _, order := range [][]RR{rrs, reversed} {
			var picks, spills []byte
			for i := range 40 {
				client := netip.MustParseAddr(fmt.Sprintf(clients, i))
				picks, spills = fmt.Append(picks, slices.Index(rrs, StickyRR(service, client, order))), append(spills, '-')
				if Spills(service, client, 30) {
					spills[i] = 's'
				}
			}
			if got := fmt.Sprintf("%s %s", picks, spills); got != want {
				t.Errorf("%s:\ngot  %s\nwant %s", clients, got, want)
			}
		}
	}
}

func TestSpillsAShareOfNetworks(t *testing.T) {
	for percent, tolerance := range map[int]int{0: 0, 5: 100, 50: 200, 100: 0} {
		spilled := 0
		for i := range 10_000 {
			if client := netip.AddrFrom4([4]byte{11, byte(i >> 8), byte(i)}); Spills("a.test.", client, percent) {
				spilled++
				if !Spills("a.test.", client, percent+1) {
					t.Fatalf("%v returns when more than %d %% spill", client, percent)
				}
			}
		}
		if want := 100 * percent; spilled < want-tolerance || spilled > want+tolerance {
			t.Errorf("%d of 10,000 networks spill, want %d %%", spilled, percent)
		}
	}
}
