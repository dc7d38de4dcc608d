package publish

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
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
//
// A reading that consists of several queries can mix two versions of the zone. For example, BIND answers the queries
// for a name, then finishes signing, and then answers the query for the fence. The write would look ignored or damaged.
// Before rota blames a write, it therefore reads once more.
func (z *zone) readBack(ctx context.Context, keys []rota.Key) (provider.Reading, error) {
	have, err := z.readUntil(ctx, keys, z.allowedDelay)
	if err != nil {
		return have, err
	}
	mayMixVersions := have.OnlyAsked
	if mayMixVersions && z.lacksConfirmedChange(have) {
		return z.readUntil(ctx, keys, z.allowedDelay)
	}
	return have, nil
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

	for _, effect := range z.effects(indexOf(have.Sets)) {
		if effect >= provider.EffectDamaged {
			return 0 // A slow server would show the old records, not damaged records.
		}
	}
	if z.lacksConfirmedChange(have) {
		return recordWithin
	}
	return 0
}

// lacksConfirmedChange reports whether the server has confirmed a change that the reading does not show. A refused
// name does not count, because a wait would only delay the next failover. A name that could not be read does count.
func (z *zone) lacksConfirmedChange(have provider.Reading) bool {
	records := indexOf(have.Sets)
	return slices.ContainsFunc(z.unverified, func(sent unverifiedChange) bool {
		key := sent.change.Key()
		blocked := have.Blocked[key.Name]
		isRefused := blocked != nil && (!blocked.Transient || blocked.Code == provider.CodeDenied)
		return !sent.doubt && !isRefused && !z.isVisible(have, sent.change.New, records[key])
	})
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

// unverifiedChange is a change that was sent, but has not been seen in the DNS yet.
type unverifiedChange struct {
	change rota.Change
	start  time.Time // when the attempt that sent the change began
	epoch  uint64
	doubt  bool // the server has not confirmed the change
	begun  bool // the change is unconfirmed, but the fence shows that the server has begun the write
}

// verification sorts the unverified changes by what a reading shows of them.
type verification struct {
	applied state.Published    // the event for the changes that have taken effect
	start   time.Time          // the earliest start of an applied change
	pending []unverifiedChange // the changes that may still reach the DNS
	missed  []rota.Change      // the changes that the DNS has failed to apply; Old contains the current records
	blocked []*provider.Reason // the reasons why rota cannot write some of the names
}

// verifyChanges looks for the unverified changes in a reading, and records the applied changes as an event. It returns
// the problems of the other changes, and whether a name must be written again at once.
func (z *zone) verifyChanges(
	ctx context.Context, d desire, have provider.Reading,
) (names []*provider.Reason, needsRepair bool) {
	if len(z.unverified) == 0 {
		return nil, false
	}
	records := indexOf(have.Sets)
	effects := z.effects(records)
	result := z.classifyUnverified(have, records, effects)
	z.unverified = result.pending

	names = result.blocked
	for u, missed := range d.registry.byUnit(result.missed) {
		whyPaused := z.repairOrPause(u, missed, worstEffect(missed, effects))
		if whyPaused == nil {
			needsRepair = true
		} else {
			names = append(names, whyPaused)
		}
	}
	if len(result.applied.Changes) > 0 {
		result.applied.Took = time.Since(result.start)
		z.reportApplied(ctx, d, result.applied)
	}
	return names, needsRepair
}

// classifyUnverified decides for each unverified change whether it is applied, pending, blocked or missed.
func (z *zone) classifyUnverified(
	have provider.Reading, records index, effects map[rota.Name]provider.Effect,
) verification {
	result := verification{applied: state.Published{Publisher: z.o.Name, Zone: z.name}, start: time.Now()}
	result.applied.Changes = make([]rota.Change, 0, len(z.unverified))
	for _, sent := range z.unverified {
		c := sent.change
		key := c.Key()
		shown := shownRRset(have, records, c)
		c.New.TTL = z.acceptTTL(have, sent, shown)
		blocked := have.Blocked[key.Name]
		switch {
		case blocked == nil && shown.Equal(c.New):
			delete(z.repairs, key)
			result.addApplied(c, sent.epoch, sent.start)
		case sent.doubt && effects[key.Name] < provider.EffectDamaged:
			// The server has never confirmed this change, and the name is at worst partly written, so it needs no repair.
			// If the request can no longer arrive, the change is dropped here. The next plan will contain it again.
			if z.inDoubt {
				result.pending = append(result.pending, sent)
			}
		case blocked != nil:
			if !slices.Contains(result.blocked, blocked) {
				result.blocked = append(result.blocked, blocked)
			}
		default:
			result.missed = append(result.missed, rota.Change{Old: shown, New: c.New, DerivedFrom: c.DerivedFrom})
		}
	}
	return result
}

// shownRRset returns the current content of the RRset that a change has written. If any TTL is acceptable for that
// RRset, the result has the written TTL, so that a comparison ignores the TTL.
func shownRRset(have provider.Reading, records index, c rota.Change) rota.RRset {
	key := c.Key()
	shown, exists := records[key]
	if !exists {
		shown = rota.RRset{Name: key.Name, Type: key.Type}
	}
	if have.AnyTTL[key] {
		shown.TTL = c.New.TTL
	}
	return shown
}

// acceptTTL returns the TTL that counts as correct for a change. If the DNS has confirmed the change and shows the new
// data, the DNS has chosen the TTL that it shows, so the zone learns that TTL.
func (z *zone) acceptTTL(have provider.Reading, sent unverifiedChange, shown rota.RRset) uint32 {
	written := sent.change.New
	showsNewData := len(shown.Data) > 0 && slices.Equal(shown.Data, written.Data)
	if showsNewData && !sent.doubt {
		z.learnTTL(written, shown.TTL)
		return shown.TTL
	}
	// After an unconfirmed write, the TTL may still be the old one, so the zone learns nothing from it.
	if showsNewData && z.sameTTL(have, written, shown.TTL) {
		return shown.TTL
	}
	return written.TTL
}

func (v *verification) addApplied(c rota.Change, epoch uint64, start time.Time) {
	if c.New.Equal(c.Old) {
		return // rota has tried to change only the TTL, and the DNS has kept its own TTL.
	}
	v.applied.Changes = append(v.applied.Changes, c)
	v.applied.Epoch = epoch
	if start.Before(v.start) {
		v.start = start
	}
}

func worstEffect(changes []rota.Change, effects map[rota.Name]provider.Effect) provider.Effect {
	worst := provider.EffectOld
	for _, c := range changes {
		worst = max(worst, effects[c.Key().Name])
	}
	return worst
}

// Some servers store a different TTL than rota has requested, for example BIND with max-zone-ttl. A zone learns these
// TTLs from its writes, and then accepts them as correct.

// sameTTL reports whether the TTL that the DNS shows is acceptable for the requested RRset. For example, if the DNS is
// known to lower 300 seconds to 60, every TTL up to 60 is acceptable for a request of 300.
func (z *zone) sameTTL(have provider.Reading, requested rota.RRset, shown uint32) bool {
	if shown == requested.TTL || have.AnyTTL[requested.Key()] {
		return true
	}
	learned, ok := z.ttls[requested.TTL]
	if !ok {
		return false
	}
	if learned < requested.TTL {
		return shown <= learned
	}
	return shown == learned
}

// learnTTL remembers which TTL the DNS has stored for the requested RRset. It logs each new difference once.
func (z *zone) learnTTL(requested rota.RRset, stored uint32) {
	if stored == requested.TTL {
		delete(z.ttls, requested.TTL)
		return
	}
	if learned, ok := z.ttls[requested.TTL]; ok && learned == stored {
		return
	}
	if z.ttls == nil {
		z.ttls = map[uint32]uint32{}
	}
	z.ttls[requested.TTL] = stored
	z.o.Log.Warn("the name server changes the TTL of records; rota leaves it so",
		"publisher", z.o.Name, "zone", z.name.Short(), "name", requested.Name.Short(), "asked", requested.TTL, "ttl", stored,
		"advice", "configure a TTL that the server allows, or raise its limit (BIND: max-zone-ttl)")
}

// changedTTLs returns the actual TTL of each RRset whose wanted TTL the DNS has changed.
func (z *zone) changedTTLs(d desire, have provider.Reading) map[rota.Key]uint32 {
	changed := map[rota.Key]uint32{}
	if len(z.ttls) == 0 {
		return changed
	}
	for _, set := range have.Sets {
		want, isWanted := d.want(set.Key())
		if !isWanted || have.AnyTTL[set.Key()] {
			continue
		}
		if set.TTL != want.Set.TTL && z.sameTTL(have, want.Set, set.TTL) {
			changed[set.Key()] = set.TTL
		}
	}
	return changed
}

// acceptingTTLs returns a reading in which the TTLs of the given RRsets count as correct. If the DNS enforces its own
// TTL, every round would otherwise try to change that TTL again.
func acceptingTTLs(have provider.Reading, ttls map[rota.Key]uint32) provider.Reading {
	if len(ttls) == 0 {
		return have
	}
	anyTTL := make(map[rota.Key]bool, len(have.AnyTTL)+len(ttls))
	maps.Copy(anyTTL, have.AnyTTL)
	for key := range ttls {
		anyTTL[key] = true
	}
	have.AnyTTL = anyTTL
	return have
}

// setOldTTLs gives the old RRsets the TTLs that the DNS really serves, because resolvers have cached those TTLs.
func setOldTTLs(changes []rota.Change, ttls map[rota.Key]uint32) {
	for i, c := range changes {
		if ttl, ok := ttls[c.Key()]; ok {
			changes[i].Old.TTL = ttl
		}
	}
}
