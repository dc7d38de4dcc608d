package publish

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// damageShownFor is how long the status shows that a write has damaged a name. The repair takes a moment, and a
// notification needs a problem that lasts some minutes.
const damageShownFor = 10 * time.Minute

// ignoredPause is the time until a write is repeated that the DNS has accepted and not applied.
func (o *Options) ignoredPause() time.Duration { return 2 * o.MaxBackoff }

// effects returns what the writes that are not verified yet have made of their names, without those that are right.
// A write in doubt counts only if it was begun: otherwise somebody else has changed the records.
func (z *zone) effects(have index) map[rota.Name]provider.Effect {
	changes := make([]rota.Change, 0, len(z.unverified))
	for _, p := range z.unverified {
		if !p.doubt || p.begun {
			c := p.change
			c.Old.Data, c.New.Data = partsOf(c.Old), partsOf(c.New)
			changes = append(changes, c)
		}
	}
	out := map[rota.Name]provider.Effect{}
	for c := range provider.ByName(changes) {
		if e := provider.EffectOf(c, func(k rota.Key) []string { return partsOf(have[k]) }); e != provider.EffectNew {
			out[c[0].Key().Name] = e
		}
	}
	return out
}

// partsOf returns what a write can lose of an RRset: its variants, or else its records.
func partsOf(s rota.RRset) []string {
	var out []string
	for _, v := range s.Variants {
		out = append(out, v.String())
	}
	return firstWithData(out, s.Data)
}

// repairOrPause decides about the changes of one name that were not applied. Their Old has the present records. A
// name with neither its old nor its new records is written again at once, and the result is nil. This happens once
// for the same new records, unless the name is emptied again. Otherwise the name waits, with the returned reason.
func (z *zone) repairOrPause(u unit, missed []rota.Change, e provider.Effect) *provider.Reason {
	name := u.service
	var records []string
	for _, c := range missed {
		records = append(records, fmt.Sprintf("%s records %q instead of %q", c.Key().Type, partsOf(c.Old), partsOf(c.New)))
	}
	has := strings.Join(records, " and ")
	if e >= provider.EffectDamaged {
		z.noteDamage(name, has)
	}
	untried := slices.ContainsFunc(missed, func(c rota.Change) bool { return !z.repairs[c.Key()].Equal(c.New) })
	if e == provider.EffectEmptied || e >= provider.EffectPartial && untried {
		for _, c := range missed {
			z.repairs[c.Key()] = c.New
		}
		return nil
	}
	r := &provider.Reason{
		Code: provider.CodeNotApplied, Zone: z.name, Name: name, Text: "the server accepted the change, but the name has the " + has,
		Advice: "check whether the name has other records, whether the server has a policy for it, or whether somebody else changes it",
	}
	z.refuse(u, missed, r, z.o.ignoredPause())
	return r
}

// noteDamage tells people that a write has damaged a name, because the next one may do so again.
func (z *zone) noteDamage(name rota.Name, has string) {
	z.showDamage("a write has damaged a name", &provider.Reason{
		Code: provider.CodeDamaged, Zone: z.name, Name: name, Text: "a write left the name with the " + has + ", so rota wrote it again",
		Advice: "see the log of the server or provider: it may lose records at each change",
	})
}

// showDamage logs a reason, and keeps it in the status for damageShownFor.
func (z *zone) showDamage(message string, r *provider.Reason) {
	z.o.Log.Error(message, "publisher", z.o.Name, "zone", z.name.Short(), "code", string(r.Code), "reason", r.Error())
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Damage, z.status.Damaged = r, z.o.Now()
}

// ignoredWrites is the Backend of one zone. Each write replaces the fence, so a write that starts from the fence that
// an accepted one has replaced shows that the DNS ignores writes. It is not sent until pause is over: it would use up
// the provider's limits. Only one goroutine uses an ignoredWrites.
type ignoredWrites struct {
	provider.Backend
	pause time.Duration

	replaced []string  // the fence before the last accepted write
	until    time.Time // the end of the pause after it; zero once another fence was seen
}

// Read ends the pause if the fence has changed. The old one may come back with a backup, which is no ignored write.
func (w *ignoredWrites) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	have, err := w.Backend.Read(ctx, zone, keys)
	if err == nil && slices.Contains(keys, provider.FenceKey(zone)) && !slices.Equal(provider.FindRRset(have.Sets, provider.FenceKey(zone)).Data, w.replaced) {
		w.endPause()
	}
	return have, err
}

// Write writes, unless the last write was ignored a short time ago.
func (w *ignoredWrites) Write(ctx context.Context, b provider.Batch) (int, error) {
	if time.Now().Before(w.until) && slices.Equal(b.Fence.Old.Data, w.replaced) {
		return 0, provider.FenceNotApplied(b.Zone)
	}
	n, err := w.Backend.Write(ctx, b)
	if err == nil || provider.ReasonOf(err).Code == provider.CodeNotApplied {
		w.replaced, w.until = b.Fence.Old.Data, time.Now().Add(w.pause)
	}
	return n, err
}

func (w *ignoredWrites) endPause() { w.until = time.Time{} }
