package publish

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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
