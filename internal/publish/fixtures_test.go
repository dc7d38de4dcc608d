package publish

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.Offline()
	// Most tests wait for servers: with one for each processor the machine would idle. What is given to `go test` counts.
	flag.Set("test.parallel", "6")
	peers.InMemory()
	goleak.VerifyTestMain(m)
}

// fault is a fault in the next write of a fake.
type fault int

const (
	fine       fault = iota
	failed           // no answer, not done
	doneLost         // done, and no answer
	late             // no answer, and done when released
	refusing         // a definite no
	lying            // agreed, and not done
	unreadable       // done, and the next read fails
)

// fake is a Backend in memory that checks each write.
type fake struct {
	t  testing.TB
	mu sync.Mutex // guards what follows

	zone    map[rota.Key]rota.RRset
	faults  []fault // of the next writes
	dark    bool    // nothing is answered
	poison  rota.Name
	blind   int // reads that fail
	delayed []provider.Batch
	reads   int
	writes  []provider.Batch // that were carried out and changed more than the fence
	tries   []time.Time
	capture []provider.Batch
	allowed func(rota.Change) error
	limit   int // changes in one transaction; 0: any
	caps    provider.Capabilities
	anyTTL  uint32           // that this DNS gives every RRset; 0: what was asked for
	patient *provider.Reason // said to every write
}

func newFake(t testing.TB, sets ...rota.RRset) *fake {
	f := &fake{t: t, zone: map[rota.Key]rota.RRset{}, caps: provider.Capabilities{Fence: provider.FenceServer, Atomic: true}}
	for _, s := range sets {
		f.zone[s.Key()] = s
	}
	return f
}

func (f *fake) Zone(_ context.Context, n rota.Name) (rota.Name, error) {
	if !n.In("example.test.") {
		return "", &provider.Reason{Code: provider.CodeNoZone, Name: n, Text: "no such zone", Absent: !n.In("hidden.test.")}
	}
	return "example.test.", nil
}

func (f *fake) Capabilities() provider.Capabilities {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.caps
}

func (f *fake) Read(ctx context.Context, _ rota.Name, keys []rota.Key) (provider.Reading, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	if f.dark || f.blind > 0 {
		f.blind = max(0, f.blind-1)
		return provider.Reading{}, publishtest.Silence(false)
	}
	out := provider.Reading{AnyTTL: map[rota.Key]bool{}}
	for _, k := range keys {
		if s, ok := f.zone[k]; ok {
			s.Data = slices.Clone(s.Data)
			if f.anyTTL > 0 {
				s.TTL = f.anyTTL
				out.AnyTTL[k] = true
			}
			out.Sets = append(out.Sets, s)
		}
	}
	return out, ctx.Err()
}

func (f *fake) Write(_ context.Context, b provider.Batch) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tries = append(f.tries, time.Now())
	if f.patient != nil {
		return 0, f.patient
	}
	n := len(b.Changes)
	if f.limit > 0 && n > f.limit {
		n = f.limit
		for n < len(b.Changes) && b.Changes[n].Key().Name == b.Changes[n-1].Key().Name {
			n++
		}
	}
	b.Changes = b.Changes[:n]
	f.check(b)
	if f.dark {
		return n, publishtest.Silence(true)
	}
	if f.poison != "" && slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return c.Key().Name == f.poison }) {
		return n, &provider.Reason{Code: provider.CodeServfail, Transient: true, Text: "SERVFAIL"}
	}
	next := fine
	if len(f.faults) > 0 {
		next, f.faults = f.faults[0], f.faults[1:]
	}
	switch next {
	case failed:
		return n, publishtest.Silence(true)
	case late:
		f.delayed = append(f.delayed, b)
		return n, publishtest.Silence(true)
	case refusing:
		return n, &provider.Reason{Code: provider.CodeRefused, Text: "REFUSED"}
	}
	if next == lying {
		b.Changes = nil
	}
	err := f.apply(b)
	if err == nil {
		f.capture = append(f.capture, b)
	}
	if next == doneLost {
		return n, publishtest.Silence(true)
	}
	if next == unreadable {
		f.blind = 1
	}
	return n, err
}

// check checks a write against the rules of Backend.Write, whatever its result.
func (f *fake) check(b provider.Batch) {
	given := len(b.Fence.New.Data) == 0 && len(b.Fence.Old.Data) == 1 && len(b.Changes) == 0 // the zone is given up
	if b.Fence.Key() != provider.FenceKey(b.Zone) || len(b.Fence.New.Data) != 1 && !given || slices.Equal(b.Fence.Old.Data, b.Fence.New.Data) {
		f.t.Errorf("a write without a fence that moves: %+v", b.Fence)
	}
	seen := map[rota.Key]bool{}
	if n := f.caps.Batch; n > 0 && len(b.Changes) > n && b.Changes[0].Key().Name != b.Changes[len(b.Changes)-1].Key().Name {
		f.t.Errorf("%d changes in one write, want at most %d", len(b.Changes), n)
	}
	for i, c := range b.Changes {
		if c.Old.Key() != c.New.Key() || seen[c.Key()] {
			f.t.Errorf("change %d is of two keys or comes twice: %v", i, c)
		}
		seen[c.Key()] = true
		if len(c.New.Data) > 0 && (!f.caps.Takes(c.Key().Type) || c.New.TTL < f.caps.MinTTL) {
			f.t.Errorf("a record that this DNS does not take: %v", c)
		}
		if f.allowed != nil {
			if err := f.allowed(c); err != nil {
				f.t.Error(err)
			}
		}
	}
}

func (f *fake) apply(b provider.Batch) error {
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		if !slices.Equal(f.zone[c.Key()].Data, c.Old.Data) {
			return provider.ErrChanged
		}
	}
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		if len(c.New.Data) == 0 {
			delete(f.zone, c.Key())
		} else {
			f.zone[c.Key()] = c.New
		}
	}
	if len(b.Changes) > 0 {
		f.writes = append(f.writes, b)
	}
	return nil
}

// release applies the delayed writes.
func (f *fake) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range f.delayed {
		f.apply(b)
	}
	f.delayed = nil
}

func (f *fake) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fake) data(name string, t rota.Type) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.zone[rota.Key{Name: rota.Name(name), Type: t}].Data
}

func (f *fake) written() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.writes)
}

// dump returns the zone without the fence.
func (f *fake) dump() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for _, s := range slices.Collect(maps.Values(f.zone)) {
		if s.Name != "_rota.example.test." {
			out = append(out, s.String())
		}
	}
	slices.Sort(out)
	return fmt.Sprint(out)
}

// plannedZone is a zone that gets each plan at once.
type plannedZone struct {
	*publishtest.Source
	wanted      wantedInState
	recent      removals
	sets        index
	unconfirmed []netip.Addr
}

func newPlannedZone(w *publishtest.Source) *plannedZone {
	return &plannedZone{Source: w, recent: removals{}, sets: index{}}
}

func (z *plannedZone) write() ZonePlan {
	st := z.State()
	d := desire{
		state: st, place: st.Catalog().SiteMap().OfPublisher(publishtest.Publisher), wants: z.wanted.update(st, publishtest.Publisher), unconfirmed: map[rota.Name][]netip.Addr{},
		instructions: instructionsOf(st.Publishing().Instructions(publishtest.Publisher, "example.test."), time.Now()),
	}
	for _, w := range d.wants {
		d.unconfirmed[w.Service] = z.unconfirmed
	}
	z.recent.forget(z.sets, time.Now())
	p := d.decide("example.test.", provider.Reading{Sets: slices.Collect(maps.Values(z.sets))}, z.recent, time.Now())
	for _, c := range p.Changes {
		z.sets[c.Key()] = c.New
		z.recent.note(c, time.Now())
	}
	z.Apply(state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: publishtest.Publisher, Changes: p.Changes}})
	return p
}

// becomes writes one plan and compares the zone.
func (z *plannedZone) becomes(want string) {
	z.T.Helper()
	p := z.write()
	var sets []string
	for _, s := range z.sets {
		if len(s.Data) > 0 {
			sets = append(sets, publishtest.Shortened.Replace(s.String()))
		}
	}
	slices.Sort(sets)
	if got := strings.Join(sets, "; "); got != want {
		z.T.Fatalf("the zone has\n%s, want\n%s\n%v", got, want, p.Reasons)
	}
}

func (f *fake) put(name string, t rota.Type, data ...string) {
	f.set(func() {
		f.zone[rota.Key{Name: rota.Name(name), Type: t}] = rota.RRset{Name: rota.Name(name), Type: t, TTL: 30, Data: data}
	})
}

// Package providertest has these helpers, too. It imports this package, so the tests here cannot import it.

// defaultOptions are the options of a publisher in virtual time.
func defaultOptions(w *publishtest.Source, b provider.Backend) Options {
	return Options{Name: publishtest.Publisher, Backend: b, Source: w, Owner: named("test"), Record: w.Record}
}

// fastOptions returns options with short times for tests with real servers.
func fastOptions(w *publishtest.Source, b provider.Backend) Options {
	return Options{
		Name: publishtest.Publisher, Backend: b, Source: w, Owner: named("test"), Record: w.Record,
		ReadEvery: time.Hour, MinGap: time.Millisecond, MinBackoff: 20 * time.Millisecond, MaxBackoff: 300 * time.Millisecond,
	}
}

// running is a publisher that runs until the test ends or stop is called.
type running struct {
	*Publisher
	cancel context.CancelFunc
	done   chan struct{}
	err    error // of Run, once done
}

func run(t testing.TB, o Options, term uint64) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{Publisher: New(o), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = r.Run(ctx, term)
	}()
	t.Cleanup(r.stop)
	return r
}

func (r *running) stop() {
	r.cancel()
	<-r.done
}

// reasonCode returns the code of the first reason of the only zone, or "".
func reasonCode(p *Publisher) provider.Code {
	s := p.Status()
	for _, r := range s.Lost {
		return r.Code
	}
	for _, z := range s.Zones {
		for _, r := range z.Reasons {
			return r.Code
		}
	}
	return ""
}

func settled(p *Publisher, at time.Time) bool {
	zones := p.Status().Zones
	for _, z := range zones {
		if z.LastSuccess.Before(at) {
			return false
		}
	}
	return len(zones) > 0
}

// named returns a constant Options.Owner.
func named(owner string) func() string { return func() string { return owner } }
