package initconfig

import (
	"context"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func (r *run) machineAddresses() []netip.Addr {
	if r.Machine == nil {
		r.Machine = evidence.MachineAddresses(new(config.Config))
	}
	return r.Machine
}

// prepareSecondNode says whether a second node would help, if this machine is one of the servers. With --add, the
// publishers of the file show whether two nodes can be enough, and the second node may exist already.
func (r *run) prepareSecondNode(ctx context.Context, services []firststeps.Service) {
	pair := firststeps.FindPair(services, r.machineAddresses())
	isUnwanted := len(r.existing.publishers) > 0 && !slices.ContainsFunc(r.existing.publishers, config.Publisher.WritesAlone)
	if !pair.Exists() || isUnwanted {
		return
	}
	var texts []string
	isHere := map[string]bool{} // by the server of the DNS
	for _, s := range services {
		if s.Delegated() || s.Publisher != "" {
			continue
		}
		server := s.Server + s.ProviderURL // at most one of them is set
		if _, known := isHere[server]; !known {
			isHere[server] = direct.IsOnMachine(ctx, server, r.machineAddresses())
		}
		survivorsWrite := pair.HasThird() || direct.CanWriteAlone(s)
		if isHere[server] || !survivorsWrite {
			texts = append(texts, r.Screen.Finding(pair.Obstacle(isHere[server])))
			continue
		}
		if !r.Add {
			r.pair = pair
			texts = append(texts, pair.Explanation()+"\n")
		}
	}
	for _, text := range humanize.Distinct(texts) {
		_ = r.Note(text)
	}
}
