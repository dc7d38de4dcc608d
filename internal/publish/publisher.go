package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/chance"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Source provides the state that a Publisher writes to the DNS.
type Source interface {
	// State returns the newest state.
	State() *state.State
	// Changed returns a channel that is closed, or receives a value, when the state changes after the call.
	Changed() <-chan struct{}
}

// Options configure a Publisher. Name, Backend, Source and Owner are required.
type Options struct {
	Name    string // as in the publish list of a service
	Backend provider.Backend
	Source  Source

	// Owner returns the name of the installation for fence records. All its nodes return the same one, of at most 128 bytes when
	// URL-encoded. It is called for each use, because the name may change.
	Owner func() string

	// ID returns the unique id of the installation, since two installations may have the same name. All its nodes return the same one.
	// Nil: the name is the id.
	ID func() string
	// FormerOwners returns former names and ids of this installation. It takes over zones that belong to them. May be nil.
	FormerOwners func() []string
	// Successor gets the name or id of another owner. If this is the cluster that this node belonged to, and which continued without it,
	// Successor returns an advice for the operator, otherwise an empty text. May be nil.
	Successor func(string) string
	// OnlyWriter reports whether this process is the only one that may write as this installation. If another process does, it has a copy
	// of the data directory. May be nil.
	OnlyWriter func() bool
	// SameType has the names of the installation's other publishers of this type. They may write to the same account.
	SameType []string
	// WrittenFences is shared by all publishers of a process. Nil: this publisher gets its own.
	WrittenFences *WrittenFences
	// InterruptedWrites is shared in the same way.
	InterruptedWrites *InterruptedWrites

	// Record is called for each write, after the changed records were read again. If it fails, the error is only logged.
	Record func(context.Context, state.Published) error
	// Hold commits an EventHold with the failovers that the former owner of a zone has made, and returns its index.
	// Nil: the state takes no events.
	Hold func(ctx context.Context, zone rota.Name, failovers []state.Failover) (index uint64, err error)
	// Recent returns the writes to a zone in at least the last rota.MaxChangePer, also those of former leaders, the oldest first. If it is
	// nil, the change limit starts anew with each leader.
	Recent func(zone rota.Name) []PastWrite
	// Confirm returns nil only if this node is now the leader in the term that was passed to Run. It is called before the publisher takes
	// a fence, and before a write if CountLongStops has grown.
	Confirm func(ctx context.Context, term uint64) error
	// CountLongStops returns how often this process was stopped for so long that another node may have become the leader. It is called
	// before each write. May be nil.
	CountLongStops func() uint64
	// UnconfirmedEndpoints returns the endpoints of a service that have no new verdict since this node became the leader. Their records
	// stay as they are. When an endpoint gets a verdict, the Source reports a change. May be nil.
	UnconfirmedEndpoints func(rota.Name) []netip.Addr
	// Frozen returns why nothing may be written now, or an empty text. It is called before each write. May be nil.
	Frozen func() string
	// Registry writes a record of ownership for each RRset. Nil, or a DNS without TXT records: none are written.
	Registry *Registry
	// Now returns the time on the clock of the Source's events. Instructions and the change limit depend on it. Nil: time.Now.
	Now func() time.Time
	// Pair lets two voters write without a leader. Nil: only a leader writes.
	Pair *Pair
	// Access collects what shows whether this node can write. Nil: this publisher gets its own.
	Access *Access
	// MaxRecords is how many addresses of one IP version the DNS takes at a name. 0: any number.
	MaxRecords int
	// ProxiesNew is as in settings.Proxying. Nil: the DNS has no proxy.
	ProxiesNew func(nameIsProxied bool) bool
	// LookUp returns the addresses of a host name among the endpoints of a NewName. Nil: it has none.
	LookUp func(context.Context, rota.Name) []string
	// NodeName is the name of this node, for advice. Empty: commands reach no other node.
	NodeName string
	// DryRun means that the publisher only reads, and shows what it would write.
	DryRun bool
	Log    *slog.Logger
	Jitter chance.Seed // only tests set it

	// FixedReadEvery means that a zone is not read more often while an endpoint is kept out of it.
	FixedReadEvery bool

	ReadEvery  time.Duration // between two reads of a zone without faults; 0: one minute
	MinGap     time.Duration // between two writes to one zone; 0: one second
	MinBackoff time.Duration // before a failed round is tried again; doubled after each failure, ±50 %; 0: half a second
	MaxBackoff time.Duration // longest wait after transient failures, shortest wait after others, and half the wait after an ignored write; 0: 30 seconds
}

// Publisher writes the wanted records to all zones of one Backend. Its methods may be called at the same time.
type Publisher struct {
	o Options

	running      clock.Mutex // held by Run and RunAlone
	steps        loopSteps
	guardedZones atomic.Int64            // see foreignchanges.go
	loops        atomic.Pointer[[]*zone] // whose loops run; only Run writes it
	newNames     newNames
	wasTried     atomic.Bool // see AwaitsFirstTrial

	mu       sync.Mutex // guards what follows
	wanted   wantedInState
	byZone   *wantedByZone // of wanted; nil: a zone was found or the term began since
	zoneOf   map[rota.Name]rota.Name
	zones    map[rota.Name]*zone
	zoneless map[rota.Name]*provider.Reason // names whose zone was not found
	retryNow bool                           // somebody gave an instruction, so look for these zones at once
	leading  bool                           // or it runs alone
	alone    *AlonePeriod                   // nil: it does not
	term     uint64
}

// New returns a publisher. Run starts its work.
func New(o Options) *Publisher {
	o.ReadEvery = cmp.Or(o.ReadEvery, time.Minute)
	o.MinGap = cmp.Or(o.MinGap, time.Second)
	o.MinBackoff = cmp.Or(o.MinBackoff, DefaultMinBackoff)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, DefaultMaxBackoff)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Record == nil {
		o.Record = func(context.Context, state.Published) error { return nil }
	}
	if o.Hold == nil {
		o.Hold = func(context.Context, rota.Name, []state.Failover) (uint64, error) { return 0, nil }
	}
	if o.Recent == nil {
		o.Recent = func(rota.Name) []PastWrite { return nil }
	}
	if o.Frozen == nil {
		o.Frozen = func() string { return "" }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Successor == nil {
		o.Successor = func(string) string { return "" }
	}
	if o.OnlyWriter == nil {
		o.OnlyWriter = func() bool { return false }
	}
	if o.WrittenFences == nil {
		o.WrittenFences = new(WrittenFences)
	}
	if o.InterruptedWrites == nil {
		o.InterruptedWrites = new(InterruptedWrites)
	}
	if o.Access == nil {
		o.Access = NewAccess()
	}
	if o.CountLongStops == nil {
		o.CountLongStops = func() uint64 { return 0 }
	}
	if o.DryRun {
		o.Backend, o.Pair = dryRun{o.Backend}, nil
	}
	if o.Confirm == nil {
		o.Confirm = func(ctx context.Context, _ uint64) error { return ctx.Err() }
	}
	return &Publisher{
		o: o, zoneOf: map[rota.Name]rota.Name{}, zones: map[rota.Name]*zone{}, zoneless: map[rota.Name]*provider.Reason{},
		newNames: newNames{wake: make(chan struct{}, 1), sources: map[string]*askingSource{}, hosts: map[hostsName]*waitingName{}},
	}
}

// Name returns the publisher's name.
func (p *Publisher) Name() string { return p.o.Name }

// Run writes to the DNS until ctx ends, and then returns nil. Call it only while this node leads in the term, and not
// twice at the same time. If another leader has taken a zone and Confirm fails, Run returns an error that is
// ErrFenced. After Run has returned, nothing more is written.
func (p *Publisher) Run(ctx context.Context, term uint64) error { return p.run(ctx, term, nil) }

func (p *Publisher) run(ctx context.Context, term uint64, alone *AlonePeriod) error {
	p.running.Lock()
	defer p.running.Unlock()
	if n := len(provider.Fence{Owner: p.o.Owner()}.String()) - len(provider.Fence{}.String()); n == 0 || n > provider.MaxOwner {
		return fmt.Errorf("publisher %s: the owner %q takes %d bytes, want 1 to %d", p.o.Name, p.o.Owner(), n, provider.MaxOwner)
	}
	p.mu.Lock()
	p.leading, p.term, p.alone = true, term, alone
	clear(p.zones)
	clear(p.zoneless)
	p.byZone = nil
	p.mu.Unlock()
	p.loops.Store(nil)
	defer p.steps.waits()
	var wg sync.WaitGroup
	ctx, stop := context.WithCancelCause(ctx)
	defer func() {
		stop(nil)
		wg.Wait()
		p.mu.Lock()
		p.leading, p.alone, p.wanted, p.byZone = false, nil, wantedInState{}, nil
		p.mu.Unlock()
	}()
	found := make(chan struct{}, 1)
	search := make(chan []rota.Name, 1)
	wg.Go(func() { p.findZones(ctx, search, found) })
	asked := newestInstruction(p.o.Source.State())
	var loggedCuts map[rota.Key]Cut
	for {
		p.steps.works()
		changed := p.o.Source.Changed()
		st := p.o.Source.State()
		desires, lost := p.desires(st)
		if newest := newestInstruction(st); newest > asked {
			asked = newest
			p.mu.Lock()
			p.retryNow = true
			p.mu.Unlock()
		}
		loggedCuts = p.logCuts(loggedCuts, desires)
		added := p.setDesires(term, desires)
		p.addLoops(added)
		for _, z := range added {
			wg.Go(func() {
				if err := z.run(ctx); err != nil {
					stop(err)
				}
			})
		}
		select {
		case <-search: // newer names replace those not yet looked at
		default:
		}
		search <- lost
		p.steps.waits()
		select {
		case <-ctx.Done():
			if err := context.Cause(ctx); errors.Is(err, provider.ErrFenced) {
				return fmt.Errorf("publisher %s: %w", p.o.Name, err)
			}
			return nil
		case <-changed:
		case <-found:
		}
	}
}

// setDesires passes the newest desire to each zone. It returns the new zones, which the caller has to run.
func (p *Publisher) setDesires(term uint64, desires map[rota.Name]desire) []*zone {
	p.mu.Lock()
	defer p.mu.Unlock()
	var fresh []*zone
	for name, d := range desires {
		z := p.zones[name]
		if z == nil {
			if z = newZone(p.o, name, term); p.alone != nil {
				z.writeAlone(p.alone, len(desires))
			}
			z.guardedZones = &p.guardedZones
			p.zones[name] = z
			fresh = append(fresh, z)
		}
		z.setDesire(d)
	}
	for name, z := range p.zones {
		if _, ok := desires[name]; !ok {
			z.setDesire(desire{})
		}
	}
	return fresh
}

// loopSteps says whether a loop works itself or waits for something else. Only the loop changes it.
type loopSteps struct{ n atomic.Uint64 } // odd while it works

func (s *loopSteps) works() { s.n.Store(s.n.Load()/2*2 + 3) }

func (s *loopSteps) waits() { s.n.Store(s.n.Load()/2*2 + 2) }

// Loop is the present step of a loop. Steps is odd while the loop works itself and waits for no name server, disk or other node. So the loop is stuck if
// Steps stays odd and the same.
type Loop struct {
	Name  string
	Steps uint64
}

// Loops returns the steps of the publisher's loop and of those of its zones. It takes no lock, which a stuck loop could hold.
func (p *Publisher) Loops() []Loop {
	out := []Loop{{"publisher " + p.o.Name, p.steps.n.Load()}}
	if zones := p.loops.Load(); zones != nil {
		for _, z := range *zones {
			out = append(out, Loop{strings.TrimSuffix("publisher "+p.o.Name+" "+z.name.Short(), " "), z.steps.n.Load()})
		}
	}
	return out
}

// addLoops adds zones whose loops start now.
func (p *Publisher) addLoops(zones []*zone) {
	if len(zones) == 0 {
		return
	}
	var all []*zone
	if before := p.loops.Load(); before != nil {
		all = *before
	}
	all = slices.Concat(all, zones)
	p.loops.Store(&all)
}
