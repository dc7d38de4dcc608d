package publish

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// WrittenFences remembers which fences this process has written, for all publishers and across reloads of the
// configuration. It shows whether another process has taken a zone. The zero value is ready to use.
type WrittenFences struct {
	mu    sync.Mutex
	mark  string               // random; the first half of Fence.By in all fences of this process
	taken map[[2]string]uint64 // epoch by publisher and zone
}

// sign marks a fence as written by this process.
func (p *WrittenFences) sign(publisher string, zone rota.Name, f provider.Fence) provider.Fence {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mark == "" {
		var id [4]byte
		rand.Read(id[:]) // never fails
		p.mark, p.taken = hex.EncodeToString(id[:]), map[[2]string]uint64{}
	}
	f.By = p.mark + f.By[len(p.mark):]
	p.taken[[2]string{publisher, string(zone)}] = f.Epoch
	return f
}

// zonesOf returns the zones that a publisher has written in this process.
func (p *WrittenFences) zonesOf(publisher string) (out []rota.Name) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key := range p.taken {
		if key[0] == publisher {
			out = append(out, rota.Name(key[1]))
		}
	}
	return out
}

// takenByOther reports whether another process wrote f after this one had taken the zone.
func (p *WrittenFences) takenByOther(publisher string, zone rota.Name, f provider.Fence) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	epoch, taken := p.taken[[2]string{publisher, string(zone)}]
	return taken && f.Epoch > epoch && !strings.HasPrefix(f.By, p.mark)
}

// id returns the id of the installation, or its name if it has no id.
func (o *Options) id() string {
	if o.ID == nil {
		return o.Owner()
	}
	return o.ID()
}

func (o *Options) formerOwners() []string {
	if o.FormerOwners == nil {
		return nil
	}
	return o.FormerOwners()
}

// sign adds the id of the installation to a new fence, and the time when it took over the zone.
func (o *Options) sign(zone rota.Name, mine, old provider.Fence) provider.Fence {
	if id := o.id(); id != mine.Owner {
		mine.ID = id
	}
	if mine.Since = old.Since; old.Owner == "" || !o.isOwn(old) || old.Since.IsZero() {
		mine.Since = o.Now().UTC().Truncate(time.Second)
	}
	return o.WrittenFences.sign(o.Name, zone, mine)
}

// isOwn reports whether this installation wrote a fence, perhaps under a former name. A fence without an id is from a
// cluster, or from an old release without ids.
func (o *Options) isOwn(f provider.Fence) bool {
	who := f.ID
	if who == "" {
		who = f.Owner
		if who == o.Owner() {
			return true
		}
	}
	return who == o.id() || slices.Contains(o.formerOwners(), who)
}

// hasSameName reports whether the owner of a fence has the name, or a former name, of this installation.
func (o *Options) hasSameName(f provider.Fence) bool {
	return f.Owner == o.Owner() || slices.Contains(o.formerOwners(), f.Owner)
}

// fenceOfZone returns the fence of the zone, or the zero Fence if there is none. It also returns a reason if this
// installation may not write the zone. It may if the owner is in from, which lists owners that an operator has named.
func fenceOfZone(zone rota.Name, o *Options, from []string, sets []rota.RRset) (provider.Fence, *provider.Reason) {
	set := provider.FindRRset(sets, provider.FenceKey(zone))
	if len(set.Data) == 0 {
		return provider.Fence{}, nil
	}
	f, err := provider.ParseFenceTakingOver(set, slices.Concat(o.formerOwners(), []string{o.Owner(), o.id()}, from))
	if err != nil {
		return provider.Fence{}, &provider.Reason{
			Code: provider.CodeConflict, Zone: zone, Text: err.Error(), Advice: "nothing is written; remove that record if nobody needs it",
		}
	}
	if slices.Contains(from, f.Owner) || f.ID != "" && slices.Contains(from, f.ID) {
		return f, nil
	}
	own := o.isOwn(f)
	if own && !(o.OnlyWriter() && o.WrittenFences.takenByOther(o.Name, zone, f)) {
		return f, nil
	}
	return f, o.conflict(zone, f, own)
}

// conflict returns the reason for a zone that belongs to another installation, with an advice how to take it over.
func (o *Options) conflict(zone rota.Name, f provider.Fence, own bool) *provider.Reason {
	r := &provider.Reason{Code: provider.CodeConflict, Zone: zone}
	name, since := text.CleanReason("%s", f.Owner), ""
	if !f.Since.IsZero() {
		since = " since " + f.Since.Format("2006-01-02 15:04:05 MST")
	}
	from := f.Owner
	switch {
	case f.Offer != "" && (f.Offer == o.Owner() || f.Offer == o.id()):
		r.Text, r.Advice = fmt.Sprintf("rota %q offers the zone to this installation", name), "rota import takes it over"
		return r
	case o.Successor(cmp.Or(f.ID, f.Owner)) != "":
		r.Text = fmt.Sprintf("the zone belongs to rota %q, the cluster that continued without this node", name)
		r.Advice = o.Successor(cmp.Or(f.ID, f.Owner))
		return r
	case own && f.ID == "" && f.Owner != o.id():
		r.Text = fmt.Sprintf("another rota with the name %q and an older release has taken the zone", name)
	case own:
		from = o.id()
		r.Text = fmt.Sprintf("another process with the id of this installation, %s, has taken the zone: one of them has a copy of the other's data directory", from)
	case o.hasSameName(f) && f.ID != "":
		from = f.ID
		r.Text = fmt.Sprintf("the zone is written%s by another installation that is called %q, too: its id is %s, this one's %s", since, name,
			text.CleanReason("%s", from), o.id())
	default:
		r.Text = fmt.Sprintf("the zone is written%s by rota %q, this is %q", since, name, o.Owner())
	}
	r.Advice = fmt.Sprintf("stop one of them, or join them to one cluster; to give the zone to this one: rota import %s --from %s --publisher %s --reason TEXT",
		zone.Short(), text.ShellWord(from), text.ShellWord(o.Name))
	return r
}

// ownerQuestion is the state of a question to the owner of a zone, which has the name of this installation and
// another id: does it still run?
type ownerQuestion struct {
	fence    provider.Fence // with the question; zero: no question is open
	since    time.Time      // when the question was first seen
	answered time.Time      // when the owner last answered
	answers  int
}

// askOwnerAgain is how long an answer counts. Then rota asks again, because the owner may have stopped since, such as
// a container that was replaced.
const askOwnerAgain = 10 * time.Minute

// answerWithin is how long the owner has time to answer. If it has the same configuration and reaches the DNS, it
// reads the zone at least once in this time.
func (z *zone) answerWithin() time.Duration { return 2*z.o.ReadEvery + z.o.MaxBackoff }

// askOwner finds out whether the owner of a zone still runs, if it has the same name and another id. Such an owner is
// another machine with a copy of the configuration, or this installation before it lost its data directory. askOwner
// writes the question into the fence of the owner; the next write of the owner removes it. It returns nil if this
// installation may take the zone.
//
// An owner that does not answer may still run. This does no harm: after the fence was taken, the DNS refuses its
// writes, and then it asks in the same way.
func (z *zone) askOwner(ctx context.Context, sets []rota.RRset, f provider.Fence, conflict *provider.Reason) *provider.Reason {
	if f.ID == "" || !z.o.hasSameName(f) && !z.o.isOwn(f) || f.Offer != "" {
		return conflict // another installation, or an old release that does not answer
	}
	q := &z.question
	if f.Ask == "" {
		if q.fence.Ask != "" {
			q.fence, q.answered = provider.Fence{}, time.Now()
			q.answers++
			z.o.Log.Warn("the owner of the zone still runs, so it keeps the zone", "publisher", z.o.Name, "zone", z.name.Short(), "fence", f.String())
		}
		// An owner that has answered twice is a second installation and not one that this one replaces. Never take its zone.
		if q.answers > 1 || q.answers == 1 && time.Since(q.answered) < askOwnerAgain {
			return conflict
		}
		f.Ask = z.o.id()
		if _, err := z.send(ctx, provider.Batch{Zone: z.name, Fence: rota.Change{Old: provider.FindRRset(sets, provider.FenceKey(z.name)), New: z.fenceRecord(f)}}); err != nil {
			return conflict // the next round reads the fence again
		}
	}
	if q.fence != f {
		q.fence, q.since = f, time.Now()
	}
	if time.Since(q.since) >= z.answerWithin() {
		return nil
	}
	asked := *conflict
	asked.Transient = true
	asked.Text += "; rota is asking whether it still runs, and writes nothing until then"
	return &asked
}

// answerQuestion answers another installation that asks for the zone, while an operator has stopped this one from
// writing records. It changes only the fence.
func (z *zone) answerQuestion(ctx context.Context, sets []rota.RRset) {
	f, conflict := fenceOfZone(z.name, &z.o, nil, sets)
	if conflict != nil || f.Ask == "" || z.o.DryRun {
		return
	}
	if err := z.writeOnlyFence(ctx, sets, f.Next()); err != nil { // the next round tries again
		z.o.Log.Warn("another installation asks whether this one still runs, and the answer cannot be written", "publisher", z.o.Name, "zone", z.name.Short(), "reason", err.Error())
	}
}

// writeOnlyFence replaces the fence in sets, also while this node is frozen.
func (z *zone) writeOnlyFence(ctx context.Context, sets []rota.RRset, next provider.Fence) error {
	if err := z.o.Confirm(ctx, z.term); err != nil {
		return err
	}
	_, err := z.o.Backend.Write(ctx, provider.Batch{Zone: z.name, Fence: rota.Change{Old: provider.FindRRset(sets, provider.FenceKey(z.name)), New: z.fenceRecord(next)}})
	if err == nil && z.ownsFence {
		z.fence = next
	}
	return err
}
