package direct

import (
	"context"
	"slices"
	"strings"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/witness"
)

// nameServers returns the name servers of a zone, as resolvers find them.
func (r *ResolverClient) nameServers(ctx context.Context, zone rota.Name) ([]string, error) {
	answer, err := r.ask(ctx, zone, dns.TypeNS)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, rr := range slices.Concat(answer.Answer, answer.Ns) { // the server of the zone above answers with a referral
		if ns, ok := rr.(*dns.NS); ok && strings.EqualFold(ns.Hdr.Name, zone.String()) {
			out = append(out, strings.TrimSuffix(ns.Ns, "."))
		}
	}
	return out, nil
}

// ownZoneFindings checks the delegations and DS records of the zones of rota's own name server.
func ownZoneFindings(ctx context.Context, cfg *config.Config, resolver *ResolverClient) []firststeps.Finding {
	const zonesAtOnce = 32 // each may wait for servers that do not answer
	w, found := witness.New(witness.Options{}), make([][]firststeps.Finding, len(cfg.DNS.Zones))
	var group errgroup.Group
	group.SetLimit(zonesAtOnce)
	for i, z := range cfg.DNS.Zones {
		if z.Undelegated {
			continue
		}
		group.Go(func() error {
			if !witness.NeverDelegated(z.Name) {
				servers, err := resolver.nameServers(ctx, z.Name)
				found[i] = slices.Concat(firststeps.Delegation(z.Name, servers, z.NS, err), firststeps.LameServers(z.Name, w.LameServers(ctx, z.Name, resolver.servers, servers)))
			}
			found[i] = append(found[i], dsFindings(ctx, cfg, z, resolver)...)
			return nil
		})
	}
	_ = group.Wait() // they return no error
	return slices.Concat(found...)
}

// dsFindings compares the DS records of an own zone with the keys on this machine.
func dsFindings(ctx context.Context, cfg *config.Config, z config.Zone, resolver *ResolverClient) []firststeps.Finding {
	answer, err := resolver.ask(ctx, z.Name, dns.TypeDS)
	if err != nil {
		return nil // the check of the delegation reports the resolver
	}
	records, _ := witness.DSRecords(answer, z.Name)
	if len(records) == 0 {
		return nil
	}
	keys, err := zonekeys.Stored(files.DataDir(cfg.Node.DataDir), z.Name)
	if err != nil {
		return []firststeps.Finding{{About: "zone " + z.Name.Short(), Text: "its DS record was not checked: " + err.Error()}}
	}
	if dir := UnitEnvironment()["STATE_DIRECTORY"]; dir != "" && len(keys) == 0 && z.DNSSEC != nil {
		keys, _ = zonekeys.Stored(dir, z.Name) // only root can read them; DS says what to do without them
	}
	if z.DNSSEC != nil {
		if key, ok := dnssec.ConfiguredKey(z.DNSSEC.DNSSECPolicy); ok {
			keys = append(keys, key)
		}
	}
	return firststeps.DS(z.Name, records, keys, z.DNSSEC != nil)
}
