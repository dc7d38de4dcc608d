package direct

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// BIND is the resolver and the name server "here". Nothing listens at the address of "gone".
func TestLameServers(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "here A 127.0.0.1\ngone A 127.0.0.77\nboth A 127.0.0.1\nboth AAAA ::1\nlb NS here\n"},
	}})
	at := netip.MustParseAddrPort(b.Addr())
	d := newDelegatedServers(&ResolverClient{servers: []string{at.String()}}, at.Port())
	for _, c := range []struct {
		zone          rota.Name
		servers, want string
	}{
		{"example.org.", "here.example.org both.example.org", ""},
		{"example.org.", "here.example.org gone.example.org", "from this machine: gone.example.org 127.0.0.77 ("},
		{"lb.example.org.", "here.example.org", "here.example.org 127.0.0.1 (does not have the zone)"},
	} {
		found := firststeps.LameServers(c.zone, d.lame(t.Context(), c.zone, strings.Fields(c.servers)))
		if (len(found) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(found), c.want) || firststeps.Faulty(found) {
			t.Errorf("%s at %s: %v, want %q", c.zone, c.servers, found, c.want)
		}
	}
}
