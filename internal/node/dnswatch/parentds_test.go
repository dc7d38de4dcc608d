package dnswatch

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

func TestWhoIsAskedForTheDS(t *testing.T) {
	zones := []config.Zone{
		{Name: "example.org.", Transfer: &config.Transfer{Notify: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.2:53")}}},
		{Name: "a.example.org."},
		{Name: "b.a.example.org."},
		{Name: "c.example.org.", ParentServers: []string{"192.0.2.3:53"}},
		{Name: "internal.", Undelegated: true},
	}
	for _, c := range []struct {
		zone      rota.Name
		reachable bool
		want      string // empty: the servers are looked up
	}{
		{"example.org.", true, ""},
		{"example.org.", false, "unknown"},
		{"a.example.org.", true, "127.0.0.1:53 192.0.2.2:53"},
		{"b.a.example.org.", false, "127.0.0.1:53"},
		{"c.example.org.", false, "192.0.2.3:53"},
		{"internal.", true, "no-parent"},
		{"example.net.", true, "unknown"},
	} {
		from := dsSource(zones, c.zone, []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:53")}, c.reachable)
		got := strings.Join(from.Servers, " ")
		if from.Fixed != nil {
			got = string(new(dnssec.SignedZone).Trust(*from.Fixed))
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
