package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// zones returns the zones of a file, for an event.
func (c *configFile) zones(cfg *config.Config, edited bool) state.NodeZones {
	out := c.keys.Zones(c.zonesID, cfg.DNS)
	if st := c.events.State(); c.clustered && cfg.DNS != nil {
		out.Zones = zonesForCluster(cfg.DNS, st.Revision().Zones(), st.Format(), edited)
	}
	for _, z := range cmp.Or(cfg.DNS, new(config.DNS)).Zones {
		if z.Serial != 0 {
			out.Serials = append(out.Serials, state.ZoneSerial{Zone: z.Name, Serial: z.Serial})
		}
	}
	out.Edited, out.Serials = edited, c.events.State().SerialsAhead(out.Serials)
	return out
}

// zonesHashes returns state.ConfigHashes.Zones and fileMark.Records. The first is that of the zones as earlier releases read them, because those
// compare it, too: neither an upgrade nor a downgrade is an edit.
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

// presentZonesSince is the first format whose nodes all read soa.ttl as the TTL of the SOA record alone.
const presentZonesSince = 8

// awaitsUpgrade reports whether the state has a zone as earlier releases read it, and never had it as this one does.
func awaitsUpgrade(all state.SharedZones, earlier, present rota.StaticZone) bool {
	return slices.ContainsFunc(all, func(z state.SharedZone) bool {
		return z.Hash == earlier.Hash && !slices.Contains(z.Former, present.Hash)
	})
}

// zonesForCluster returns the zones of a file, each as the cluster reads it at present. So the same file never gives a zone a second view.
func zonesForCluster(d *config.DNS, all state.SharedZones, format int, edited bool) []rota.StaticZone {
	out := slices.Clone(d.Packed)
	for i, z := range out {
		if earlier, differs := d.Earlier[z.Name]; differs && (format < presentZonesSince || !edited && awaitsUpgrade(all, earlier, z)) {
			out[i] = earlier
		}
	}
	return out
}

// upgradedZones returns the zones that a node has in the state, after those that earlier releases read from the same file were read again. It returns nil if
// there are none. All other zones stay as they are in force, because the file may be outdated.
func upgradedZones(d *config.DNS, all state.SharedZones, format int, node string) []rota.StaticZone {
	if d == nil || len(d.Earlier) == 0 || format < presentZonesSince {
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
	if !st.Revision().KnowsZones() {
		return nil
	}
	return st.Revision().Zones().Change(file)
}

// hasZonesIn reports whether a state has the zones of the file, or cannot have them because other nodes are older.
func (c *configFile) hasZonesIn(st *state.State) bool {
	return (c.clustered || st.Revision().KnowsZones()) && zonesChange(st, c.zones(c.current.config(), true)) == nil
}

// checkZones returns why the cluster would refuse the zones of a file at a reload.
func (c *configFile) checkZones(cfg *config.Config) error {
	st := c.events.State()
	return st.CheckZones(zonesChange(st, c.zones(cfg, c.shouldApply(cfg))))
}

// zoneTroubles says why a zone of the file is not in force. whyDiffers does not see dnssec and transfer.
func zoneTroubles(st *state.State, file state.NodeZones) []rota.Trouble {
	if err := st.CheckZones(zonesChange(st, file)); err != nil {
		return rota.TroublesOf("zones_refused", err)
	}
	for _, z := range file.Zones {
		switch in, known := st.Revision().Zones().Zone(z.Name); {
		case z.HasOneView() && st.Lead().Term > 0 && !st.Revision().KnowsZones():
			return []rota.Trouble{{
				Kind: "zone_awaits_upgrade", Subject: z.Name.Short(),
				Cause: fmt.Sprintf("zone %s: transfers and changes of DNSSEC keys begin when all nodes are upgraded", z.Name.Short()),
			}}
		case known && in.Hash != z.Hash && (z.HasOneView() || in.HasOneView()):
			return []rota.Trouble{{
				Kind: "zone_differs", Subject: z.Name.Short(),
				Cause:  fmt.Sprintf("zone %s in the file of this node differs from the one in force", z.Name.Short()),
				Advice: "copy the file that was edited last to this node, or edit this file to put it in force",
			}}
		}
	}
	return nil
}

// troubles says why the file is not in force.
func (c *configFile) troubles() []rota.Trouble {
	if found := zoneTroubles(c.events.State(), c.zones(c.current.config(), true)); found != nil {
		return found
	}
	if why := c.whyDiffers(); why != "" {
		return []rota.Trouble{{Kind: "config_differs", Cause: why}}
	}
	return nil
}

// zonesUntilEvent returns the name server's file during a reload. If it answers from its file, it needs the records of both configurations, so that a name that
// moves between static records and services always exists.
func (c *configFile) zonesUntilEvent(old, next *config.DNS) []nameserver.Zone {
	if len(c.events.State().Revision().Zones().Of(c.zonesID)) > 0 {
		return nameserverZones(next)
	}
	return mergeZones(nameserverZones(old), nameserverZones(next))
}

// keepZonesInState adds the zones of this node to a state that has none of them, until ctx ends: after it has joined, and when the last older node is upgraded.
// That is no edit, so no other node gets other records. On the leader it also puts upgradedZones in force, with a new serial.
func (own *ownLog) keepZonesInState(ctx context.Context) {
	n := own.node
	missing := func(st *state.State) *state.NodeZones {
		cfg := n.current.config()
		file := n.file.zones(cfg, false)
		if upgraded := upgradedZones(cfg.DNS, st.Revision().Zones(), st.Format(), file.Node); upgraded != nil && zonesChange(st, file) == nil {
			file.Zones, file.Edited = upgraded, true
		}
		if zones := zonesChange(st, file); st.CheckZones(zones) == nil {
			return zones
		}
		return nil // zoneTroubles reports it
	}
	for lifecycle.AwaitState(ctx, own.raft, func(st *state.State) bool { return missing(st) != nil }) {
		var err error
		n.reloading.Lock()
		if zones := missing(own.raft.State()); zones != nil && (!zones.Edited || n.Leads()) { // another node may lack the last edits
			_, err = own.appendUntilStop(ctx, state.Event{Kind: state.EventSpec, Reason: "configuration", Zones: zones})
		}
		n.reloading.Unlock()
		if err != nil && ctx.Err() == nil {
			n.log.Warn("the cluster could not store the zones of this node yet, so it answers from its own file", "again_in", applyAgainAfter, "err", err)
		}
		if clock.Pause(ctx, applyAgainAfter, nil) != nil { // also after a success: this node may not have the event yet
			return
		}
	}
}

// keepZonesAfterDowngrade is keepZonesInState for a single node. That stores its zones at each start, so only a downgrade removes them.
func (own *ownLog) keepZonesAfterDowngrade(ctx context.Context) error {
	if lifecycle.AwaitState(ctx, own.raft, func(st *state.State) bool { return st.Lead().Downgrade }) {
		own.keepZonesInState(ctx)
	}
	return nil
}
