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

// FindAtProvider returns what a hosted DNS has for a name. A resolver would not do: for a proxied name it has the addresses of the provider.
func FindAtProvider(ctx context.Context, kind, tokenFile string, name rota.Name) (*NameInDNS, error) {
	ctx, cancel := context.WithTimeout(ctx, ProviderTimeout)
	defer cancel()
	placeholder := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	text := firststeps.Configuration([]firststeps.Service{{Name: name, Addresses: placeholder, Provider: kind, Key: "file:" + tokenFile}})
	cfg, err := config.Parse("--provider", []byte(text), build.WithKinds(config.Options{}))
	if err != nil {
		return nil, err
	}
	p, err := ProviderFor(cfg, cfg.Publishers[0])
	if err != nil {
		return nil, err
	}
	return p.findName(ctx, name)
}

func (p *Provider) findName(ctx context.Context, name rota.Name) (*NameInDNS, error) {
	zone, err := p.Backend.Zone(ctx, name)
	if err != nil {
		return nil, err
	}
	z := &ProviderZone{Zone: zone, Names: []rota.Name{name}}
	if p.Read(ctx, z); z.Error != "" {
		return nil, errors.New(z.Error)
	}
	out := &NameInDNS{Zone: z.Zone, MinTTL: max(p.MinTTL, p.Backend.Capabilities().MinTTL)}
	for _, set := range z.Sets {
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
