package node

import (
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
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
