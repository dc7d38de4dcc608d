package publish

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// takeFence writes a new fence for this leader, once in each term. It replaces the fence of a former leader, of a
// former name of this installation, or of another owner if an operator has said so.
func (z *zone) takeFence(ctx context.Context, d desire) (*provider.Reason, error) {
	have, err := z.o.Backend.Read(ctx, z.name, []rota.Key{provider.FenceKey(z.name)})
	if err != nil {
		return z.reasonOf(err), nil
	}
	old, conflict := d.fenceOwner(z.name, &z.o, have.Sets, z.imported)
	if conflict != nil {
		if conflict = z.askOwner(ctx, have.Sets, old, conflict); conflict != nil {
			return conflict, nil
		}
	}
	lapses := z.o.CountLongStops()
	if err := z.o.Confirm(ctx, z.term); err != nil {
		r := &provider.Reason{Code: provider.CodeFenced, Zone: z.name, Text: "this node cannot confirm that it still leads, so it does not take the zone"}
		return nil, fmt.Errorf("%w: %w", r, err)
	}
	z.longStops = lapses
	if old.Owner != "" && !z.o.isOwn(old) {
		if whole, err := z.adoptFailovers(ctx, d); whole != nil || err != nil {
			return whole, err
		}
	}
	if old.Alone != "" && z.o.isOwn(old) {
		if whole := z.learnAloneWrites(ctx, d, old); whole != nil {
			return whole, nil
		}
	}
	mine := old
	// The DNS may have accepted a fence in an earlier attempt, and show it only now. That fence is not written again.
	earlierFenceAppeared := z.unseenFence.Owner != "" && old.SameWriter(z.unseenFence)
	if !earlierFenceAppeared {
		mine = z.o.sign(z.name, old.Take(z.o.Owner(), z.term), old)
		mine.Permit = z.permit
		_, err = z.send(ctx, provider.Batch{
			Zone: z.name, Fence: rota.Change{Old: provider.FindRRset(have.Sets, provider.FenceKey(z.name)), New: z.fenceRecord(mine)},
		})
	}
	if err == nil || errors.Is(err, provider.ErrChanged) || provider.ReasonOf(err).InDoubt {
		agreed := err == nil
		if agreed {
			z.lastAccepted, z.unseenFence = time.Now(), mine
		}
		// Read the fence to find out who has the zone: the answer may be lost, or another writer may have been faster.
		have, rerr := z.readUntil(ctx, []rota.Key{provider.FenceKey(z.name)}, func(have provider.Reading) time.Duration {
			if now, _ := d.fenceOwner(z.name, &z.o, have.Sets, z.imported); !agreed || now.SameWriter(mine) {
				return 0
			}
			return fenceWithin
		})
		if rerr != nil {
			return z.reasonOf(rerr), nil
		}
		now, conflict := d.fenceOwner(z.name, &z.o, have.Sets, z.imported)
		switch {
		case conflict != nil:
			return conflict, nil
		case now.SameWriter(mine):
			z.fence, z.ownsFence, z.inDoubt, z.unseenFence = now, true, false, provider.Fence{}
			if len(provider.FindRRset(have.Sets, provider.FenceKey(z.name)).Data) == 1 {
				z.imported = d.instructions.index
			}
			if old.Owner != "" {
				z.lateWritesSince = time.Now()
			}
			z.o.Log.Info("took the zone", "publisher", z.o.Name, "zone", z.name.Short(), "fence", now.String())
			return nil, nil
		case err == nil:
			return provider.FenceNotApplied(z.name), nil
		case errors.Is(err, provider.ErrChanged):
			return nil, provider.ErrChanged
		}
	}
	r := z.reasonOf(err)
	if r.Disallowed() { // the key may read the fence, but perhaps not change it
		r.Advice += "; the key must be allowed to change " + provider.FenceKey(z.name).String()
	}
	return r, nil
}

// checkFence returns a reason if the fence in sets does not belong to this writer, or is outdated. If a late write of
// this writer has changed the fence, checkFence accepts the new fence.
func (z *zone) checkFence(sets []rota.RRset) *provider.Reason {
	now, conflict := fenceOfZone(z.name, &z.o, nil, sets)
	switch {
	case conflict != nil:
		z.ownsFence = false
		return conflict
	case !now.SameWriter(z.fence) || len(provider.FindRRset(sets, provider.FenceKey(z.name)).Data) > 1:
		z.ownsFence = false
		text := "somebody removed the fence record"
		if now.SameWriter(z.fence) {
			text = "there is an older fence record besides the one of this node"
		} else if now.Owner != "" {
			text = fmt.Sprintf("the fence has epoch %d, but this node wrote epoch %d", now.Epoch, z.fence.Epoch)
		}
		return &provider.Reason{Code: provider.CodeFenced, Transient: true, Zone: z.name, Text: text}
	case now.Seq < z.fence.Seq && z.staleReads < maxStaleReads:
		// The server shows an older fence of this writer. If the server is only lagging, the new fence appears soon. If
		// the zone was restored from a backup, the old fence stays, and is accepted after maxStaleReads reads.
		z.staleReads++
		return &provider.Reason{
			Code: provider.CodeMoving, Transient: true, Zone: z.name,
			Text:   fmt.Sprintf("the server still shows write %d of this node, but the last one was %d", now.Seq, z.fence.Seq),
			Advice: "configure only the primary server, or wait until the other servers have the changes",
		}
	}
	z.staleReads = 0
	z.fence = now
	z.inDoubt = z.inDoubt || now.Ask != "" // a new fence is the answer
	return nil
}

// maxStaleReads is how many reads in a row may show old records before rota accepts that the records have really
// changed back.
const maxStaleReads = 3

// moveFence changes only the fence. After that the server refuses all messages that were sent before.
func (z *zone) moveFence(ctx context.Context) (*provider.Reason, error) {
	_, err := z.transact(ctx, nil, time.Now())
	switch {
	case err == nil:
		z.inDoubt = false
		return nil, nil
	case errors.Is(err, provider.ErrChanged):
		return nil, err
	}
	return z.reasonOf(err), nil
}

// endDoubt moves the fence if an earlier write may still reach the server. Call endDoubt before the next write.
// Otherwise both writes would set the same new fence, and the fence could not show which write was applied.
func (z *zone) endDoubt(ctx context.Context) (*provider.Reason, error) {
	if !z.inDoubt {
		return nil, nil
	}
	return z.moveFence(ctx)
}

// fenceRecord returns the record of the fence with a TTL that the DNS accepts.
func (z *zone) fenceRecord(f provider.Fence) rota.RRset {
	s := f.RRset(z.name)
	s.TTL = max(s.TTL, z.o.Backend.Capabilities().MinTTL)
	return s
}

// fenceOwner works like fenceOfZone, but also accepts a zone that an operator has told this installation to take over.
// done is the index of the newest such instruction that has been carried out.
func (d desire) fenceOwner(zone rota.Name, o *Options, sets []rota.RRset, done uint64) (provider.Fence, *provider.Reason) {
	open := d.instructions.withoutImportsUpTo(done)
	f, r := fenceOfZone(zone, o, open.importOwners(), sets)
	if r != nil && len(open.imports) > 0 && f.Offer != "" && (f.Offer == o.Owner() || f.Offer == o.id()) {
		return f, nil
	}
	return f, r
}

// release releases the zone once. If the zone is offered to another installation, the fence says so. Otherwise
// release removes the registry records and then the fence. After that nothing is written.
func (z *zone) release(ctx context.Context, d desire) (*provider.Reason, []*provider.Reason, error) {
	done := releasedBy(z.name, d.instructions.release)
	to := d.instructions.release.To
	have, err := z.o.Backend.Read(ctx, z.name, []rota.Key{provider.FenceKey(z.name)}) // after the release only the fence matters
	if err != nil {
		return z.reasonOf(err), nil, nil
	}
	f, conflict := fenceOfZone(z.name, &z.o, nil, have.Sets)
	if conflict != nil || f.Owner == "" || to != "" && f.Offer == to && f.Owner == z.o.Owner() {
		z.ownsFence, z.unverified, z.inDoubt = false, nil, false
		return done, nil, nil
	}
	if stopped := z.writeStop(); stopped != nil {
		stopped.Text += ": would release the zone"
		return stopped, nil, nil
	}
	if !z.ownsFence {
		if whole, err := z.takeFence(ctx, d); whole != nil || err != nil {
			return whole, nil, err
		}
	}
	if have, err = z.o.Backend.Read(ctx, z.name, append(d.keysToRead(), provider.FenceKey(z.name))); err != nil {
		return z.reasonOf(err), nil, nil
	}
	if whole := z.checkFence(have.Sets); whole != nil {
		return whole, nil, nil
	}
	z.verifyChanges(ctx, d, have)
	next := z.fence.Next()
	next.Offer = to
	last := rota.Change{Old: z.fenceRecord(z.fence), New: z.fenceRecord(next)}
	if to == "" {
		if whole, names, err := z.writeAndReadBack(ctx, d, d.registryRemovals(have), time.Now()); whole != nil || err != nil || len(names) > 0 {
			return whole, names, err
		}
		last = rota.Change{Old: z.fenceRecord(z.fence), New: rota.RRset{Name: provider.FenceKey(z.name).Name, Type: rota.TypeTXT}}
	}
	_, err = z.send(ctx, provider.Batch{Zone: z.name, Fence: last})
	z.ownsFence = false
	if err != nil && !errors.Is(err, provider.ErrChanged) && !provider.ReasonOf(err).InDoubt {
		return z.reasonOf(err), nil, nil
	}
	z.o.Log.Info("released the zone", "publisher", z.o.Name, "zone", z.name.Short(), "to", to, "actor", d.instructions.release.Actor)
	return nil, nil, provider.ErrChanged // the next attempt reads the fence again
}

// releasedBy returns the reason for a released zone.
func releasedBy(zone rota.Name, x *state.Instructed) *provider.Reason {
	r := &provider.Reason{
		Code: provider.CodeReleased, Zone: zone, Text: fmt.Sprintf("%s released the zone at %s: %s", x.Actor, x.At.UTC().Format(time.RFC3339), x.Reason),
		Advice: "use rota import to take it back",
	}
	if x.To != "" {
		r.Text += fmt.Sprintf("; it is offered to %q", x.To)
	}
	return r
}
