package direct

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// listWithin limits how long a command waits for the list of a zone, which only serves notes.
const listWithin = 15 * time.Second

// ListZone returns the addresses, aliases and name servers in a zone. Many name servers refuse that.
func (p *Provider) ListZone(ctx context.Context, zone rota.Name) ([]rota.RRset, error) {
	lister, ok := p.Backend.(interface {
		ListZone(context.Context, rota.Name, ...rota.Type) ([]rota.RRset, error)
	})
	if !ok {
		return nil, fmt.Errorf("a publisher of type %s cannot list a zone", p.Type)
	}
	ctx, cancel := context.WithTimeout(ctx, listWithin)
	defer cancel()
	return lister.ListZone(ctx, zone, rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeNS)
}

// otherRecordFindings notes the records that point to the endpoints and have no failover, in the zones that can be
// listed. These notes raise no doubt: the services fail over in any case. The zones keep their lists for findAliases.
func (p *Provider) otherRecordFindings(ctx context.Context, zones []*ProviderZone, st *state.State) (out []firststeps.Finding) {
	ctx, cancel := context.WithTimeout(ctx, listWithin) // for all zones together
	defer cancel()
	services := st.ServiceList().Services()
	for _, z := range zones {
		if len(z.Names) == 0 || z.Error != "" {
			continue
		}
		if records, err := p.ListZone(ctx, z.Zone); err == nil {
			z.listed, z.isListed = records, true
			out = append(out, firststeps.OtherRecords(z.Zone, records, services)...)
		}
	}
	return out
}

// findAliases returns the names that lead to the services, and a finding about the zones that may have further names.
// In such a zone it asks the resolver only for the most common alias, which is the www of the apex.
func findAliases(ctx context.Context, r *ResolverClient, st *state.State, zones []triedZone) (firststeps.Aliases, []firststeps.Finding) {
	ctx, cancel := context.WithTimeout(ctx, aliasesWithin)
	defer cancel()
	isCompared := func(name rota.Name) bool {
		v := st.Service(name)
		if v == nil {
			return false
		}
		servers, _ := readiness.ComparedServers(v)
		return servers != nil
	}
	var records []rota.RRset
	var unlisted []string
	for _, z := range zones {
		records = append(records, z.listed...)
		if z.isListed || !slices.ContainsFunc(z.Names, isCompared) {
			continue
		}
		unlisted = append(unlisted, z.Zone.Short())
		www, err := rota.ParseName("www." + z.Zone.String())
		if err != nil || !isCompared(z.Zone) {
			continue
		}
		if isAlias, _ := r.leadsTo(ctx, www, func(name rota.Name) bool { return name == z.Zone }); isAlias {
			records = append(records, rota.RRset{Name: www, Type: rota.TypeCNAME, Data: []string{z.Zone.String()}})
		}
	}
	aliases := firststeps.FindAliases(records, func(name rota.Name) bool { return st.Service(name) != nil })
	if len(unlisted) == 0 {
		return aliases, nil
	}
	return aliases, []firststeps.Finding{{
		NotTried: true, Condition: rota.ConditionStandby, About: "zone " + humanize.Names(humanize.Distinct(unlisted), 3),
		Text: "rota cannot list the records, so it has not compared the servers under other names that lead to the services",
		Cure: "with dynamic updates, allow rota's key to transfer the zone",
	}}
}
