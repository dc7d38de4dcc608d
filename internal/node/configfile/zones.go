package configfile

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Zones compares the zones in the file of one node with those in the state.
type Zones struct {
	NodeID    string // as in state.NodeZones
	Clustered bool   // the node has a cluster port

	// WithKeys returns the zones of a file with the public keys that this node has for them.
	WithKeys func(node string, d *config.DNS) state.NodeZones
}

// of returns the zones of a file, for an event.
func (z Zones) of(st *state.State, cfg *config.Config, edited bool) state.NodeZones {
	out := z.WithKeys(z.NodeID, cfg.DNS)
	out.Edited = edited
	if cfg.DNS == nil {
		return out
	}
	if z.Clustered {
		out.Zones = zonesForCluster(cfg.DNS, st.Revision().Zones(), edited)
	}
	for _, zone := range cfg.DNS.Zones {
		if zone.Serial != 0 {
			out.Serials = append(out.Serials, state.ZoneSerial{Zone: zone.Name, Serial: zone.Serial})
		}
	}
	out.Serials = st.SerialsAhead(out.Serials)
	return out
}

// AreIn reports whether a state has the zones of a file.
func (z Zones) AreIn(st *state.State, cfg *config.Config) bool {
	return zonesChange(st, z.of(st, cfg, true)) == nil
}

// check returns why the state would refuse the zones of a file.
func (z Zones) check(st *state.State, cfg *config.Config, edited bool) error {
	return st.CheckZones(zonesChange(st, z.of(st, cfg, edited)))
}

// missing returns the zones that a node adds to the state without an edit, or nil. A state lacks them after the node
// has joined, and after an upgrade from a release without zones in the state. The leader also puts upgradedZones in force; another node may
// lack the last edits.
func (z Zones) missing(st *state.State, cfg *config.Config, leads bool) *state.NodeZones {
	file := z.of(st, cfg, false)
	change := zonesChange(st, file)
	if change == nil && leads {
		if upgraded := upgradedZones(cfg.DNS, st.Revision().Zones(), file.Node); upgraded != nil {
			file.Zones = upgraded
			file.Edited = true
			change = zonesChange(st, file)
		}
	}
	if st.CheckZones(change) != nil {
		return nil // zoneTroubles reports it
	}
	return change
}

// zonesHashes returns state.ConfigHashes.Zones and Mark.Records. The first is that of the zones as earlier releases read them, because those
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

// zonesChange returns what an event needs of a file's zones, or nil.
func zonesChange(st *state.State, file state.NodeZones) *state.NodeZones {
	return st.Revision().Zones().Change(file)
}

// zoneTroubles says why a zone of the file is not in force. The comparison of services does not see dnssec and transfer.
func zoneTroubles(st *state.State, file state.NodeZones) []rota.Trouble {
	if err := st.CheckZones(zonesChange(st, file)); err != nil {
		return rota.TroublesOf(rota.TroubleZonesRefused, err)
	}
	for _, z := range file.Zones {
		in, known := st.Revision().Zones().Zone(z.Name)
		if known && in.Hash != z.Hash && (z.HasOneView() || in.HasOneView()) {
			return []rota.Trouble{{
				Kind: rota.TroubleZoneDiffers, Subject: z.Name.Short(),
				Cause:  fmt.Sprintf("zone %s in the file of this node differs from the one in force", z.Name.Short()),
				Advice: "copy the file that was edited last to this node, or edit this file to put it in force",
			}}
		}
	}
	return nil
}
