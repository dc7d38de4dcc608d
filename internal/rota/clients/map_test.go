package clients

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

//rota:norace the package has no goroutines

func TestPrivateBlock(t *testing.T) {
	for address, want := range map[string]string{
		"10.1.2.0": "10.0.0.0/8", "100.127.0.1": "100.64.0.0/10", "172.31.0.1": "172.16.0.0/12", "192.168.0.1": "192.168.0.0/16", "127.0.0.1": "127.0.0.0/8",
		"169.254.0.1": "169.254.0.0/16", "fd00::1": "fc00::/7", "fe80::1%eth0": "fe80::/10", "::1": "::1/128",
		"2002:a01:200::": "2002:a00::/24", "::ffff:10.1.2.0": "::ffff:10.0.0.0/104", "172.32.0.0": "", "a00::": "", "252.0.0.1": "",
	} {
		if got, ok := PrivateBlock(netip.MustParseAddr(address)); ok != (want != "") || ok && got.String() != want {
			t.Errorf("%s: got %v, want %q", address, got, want)
		}
	}
}

// clientMapOf takes each site as its name, followed by what it serves.
func clientMapOf(t testing.TB, l *Locations, lines ...string) *Map {
	var sites []rota.Site
	for _, line := range lines {
		words := strings.Fields(line)
		s := rota.Site{Name: words[0]}
		for _, w := range words[1:] {
			if p, err := netip.ParsePrefix(w); err == nil {
				s.Networks = append(s.Networks, p)
			} else {
				s.Areas = append(s.Areas, rota.Area(w))
			}
		}
		sites = append(sites, s)
	}
	m, err := rota.NewSiteMap(sites)
	if err != nil {
		t.Fatal(err)
	}
	return NewMap(m, l)
}

// fewLocations has 80.0.0.0/8 and the next four.
func fewLocations() *Locations {
	b := NewLocationsBuilder()
	for i, l := range []Location{
		{"FR-75", "FR-IDF", "FR", "europe"}, {"FR-77", "FR-IDF", "FR", "europe"}, {"", "FR-BRE", "FR", "europe"}, {"", "", "DE", "europe"}, {"", "", "JP", "asia"},
	} {
		n, _ := b.Number(l)
		b.Add(netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(80 + i)}), 8), n)
	}
	return b.Locations()
}

func TestClientMap(t *testing.T) {
	for name, c := range map[string]struct {
		m    *Map
		want map[string]string
	}{
		"RFC 7871 §7.2.1": {clientMapOf(t, nil, "a 1.2.0.0/20", "b 1.2.3.0/24", "c default"), map[string]string{
			"1.2.0.0": "a/23 1.2.0.0/20", "1.2.2.0": "a/24 1.2.0.0/20", "1.2.3.0": "b/24 1.2.3.0/24", "1.2.4.0": "a/22 1.2.0.0/20", "1.2.8.0": "a/21 1.2.0.0/20",
			"9.9.9.0": "c/7 default", "::ffff:1.2.3.0": "b/120 1.2.3.0/24", "64:ff9b::1.2.3.0": "b/120 1.2.3.0/24", "2002:102:300::": "b/40 1.2.3.0/24",
		}},
		"no scope covers a block": {clientMapOf(t, nil), map[string]string{
			"0.0.0.0": "default/5 ", "10.1.2.0": "default/8 ", "11.0.0.0": "default/8 ", "255.255.255.255": "default/3 ", "2003::": "default/16 ", "ffff::": "default/8 ",
		}},
		"the smallest area wins": {clientMapOf(t, fewLocations(), "a FR-75", "b FR-IDF", "c FR", "d europe", "e europe", "f default 80.128.0.0/9"), map[string]string{
			"80.0.0.0": "a/9 FR-75", "80.200.0.0": "f/9 80.128.0.0/9", "81.0.0.0": "b/8 FR-IDF", "82.0.0.0": "c/8 FR", "83.0.0.0": "d+e/8 europe", "84.0.0.0": "f/6 default",
		}},
		"the ends of the families": {clientMapOf(t, fewLocations(), "a 0.0.0.0/0 ffff::/16", "b 255.255.255.255/32 0.0.0.0/32 ::/0", "c FR 2001:db8::1/128"), map[string]string{
			"0.0.0.0": "b/32 0.0.0.0/32", "80.0.0.0": "a/3 0.0.0.0/0", "255.255.255.254": "a/32 0.0.0.0/0", "255.255.255.255": "b/32 255.255.255.255/32",
			"::": "b/128 ::/0", "ffff::1": "a/16 ffff::/16", "2001:db8::1": "c/128 2001:db8::1/128", "2001:db8::2": "b/127 ::/0",
		}},
	} {
		var restored Map
		b, _ := c.m.MarshalBinary()
		if err := restored.UnmarshalBinary(b); err != nil {
			t.Fatal(err)
		}
		for address, want := range c.want {
			a := netip.MustParseAddr(address)
			e := c.m.Explain(a)
			if got := fmt.Sprintf("%s/%d %s", c.m.SiteMap().Name(e.Place), e.Scope, e.Matched); got != want {
				t.Errorf("%s: %s: got %s, want %s", name, a, got, want)
			}
			if place, scope := restored.Find(a); place != e.Place || scope != e.Scope {
				t.Errorf("%s: %s: the stored map gives %d/%d", name, a, place, scope)
			}
			if testing.AllocsPerRun(100, func() { c.m.Find(a); PrivateBlock(a) }) > 0 {
				t.Errorf("%s: %s allocates", name, a)
			}
		}
	}
}

func TestMissingAreas(t *testing.T) {
	sites := []rota.Site{{Areas: []rota.Area{"US", "FR-75", "asia", rota.AreaDefault}}, {Areas: []rota.Area{"US", "DE-BY"}}}
	if got := fewLocations().Missing(sites); !slices.Equal(got, []rota.Area{"DE-BY", "US"}) {
		t.Error(got)
	}
}

func FuzzStoredRanges(f *testing.F) {
	locations, _ := fewLocations().MarshalBinary()
	if l := new(Locations); l.UnmarshalBinary(locations) != nil || !reflect.DeepEqual(l, fewLocations()) {
		f.Errorf("restored as %v", l)
	}
	clients, _ := clientMapOf(f, fewLocations(), "a FR").MarshalBinary()
	for _, b := range [][]byte{nil, locations, clients, locations[:9], clients[:9]} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m := new(Map)
		if l := new(Locations); l.UnmarshalBinary(b) == nil {
			m = clientMapOf(t, l, "a FR")
		} else if m.UnmarshalBinary(b) != nil {
			return
		}
		for _, a := range []string{"0.0.0.0", "80.0.0.1", "255.255.255.255", "::", "ffff::"} {
			m.Explain(netip.MustParseAddr(a))
		}
	})
}

// A million networks, of which neighbours never have the same site, and clients in random order.
func BenchmarkClientMap(b *testing.B) {
	for family, address := range map[string]func(n uint32) netip.Addr{
		"IPv4": func(n uint32) netip.Addr { return netip.AddrFrom4([4]byte{byte(n >> 12), byte(n >> 4), byte(n << 4)}) },
		"IPv6": func(n uint32) netip.Addr {
			return netip.AddrFrom16([16]byte{0x2a, byte(n >> 16), byte(n >> 8), byte(n)})
		},
	} {
		builder := NewLocationsBuilder()
		france, _ := builder.Number(Location{Country: "FR"})
		for n := range uint32(1 << 20) {
			builder.AddFrom(address(n), france*uint16(n%2))
		}
		m := clientMapOf(b, builder.Locations(), "a FR")
		b.Run(family+"/New", func(b *testing.B) {
			for b.Loop() {
				NewMap(m.sites, m.locations)
			}
		})
		b.Run(family+"/Find", func(b *testing.B) {
			for b.Loop() {
				m.Find(address(rand.Uint32() >> 12))
			}
		})
	}
}
