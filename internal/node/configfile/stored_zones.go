package configfile

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Earlier releases made other records from some zones (see config.DNS.Earlier), and stored data may still have those
// records and their hashes. This file keeps that difference from looking like an edit.

// zonesHashes returns Mark.Zones and Mark.Records. The first is that of the zones as earlier releases read them, because those
// compare it, too: an upgrade is not an edit.
func zonesHashes(d *config.DNS) (earlier, present string) {
	if d == nil {
		return "", ""
	}
	was, is := sha256.New(), sha256.New()
	for _, z := range d.Packed {
		was.Write([]byte(cmp.Or(d.Earlier[z.Name].Hash, z.Hash)))
		is.Write([]byte(z.Hash))
	}
	return hex.EncodeToString(was.Sum(nil)[:16]), hex.EncodeToString(is.Sum(nil)[:16])
}

// awaitsUpgrade reports whether the state has a zone as earlier releases read it, and never had it as this one does.
func awaitsUpgrade(all state.SharedZones, earlier, present rota.StaticZone) bool {
	return slices.ContainsFunc(all, func(z state.SharedZone) bool {
		return z.Hash == earlier.Hash && !slices.Contains(z.Former, present.Hash)
	})
}

// zonesForCluster returns the zones of a file, each as the cluster reads it at present. So the same file never gives a zone a second view.
func zonesForCluster(d *config.DNS, all state.SharedZones, edited bool) []rota.StaticZone {
	out := slices.Clone(d.Packed)
	for i, z := range out {
		if earlier, differs := d.Earlier[z.Name]; differs && !edited && awaitsUpgrade(all, earlier, z) {
			out[i] = earlier
		}
	}
	return out
}

// upgradedZones returns the zones that a node has in the state, after those that earlier releases read from the same file were read again. It returns nil if
// there are none. All other zones stay as they are in force, because the file may be outdated.
func upgradedZones(d *config.DNS, all state.SharedZones, node string) []rota.StaticZone {
	if d == nil || len(d.Earlier) == 0 {
		return nil
	}
	own, found := all.Of(node), false
	for _, z := range d.Packed {
		earlier, differs := d.Earlier[z.Name]
		if !differs || !awaitsUpgrade(all, earlier, z) {
			continue
		}
		if i := slices.IndexFunc(own, func(in rota.StaticZone) bool { return in.Hash == earlier.Hash }); i >= 0 {
			own[i], found = z, true
		}
	}
	if !found {
		return nil
	}
	return own
}
