package rfc2136

import (
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// TestServerPolicies publishes to servers that do not apply updates exactly: they show them late because of inline
// signing, lower TTLs, or allow changes of only some names.
func TestServerPolicies(t *testing.T) {
	t.Parallel()
	allowed := func(zone string) []string { return []string{"_rota." + zone, "www." + zone, "mail." + zone} }
	for kind, zones := range map[peers.Kind][]peers.Zone{
		peers.BIND: {{Name: "signed.test.", Signed: true}, {Name: "capped.test.", MaxTTL: 300}, {Name: "some.test.", Only: allowed("some.test.")}},
		peers.Knot: {{Name: "signed.test.", Signed: true}, {Name: "some.test.", Only: allowed("some.test.")}},
	} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			s := peers.Start(t, kind, peers.Config{Zones: zones})
			var services []rota.Service
			for _, z := range zones {
				for _, host := range []string{"api.", "mail.", "www."} {
					v := publishtest.Service(host+z.Name, "192.0.2.1", "192.0.2.2")
					v.Zone, v.TTL = rota.MustParseName(z.Name), 600
					services = append(services, v)
				}
			}
			w := publishtest.NewSource(t, services...).Up("192.0.2.1", "192.0.2.2")
			k := peers.DefaultKey()
			b, err := New(Options{Servers: []string{s.Addr()}, Key: ours(k), Timeout: timeouts.Patient})
			if err != nil {
				t.Fatal(err)
			}
			o := providertest.FastOptions(w, b)
			o.ReadEvery, o.MaxBackoff = 100*time.Millisecond, 10*time.Second
			p := providertest.Run(t, o, 1)
			status := func(zone string) publish.ZoneStatus {
				for _, z := range p.Status().Zones {
					if z.Zone.String() == zone {
						return z
					}
				}
				return publish.ZoneStatus{}
			}
			follows := func(want ...string) {
				t.Helper()
				for _, v := range services {
					name, zone := v.Name.String(), v.Zone.String()
					if refused := name == "api.some.test."; !refused {
						testhelp.Until(t, name, func() bool { return slices.Equal(s.Lookup(name, dns.TypeA), want) })
						continue
					}
					testhelp.Until(t, "the name that the key may not change", func() bool {
						all := status(zone).Reasons
						return len(all) == 1 && all[0].Name == v.Name && all[0].Code == provider.CodeRefused && !all[0].InDoubt
					})
				}
			}
			follows("192.0.2.1", "192.0.2.2")
			w.Down("192.0.2.1")
			follows("192.0.2.2")
			for _, z := range zones {
				if z.Only != nil {
					continue
				}
				// Nothing is written while nothing changes, whatever the TTL has become.
				settled := func() publish.ZoneStatus {
					start := time.Now()
					testhelp.Until(t, z.Name+" is looked at", func() bool { return status(z.Name).LastSuccess.After(start) })
					return status(z.Name)
				}
				was := settled()
				if now := settled(); now.Fence != was.Fence || now.Repairs != 0 {
					t.Errorf("%s is written again: %+v, then %+v", z.Name, was, now)
				}
				if z.MaxTTL > 0 && was.Records[0].TTL != uint32(z.MaxTTL) {
					t.Errorf("the server did not cut the TTL: %v", was.Records)
				}
			}
		})
	}
}
