package publish

import (
	"cmp"
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// read returns the current records of the zone. If this node may write and does not own the fence yet, read first
// takes the fence.
func (z *zone) read(
	ctx context.Context, d desire, mayWrite bool,
) (have provider.Reading, whole *provider.Reason, err error) {
	previous := *z.dns // z.dns remembers the last reading, which fetchRecords replaces.
	ownedFenceBefore := z.ownsFence
	whole, err = z.fetchRecords(ctx, d, mayWrite)
	if whole != nil || err != nil {
		return have, whole, err
	}

	have = z.dns.have
	z.unmanaged.read = &have // After the round, the search for unmanaged records uses this reading.
	if have.Failed != nil {
		z.showDamage("an accepted write has failed", have.Failed)
	}
	z.updateRecords(nil, d.keys(), have.Sets)
	// A difference between the two reads is suspicious only if no other node was allowed to write in between.
	if ownedFenceBefore {
		z.noteForeignSets(previous, have)
	}
	if z.ownsFence {
		whole, err = z.checkOwnership(d, have)
		if whole != nil || err != nil {
			return have, whole, err
		}
	}
	z.verifyChanges(ctx, d, have) // An earlier attempt may have ended before it could read its changes back.
	return have, nil, nil
}

// fetchRecords sends the requests for read, and leaves the records in z.dns.
func (z *zone) fetchRecords(ctx context.Context, d desire, mayWrite bool) (whole *provider.Reason, err error) {
	z.dns.forget()
	keys := append(d.keysToRead(), provider.FenceKey(z.name))
	if mayWrite && !z.ownsFence {
		// takeFence reads the new fence back. Fetching all records in that read saves a request.
		z.dns.after = keys
		whole, err = z.takeFence(ctx, d)
		if whole != nil || err != nil {
			return whole, err
		}
	}
	if !z.dns.knows(keys) {
		// The backend is z.dns, which remembers the result.
		if _, err := z.o.Backend.Read(ctx, z.name, keys); err != nil {
			return z.reasonOf(err), nil
		}
	}
	return nil, nil
}

// checkOwnership returns a reason if the zone no longer has this node's fence.
func (z *zone) checkOwnership(d desire, have provider.Reading) (whole *provider.Reason, err error) {
	whole = z.checkFence(have.Sets)
	if whole == nil {
		return nil, nil
	}
	hasOtherOwner := whole.Code == provider.CodeConflict
	// Unlike checkFence, fenceOwner takes the operator's imports into account.
	_, conflict := d.fenceOwner(z.name, &z.o, have.Sets, z.imported)
	mayTakeOver := conflict == nil
	if hasOtherOwner && mayTakeOver {
		return nil, provider.ErrChanged // An operator has run "rota import", so the next attempt takes the zone.
	}
	return whole, nil
}

// updateRecords sets the records that the status shows. The RRsets with the given keys come from fresh, and all other
// RRsets come from previous.
func (z *zone) updateRecords(previous []rota.RRset, keys []rota.Key, fresh []rota.RRset) {
	wasRead := make(map[rota.Key]bool, len(keys))
	for _, key := range keys {
		wasRead[key] = true
	}
	records := make([]rota.RRset, 0, len(previous)+len(keys))
	for _, set := range previous {
		if !wasRead[set.Key()] {
			records = append(records, set)
		}
	}
	for _, set := range fresh {
		if wasRead[set.Key()] && len(set.Data) > 0 {
			records = append(records, set)
		}
	}
	slices.SortFunc(records, func(a, b rota.RRset) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type))
	})
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Records = records
}
