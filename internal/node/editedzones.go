package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// zonesID returns state.NodeZones.Node.
func zonesID(raft *cluster.Node, clustered bool) string {
	if !clustered {
		return ""
	}
	return raft.ID()
}

// zones returns the zones of a file, for an event.
func (c *configFile) zones(cfg *config.Config, edited bool) state.NodeZones {
	out := c.keys.Zones(zonesID(c.raft, c.clustered), cfg.DNS)
	for _, z := range cmp.Or(cfg.DNS, new(config.DNS)).Zones {
		if z.Serial != 0 {
			out.Serials = append(out.Serials, state.ZoneSerial{Zone: z.Name, Serial: z.Serial})
		}
	}
	out.Edited, out.Serials = edited, c.raft.State().SerialsAhead(out.Serials)
	return out
}

// zonesHash returns state.ConfigHashes.Zones.
func zonesHash(d *config.DNS) string {
	if d == nil {
		return ""
	}
	sum := sha256.New()
	for _, z := range d.Packed {
		sum.Write([]byte(z.Hash))
	}
	return hex.EncodeToString(sum.Sum(nil)[:16])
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
	st := c.raft.State()
	return st.CheckZones(zonesChange(st, c.zones(cfg, c.shouldApply(cfg))))
}

// zonesTrouble says why a zone of the file is not in force, or returns "". whyDiffers does not see dnssec and transfer.
func zonesTrouble(st *state.State, file state.NodeZones) string {
	if err := st.CheckZones(zonesChange(st, file)); err != nil {
		return err.Error()
	}
	for _, z := range file.Zones {
		switch in, known := st.Revision().Zones().Zone(z.Name); {
		case z.HasOneView() && st.Lead().Term > 0 && !st.Revision().KnowsZones():
			return fmt.Sprintf("zone %s: transfers and changes of DNSSEC keys begin when all nodes are upgraded", z.Name.Short())
		case known && in.Hash != z.Hash && (z.HasOneView() || in.HasOneView()):
			return fmt.Sprintf("zone %s in the file of this node differs from the one in force: copy the file that was edited last to this node, or edit this file to put it in force", z.Name.Short())
		}
	}
	return ""
}

// trouble says why the file is not in force, or returns "".
func (c *configFile) trouble() string {
	return cmp.Or(zonesTrouble(c.raft.State(), c.zones(c.current.config(), true)), c.whyDiffers())
}

// zonesUntilEvent returns the name server's file during a reload. If it answers from its file, it needs the records of both configurations, so that a name that
// moves between static records and services always exists.
func (c *configFile) zonesUntilEvent(old, next *config.DNS) []nameserver.Zone {
	if len(c.raft.State().Revision().Zones().Of(zonesID(c.raft, c.clustered))) > 0 {
		return nameserverZones(next)
	}
	return mergeZones(nameserverZones(old), nameserverZones(next))
}

// keepZonesInState adds the zones of this node to a state that has none of them, until ctx ends: after it has joined, and when the last older node is upgraded.
// That is no edit, so no other node gets other records.
func (n *Node) keepZonesInState(ctx context.Context) {
	missing := func(st *state.State) *state.NodeZones {
		if zones := zonesChange(st, n.file.zones(n.current.config(), false)); st.CheckZones(zones) == nil {
			return zones
		}
		return nil // zonesTrouble reports it
	}
	for lifecycle.AwaitState(ctx, n.raft, func(st *state.State) bool { return missing(st) != nil }) {
		var err error
		n.reloading.Lock()
		if zones := missing(n.raft.State()); zones != nil {
			_, err = n.raft.Append(ctx, state.Event{Kind: state.EventSpec, Reason: "configuration", Zones: zones})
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
func (n *Node) keepZonesAfterDowngrade(ctx context.Context) error {
	if lifecycle.AwaitState(ctx, n.raft, func(st *state.State) bool { return st.Lead().Downgrade }) {
		n.keepZonesInState(ctx)
	}
	return nil
}
