package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/witness"
)

func transferRules(d *config.DNS) map[rota.Name]nameserver.TransferRule {
	out := map[rota.Name]nameserver.TransferRule{}
	for _, z := range d.Zones {
		if t := z.Transfer; t != nil {
			out[z.Name] = nameserver.TransferRule{Key: t.Key, Clients: t.Clients(), Notify: t.Notify}
		}
	}
	return out
}

func transferMetrics(m api.MetricWriter, t *nameserver.Transfers) {
	whole, incremental := t.Sent()
	for kind, n := range map[string]uint64{"whole": whole, "incremental": incremental} {
		m.Counter("rota_dns_transfers_total", "Zone transfers to secondaries.", n, "type", kind)
	}
}

// secondariesOf returns what the name server knows of the secondaries that answer for a name.
func (w *dnsWatch) secondariesOf(name rota.Name) (out []nameserver.SecondaryStatus) {
	cfg := w.current.config()
	if w.dns == nil || cfg.DNS == nil {
		return nil
	}
	for n := name; n != "."; n = n.Parent() {
		i, ok := slices.BinarySearchFunc(cfg.DNS.Zones, n, func(z config.Zone, n rota.Name) int { return cmp.Compare(z.Name, n) })
		if !ok {
			continue
		}
		if t := cfg.DNS.Zones[i].Transfer; t != nil && w.committed().Catalog().Publishes(name, rota.Embedded) {
			for _, addr := range t.Notify {
				out = append(out, w.dns.Transfers.Secondary(n, addr))
			}
		}
		break
	}
	return out
}

// Agreement adds the secondaries to the servers that the witness has asked. Their serial stands for all names of the zone.
func (w *dnsWatch) Agreement(name rota.Name) witness.Agreement {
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
func (w *dnsWatch) LastSeen(publisher string, name rota.Name) []witness.LastAnswer {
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
func (w *dnsWatch) Ask(ctx context.Context, name rota.Name, gone string) ([]witness.Propagation, error) {
	out, err := w.Witness.Ask(ctx, name, gone)
	for i := range out {
		if p := &out[i]; p.Publisher == rota.Embedded {
			var z witness.ProofZone
			for _, s := range w.dns.Transfers.Secondaries() {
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
func (w *dnsWatch) Status() []witness.ZoneStatus {
	zones := w.Witness.Status()
	if w.dns == nil {
		return zones
	}
	byZone := map[rota.Name][]nameserver.SecondaryStatus{}
	for _, s := range w.dns.Transfers.Secondaries() {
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
	server := witness.ProofServer{Server: s.Addr.String(), State: "in-step", Serial: s.Serial, Asked: s.Asked}
	switch {
	case s.Asked.IsZero():
		server.State = "unasked"
	case !s.Since.IsZero():
		server.State = "behind"
	case s.Serial == 0:
		server.State = "blind"
		z.Blind = append(z.Blind, server.Server+" accepts NOTIFY but does not show its serial")
	}
	z.Servers = append(z.Servers, server)
	if s.Problem != "" {
		z.Findings = append(z.Findings, witness.ProofFinding{Code: witness.CodeStuck, Server: server.Server, Since: s.Since, Text: s.Problem, Advice: s.Advice})
	}
}
