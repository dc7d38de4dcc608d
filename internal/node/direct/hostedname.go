package direct

import (
	"context"
	"errors"
	"net/netip"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
)

// OpenPublisher connects to the DNS in which a new service would be published. The key of the service must be empty,
// or have the form file:PATH with an absolute path.
func OpenPublisher(s firststeps.Service) (*Provider, error) {
	s = firststeps.Service{
		Name: s.Name, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Zone: s.Zone, Server: s.Server, Key: s.Key,
		Provider: s.Provider, ProviderURL: s.ProviderURL, Insecure: s.Insecure,
	}
	cfg, err := config.Parse("--provider", []byte(firststeps.Configuration([]firststeps.Service{s})), build.WithKinds(config.Options{}))
	if err != nil {
		return nil, err
	}
	return ProviderFor(cfg, cfg.Publishers[0])
}

// Find returns what a hosted DNS has for a name. A resolver would not do: for a proxied name it has the addresses of the provider.
func (p *Provider) Find(ctx context.Context, name rota.Name) (*NameInDNS, error) {
	ctx, cancel := context.WithTimeout(ctx, ProviderTimeout)
	defer cancel()
	zone, err := p.Backend.Zone(ctx, name)
	if err != nil {
		return nil, err
	}
	z := &ProviderZone{Zone: zone, Names: []rota.Name{name}}
	if p.Read(ctx, z); z.Error != "" {
		return nil, errors.New(z.Error)
	}
	out := &NameInDNS{Zone: z.Zone, MinTTL: max(p.MinTTL, p.Backend.Capabilities().MinTTL, z.minTTL)}
	for _, set := range z.Sets {
		out.Proxied = out.Proxied || p.Type == "cloudflare" && z.anyTTL[set.Key()] // only its proxy takes over the TTL
		for _, data := range set.Data {
			if set.Type == rota.TypeCNAME {
				out.Alias = rota.Name(data)
			} else if a, err := netip.ParseAddr(data); err == nil {
				out.add(a.AsSlice(), set.TTL)
				out.FixedTTL = out.FixedTTL || z.anyTTL[set.Key()]
			}
		}
	}
	return out, nil
}
