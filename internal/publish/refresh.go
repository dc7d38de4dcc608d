package publish

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// When an operator asks for a refresh of a name, rota writes the name in two attempts. The first attempt only adds
// records. The second attempt removes the old records, after the new records have appeared in the DNS.

// addRefreshedRecords writes the additions of all pending refreshes. If it has added records, it returns
// provider.ErrChanged, so that the next attempt plans the removals.
func (z *zone) addRefreshedRecords(
	ctx context.Context, d desire, changes []rota.Change, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	newest := d.newestRefresh()
	if newest <= z.refreshed {
		return nil, nil, nil
	}
	additions := d.refreshAdditions(changes, z.refreshed)
	whole, names, err = z.writeAndReadBack(ctx, d, additions, start)
	if whole != nil || err != nil || len(names) > 0 {
		return whole, names, err
	}
	z.refreshed = newest
	if len(additions) > 0 {
		return nil, nil, provider.ErrChanged
	}
	return nil, nil, nil
}

// newestRefresh returns the index of the newest refresh instruction, or 0 if there is none.
func (d desire) newestRefresh() (newest uint64) {
	for _, index := range d.instructions.refresh {
		newest = max(newest, index)
	}
	return newest
}

// refreshAdditions returns the changes of the names with a pending refresh, without their removals. A refresh is
// pending if its index is greater than lastRefresh.
func (d desire) refreshAdditions(changes []rota.Change, lastRefresh uint64) (additions []rota.Change) {
	for ofService := range d.registry.bySubject(changes) {
		service := d.registry.unitOf(ofService[0]).service
		isPending := d.instructions.refresh[service] > lastRefresh
		if !isPending || slices.ContainsFunc(ofService, needsSingleWrite) {
			continue
		}
		for _, c := range ofService {
			if isDerived(c) {
				continue // Derived records are written together with the removals.
			}
			if !d.registry.isOwnershipRecord(c.Key()) { // An ownership record can have only one value.
				c.New.Data = sortedUnion(c.Old.Data, c.New.Data)
			}
			if len(c.New.Data) > 0 && !c.New.Equal(c.Old) {
				additions = append(additions, c)
			}
		}
	}
	return additions
}

// needsSingleWrite reports whether the old and the new records of a change cannot exist side by side.
func needsSingleWrite(c rota.Change) bool {
	return c.Key().Type == rota.TypeCNAME || c.Old.Variants != nil || c.New.Variants != nil
}

func sortedUnion(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}
