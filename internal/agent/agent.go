package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// Times of an agent.
const (
	ReportInterval  = 10 * time.Second       // maximum time between two reports while an upstream answers
	reportGap       = 500 * time.Millisecond // minimum time between two reports
	reportGather    = 50 * time.Millisecond  // changes within this time are sent in one report
	askGap          = time.Second            // minimum time between two requests for targets
	askTimeout      = MaxWait + 5*time.Second
	sendTimeout     = 5 * time.Second
	firstPause      = 500 * time.Millisecond // after all upstreams failed; doubled each time, half of it random
	maxPause        = 5 * time.Second
	logFailureAfter = 15 * time.Second // of a failure; shorter ones are normal while a leader is elected
	maxStale        = 2                // reports in a row that an upstream may refuse because it has other targets; then the next upstream is tried
)

// TargetList is the answer of an upstream: the targets to probe, and who leads.
type TargetList struct {
	Fingerprint     string            // of the targets; empty: unknown
	LazyFingerprint string            // of rota.Target.Lazy, OwnProbes and Measures; empty: no target has any
	Leader          string            // an id that is different for each leader; empty: no leader is known
	Targets         []rota.Target     // without those that this version cannot probe; nil if both fingerprints have not changed
	ReportTable     *reportwire.Table // all targets, to pack a report; nil if Targets is nil, or if the upstream gets no packed reports
}

// Upstream is a node, or a healthd, from which an agent gets targets and to which it reports.
//
// Targets returns the targets. If known has a fingerprint and a leader, it may wait up to MaxWait for a change. Else it
// answers at once.
//
// Report sends a report about the targets in t. It returns reportwire.ErrTable if the upstream refuses the report because it
// has other targets now. Each method is called by one goroutine and must return when its context ends.
type Upstream interface {
	Targets(ctx context.Context, known TargetList) (TargetList, error)
	Report(ctx context.Context, t *reportwire.Table, r *rota.Report) error
	String() string // for logs, and to compare upstreams
}

// MaxWait is how long Upstream.Targets may wait for a change.
const MaxWait = 30 * time.Second

// Prober probes targets. Set replaces all targets, Report returns all opinions, and Changed returns a channel that is
// closed at the next report. Its votes depend on SetContact. The caller must run the prober.
type Prober interface {
	Set(targets []rota.Target)
	SetContact(rota.Contact)
	Report() *rota.Report
	Changed() <-chan struct{}
}

// Agent is a vantage outside the cluster: it probes the targets that a node gives it, and reports the results. It
// stores nothing on disk. While no upstream answers, it continues to probe the last targets. When an upstream answers
// again, the agent reports the newest results.
type Agent struct {
	Name      string // as in its certificate
	Prober    Prober
	Upstreams func() []Upstream // returns all upstreams, at least one; if one fails the next is used
	Log       *slog.Logger
}

// Run works until ctx ends, and then returns nil.
func (a Agent) Run(ctx context.Context) error {
	if a.Prober == nil || a.Upstreams == nil || len(a.Upstreams()) == 0 || a.Name == "" {
		return errors.New("agent: a name, a prober and at least one upstream are needed")
	}
	if a.Log == nil {
		a.Log = slog.New(slog.DiscardHandler)
	}
	w := &runner{Agent: a, reportNow: make(chan struct{}, 1), refetch: make(chan Upstream, 1)}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { w.followTargets(ctx); return nil })
	g.Go(func() error { w.sendReports(ctx); return nil })
	return g.Wait()
}

// runner is the state of a running agent.
type runner struct {
	Agent
	table     atomic.Pointer[reportwire.Table] // needed to pack reports
	reportNow chan struct{}                    // has room for one
	refetch   chan Upstream                    // has room for one: upstream to ask for the targets at once
	accepted  atomic.Pointer[Upstream]         // the upstream that accepted the last report; nil: followTargets has read it already
}

// followTargets gives the prober the upstream's targets. It triggers a report if the targets or the leader have
// changed.
func (w *runner) followTargets(ctx context.Context) {
	upstreams := newUpstreamSelector(w.Log, "targets", w.Upstreams)
	var known TargetList
	for ctx.Err() == nil {
		began := time.Now()
		t, ask, err := w.fetch(ctx, upstreams.current, known)
		switch {
		case ctx.Err() != nil:
			return
		case ask != nil:
			upstreams.current = ask
			known.Leader = "" // then it answers at once, and a report follows
			continue
		case err != nil:
			_ = clock.Pause(ctx, upstreams.failed(err), nil)
			continue
		}
		upstreams.succeeded()
		changed := t.Fingerprint != known.Fingerprint
		if changed || t.LazyFingerprint != known.LazyFingerprint {
			w.Log.Info("targets", "upstream", upstreams.current, "targets", len(t.Targets), "fingerprint", text.CleanReason("%.16s", t.Fingerprint))
			w.table.Store(t.ReportTable)
			w.Prober.Set(t.Targets)
		}
		if changed || t.Leader != known.Leader {
			select {
			case w.reportNow <- struct{}{}:
			default: // a report is due already
			}
		}
		known = TargetList{Fingerprint: t.Fingerprint, LazyFingerprint: t.LazyFingerprint, Leader: t.Leader}
		gap := time.NewTimer(askGap - time.Since(began))
		select {
		case <-ctx.Done():
		case <-gap.C:
			// A node that was removed or cut off may still answer with old targets, but it cannot pass on reports.
			if u := w.accepted.Swap(nil); u != nil {
				upstreams.current = *u
			}
		case upstreams.current = <-w.refetch:
			known.Leader = ""
		}
		gap.Stop()
	}
}

// fetch asks an upstream for the targets. If refetch names another upstream before there is an answer, fetch returns
// that upstream in ask.
func (w *runner) fetch(ctx context.Context, u Upstream, known TargetList) (t TargetList, ask Upstream, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	done := make(chan struct{})
	go func() { // ends soon after ctx; the code below always waits for it
		defer close(done)
		t, err = u.Targets(ctx, known)
	}()
	select {
	case <-done:
	case ask = <-w.refetch:
		cancel()
		<-done
	}
	if err == nil && t.Fingerprint == "" {
		err = errors.New("the answer has no targets")
	}
	return t, ask, err
}

// sendReports sends a report when an opinion has changed, when reportNow receives a value, and at least every
// ReportInterval.
func (w *runner) sendReports(ctx context.Context) {
	select {
	case <-w.reportNow: // the first targets have come
	case <-ctx.Done():
		return
	}
	upstreams := newUpstreamSelector(w.Log, "reports", w.Upstreams)
	incarnation, seq, stale := uint64(time.Now().UnixNano()), uint64(0), 0
	contact := contactWatch{prober: w.Prober}
	for ctx.Err() == nil {
		began := time.Now()
		contact.sending(began)
		changed := w.Prober.Changed()
		r := *w.Prober.Report()
		seq++
		r.Vantage, r.Incarnation, r.Seq, r.Sent = w.Name, incarnation, seq, began
		err := w.sendReport(ctx, upstreams.current, &r)
		if ctx.Err() != nil {
			return
		}
		switch refused, _ := errors.AsType[*Refusal](err); {
		case err == nil:
			stale = 0
			contact.accepted(began, time.Now())
			upstreams.succeeded()
			u := upstreams.current
			w.accepted.Store(&u)
			w.waitForNext(ctx, began, changed)
		case errors.Is(err, errNewerReport):
		case errors.Is(err, reportwire.ErrTable) && stale < maxStale:
			stale++
			select {
			case w.refetch <- upstreams.current:
			default: // it will be asked already
			}
			_ = clock.Pause(ctx, sendTimeout, w.reportNow)
		case refused != nil && refused.Status == http.StatusTooManyRequests:
			_ = clock.Pause(ctx, askGap, w.reportNow)
		default:
			stale = 0
			_ = clock.Pause(ctx, upstreams.failed(err), w.reportNow) // ends at once if there is another leader
		}
	}
}

// waitForNext waits until the next report is due. The last one was sent at began.
func (w *runner) waitForNext(ctx context.Context, began time.Time, changed <-chan struct{}) {
	// A little earlier, and at different times for each agent.
	tick := time.NewTimer(ReportInterval - time.Since(began) - rand.N(ReportInterval/20))
	defer tick.Stop()
	select {
	case <-ctx.Done():
	case <-w.reportNow:
	case <-tick.C:
	case <-changed:
		_ = clock.Pause(ctx, max(reportGather, reportGap-time.Since(began)), w.reportNow)
	}
}

// errNewerReport means that sending a report was cancelled because the targets or the leader have changed.
var errNewerReport = errors.New("the targets or the leader have changed while this report was sent")

func (w *runner) sendReport(ctx context.Context, u Upstream, r *rota.Report) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- u.Report(ctx, w.table.Load(), r) }() // ends soon after ctx; the code below always waits for it
	select {
	case err := <-done:
		return err
	case <-w.reportNow:
		cancel()
		<-done
		return errNewerReport
	}
}

// upstreamSelector chooses the upstream to use, and how long to wait if none works. It is used by one goroutine.
type upstreamSelector struct {
	log       *slog.Logger
	what      string
	upstreams func() []Upstream
	current   Upstream
	failures  int       // in a row
	since     time.Time // time of the first failure
	logged    bool      // the failure was logged
	pause     *backoff.ExponentialBackOff
}

func newUpstreamSelector(log *slog.Logger, what string, us func() []Upstream) *upstreamSelector {
	p := backoff.NewExponentialBackOff()
	p.InitialInterval, p.MaxInterval, p.Multiplier, p.RandomizationFactor = firstPause, maxPause, 2, 0.5
	p.Reset()
	return &upstreamSelector{log: log, what: what, upstreams: us, current: us()[0], pause: p}
}

// failed selects the next upstream and returns how long to wait: 0 until all have failed.
func (s *upstreamSelector) failed(err error) time.Duration {
	all := s.upstreams()
	if s.failures == 0 {
		s.since, s.logged = time.Now(), false
	}
	if s.failures < len(all) {
		s.log.Warn("upstream failed; trying the next one", "what", s.what, "upstream", s.current, "err", err)
	}
	s.failures++
	i := slices.IndexFunc(all, func(u Upstream) bool { return u.String() == s.current.String() })
	s.current = all[(i+1)%len(all)]
	if s.failures%len(all) != 0 {
		return 0
	}
	if !s.logged && time.Since(s.since) >= logFailureAfter {
		s.logged = true
		s.log.Error("no upstream works; the agent continues to probe and tries again", "what", s.what, "upstreams", fmt.Sprint(all), "err", err)
	}
	return s.pause.NextBackOff()
}

func (s *upstreamSelector) succeeded() {
	if s.failures > 0 {
		s.log.Info("upstream works again", "what", s.what, "upstream", s.current, "failures", s.failures)
	}
	s.failures = 0
	s.pause.Reset()
}
