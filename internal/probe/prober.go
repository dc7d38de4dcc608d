package probe

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/chance"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// Options configure a Prober. The zero value works.
type Options struct {
	Vantage     string          // name of this vantage in the report
	Log         *slog.Logger    // must not block: it is used by the goroutine that probes all targets; nil: nothing is logged
	Concurrency int             // maximum of probes in flight; 0: DefaultConcurrency, or half of the allowed descriptors if that is less
	Roots       *x509.CertPool  // trusted certificate authorities; nil: the system's
	UserAgent   string          // in HTTP requests; empty: "rota"
	History     int             // maximum of traces kept for all targets; 0: DefaultHistory
	SeenFile    string          // tells the next process which targets this machine could probe, and a file beside it which have failed; empty: nothing is stored
	Uplink      bool            // the targets test the network of this machine, so they also fail if it has lost all routes
	Network     sockets.Network // for the checks that use TCP; nil: that of the operating system
	Jitter      chance.Seed     // only tests set it

	// Alternatives returns the targets that may get the clients of a target for good; see vote_alternatives.go. It must
	// not block, and may be nil.
	Alternatives func(rota.TargetID) []rota.TargetID

	// Secret reads the secret at a place. It must refuse places that the configuration of this machine does not name.
	// Nil: no secrets are read.
	Secret func(rota.SecretSource) ([]byte, error)
	Exec   Exec // nil: no commands are run
}

// Exec runs the command c of a check without a shell. It returns when the command and all its children have ended: by
// themselves, at c.Timeout with context.DeadlineExceeded, or when ctx ends. check is the command as the check has it.
// Exec must refuse those that the configuration of this machine does not name.
type Exec func(ctx context.Context, check []string, c process.Command) (process.Output, error)

// Defaults of Options.
const (
	DefaultConcurrency = 4096
	DefaultHistory     = 8192
)

// Prober probes targets and has opinions about them. Its methods may be called from any goroutine.
type Prober struct {
	// Immutable.
	vantage      string
	log          *slog.Logger
	concurrency  int
	roots        *trustedRoots
	userAgent    string
	uplink       bool
	jitter       chance.Seed
	network      sockets.Network
	secret       func(rota.SecretSource) ([]byte, error)
	exec         Exec
	alternatives func(rota.TargetID) []rota.TargetID
	probe        func(context.Context, job, *pinger) *Trace // replaces observe in tests; else nil

	maxKeptConns int64 // maximum of connections that stay open after a probe; a quarter of the descriptors is left for other uses

	// Atomic, or with a lock of their own.
	keptConns  atomic.Int64 // connections that stay open after a probe
	report     atomic.Pointer[rota.Report]
	running    atomic.Bool
	chains     chainCache
	interfaces interfaceCache

	evidenceChanges atomic.Uint64

	seenFile, failuresFile keptFile

	mu         sync.Mutex             // guards what follows
	edits      []pendingEdit          // not yet applied by the scheduler, oldest first
	postFunc   func(func(*scheduler)) // runs a function on the scheduler's goroutine; nil: no scheduler runs
	changed    chan struct{}          // closed at the next report
	contact    contactState
	history    history
	stats      counters
	lateness   recentLateness
	list       *targetList      // of the last Run
	base       time.Time        // of the offsets in list
	visibility visibilityCounts // sums over list
	seen       seenTargets      // as in seenFile; replaced, never changed
	allowances allowances
}

// New returns a prober without targets. It does nothing before Run.
func New(o Options) *Prober {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Concurrency <= 0 {
		o.Concurrency = min(DefaultConcurrency, max(DescriptorLimit()/2, 8))
	}
	if o.History <= 0 {
		o.History = DefaultHistory
	}
	p := &Prober{
		vantage: o.Vantage, log: o.Log, concurrency: o.Concurrency, roots: newTrustedRoots(o.Roots), network: o.Network,
		userAgent: cmp.Or(o.UserAgent, "rota"), secret: newSecretCache(o.Secret).get, exec: o.Exec,
		changed: make(chan struct{}), uplink: o.Uplink, jitter: o.Jitter, alternatives: o.Alternatives,
		history: newHistory(o.History), stats: newCounters(), list: &targetList{},
		maxKeptConns: int64(max(DescriptorLimit()/4*3-o.Concurrency, 0)),
	}
	p.seenFile = newKeptFile(o.SeenFile, p.encodeSeen,
		"cannot store which targets were probed: after a restart, those without a route may be unknown, not down")
	if o.SeenFile != "" {
		p.failuresFile = newKeptFile(o.SeenFile+failuresSuffix, p.encodeAllowances,
			"cannot store the recent failures of targets: after a restart, a crash loop is noticed later")
	}
	p.report.Store(&rota.Report{Vantage: p.vantage, Opinions: []*rota.Opinion{}})
	return p
}

// Set replaces all targets. Those of rota.KindAgent are left out, since they are not probed. Targets that stay keep
// their streak and their slot, new ones are probed soon, and probes of removed ones are cancelled. Set does not wait,
// and may be called before Run. The caller must not change the targets afterwards.
func (p *Prober) Set(targets []rota.Target) {
	targets = withoutAgents(targets)
	if !areUnique(targets) {
		targets = slices.Clone(targets)
		slices.SortStableFunc(targets, func(a, b rota.Target) int { return cmp.Compare(a.ID, b.ID) })
		targets = slices.CompactFunc(targets, func(a, b rota.Target) bool { return a.ID == b.ID })
	}
	p.mu.Lock()
	p.edits = []pendingEdit{{state.TargetEdit{Set: targets}, true}}
	p.mu.Unlock()
	p.post((*scheduler).applyTargets)
}

// Edit is Set for the targets that have changed. With very many others it takes much less time. An edit that closely follows
// another waits for up to maxEditGap.
func (p *Prober) Edit(x state.TargetEdit) {
	if x.Set = withoutAgents(x.Set); len(x.Set)+len(x.Gone) == 0 {
		return
	}
	p.mu.Lock()
	p.edits = append(p.edits, pendingEdit{TargetEdit: x})
	first := len(p.edits) == 1
	p.mu.Unlock()
	if first {
		p.post((*scheduler).planEdits)
	}
}

// withoutAgents returns the targets that are not of rota.KindAgent.
func withoutAgents(targets []rota.Target) []rota.Target {
	byAgent := func(t rota.Target) bool { return t.Check.Kind == rota.KindAgent }
	if slices.ContainsFunc(targets, byAgent) {
		return slices.DeleteFunc(slices.Clone(targets), byAgent)
	}
	return targets
}

// areUnique reports whether targets are sorted by id and each id is there once, as in a state.
func areUnique(targets []rota.Target) bool {
	for i := 1; i < len(targets); i++ {
		if targets[i-1].ID >= targets[i].ID {
			return false
		}
	}
	return true
}

// post calls f on the scheduler's goroutine soon, or never if no scheduler runs.
func (p *Prober) post(f func(*scheduler)) {
	p.mu.Lock()
	post := p.postFunc
	p.mu.Unlock()
	if post != nil {
		post(f)
	}
}

// acceptPosts sets the function that post uses, until stop is called.
func (p *Prober) acceptPosts(post func(func(*scheduler))) (stop func()) {
	set := func(post func(func(*scheduler))) {
		p.mu.Lock()
		p.postFunc = post
		p.mu.Unlock()
	}
	set(post)
	return func() { set(nil) }
}

// Run probes until ctx ends, cancels the probes in flight, waits for them and returns the cause. Only one Run may be
// active; a second one returns an error.
func (p *Prober) Run(ctx context.Context) error {
	if !p.running.CompareAndSwap(false, true) {
		return errors.New("probe: already running")
	}
	defer p.running.Store(false)
	if p.seenFile.path != "" {
		p.readSeen()
		var storing sync.WaitGroup
		defer storing.Wait()
		storeCtx, stop := context.WithCancel(ctx)
		defer stop() // also if the scheduler panics
		storing.Go(func() { p.seenFile.store(storeCtx, p.log) })
		storing.Go(func() { p.failuresFile.store(storeCtx, p.log) })
	}
	rootsCtx, stopRoots := context.WithCancel(ctx)
	defer stopRoots()
	go p.roots.follow(rootsCtx, p.log) // not awaited: it only reads, and a disk that hangs must not prevent a stop
	ping := newPinger(p.log)
	defer ping.close()
	newScheduler(p, ping).run(ctx)
	return context.Cause(ctx)
}

// Report returns the opinions of all targets, sorted by id. A target that has not been probed is unknown. A report
// never changes, nor do its opinions. An opinion that does not change has the same pointer in the next report, except once after thousands have
// changed. Seq is 0
// until the first Set is applied. At is set by the receiver.
func (p *Prober) Report() *rota.Report { return p.report.Load() }

// Changed returns a channel that is closed at the next report. Call it before Report, so that no change is missed.
// Changes that come together may be one report.
func (p *Prober) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

// publish replaces the report and closes the channel of Changed. returns is contactState.reported.
func (p *Prober) publish(r *rota.Report, returns int) {
	p.report.Store(r)
	p.mu.Lock()
	p.contact.reported = returns
	close(p.changed)
	p.changed = make(chan struct{})
	p.mu.Unlock()
}

// Once probes t now, independently of Run, and returns the complete trace. It returns within the check's timeout.
func (p *Prober) Once(ctx context.Context, t rota.Target) Trace {
	ping := newPinger(p.log)
	defer ping.close()
	plan := newCheckPlan(*t.Check)
	plan.once = true
	return p.observe(ctx, t.ID, t.Address, plan, nil, ping).expanded()
}
