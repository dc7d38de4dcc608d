package membership

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
)

func TestAdvertised(t *testing.T) {
	for _, c := range []struct{ listen, advertise, want, err string }{
		{"127.0.0.1:3648", "", "127.0.0.1:3648", ""},
		{"[::1]:3648", "", "[::1]:3648", ""},
		{"ns1.example.org:3648", "", "ns1.example.org:3648", ""},
		{":3648", "192.0.2.1:1", "192.0.2.1:1", ""},
		{"nonsense", "", "", "host:port"},
	} {
		got, err := Advertised(config.Cluster{Listen: c.listen, Advertise: c.advertise})
		if got != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
	for _, c := range []struct{ machine, want, err string }{
		{"127.0.0.1/8 ::1/128", "", "no address"},
		{"", "", "no address"},
		{"127.0.0.1/8 192.0.2.1/24 fe80::1/64", "192.0.2.1:7", ""},
		{"192.0.2.1/24 2001:db8::1/64 2001:db8::2/64", "192.0.2.1:7", ""},
		{"2001:db8::1/64", "[2001:db8::1]:7", ""},
		{"192.0.2.1/24 198.51.100.1/24", "", "several addresses (192.0.2.1:7, 198.51.100.1:7)"},
		{"2001:db8::2/64 2001:db8::1/64", "", "several addresses"},
		{"169.254.1.1/16", "", "no address"},
	} {
		var all []net.Addr
		for _, a := range strings.Fields(c.machine) {
			ip, n, err := net.ParseCIDR(a)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, &net.IPNet{IP: ip, Mask: n.Mask})
		}
		got, err := onlyAddress(all, "7")
		if got != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

func TestCurrentAddress(t *testing.T) {
	for _, c := range []struct {
		name, machine, known string
		others               bool
		source, want         string
	}{
		{"one address", "192.0.2.1/24", "192.0.2.1:7", true, "", "192.0.2.1:7"},
		{"a bridge and a VPN came", "172.17.0.1/16 192.0.2.1/24 10.8.0.2/24", "192.0.2.1:7", true, "10.8.0.2", "192.0.2.1:7"},
		{"another port", "192.0.2.1/24", "192.0.2.1:6", true, "", "192.0.2.1:7"},
		{"moved", "192.0.2.9/24", "192.0.2.1:7", true, "192.0.2.9", "192.0.2.9:7"},
		{"moved, with a bridge", "172.17.0.1/16 192.0.2.9/24", "192.0.2.1:7", true, "192.0.2.9", "192.0.2.9:7"},
		{"the network is still to come", "172.17.0.1/16", "192.0.2.1:7", true, "", "192.0.2.1:7"},
		{"no address at all yet", "127.0.0.1/8", "192.0.2.1:7", false, "", "192.0.2.1:7"},
		{"the only node moved", "192.0.2.9/24", "192.0.2.1:7", false, "", "192.0.2.9:7"},
		{"IPv6", "2001:db8::1/64 2001:db8::2/64 192.0.2.1/24", "[2001:db8::1]:7", true, "192.0.2.1", "[2001:db8::1]:7"},
		{"known at no address", "192.0.2.1/24 192.0.2.2/24", "", false, "", "192.0.2.1:7"},
	} {
		var sources []netip.Addr
		if c.source != "" {
			sources = append(sources, netip.MustParseAddr(c.source))
		}
		var machine []net.Addr
		for _, a := range strings.Fields(c.machine) {
			ip, n, err := net.ParseCIDR(a)
			if err != nil {
				t.Fatal(err)
			}
			machine = append(machine, &net.IPNet{IP: ip, Mask: n.Mask})
		}
		if got := currentAddress(machine, "7", c.known, c.others, func() []netip.Addr { return sources }); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
