package publish

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// driver calls the API of one provider. Each method either succeeds completely or returns an error, which is a
// *Reason if the cause is known. It does not try again, and may be called at the same time.
type driver interface {
	// capabilities never change.
	capabilities() Capabilities
	// zones lists the zones that the credentials may see.
	zones(ctx context.Context) ([]rota.Name, error)
	// list returns all records of the names. It may also return records of other names.
	list(ctx context.Context, zone rota.Name, names []rota.Name) ([]providerRecord, error)
	// commit writes b.Fence and b.Changes. held has the records of their names from a list just before, which had every Old. With
	// FenceServer commit is one transaction, and fails with ErrChanged if the records have changed since. With FenceCompare it writes the
	// fence first, and nothing else if that fails; a later error is in doubt.
	commit(ctx context.Context, b Batch, held []providerRecord) error
}

// apiBackend is the Backend for a driver. It finds zones, compares the records before each write, asks again if a
// list is older than the last write or suddenly empty, and prevents a CNAME beside other records.
type apiBackend struct {
	driver
	settle time.Duration // how long a list may still show the records from before a write

	mu         sync.Mutex // guards what follows
	found      []rota.Name
	asked      time.Time // when found was read
	refused    *Reason   // error of the last list of zones, if it is not transient
	until      time.Time // how long refused is returned without asking again
	written    map[rota.Name]map[rota.Key]written
	emptyLists map[rota.Name]emptyLists
}

// Times for lists.
const (
	zonesAge     = 10 * time.Minute // how long a list of zones is used
	zonesRetry   = 30 * time.Second // the same for a name without a zone
	zonesRefused = 5 * time.Second  // how long a refused list is not requested again
	settleFor    = 25 * time.Second // default of apiBackend.settle; it ends before a Read does
	zonesWithin  = time.Minute      // time limit of a list of all zones
)

func newAPIBackend(d driver, settle time.Duration) *apiBackend {
	return &apiBackend{driver: d, settle: settle, written: map[rota.Name]map[rota.Key]written{}, emptyLists: map[rota.Name]emptyLists{}}
}

func (l *apiBackend) Capabilities() Capabilities { return l.driver.capabilities() }

// Notes are the driver's, if it has any.
func (l *apiBackend) Notes(zone rota.Name) []string {
	if d, ok := l.driver.(notingDriver); ok {
		return d.notes(zone)
	}
	return nil
}

// NotesOf returns notes of a backend about a zone, for the operator. It sends no request.
func NotesOf(b any, zone rota.Name) []string {
	if n, ok := b.(interface{ Notes(rota.Name) []string }); ok {
		return n.Notes(zone)
	}
	return nil
}

// Zones asks the provider for all zones of the account.
func (l *apiBackend) Zones(ctx context.Context) ([]rota.Name, error) {
	ctx, cancel := context.WithTimeout(ctx, zonesWithin)
	defer cancel()
	return l.driver.zones(ctx)
}

// Zone returns the longest zone of the account that has the name.
func (l *apiBackend) Zone(ctx context.Context, name rota.Name) (rota.Name, error) {
	l.mu.Lock()
	found, age, refused := l.found, time.Since(l.asked), l.refused
	if !time.Now().Before(l.until) {
		refused = nil
	}
	l.mu.Unlock()
	z, ok := rota.LongestZone(name, found)
	if ok && age < zonesAge {
		return z, nil
	}
	if ok || age >= zonesRetry {
		if refused != nil {
			return "", refused
		}
		fresh, err := l.Zones(ctx)
		if err != nil {
			if r := ReasonOf(err); !r.Transient {
				l.mu.Lock()
				l.refused, l.until = r, time.Now().Add(zonesRefused)
				l.mu.Unlock()
			}
			return "", err
		}
		l.mu.Lock()
		l.found, l.asked = fresh, time.Now()
		l.mu.Unlock()
		if z, ok = rota.LongestZone(name, fresh); ok {
			return z, nil
		}
		found = fresh
	}
	text := "no zone of this account holds it"
	if len(found) == 0 {
		text = "the account shows no zone at all"
	}
	return "", &Reason{
		Code: CodeNoZone, Name: name, Text: text, Advice: "create the zone there or check what the credentials may see; rota never creates zones",
	}
}

// Read lists the records of the keys. If the list is older than the last write, it asks again.
func (l *apiBackend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (Reading, error) {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	// Always ask for the fence, too. Otherwise an empty list could mean an empty zone or only empty names.
	names := withAncestors(zone, append(slices.Clone(keys), FenceKey(zone)))
	var entries []providerRecord
	var lag *Reason
	ok, err := waitForList(ctx, readWithin, func() (_ bool, err error) {
		lag = nil
		if entries, err = l.listRecords(ctx, zone, names); err != nil {
			return false, err
		}
		if err := l.checkNotEmptied(zone, entries); err != nil {
			return false, err
		}
		lag = l.findLag(zone, names, entries)
		return lag == nil, nil
	})
	if lag != nil {
		return Reading{}, lag
	}
	if !ok {
		return Reading{}, err
	}
	have := reading(zone, keys, entries)
	if d, ok := l.driver.(routingDriver); ok {
		d.addVariants(have.Sets, entries)
	}
	if d, ok := l.driver.(sharedListDriver); ok {
		have.Listed = d.listedAt(zone)
	}
	if d, ok := l.driver.(asyncDriver); ok {
		have.Pending, have.Failed = d.followWrites(ctx, zone)
	}
	return have, nil
}

// listRecords lists the records of the names. If it fails, the reason has the zone.
func (l *apiBackend) listRecords(ctx context.Context, zone rota.Name, names []rota.Name) ([]providerRecord, error) {
	ctx, _ = withListSize(ctx) // the driver may send one request for each name
	out, err := l.list(ctx, zone, names)
	if r, ok := errors.AsType[*Reason](err); ok && r.Zone == "" {
		said := *r
		said.Zone = zone
		return nil, &said
	}
	return out, err
}

// withAncestors returns the names of the keys and the names above them in the zone, because a delegation may be
// there.
func withAncestors(zone rota.Name, keys []rota.Key) []rota.Name {
	var out []rota.Name
	seen := map[rota.Name]bool{}
	for _, k := range keys {
		for n := k.Name; n.In(zone) && !seen[n] && (n != zone || n == k.Name); n = n.Parent() {
			seen[n] = true
			out = append(out, n)
			if n == zone {
				break
			}
		}
	}
	return out
}

// reading converts records into a Reading, and finds names that cannot be written.
func reading(zone rota.Name, keys []rota.Key, entries []providerRecord) Reading {
	out := Reading{Blocked: map[rota.Name]*Reason{}, AnyTTL: map[rota.Key]bool{}}
	sets := map[rota.Key]*rota.RRset{}
	wanted := map[rota.Name]bool{}
	for _, k := range keys {
		wanted[k.Name] = true
	}
	for _, e := range entries {
		n := e.Key.Name
		if n != zone && (e.Key.Type == rota.Type(dns.TypeNS) || e.Key.Type == rota.Type(dns.TypeDNAME)) {
			for w := range wanted {
				if w.In(n) && (w != n || e.Key.Type == rota.Type(dns.TypeNS)) {
					out.Blocked[w] = inTheWayOf(w, e)
				}
			}
		}
		if !wanted[n] {
			continue
		}
		if e.Locked != "" {
			what := fmt.Sprintf("its %s record", e.Key.Type)
			if e.Key.Type == 0 {
				what = "another record there"
			}
			out.Blocked[n] = &Reason{
				Code: CodeOther, Zone: zone, Name: n, Text: what + " " + e.Locked,
				Advice: "remove that record there, or take the service out of rota",
			}
		}
		s := sets[e.Key]
		if s == nil {
			s = &rota.RRset{Name: n, Type: e.Key.Type, TTL: e.TTL}
			sets[e.Key] = s
		}
		s.TTL = min(s.TTL, e.TTL)
		s.Data = append(s.Data, e.Data)
		if e.AnyTTL {
			out.AnyTTL[e.Key] = true
		}
	}
	for _, k := range keys {
		for _, at := range []rota.Key{k, {Name: k.Name, Type: rota.TypeCNAME}} {
			if s := sets[at]; s != nil {
				slices.Sort(s.Data)
				s.Data = slices.Compact(s.Data)
				out.Sets = append(out.Sets, *s)
				delete(sets, at)
			}
		}
	}
	return out
}

func inTheWayOf(n rota.Name, e providerRecord) *Reason {
	if e.Key.Type == rota.Type(dns.TypeDNAME) {
		return redirected(n, e.Key.Name, e.Data, "")
	}
	return delegated(n, e.Key.Name, "")
}

// Write compares the records with every Old, and then lets the driver write.
func (l *apiBackend) Write(ctx context.Context, b Batch) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, writeWithin)
	defer cancel()
	n := fitting(b.Changes, l.capabilities().Batch, eachIsOne)
	if p, ok := l.driver.(packer); ok {
		n = p.pack(b.Changes)
	}
	b.Changes = slices.Clone(b.Changes[:n])
	for i := range b.Changes {
		b.Changes[i].New.TTL = max(b.Changes[i].New.TTL, l.capabilities().MinTTL)
	}
	b.Fence.New.TTL = max(b.Fence.New.TTL, l.capabilities().MinTTL)
	ctx = withoutRoutine(ctx)
	if l, ok := l.driver.(limitedDriver); ok {
		if err := l.checkLimit(ctx, b.Zone, 1); err != nil {
			return n, err // before the read uses up requests
		}
	}
	keys := []rota.Key{b.Fence.Key()}
	if r := l.capabilities().refuses(b.Zone, b.Changes); r != nil {
		return n, r
	}
	for _, c := range b.Changes {
		keys = append(keys, c.Key())
	}
	entries, err := l.listRecords(ctx, b.Zone, withAncestors(b.Zone, keys))
	if err != nil {
		r := *ReasonOf(err)
		r.InDoubt = false // nothing was written yet
		return n, &r
	}
	if err := checkUnchanged(b, entries); err != nil {
		return n, err
	}
	if ctx.Err() != nil {
		return n, &Reason{Code: CodeUnreachable, Transient: true, Zone: b.Zone, Text: "reading took too long, so nothing was written"}
	}
	if err := l.commit(ctx, b, entries); err != nil {
		return n, err
	}
	l.remember(b)
	return n, nil
}

// notingDriver is a driver that has notes about a zone for the operator.
type notingDriver interface {
	// notes sends no request.
	notes(zone rota.Name) []string
}

// routingDriver is a driver for a DNS that can answer by area and by weight.
type routingDriver interface {
	// addVariants gives the RRsets of a Read the variants that the listed records have.
	addVariants(sets []rota.RRset, listed []providerRecord)
}

// sharedListDriver is a driver whose zones share their lists.
type sharedListDriver interface {
	// listedAt returns Reading.Listed.
	listedAt(zone rota.Name) time.Time
}

// asyncDriver is a driver for an API whose writes can fail after it has accepted and listed them.
type asyncDriver interface {
	// followWrites returns Reading.Pending and Reading.Failed.
	followWrites(ctx context.Context, zone rota.Name) (pending bool, failed *Reason)
}

// limitedDriver is a driver for an API that limits requests.
type limitedDriver interface {
	// checkLimit returns an error if n requests that change the zone cannot be sent now.
	checkLimit(ctx context.Context, zone rota.Name, n int) error
}

// packer is a driver with other limits for a transaction than the number of changes.
type packer interface {
	driver
	// pack returns how many changes, from the first one, fit into one transaction. The changes of a name stay together. Those of the first
	// name always count as fitting.
	pack(changes []rota.Change) int
}

// eachIsOne is a size function for fitting that counts changes.
func eachIsOne(rota.Change) int { return 1 }

// fitting returns how many changes, from the first one, have a total size of at most limit. The changes of a name
// stay together. Those of the first name always fit. 0: no limit.
func fitting(changes []rota.Change, limit int, size func(rota.Change) int) int {
	if limit <= 0 {
		return len(changes)
	}
	n, used := 0, 0
	for names := range byName(changes) {
		for _, c := range names {
			used += size(c)
		}
		if n > 0 && used > limit {
			break
		}
		n += len(names)
	}
	return n
}

// checkUnchanged returns ErrChanged if the records differ from the Old of a change.
func checkUnchanged(b Batch, entries []providerRecord) error {
	index := map[rota.Key][]string{}
	other := map[rota.Name]rota.Type{}
	for _, e := range entries {
		index[e.Key] = append(index[e.Key], e.Data)
	}
	goes := map[rota.Key]bool{}
	for _, c := range b.Changes {
		goes[c.Key()] = len(c.New.Data) == 0
	}
	for _, e := range entries {
		if t := e.Key.Type; t != rota.TypeCNAME && !goes[e.Key] {
			other[e.Key.Name] = t
		}
	}
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		now := index[c.Key()]
		slices.Sort(now)
		if !slices.Equal(slices.Compact(now), c.Old.Data) {
			return ErrChanged
		}
		if t, beside := other[c.Key().Name]; beside && c.Key().Type == rota.TypeCNAME && len(c.New.Data) > 0 {
			return &Reason{
				Code: CodeOther, Zone: b.Zone, Name: c.Key().Name, Text: fmt.Sprintf("a CNAME cannot stand beside the %s records there (RFC 1034 §3.6.2)", t),
				Advice: "remove those records, or use no alias and no fallback for this name",
			}
		}
	}
	return nil
}
