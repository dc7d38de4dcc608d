package dnswatch

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/witness"
)

// secondariesOf returns what the name server knows of the secondaries that answer for a name.
func (w *Watch) secondariesOf(name rota.Name) (out []nameserver.SecondaryStatus) {
	cfg := w.o.Current().Config
	if w.o.DNS == nil || cfg.DNS == nil {
		return nil
	}
	for n := name; n != "."; n = n.Parent() {
		i, ok := slices.BinarySearchFunc(cfg.DNS.Zones, n, func(z config.Zone, n rota.Name) int { return cmp.Compare(z.Name, n) })
		if !ok {
			continue
		}
		if t := cfg.DNS.Zones[i].Transfer; t != nil && w.o.Committed().Catalog().Publishes(name, rota.Embedded) {
			for _, addr := range t.Notify {
				out = append(out, w.o.DNS.Transfers.Secondary(n, addr))
			}
		}
		break
	}
	return out
}

// Agreement adds the secondaries to the servers that the witness has asked. Their serial stands for all names of the zone.
func (w *Watch) Agreement(name rota.Name) witness.Agreement {
	sum := w.Witness.Agreement(name)
	for _, s := range w.secondariesOf(name) {
		switch {
		case !s.Since.IsZero():
			sum.Servers++
		case s.Serial != 0:
			sum.Servers++
			sum.Agreeing++
		}
	}
	return sum
}

// LastSeen adds the secondaries that answer with an old serial. One that is silent gives clients nothing.
func (w *Watch) LastSeen(publisher string, name rota.Name) []witness.LastAnswer {
	out := w.Witness.LastSeen(publisher, name)
	if publisher == rota.Embedded {
		for _, s := range w.secondariesOf(name) {
			if s.Problem != "" && s.Serial != 0 {
				out = append(out, witness.LastAnswer{Server: s.Addr.String(), Unknown: true, Stuck: true, Since: s.Since})
			}
		}
	}
	return out
}

// Ask adds the findings about secondaries to the result of the witness.
func (w *Watch) Ask(ctx context.Context, name rota.Name, gone string) ([]witness.Propagation, error) {
	out, err := w.Witness.Ask(ctx, name, gone)
	for i := range out {
		if p := &out[i]; p.Publisher == rota.Embedded {
			var z witness.ProofZone
			for _, s := range w.o.DNS.Transfers.Secondaries() {
				if s.Zone.Short() == p.Zone {
					addSecondary(&z, s)
				}
			}
			p.Findings = append(p.Findings, z.Findings...)
		}
	}
	return out, err
}

// Status returns what the witness has found, and what the name server knows of its secondaries.
func (w *Watch) Status() []witness.ZoneStatus {
	zones := w.Witness.Status()
	if w.o.DNS == nil {
		return zones
	}
	byZone := map[rota.Name][]nameserver.SecondaryStatus{}
	for _, s := range w.o.DNS.Transfers.Secondaries() {
		byZone[s.Zone] = append(byZone[s.Zone], s)
	}
	for i := range zones {
		if z := &zones[i]; z.Publisher == rota.Embedded {
			for _, s := range byZone[z.Name] {
				addSecondary(&z.ProofZone, s)
			}
		}
	}
	return zones
}

func addSecondary(z *witness.ProofZone, s nameserver.SecondaryStatus) {
	server := witness.ProofServer{Server: s.Addr.String(), State: witness.ServerInStep, Serial: s.Serial, Asked: s.Asked}
	switch {
	case s.Asked.IsZero():
		server.State = witness.ServerUnasked
	case !s.Since.IsZero():
		server.State = witness.ServerBehind
	case s.Serial == 0:
		server.State = witness.ServerBlind
		z.Blind = append(z.Blind, server.Server+" accepts NOTIFY but does not show its serial")
	}
	z.Servers = append(z.Servers, server)
	if s.Problem != "" {
		z.Findings = append(z.Findings, witness.ProofFinding{Code: witness.CodeStuck, Server: server.Server, Since: s.Since, Text: s.Problem, Advice: s.Advice})
	}
}

// Lagging returns the secondaries that were not seen with a serial or a later one.
func (w *Watch) Lagging(zone rota.Name, serial uint32) []string {
	if w.o.DNS == nil {
		return nil
	}
	seen := slices.DeleteFunc(w.o.DNS.Transfers.Secondaries(), func(s nameserver.SecondaryStatus) bool { return s.Zone != zone })
	var all []netip.AddrPort
	for _, z := range w.o.Current().Config.DNS.Zones {
		if z.Name == zone && z.Transfer != nil {
			all = z.Transfer.Notify
		}
	}
	return withoutSerial(all, seen, serial, w.o.Committed().ZoneSerial(zone))
}

// withoutSerial returns the secondaries that were not seen with a serial from first to last. A higher one is from an earlier primary. One that never shows its
// serial counts when it has accepted the NOTIFY.
func withoutSerial(all []netip.AddrPort, seen []nameserver.SecondaryStatus, first, last uint32) (out []string) {
	for _, addr := range all {
		if !slices.ContainsFunc(seen, func(s nameserver.SecondaryStatus) bool {
			return s.Addr == addr && (s.Serial != 0 && s.Serial-first <= last-first || s.Serial == 0 && !s.Asked.IsZero() && s.Since.IsZero())
		}) {
			out = append(out, addr.String())
		}
	}
	return out
}
