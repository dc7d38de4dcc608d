package publish

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// A server may show an update some time after it has accepted the update. For example, BIND with inline-signing first
// signs the zone. rota therefore repeats its read for a limited time.
const (
	fenceWithin  = 5 * time.Second // how long after a write the new fence may appear
	recordWithin = time.Second     // how long after a write the records may appear, if the new fence is visible

	firstRereadPause   = 10 * time.Millisecond
	longestRereadPause = 250 * time.Millisecond
)

func (z *zone) keysToReadBack() []rota.Key {
	keys := []rota.Key{provider.FenceKey(z.name)}
	for _, sent := range z.unverified {
		keys = append(keys, sent.change.Key())
	}
	return keys
}

// readBack reads the keys until they show the last write, or the time for that write is up.
func (z *zone) readBack(ctx context.Context, keys []rota.Key) (provider.Reading, error) {
	return z.readUntil(ctx, keys, z.allowedDelay)
}

// allowedDelay returns how long the DNS may take to show the parts of the last write that the reading lacks.
// It returns 0 if the reading is complete, or if waiting would not help.
func (z *zone) allowedDelay(have provider.Reading) time.Duration {
	shown, conflict := fenceOfZone(z.name, &z.o, nil, have.Sets)
	switch {
	case conflict != nil: // The zone has another owner, or its fence is invalid.
		return 0
	case z.alone != nil && z.fence.Newer(shown):
		// Without a leader, the write itself takes the fence, so the previous writer's fence may still be visible.
		return fenceWithin
	case !shown.SameWriter(z.fence): // The fence is gone, or another writer has taken it.
		return 0
	case shown.Seq < z.fence.Seq: // The DNS still shows an earlier fence of this node.
		return fenceWithin
	}

	records := indexOf(have.Sets)
	for _, effect := range z.effects(records) {
		if effect >= provider.EffectDamaged {
			return 0 // A slow server would show the old records, not damaged records.
		}
	}
	for _, sent := range z.unverified {
		if !sent.doubt && !z.isVisible(have, sent.change.New, records[sent.change.Key()]) {
			return recordWithin
		}
	}
	return 0
}

// isVisible reports whether the DNS shows an RRset as it was written.
func (z *zone) isVisible(have provider.Reading, written, shown rota.RRset) bool {
	if !slices.Equal(shown.Data, written.Data) {
		return false
	}
	isDeleted := len(shown.Data) == 0
	return isDeleted || z.sameTTL(have, written, shown.TTL)
}

// readUntil repeats a read while the DNS may still be catching up with the last write. For each reading, allowedDelay
// says how long after that write it is worth reading again; 0 accepts the reading at once. Only servers that enforce
// the fence themselves are read more than once.
func (z *zone) readUntil(
	ctx context.Context, keys []rota.Key, allowedDelay func(provider.Reading) time.Duration,
) (provider.Reading, error) {
	for pause := firstRereadPause; ; pause = min(2*pause, longestRereadPause) {
		have, err := z.o.Backend.Read(ctx, z.name, keys)
		if err != nil || z.o.Backend.Capabilities().Fence != provider.FenceServer {
			return have, err
		}
		allowed := allowedDelay(have)
		if time.Since(z.lastAccepted) >= allowed {
			return have, nil
		}
		select {
		case <-ctx.Done():
			return provider.Reading{}, context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

// showReadBack updates the status with the records that were read back. It modifies the slice keys.
func (z *zone) showReadBack(g registry, keys []rota.Key, have provider.Reading) {
	fenceKey := provider.FenceKey(z.name)
	isBookkeeping := func(key rota.Key) bool { return key == fenceKey || g.isOwnershipRecord(key) }
	z.mu.Lock()
	previous := z.status.Records
	z.mu.Unlock()
	z.updateRecords(previous, slices.DeleteFunc(keys, isBookkeeping), have.Sets)
}
