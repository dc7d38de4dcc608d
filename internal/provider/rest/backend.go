package rest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// Driver calls the API of one provider. Each method either succeeds completely or returns an error, which is a
// *Reason if the cause is known. It does not try again, and may be called at the same time.
type Driver interface {
	// Capabilities never change.
	Capabilities() provider.Capabilities
	// Zones lists the zones that the credentials may see.
	Zones(ctx context.Context) ([]rota.Name, error)
	// List returns all records of the names. It may also return records of other names.
	List(ctx context.Context, zone rota.Name, names []rota.Name) ([]Record, error)
	// Commit writes b.Fence and b.Changes. held has the records of their names from a list just before, which had every Old. With
	// FenceServer Commit is one transaction, and fails with ErrChanged if the records have changed since. With FenceCompare it writes the
	// fence first, and nothing else if that fails; a later error is in doubt.
	Commit(ctx context.Context, b provider.Batch, held []Record) error
}

// Backend is the provider.Backend for a Driver. It finds zones, compares the records before each write, asks again if a
// list is older than the last write or suddenly empty, and prevents a CNAME beside other records.
type Backend struct {
	Driver Driver
	Settle time.Duration // how long a list may still show the records from before a write

	mu         sync.Mutex // guards what follows
	found      []rota.Name
	asked      time.Time        // when found was read
	refused    *provider.Reason // error of the last list of zones, if it is not transient
	until      time.Time        // how long refused is returned without asking again
	written    map[rota.Name]map[rota.Key]written
	emptyLists map[rota.Name]emptyLists

	defaultTTLs   sync.Map // of defaultTTL, by zone
	contents      sync.Map // of *zoneContent, by zone
	aliasSearches sync.Map // of aliasSearch, by zone
}

// Times for lists.
const (
	zonesAge      = 10 * time.Minute // how long a list of zones is used
	zonesRetry    = 30 * time.Second // the same for a name without a zone
	zonesRefused  = 5 * time.Second  // how long a refused list is not requested again
	DefaultSettle = 25 * time.Second // default of Backend.Settle; it ends before a Read does
	zonesWithin   = time.Minute      // time limit of a list of all zones
)

// NewBackend returns the Backend for a driver. settle is how long a list may still show the records from before a
// write.
func NewBackend(d Driver, settle time.Duration) *Backend {
	return &Backend{Driver: d, Settle: settle, written: map[rota.Name]map[rota.Key]written{}, emptyLists: map[rota.Name]emptyLists{}}
}

// Capabilities are the driver's.
func (l *Backend) Capabilities() provider.Capabilities { return l.Driver.Capabilities() }

// Notes are the driver's, if it has any.
func (l *Backend) Notes(zone rota.Name) []string {
	if d, ok := l.Driver.(NotingDriver); ok {
		return d.Notes(zone)
	}
	return nil
}

// FixedSerial is the driver's, if it can tell.
func (l *Backend) FixedSerial(zone rota.Name) provider.FixedSerial {
	return provider.FixedSerialOf(l.Driver, zone)
}

// Zones asks the provider for all zones of the account.
func (l *Backend) Zones(ctx context.Context) ([]rota.Name, error) {
	ctx, cancel := context.WithTimeout(ctx, zonesWithin)
	defer cancel()
	zones, err := l.Driver.Zones(ctx)
	l.forgetIfRefused("", err)
	return zones, err
}

// Zone returns the longest zone of the account that has the name. A hidden zone counts only if it is in use.
func (l *Backend) Zone(ctx context.Context, name rota.Name) (rota.Name, error) {
	shown, err := l.longestZone(ctx, name)
	if err != nil {
		return "", err
	}
	return l.zoneInUse(ctx, name, shown)
}

// longestZone returns the longest of the driver's Zones that has the name.
func (l *Backend) longestZone(ctx context.Context, name rota.Name) (rota.Name, error) {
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
			if r := provider.ReasonOf(err); !r.Transient {
				l.mu.Lock()
				if l.refused != nil { // after the first refusal the caller may try again at once
					l.until = time.Now().Add(zonesRefused)
				}
				l.refused = r
				l.mu.Unlock()
			}
			return "", err
		}
		l.mu.Lock()
		l.found, l.asked, l.refused = fresh, time.Now(), nil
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
	return "", &provider.Reason{
		Code: provider.CodeNoZone, Name: name, Text: text, Advice: "create the zone there or check what the credentials may see; rota never creates zones",
		Absent: len(found) > 0, // an empty list suggests wrong credentials
	}
}

// Read lists the records of the keys. If the list is older than the last write, it asks again.
func (l *Backend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	ctx, cancel := context.WithTimeout(ctx, provider.ReadWithin)
	defer cancel()
	// Always ask for the fence, too. Otherwise an empty list could mean an empty zone or only empty names.
	names := withAncestors(zone, append(slices.Clone(keys), provider.FenceKey(zone)))
	var entries []Record
	var lag *provider.Reason
	ok, err := WaitForList(ctx, provider.ReadWithin, func() (_ bool, err error) {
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
		return provider.Reading{}, lag
	}
	if !ok {
		return provider.Reading{}, err
	}
	have := reading(zone, keys, entries)
	findRouted(&have, keys, entries)
	have.NoAlias = RefusedAliases(zone, keys, entries)
	noteAliases(&have, zone, keys, entries, l.aliasesElsewhere(ctx, zone, keys, names))
	l.fillDefaultTTLs(ctx, zone, have.Sets)
	if d, ok := l.Driver.(RoutingDriver); ok {
		d.AddVariants(have.Sets, entries)
	}
	if d, ok := l.Driver.(RefusingDriver); ok {
		isOfOtherName := func(x provider.Unwritable) bool { return !slices.Contains(keys, x.Key) }
		have.Unwritable = slices.DeleteFunc(d.Unwritable(zone), isOfOtherName)
	}
	if d, ok := l.Driver.(ProtectingDriver); ok {
		have.Protections = d.Protections(ctx, zone)
	}
	if d, ok := l.Driver.(MinTTLDriver); ok {
		have.MinTTL = d.MinTTL(zone)
	}
	if d, ok := l.Driver.(SharedListDriver); ok {
		have.Listed = d.ListedAt(zone)
	}
	if d, ok := l.Driver.(AsyncDriver); ok {
		have.Pending, have.Failed = d.FollowWrites(ctx, zone)
	}
	return have, nil
}

// RefusingDriver is a Driver whose lists show that some records could not be created.
type RefusingDriver interface {
	// Unwritable returns a new slice with what the last List of a zone has shown.
	Unwritable(zone rota.Name) []provider.Unwritable
}

// ProtectingDriver is a Driver for a provider at which records can be protected against changes.
type ProtectingDriver interface {
	// Protections is called after List. It may send requests only in a routine read.
	Protections(ctx context.Context, zone rota.Name) provider.Protections
}

// MinTTLDriver is a Driver for a provider at which each zone has a minimum TTL of its own.
type MinTTLDriver interface {
	// MinTTL returns Reading.MinTTL as of the last List. It sends no request.
	MinTTL(zone rota.Name) uint32
}

// ListZone returns the records of a zone that have one of the types, each as an RRset of its own. The list may be
// incomplete: for a large zone, the driver of Route 53 lists only the names that it is asked for.
func (l *Backend) ListZone(ctx context.Context, zone rota.Name, types ...rota.Type) ([]rota.RRset, error) {
	if l.Capabilities().ReadsByScript {
		return nil, errors.New("a script is only asked for single names")
	}
	records, err := l.listRecords(ctx, zone, []rota.Name{zone})
	if err != nil {
		return nil, err
	}
	var out []rota.RRset
	for _, r := range records {
		if slices.Contains(types, r.Key.Type) {
			out = append(out, rota.RRset{Name: r.Key.Name, Type: r.Key.Type, TTL: r.TTL, Data: []string{r.Data}})
		}
	}
	return out, nil
}

// listRecords lists the records of the names. If it fails, the reason has the zone.
func (l *Backend) listRecords(ctx context.Context, zone rota.Name, names []rota.Name) ([]Record, error) {
	ctx, _ = WithListSize(ctx) // the driver may send one request for each name
	out, err := l.Driver.List(ctx, zone, names)
	l.forgetIfRefused(zone, err)
	if r, ok := errors.AsType[*provider.Reason](err); ok && r.Zone == "" {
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
func reading(zone rota.Name, keys []rota.Key, entries []Record) provider.Reading {
	out := provider.Reading{
		Blocked: map[rota.Name]*provider.Reason{}, AnyTTL: map[rota.Key]bool{}, Proxied: map[rota.Name]bool{},
	}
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
		if e.Proxied {
			out.Proxied[n] = true
		}
		if !wanted[n] {
			continue
		}
		if e.blocksName(keys) && out.Blocked[n] == nil {
			what := fmt.Sprintf("its %s record", e.Key.Type)
			if e.Key.Type == 0 {
				what = "another record there"
			}
			out.Blocked[n] = &provider.Reason{
				Code: provider.CodeOther, Zone: zone, Name: n, Text: what + " " + e.Locked,
				Advice: "remove that record there, or take the service out of rota",
			}
		}
		if e.Disabled {
			continue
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
	take := func(to *[]rota.RRset, name rota.Name, types ...rota.Type) {
		for _, t := range types {
			if s := sets[rota.Key{Name: name, Type: t}]; s != nil {
				slices.Sort(s.Data)
				s.Data = slices.Compact(s.Data)
				*to = append(*to, *s)
				delete(sets, s.Key())
			}
		}
	}
	for _, k := range keys {
		take(&out.Sets, k.Name, k.Type, rota.TypeCNAME)
	}
	for _, k := range keys {
		take(&out.Beside, k.Name, provider.TypesWithAddresses...)
	}
	return out
}

func (e *Record) excludesCNAME() bool { return e.Key.Type != rota.TypeCNAME && !e.AllowsCNAME }

// RefusedAliases returns Reading.NoAlias. Records with one of the keys do not count, because rota would remove them.
func RefusedAliases(zone rota.Name, keys []rota.Key, entries []Record) map[rota.Name]*provider.Reason {
	asked, out := make(map[rota.Key]bool, len(keys)), map[rota.Name]*provider.Reason{}
	for _, k := range keys {
		asked[k] = true
	}
	for i := range entries {
		if e := &entries[i]; e.excludesCNAME() && !asked[e.Key] && asked[rota.Key{Name: e.Key.Name, Type: rota.TypeCNAME}] && out[e.Key.Name] == nil {
			out[e.Key.Name] = provider.CNAMEBeside(zone, e.Key.Name, e.Key.Type)
		}
	}
	return out
}

func inTheWayOf(n rota.Name, e Record) *provider.Reason {
	if e.Key.Type == rota.Type(dns.TypeDNAME) {
		return provider.Redirected(n, e.Key.Name, e.Data, "")
	}
	return provider.Delegated(n, e.Key.Name, "")
}

// Write compares the records with every Old, and then lets the driver write.
func (l *Backend) Write(ctx context.Context, b provider.Batch) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, provider.WriteWithin)
	defer cancel()
	n := Fitting(b.Changes, l.Capabilities().Batch, EachIsOne)
	if p, ok := l.Driver.(Packer); ok {
		n = p.Pack(withReplacedAsOld(b))
	}
	b.Changes = slices.Clone(b.Changes[:n])
	for i := range b.Changes {
		b.Changes[i].New.TTL = max(b.Changes[i].New.TTL, l.Capabilities().MinTTL)
	}
	b.Fence.New.TTL = max(b.Fence.New.TTL, l.Capabilities().MinTTL)
	ctx = provider.WithPurpose(ctx, provider.PurposeChange)
	if l, ok := l.Driver.(LimitedDriver); ok {
		if err := l.CheckLimit(markIfBulk(ctx, b), b.Zone, 1); err != nil {
			return n, err // before the read uses up requests
		}
	}
	if r := l.Capabilities().Refusal(b.Zone, b.Changes); r != nil {
		return n, r
	}
	entries, err := l.compare(ctx, b)
	if err != nil {
		return n, err
	}
	if ctx.Err() != nil {
		return n, &provider.Reason{Code: provider.CodeUnreachable, Transient: true, Zone: b.Zone, Text: "reading took too long, so nothing was written"}
	}
	err = l.Driver.Commit(ctx, b, entries)
	if len(b.Changes) == 0 { // after a refusal of changes, the publisher writes the fence alone
		l.forgetIfRefused(b.Zone, err)
	}
	b.Changes = provider.UrgencyOf(ctx).Interruption.Begun(b.Changes)
	n = len(b.Changes)
	if refused, some := errors.AsType[provider.NamesRefused](err); some {
		b.Changes, _ = b.SplitRefused(refused)
	} else if err != nil {
		return n, err
	}
	l.remember(b)
	return n, err
}

// compare lists the names of a batch, and returns their records if they have every Old.
func (l *Backend) compare(ctx context.Context, b provider.Batch) ([]Record, error) {
	keys := []rota.Key{b.Fence.Key()}
	for _, c := range b.Changes {
		keys = append(keys, c.Key())
	}
	names := withAncestors(b.Zone, keys)
	entries, err := l.listRecords(ctx, b.Zone, names)
	if err != nil {
		r := *provider.ReasonOf(err)
		r.InDoubt = false // nothing was written yet
		return nil, &r
	}
	if entries, err = withoutReplaced(b, entries); err != nil {
		return nil, err
	}
	if err := CheckUnchanged(b, entries); err != nil {
		return nil, err
	}
	return entries, l.checkAliases(ctx, b, names, entries)
}

// DelayedWrite makes this a provider.ComparingBackend.
func (l *Backend) DelayedWrite(ctx context.Context, b provider.Batch) (func(context.Context) error, error) {
	ctx, cancel := context.WithTimeout(ctx, provider.ReadWithin)
	defer cancel()
	entries, err := l.compare(ctx, b)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, provider.WriteWithin)
		defer cancel()
		return l.Driver.Commit(ctx, b, entries)
	}, nil
}

// NotingDriver is a driver that has notes about a zone for the operator.
type NotingDriver interface {
	// Notes sends no request.
	Notes(zone rota.Name) []string
}

// RoutingDriver is a driver for a DNS that can answer by area and by weight.
type RoutingDriver interface {
	// AddVariants gives the RRsets of a Read the variants that the listed records have.
	AddVariants(sets []rota.RRset, listed []Record)
}

// SharedListDriver is a driver whose zones share their lists.
type SharedListDriver interface {
	// ListedAt returns Reading.Listed.
	ListedAt(zone rota.Name) time.Time
}

// AsyncDriver is a driver for an API whose writes can fail after it has accepted and listed them.
type AsyncDriver interface {
	// FollowWrites returns Reading.Pending and Reading.Failed.
	FollowWrites(ctx context.Context, zone rota.Name) (pending bool, failed *provider.Reason)
}

// LimitedDriver is a driver for an API that limits requests.
type LimitedDriver interface {
	// CheckLimit returns an error if n requests that change the zone cannot be sent now.
	CheckLimit(ctx context.Context, zone rota.Name, n int) error
}

// Packer is a driver with other limits for a transaction than the number of changes.
type Packer interface {
	Driver
	// Pack returns how many changes, from the first one, fit into one transaction. The changes of a name stay together. Those of the first
	// name always count as fitting.
	Pack(changes []rota.Change) int
}

// EachIsOne is a size function for fitting that counts changes.
func EachIsOne(rota.Change) int { return 1 }

// Fitting returns how many changes, from the first one, have a total size of at most limit. The changes of a name
// stay together. Those of the first name always fit. 0: no limit.
func Fitting(changes []rota.Change, limit int, size func(rota.Change) int) int {
	if limit <= 0 {
		return len(changes)
	}
	n, used := 0, 0
	for names := range provider.ByName(changes) {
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

// CheckUnchanged returns ErrChanged if the records differ from the Old of a change.
func CheckUnchanged(b provider.Batch, entries []Record) error {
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
		if t := e.Key.Type; e.excludesCNAME() && !goes[e.Key] {
			other[e.Key.Name] = t
		}
	}
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		now := index[c.Key()]
		slices.Sort(now)
		if !slices.Equal(slices.Compact(now), c.Old.Data) {
			return provider.ErrChanged
		}
		if t, beside := other[c.Key().Name]; beside && c.Key().Type == rota.TypeCNAME && len(c.New.Data) > 0 {
			return provider.CNAMEBeside(b.Zone, c.Key().Name, t)
		}
	}
	return nil
}
