package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
)

// node is a fake upstream.
type node struct {
	name string

	mu          sync.Mutex
	table       TargetList
	fail        error // returned by all calls
	hang        bool  // calls do not return
	reportError error // returned by Report
	strict      bool  // Report accepts only reports of the same table
	stuck       bool  // Report does not return
	posted      int   // calls of Report
	news        chan struct{}
	asked       atomic.Int64
	reports     []rota.Report
	times       []time.Time
}

func newNode(name string, ts ...rota.Target) *node {
	return &node{name: name, table: tableOf("n1/1", ts...), news: make(chan struct{})}
}

func tableOf(lead string, ts ...rota.Target) TargetList {
	t := reportwire.TableOf(ts)
	return TargetList{Fingerprint: t.Fingerprint().String(), Leader: lead, Targets: ts, ReportTable: t}
}

func (n *node) String() string { return n.name }

func (n *node) change(f func(*node)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(n)
	close(n.news)
	n.news = make(chan struct{})
}

func (n *node) Targets(ctx context.Context, known TargetList) (TargetList, error) {
	n.asked.Add(1)
	end := time.After(waitForChange)
	for {
		n.mu.Lock()
		t, fail, hang, news := n.table, n.fail, n.hang, n.news
		n.mu.Unlock()
		switch {
		case hang:
			<-ctx.Done()
			return TargetList{}, ctx.Err()
		case fail != nil:
			return TargetList{}, fail
		case t.Fingerprint != known.Fingerprint || t.Leader != known.Leader || known.Leader == "":
			return t, nil
		}
		select {
		case <-news:
		case <-end:
			return t, nil
		case <-ctx.Done():
			return TargetList{}, ctx.Err()
		}
	}
}

func (n *node) Report(ctx context.Context, t *reportwire.Table, r *rota.Report) error {
	n.mu.Lock()
	n.posted++
	fail, hang := cmp.Or(n.fail, n.reportError), n.hang || n.stuck
	if fail == nil && n.strict && t.Fingerprint().String() != n.table.Fingerprint {
		fail = fmt.Errorf("the leader says: %w", reportwire.ErrTable)
	}
	if fail == nil && !hang {
		n.reports = append(n.reports, *r)
		n.times = append(n.times, time.Now())
	}
	n.mu.Unlock()
	if hang {
		<-ctx.Done()
		return ctx.Err()
	}
	return fail
}

func (n *node) when() []time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.times)
}

func (n *node) got() []rota.Report {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.reports)
}

// withAgent runs an agent with these upstreams under synctest.
func withAgent(t *testing.T, us []*node, f func(t *testing.T, p *prober)) {
	synctest.Test(t, func(t *testing.T) {
		p := newProber()
		var all []Upstream
		for _, u := range us {
			u.news = make(chan struct{}) // of this bubble
			all = append(all, u)
		}
		a := Agent{Name: "edge", Prober: p, Upstreams: func() []Upstream { return all }}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- a.Run(ctx) }()
		synctest.Wait()
		f(t, p)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

var one, two = target(rota.KindTCP, "10.0.0.1:80"), target(rota.KindTCP, "10.0.0.2:80")

// wait lets time pass and all goroutines finish their work.
func wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestAgentReportTimes(t *testing.T) {
	n := newNode("n1", one)
	withAgent(t, []*node{n}, func(t *testing.T, p *prober) {
		wait(time.Minute)
		times := n.when()
		for i, at := range times[1:] {
			if gap := at.Sub(times[i]); gap > ReportInterval || gap < ReportInterval*9/10 {
				t.Errorf("reports %d and %d are %v apart", i, i+1, gap)
			}
		}
		for i, r := range n.got() {
			if r.Seq != uint64(i+1) || r.Vantage != "edge" || r.Incarnation == 0 || r.Incarnation != n.got()[0].Incarnation || r.Sent.IsZero() {
				t.Errorf("report %d is number %d of %s", i, r.Seq, r.Vantage)
			}
		}
		if n.asked.Load() > 8 {
			t.Errorf("asked for the targets %d times in a quiet minute", n.asked.Load())
		}
		// A change is reported soon, many changes in two reports.
		wait(reportGap)
		before := len(n.got())
		began := time.Now()
		p.setOpinions("-")
		wait(reportGather)
		if got := n.got(); len(got) != before+1 || got[before].Opinions[0].Status != rota.Down || n.when()[before].Sub(began) != reportGather {
			t.Errorf("a change was told with %d reports", len(got)-before)
		}
		for range 50 {
			p.setOpinions("+")
			time.Sleep(time.Millisecond)
			p.setOpinions("-")
			synctest.Wait()
		}
		wait(reportGap)
		if got := n.got(); len(got) != before+2 || got[len(got)-1].Opinions[0].Status != rota.Down {
			t.Errorf("a burst of a hundred changes was told with %d reports", len(got)-before-1)
		}
		// After a change of targets or leader a report comes at once.
		n.change(func(n *node) { n.table = tableOf("n1/1", one, two) })
		wait(askGap)
		if c, _ := p.counts(); c != 2 {
			t.Errorf("the prober has %d targets", c)
		}
		wait(time.Second)
		before = len(n.got())
		n.change(func(n *node) { n.table.Leader = "n2/2" })
		wait(askGap)
		if got := len(n.got()); got != before+1 {
			t.Errorf("a new leader was told %d reports", got-before)
		}
		if _, sets := p.counts(); sets != 2 {
			t.Errorf("the prober's targets were set %d times", sets)
		}
	})
}

func TestAgentFailsOver(t *testing.T) {
	a, b := newNode("a", one), newNode("b", one)
	a.fail = errors.New("refused")
	withAgent(t, []*node{a, b}, func(t *testing.T, p *prober) {
		if len(b.got()) != 1 {
			t.Fatalf("the second upstream got %d reports at the start", len(b.got()))
		}
		// The upstream does not answer: the other one gets the next report in time.
		a.change(func(n *node) { n.fail = nil })
		b.change(func(n *node) { n.hang = true })
		wait(ReportInterval + sendTimeout)
		if len(a.got()) == 0 {
			t.Error("the first upstream got nothing while the second hangs")
		}
		// No upstream for an hour: the prober keeps its targets, there are few requests, and no old reports are sent
		// later.
		a.change(func(n *node) { n.fail = errors.New("gone") })
		b.change(func(n *node) { n.fail, n.hang = errors.New("gone"), false })
		wait(time.Minute)
		asked, had := a.asked.Load(), len(a.got())+len(b.got())
		for i := range 60 {
			p.setOpinions([]string{"+", "-"}[i%2])
			wait(time.Minute)
		}
		if c, sets := p.counts(); c != 1 || sets != 1 {
			t.Errorf("without an upstream the prober has %d targets, set %d times", c, sets)
		}
		if n := a.asked.Load() - asked; n > 3600/2 || n < 3600/10 {
			t.Errorf("asked %d times in an hour without an answer", n)
		}
		p.setOpinions("+")
		a.change(func(n *node) { n.fail = nil })
		wait(2 * maxPause)
		got := a.got()
		if len(a.got())+len(b.got())-had > 2 || got[len(got)-1].Opinions[0].Status != rota.Up {
			t.Errorf("after an hour %d reports, the last %v", len(got)-had, statusesOf(&got[len(got)-1]))
		}
	})
}

// A failure as short as an election is not logged as an error. A longer one is, once.
func TestAgentLogsLongFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text strings.Builder
		r := newUpstreamSelector(slog.New(slog.NewTextHandler(&text, nil)), "reports", func() []Upstream { return []Upstream{newNode("a"), newNode("b")} })
		fail := func(d time.Duration) int {
			text.Reset()
			for end := time.Now().Add(d); time.Now().Before(end); {
				time.Sleep(r.failed(errors.New("no node leads")))
			}
			return strings.Count(text.String(), "level=ERROR")
		}
		for range 3 {
			if n := fail(logFailureAfter / 2); n != 0 {
				t.Errorf("a short failure, as during an election, was logged as an error %d times", n)
			}
			r.succeeded()
		}
		for range 2 {
			if n := fail(time.Hour); n != 1 {
				t.Errorf("an hour without an upstream was logged as an error %d times", n)
			}
			r.succeeded()
		}
	})
}

// Without a leader no node accepts reports. A new leader gets one at once, however long the agent would have waited.
func TestAgentNewLeaderAfterNone(t *testing.T) {
	a := newNode("a", one)
	withAgent(t, []*node{a}, func(t *testing.T, _ *prober) {
		a.change(func(n *node) { n.reportError = errors.New("no node leads") })
		wait(time.Minute)
		for term := range 5 {
			before := len(a.got())
			a.change(func(n *node) { n.table.Leader, n.reportError = fmt.Sprint("n2/", term), nil })
			wait(askGap)
			if got := len(a.got()) - before; got != 1 {
				t.Errorf("the new leader of term %d got %d reports", term, got)
			}
			a.change(func(n *node) { n.reportError = errors.New("no node leads") })
			wait(time.Minute)
		}
	})
}

// If a node answers but cannot pass on reports, the agent also gets the targets from the node that accepts them.
func TestAgentHangingNode(t *testing.T) {
	a, b := newNode("a", one), newNode("b", one)
	a.reportError = errors.New("503 no leader")
	withAgent(t, []*node{a, b}, func(t *testing.T, _ *prober) {
		wait(time.Minute)
		if len(b.got()) < 6 || a.asked.Load() > 2 || b.asked.Load() == 0 {
			t.Errorf("b got %d reports; a was asked for the targets %d times, b %d times", len(b.got()), a.asked.Load(), b.asked.Load())
		}
		for i, r := range b.got()[1:] {
			if r.Seq <= b.got()[i].Seq {
				t.Errorf("number %d after %d", r.Seq, b.got()[i].Seq)
			}
		}
	})
}

// A leader with other targets refuses the report. It is asked for the targets, and the next report is accepted.
func TestAgentStaleTargets(t *testing.T) {
	a, b := newNode("a", one), newNode("b", one, two)
	a.reportError, b.strict = errors.New("503 no leader"), true
	withAgent(t, []*node{a, b}, func(t *testing.T, p *prober) {
		// a still returns old targets, and cannot pass on reports.
		wait(time.Second)
		if got := b.got(); len(got) == 0 {
			t.Error("no report fits after a second")
		}
		if n, _ := p.counts(); n != 2 {
			t.Errorf("%d targets are probed, want the leader's", n)
		}
		// Targets that change during a request are returned at once.
		b.mu.Lock()
		b.table = tableOf("n1/1", one) // without a notification
		before := len(b.reports)
		b.mu.Unlock()
		p.setOpinions("--")
		wait(reportGap + reportGather)
		if len(b.got()) != before+1 {
			t.Errorf("%d reports were taken after the change", len(b.got())-before)
		}
		// If targets and reports of one node never match, the next one is used, with few requests.
		a.change(func(n *node) { n.reportError = nil })
		b.mu.Lock()
		b.reportError = fmt.Errorf("forwarded: %w", reportwire.ErrTable)
		posted, had := b.posted, len(a.reports)
		b.mu.Unlock()
		wait(2 * ReportInterval)
		if len(a.got()) == had {
			t.Error("the other upstream got no report")
		}
		if n := b.posted - posted; n > maxStale+1 {
			t.Errorf("%d reports were sent to one that refuses all", n)
		}
	})
}

// A new leader gets a report at once, even if sending to the old one hangs. After "too many reports" the agent waits
// and keeps the upstream.
func TestAgentNewTargetsWhileSending(t *testing.T) {
	a := newNode("a", one)
	b := newNode("b", one)
	withAgent(t, []*node{a, b}, func(t *testing.T, p *prober) {
		wait(2 * time.Second)
		a.mu.Lock()
		a.stuck = true
		a.mu.Unlock()
		p.setOpinions("-")
		wait(reportGather)
		before := len(a.got())
		a.change(func(n *node) { n.table.Leader, n.stuck = "n2/2", false })
		synctest.Wait()
		if got := len(a.got()) - before; got != 1 {
			t.Errorf("the new leader got %d reports", got)
		}
		a.change(func(n *node) { n.reportError = &Refusal{Status: http.StatusTooManyRequests} })
		wait(ReportInterval + 2*time.Second)
		if len(b.got()) != 0 || a.posted > 10 {
			t.Errorf("%d reports to the other upstream, %d to this one", len(b.got()), a.posted)
		}
	})
}

// The agent uses new nodes as soon as the present one fails.
func TestAgentOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, fresh := newNode("old", one), newNode("new", one)
		var all atomic.Pointer[[]Upstream]
		all.Store(&[]Upstream{old})
		p := newProber()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() {
			done <- Agent{Name: "edge", Prober: p, Upstreams: func() []Upstream { return *all.Load() }}.Run(ctx)
		}()
		wait(time.Second)
		all.Store(&[]Upstream{fresh})
		wait(time.Minute)
		if len(fresh.got()) != 0 {
			t.Error("it left a node that works")
		}
		old.change(func(n *node) { n.fail = errors.New("gone") })
		wait(ReportInterval)
		if len(fresh.got()) == 0 || fresh.asked.Load() == 0 {
			t.Error("the new node gets no report")
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestAgentStart(t *testing.T) {
	n := newNode("n", one)
	n.fail = errors.New("503 no state yet")
	withAgent(t, []*node{n}, func(t *testing.T, p *prober) {
		wait(time.Minute)
		if _, sets := p.counts(); sets != 0 || len(n.got()) != 0 {
			t.Error("without targets something was set or reported")
		}
		// An answer without a fingerprint is an error.
		n.change(func(n *node) { n.fail, n.table = nil, TargetList{} })
		wait(time.Minute)
		if _, sets := p.counts(); sets != 0 {
			t.Error("an empty answer set the targets")
		}
	})
	if err := (Agent{}).Run(t.Context()); err == nil {
		t.Error("an agent without upstreams runs")
	}
}
