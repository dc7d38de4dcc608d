package google

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
)

// fits reports whether a zone has the visibility that the publisher asks for.
func (g *driver) fits(z googleZone) bool { return (z.Visibility == "private") == g.private }

// zonesForNames returns the zones among which that of a name is chosen.
func (g *driver) zonesForNames(ctx context.Context, managed map[rota.Name][]googleZone) ([]rota.Name, error) {
	shown, hidden := rest.SplitZones(managed, func(n rota.Name) bool { return slices.ContainsFunc(managed[n], g.fits) })
	if g.private {
		return shown, nil
	}
	var kept []rota.Name
	for _, zone := range hidden {
		public, _ := rota.LongestZone(zone, shown)
		switch inUse, err := g.privateInUse(ctx, zone, managed[zone][0], managed[public][slices.IndexFunc(managed[public], g.fits)]); {
		case err != nil:
			return nil, err
		case inUse:
			kept = append(kept, zone)
		}
	}
	return slices.Sorted(slices.Values(append(shown, kept...))), nil
}

// privateInUse reports whether a private zone keeps its names although it lies inside a public one. Older releases
// chose it without the key private, and an upgrade must not move inner addresses into the public zone. So it keeps them
// if it has a fence, and none of its hosts is public, too.
func (g *driver) privateInUse(ctx context.Context, name rota.Name, private, public googleZone) (bool, error) {
	inner, err := g.readableRecords(ctx, private)
	if err != nil {
		return false, err
	}
	fenced, hosts := false, map[rota.Name]bool{}
	for _, e := range inner {
		fenced = fenced || e.Key == provider.FenceKey(name)
		hosts[e.Key.Name] = hosts[e.Key.Name] || rest.IsAddressOrAlias(e.Key.Type)
	}
	if !fenced {
		return false, nil
	}
	outer, err := g.readableRecords(ctx, public)
	if err != nil {
		return false, err
	}
	return !slices.ContainsFunc(outer, func(e rest.Record) bool { return hosts[e.Key.Name] && rest.IsAddressOrAlias(e.Key.Type) }), nil
}

// readableRecords returns no records for a zone that rota may not read, because then it has not written there. One refusal does not prove that.
func (g *driver) readableRecords(ctx context.Context, z googleZone) ([]rest.Record, error) {
	for range 2 {
		if all, err := g.records(ctx, g.pathOf(z.Name)); err == nil || !provider.ReasonOf(err).IsRefusal() {
			return all, err
		}
	}
	return nil, nil
}
