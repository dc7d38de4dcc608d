package dnswatch

import (
	"context"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/witness"
)

// ParentDS asks every server of a zone's parent for its DS records now.
func (w *Watch) ParentDS(ctx context.Context, zone rota.Name) dnssec.ParentView {
	return w.AskDS(ctx, zone, w.dsSource(w.o.Current().Config, zone))
}

// ParentDSForPerson is ParentDS for somebody who may just have changed the records, and expects that the findings follow.
func (w *Watch) ParentDSForPerson(ctx context.Context, zone rota.Name) dnssec.ParentView {
	w.RecheckParent(zone)
	return w.ParentDS(ctx, zone)
}

func (w *Watch) dsSource(cfg *config.Config, zone rota.Name) witness.DSSource {
	if w.o.DNS == nil {
		return unknownParent("node " + cfg.Node.Name + " has no name server")
	}
	return dsSource(cfg.DNS.Zones, zone, w.o.DNS.Local(), w.reachable())
}

// reachable reports whether other machines can ask the own name server.
func (w *Watch) reachable() bool {
	return slices.ContainsFunc(w.o.DNS.Addrs(), func(a netip.AddrPort) bool { return !a.Addr().IsLoopback() })
}

// dsSource says who has the DS records of a zone. own are the addresses of this node's name server.
func dsSource(zones []config.Zone, name rota.Name, own []netip.AddrPort, reachable bool) witness.DSSource {
	var zone, above *config.Zone
	for i := range zones {
		switch z := &zones[i]; {
		case z.Name == name:
			zone = z
		case name.In(z.Name) && (above == nil || z.Name.In(above.Name)):
			above = z
		}
	}
	if zone == nil {
		return unknownParent("the zone is not in the configuration file of this node")
	}
	const onLoopback = "rota listens only on loopback, so it does not look for the parent: write parent_servers or delegated: false at the zone"
	switch trial := !reachable && zone.Transfer == nil && !slices.ContainsFunc(zone.ParentServers, onOtherMachine); {
	case len(zone.ParentServers) > 0:
		return witness.DSSource{Servers: zone.ParentServers, OnlyDS: trial}
	case above != nil && len(own) > 0:
		servers := []string{own[0].String()}
		if above.Transfer != nil {
			for _, at := range above.Transfer.Notify {
				servers = append(servers, at.String())
			}
		}
		return witness.DSSource{Servers: servers, OnlyDS: true}
	case zone.Undelegated, name == ".":
		out := witness.DSSource{Fixed: &dnssec.ParentView{Complete: true}}
		if zone.Transfer != nil {
			out.Secondaries = zone.Transfer.Notify
		}
		return out
	case trial:
		return witness.DSSource{Fixed: &dnssec.ParentView{Unknown: onLoopback, Trial: true}}
	case !reachable:
		return unknownParent(onLoopback)
	}
	return witness.DSSource{}
}

func onOtherMachine(server string) bool {
	at, err := netip.ParseAddrPort(server)
	return err != nil || !at.Addr().IsLoopback()
}

func unknownParent(why string) witness.DSSource {
	return witness.DSSource{Fixed: &dnssec.ParentView{Unknown: why, Serving: dnssec.UnknownDelegation("the parent was not asked")}}
}
