package configfile

import (
	"fmt"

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
				Advice: "copy the file that was edited last to this node, or run `rota reload --force` to put this file in force",
			}}
		}
	}
	return nil
}
