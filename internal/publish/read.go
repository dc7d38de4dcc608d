package publish

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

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
// RRsets come from previous. It also shows which names are proxied, because a new CNAME can change that.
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
	z.status.Proxied = z.dns.have.Proxied
}

// lastRead is a Backend that stores the records that were read last. They show whether a newer desire needs a round.
// They are never the basis of a write, because somebody may have changed the zone since. Only one goroutine uses a
// lastRead.
type lastRead struct {
	provider.Backend
	routine bool       // the reads are routine; a write ends this
	after   []rota.Key // keys to read after the next write instead of the requested ones; saves a request
	wider   []rota.Key // after, once that write was made

	keys []rota.Key // that were read; none: nothing is known
	have provider.Reading

	earlier []rota.RRset // have.Sets, also after forget; see withLastKnownRecords

	// Of the last read that has begun a round:
	at   time.Time // when it ended
	took time.Duration
	cost time.Duration // its provider.RequestCost
}

// Read reads the keys and stores the result. After an error it forgets all records.
func (l *lastRead) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	if l.routine {
		ctx = provider.WithPurpose(ctx, provider.PurposeRoutine)
	}
	if l.wider != nil {
		keys, l.wider = l.wider, nil
	}
	ctx, cost := provider.WithRequestCost(ctx)
	began := time.Now()
	r, err := l.Backend.Read(ctx, zone, keys)
	r = withLastKnownRecords(r, keys, l.earlier)
	switch {
	case err != nil:
		l.forget()
	case len(l.keys) == 0:
		l.keys, l.have = slices.Clone(keys), r
		l.at = time.Now()
		l.took = l.at.Sub(began)
		l.cost = cost.Total()
	default:
		l.add(keys, r)
	}
	if err == nil {
		l.earlier = l.have.Sets
	}
	return r, err
}

// Write writes. The stored records are right again after the next Read.
func (l *lastRead) Write(ctx context.Context, b provider.Batch) (int, error) {
	l.routine = false
	l.wider, l.after = l.after, nil
	n, err := l.Backend.Write(ctx, b)
	if err != nil && !isConfirmed(l.Backend, err) {
		l.forget()
	}
	return n, err
}

// forget deletes all stored records.
func (l *lastRead) forget() { l.keys, l.have = nil, provider.Reading{} }

// add replaces the stored records of these keys.
func (l *lastRead) add(keys []rota.Key, r provider.Reading) {
	asked, names := make(map[rota.Key]bool, len(keys)), make(map[rota.Name]bool, len(keys))
	for _, k := range keys {
		asked[k], names[k.Name] = true, true
	}
	l.keys = append(slices.DeleteFunc(l.keys, func(k rota.Key) bool { return asked[k] }), keys...)
	next := provider.Reading{Blocked: map[rota.Name]*provider.Reason{}, AnyTTL: map[rota.Key]bool{}, Listed: r.Listed, Pending: r.Pending, Failed: cmp.Or(r.Failed, l.have.Failed)}
	for _, s := range l.have.Sets {
		// A read of any type of a name also returns its CNAME.
		if !asked[s.Key()] && (s.Type != rota.TypeCNAME || !names[s.Name]) {
			next.Sets = append(next.Sets, s)
		}
	}
	next.Sets = append(next.Sets, r.Sets...)
	next.Beside = append(slices.DeleteFunc(slices.Clone(l.have.Beside), func(s rota.RRset) bool { return names[s.Name] }), r.Beside...)
	next.Routed = append(slices.DeleteFunc(slices.Clone(l.have.Routed), func(s provider.RoutedRRset) bool { return names[s.Name] }), r.Routed...)
	wasReadAgain := func(x provider.Unwritable) bool { return asked[x.Key] }
	next.Unwritable = append(slices.DeleteFunc(slices.Clone(l.have.Unwritable), wasReadAgain), r.Unwritable...)
	next.OnlyAsked = r.OnlyAsked
	next.Proxied, next.Protections, next.MinTTL = r.Proxied, r.Protections, r.MinTTL // These cover the whole zone.
	maps.Copy(next.Blocked, l.have.Blocked)
	maps.DeleteFunc(next.Blocked, func(n rota.Name, _ *provider.Reason) bool { return names[n] })
	maps.Copy(next.Blocked, r.Blocked)
	next.NoAlias = map[rota.Name]*provider.Reason{}
	maps.Copy(next.NoAlias, l.have.NoAlias)
	maps.DeleteFunc(next.NoAlias, func(n rota.Name, _ *provider.Reason) bool { return asked[rota.Key{Name: n, Type: rota.TypeCNAME}] })
	maps.Copy(next.NoAlias, r.NoAlias)
	maps.Copy(next.AnyTTL, l.have.AnyTTL)
	maps.Copy(next.AnyTTL, r.AnyTTL)
	l.have = next
}

// knows reports whether all the keys were read.
func (l *lastRead) knows(keys []rota.Key) bool {
	known := make(map[rota.Key]bool, len(l.keys))
	for _, k := range l.keys {
		known[k] = true
	}
	return len(l.keys) > 0 && !slices.ContainsFunc(keys, func(k rota.Key) bool { return !known[k] })
}

// A backend may fail to read single names. It then lists them in Reading.Blocked, and rota does not write them. Their
// records are unknown, and must not count as missing.

// withLastKnownRecords gives the names that could not be read the records of an earlier read. Otherwise the status
// would show such a name as empty, and its missing records would look like a change by another program or node.
func withLastKnownRecords(have provider.Reading, asked []rota.Key, earlier []rota.RRset) provider.Reading {
	if len(have.Blocked) == 0 {
		return have
	}
	unread := map[rota.Key]bool{}
	for _, k := range asked {
		if r := have.Blocked[k.Name]; r != nil && r.Transient {
			unread[k] = true
		}
	}
	for _, set := range have.Sets {
		delete(unread, set.Key())
	}
	have.Sets = slices.Clip(have.Sets)
	for _, set := range earlier {
		if unread[set.Key()] {
			have.Sets = append(have.Sets, set)
		}
	}
	return have
}

// blockUnknownOwners also blocks each name whose ownership record could not be read, because it is unknown whether
// rota may change that name.
func (g registry) blockUnknownOwners(have provider.Reading) provider.Reading {
	if !g.on || len(have.Blocked) == 0 {
		return have
	}
	blocked := maps.Clone(have.Blocked)
	for name, r := range have.Blocked {
		owned := g.subject(rota.Key{Name: name, Type: rota.TypeTXT})
		if r.Transient && blocked[owned] == nil {
			reason := *r
			reason.Name = owned
			reason.Text = "its ownership record " + name.Short() + " cannot be read: " + r.Text
			blocked[owned] = &reason
		}
	}
	have.Blocked = blocked
	return have
}
