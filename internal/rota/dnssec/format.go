package dnssec

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota/feature"
)

// NeedsFormat8 reports whether nodes before that format would ignore a part of the zone.
func (z SignedZone) NeedsFormat8() bool {
	return z.GiveUp || z.Hold != "" || len(z.Others) > 0 || z.OthersTTL != 0 || slices.ContainsFunc(z.Keys, func(k ZoneKey) bool { return k.NoDS })
}

// InFormat returns the zone without what nodes of a format do not know.
func (z SignedZone) InFormat(format int) SignedZone {
	if !feature.SigningHolds.In(format) {
		z.GiveUp, z.Hold, z.Others, z.OthersTTL, z.Keys = false, "", nil, 0, slices.Clone(z.Keys)
		for i := range z.Keys {
			z.Keys[i].NoDS = false
		}
	}
	return z
}

// WithoutFormat8 returns the zones as nodes before that format know them.
func (all SignedZones) WithoutFormat8() (out SignedZones) {
	for _, z := range all {
		out = append(out, z.InFormat(7))
	}
	return out
}
