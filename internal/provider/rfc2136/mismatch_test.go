package rfc2136

import (
	"cmp"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// PowerDNS compares prerequisites with the text in its database.
func TestPowerDNSStoresOtherText(t *testing.T) {
	t.Parallel()
	const records = `
long   30 IN AAAA 2001:0db8::1
long   30 IN AAAA 2001:0db8::2
shared 30 IN AAAA 2001:0db8::1
shared 30 IN AAAA 2001:0db8::2
lua    30 IN LUA  A "'192.0.2.1'"
random 30 IN LUA  A "'198.51.100.' .. math.random(250)"
plain  30 IN A    192.0.2.1
`
	for _, command := range []string{"", "nsupdate"} {
		t.Run("by "+command, func(t *testing.T) {
			t.Parallel()
			server := peers.Start(t, peers.PowerDNS, peers.Config{AsText: true, Zones: []peers.Zone{{Name: "example.test.", Text: records}}})
			o := Options{Servers: []string{server.Addr()}, Key: ours(peers.DefaultKey()), Timeout: timeouts.Patient}
			var b provider.Backend
			b, err := New(o)
			if command != "" {
				path := peers.Program(t, command, "bind9-dnsutils")
				b, err = NewNSUpdate(NSUpdateOptions{Command: []string{path}, Run: providertest.RunCommand, Servers: o})
			}
			if err != nil {
				t.Fatal(err)
			}
			services := []rota.Service{
				publishtest.Service("long.example.test", "2001:db8::1", "2001:db8::2"),
				publishtest.Service("lua.example.test", "192.0.2.1", "192.0.2.2"),
				publishtest.Service("plain.example.test", "192.0.2.1", "192.0.2.2"),
				publishtest.Service("shared.example.test", "2001:db8::1", "2001:db8::2"),
				publishtest.Service("random.example.test", "192.0.2.1", "192.0.2.2"),
			}
			services[3].Shared = true
			if command != "" { // Without the random record, the zone reads as before in the second attempt.
				services = services[:4]
			}
			slices.SortFunc(services, func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) })
			w := publishtest.NewSource(t, services...).Up("192.0.2.2", "2001:db8::2").Down("192.0.2.1", "2001:db8::1")
			p := providertest.Run(t, providertest.FastOptions(w, b), 1)

			testhelp.Until(t, "only two names are blamed", func() bool {
				var blamed []string
				for _, z := range p.Status().Zones {
					for _, r := range z.Reasons {
						blamed = append(blamed, r.Name.Short()+" "+string(r.Code))
					}
				}
				slices.Sort(blamed)
				blamed = slices.DeleteFunc(blamed, func(b string) bool { return b == "random.example.test mismatch" })
				return slices.Equal(blamed, []string{"lua.example.test mismatch", "shared.example.test mismatch"})
			})
			for _, c := range []struct {
				name string
				t    uint16
				want []string
			}{
				{"long", dns.TypeAAAA, []string{"2001:db8::2"}},
				{"plain", dns.TypeA, []string{"192.0.2.2"}},
				{"shared", dns.TypeAAAA, []string{"2001:db8::1", "2001:db8::2"}},
			} {
				if got := server.Lookup(c.name+".example.test.", c.t); !slices.Equal(got, c.want) {
					t.Errorf("%s has %q, want %q", c.name, got, c.want)
				}
			}
		})
	}
}
