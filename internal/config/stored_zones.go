package config

import "github.com/rota-dns/rota/internal/rota"

// Stored data may have zones and their hashes as earlier releases read them from the same file.

// asEarlier returns the zone as the releases up to format 7 read it: soa.ttl replaced the zone's ttl, and so was the TTL of NS records, too.
func (z Zone) asEarlier() Zone {
	if z.SOATTLKey {
		z.TTL = z.SOA().Hdr.Ttl
	}
	return z
}

// packEarlier returns DNS.Earlier.
func packEarlier(zones []*zone, packed []rota.StaticZone) map[rota.Name]rota.StaticZone {
	var out map[rota.Name]rota.StaticZone
	for i, z := range zones {
		if !z.SOATTLKey {
			continue
		}
		earlier := z.asEarlier().pack()
		if earlier.Hash == packed[i].Hash {
			continue
		}
		if packed[i].Records == nil { // too large for the state
			earlier.Records = nil
		}
		if out == nil {
			out = map[rota.Name]rota.StaticZone{}
		}
		out[z.Name] = earlier
	}
	return out
}
