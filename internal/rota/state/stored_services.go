package state

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// storedService returns a service of an event or a snapshot with the fields that its stored form may lack.
func storedService(v rota.Service) rota.Service {
	v.Safety.MaxChange = cmp.Or(v.Safety.MaxChange, rota.DefaultMaxChange())
	v.Safety.OnAllDown = cmp.Or(v.Safety.OnAllDown, rota.OnAllDownWrittenKeep) // as after encoding and decoding
	return withStoredAliases(v)
}

func withStoredAliases(v rota.Service) rota.Service {
	if len(v.ByName) > 0 {
		v.ByName, v.Endpoints = rota.StoredAliases(v.ByName), rota.StoredAliases(v.Endpoints)
	}
	return v
}

// storedDiscovered applies withStoredAliases to a copy of the list.
func storedDiscovered(all []DiscoveredService) []DiscoveredService {
	all = slices.Clone(all)
	for i := range all {
		all[i].Service = withStoredAliases(all[i].Service)
	}
	return all
}
