package probe

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestSource(t *testing.T) {
	at := serve(t, func(c net.Conn) { fmt.Fprint(c, c.RemoteAddr()) })
	bothWays(t, func(t *testing.T) {
		for source, seen := range map[string]string{"missing0 ::1 127.0.0.9 lo": "^127.0.0.9:", "lo": "^127.0.0.1:"} {
			expect(t, Options{}, at, rota.Check{Kind: rota.KindTCP, Source: strings.Fields(source), Expect: seen}, "up ok: answer matches")
		}
	})
}

func TestMissingSourceIsUnknown(t *testing.T) {
	for _, kind := range []rota.Kind{rota.KindTCP, rota.KindHTTPS, rota.KindUDP, rota.KindICMP} {
		check := rota.Check{Kind: kind, Source: []string{"192.0.2.1", "missing0"}}
		tr := expect(t, Options{}, nobody(t), check, "unknown permission: source: this machine has no usable address for 127.0.0.1 among 192.0.2.1, missing0")
		if !tr.onlyThisCheck {
			t.Errorf("%s: the vantage would abstain for other checks too", kind)
		}
	}
}

func TestChooseOrigin(t *testing.T) {
	prefix, addr := netip.MustParsePrefix, netip.MustParseAddr
	own := []ownAddress{{"lo", prefix("::1/128")}, {"eth0", prefix("192.0.2.1/24")}, {"eth0", prefix("fe80::1/64")}}
	for _, c := range []struct {
		sources, to string
		want        origin
	}{
		{"192.0.2.2 192.0.2.1 eth0", "198.51.100.1", origin{addr: addr("192.0.2.1")}},
		{"eth1 eth0", "198.51.100.1", origin{device: "eth0"}},
		{"192.0.2.1 eth0 ::1", "2001:db8::1", origin{}},
		{"fe80::1", "fe80::2%eth0", origin{addr: addr("fe80::1%eth0")}},
	} {
		if got := chooseOrigin(strings.Fields(c.sources), own, addr(c.to)); got != c.want {
			t.Errorf("%s to %s: %v, want %v", c.sources, c.to, got, c.want)
		}
	}
}
