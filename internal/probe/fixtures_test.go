package probe

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

func TestMain(m *testing.M) {
	peers.Offline()
	if speaks := os.Getenv(targetProcess); speaks != "" {
		beTarget(speaks)
		return
	}
	// Most parallel tests here wait for a timeout, and need no processor for that. The command line overrides this default.
	if err := flag.Set("test.parallel", "16"); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

const (
	patient = timeouts.Patient // for probes that must not reach their deadline, on any machine
	hasty   = timeouts.Short   // for probes that wait for their deadline
)

// probeBy probes a target once: like Prober.Once, unless t is inside a subtest of bothWays that names another way.
func probeBy(t *testing.T, p *Prober, x rota.Target) Trace {
	t.Helper()
	path := strings.Split(t.Name(), "/")
	switch {
	case slices.Contains(path, inEngine):
		return byEngine(t, p, x)
	case slices.Contains(path, inUsedEngine):
		return byUsedEngine(t, p, x)
	}
	return byGoroutine(t, p, x)
}

// The names of the subtests of bothWays.
const (
	onGoroutine  = "goroutine"
	inEngine     = "engine"
	inUsedEngine = "used_engine"
)

func byGoroutine(t *testing.T, p *Prober, x rota.Target) Trace { return p.Once(t.Context(), x) }

// byEngine probes a target in the event loop, if there is one.
func byEngine(t *testing.T, p *Prober, x rota.Target) Trace {
	t.Helper()
	return inOrder(t, p, x)[0]
}

// byUsedEngine does this in an event loop that has probed other targets before, and checks that x leaves nothing
// behind.
func byUsedEngine(t *testing.T, p *Prober, x rota.Target) Trace {
	t.Helper()
	at := serve(t, answers(page200))
	good := rota.NewTarget(at.Addr(), rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Timing: rota.Timing{Timeout: patient}})
	trs := inOrder(t, p, good, x, good, good)
	for _, tr := range trs[2:] {
		if before, after := verdict(trs[0]), verdict(tr); before != after {
			t.Errorf("another target was %q before this one, and %q after it", before, after)
		}
	}
	return trs[1]
}

// inOrder probes several targets one after another in one event loop.
func inOrder(t *testing.T, p *Prober, xs ...rota.Target) (trs []Trace) {
	t.Helper()
	ping := newPinger(p.log)
	defer ping.close()
	e, err := newEventLoop(p, ping, time.Now())
	if err == nil {
		defer e.close()
	} else if !errors.Is(err, errors.ErrUnsupported) {
		t.Fatal(err)
	}
	for _, x := range xs {
		var tr *Trace
		if err == nil {
			tr = probeInLoop(e, job{id: x.ID, addr: x.Address, plan: newCheckPlan(*x.Check)})
		}
		if tr == nil { // it needs a goroutine
			trs = append(trs, byGoroutine(t, p, x))
			continue
		}
		trs = append(trs, tr.expanded())
	}
	return trs
}

// probeInLoop runs one probe in the event loop; nil: it needs a goroutine.
func probeInLoop(e engine, j job) *Trace {
	if !e.start(&entry{}, j) {
		return nil
	}
	for {
		e.wait(never)
		for _, f := range e.handleEvents() {
			return f.trace
		}
	}
}

// bothWays runs a test with probes on goroutines, in a new event loop and in a used one. The findings must be the same.
func bothWays(t *testing.T, f func(t *testing.T)) {
	t.Run(onGoroutine, f)
	t.Run(inEngine, f)
	t.Run(inUsedEngine, f)
}

func ask(t *testing.T, o Options, at netip.AddrPort, c rota.Check) Trace {
	t.Helper()
	c.Port = at.Port()
	if c.Timeout == 0 {
		c.Timeout = patient
	}
	tr := probeBy(t, New(o), rota.NewTarget(at.Addr(), c))
	if len(tr.Sent) > maxHead+50 || len(tr.Received) > maxHead+50 || len(tr.Steps) > maxSteps {
		t.Errorf("trace is not bounded: %d, %d bytes, %d steps", len(tr.Sent), len(tr.Received), len(tr.Steps))
	}
	return tr
}

func verdict(tr Trace) string {
	o := tr.Observation
	return fmt.Sprintf("%v %s: %s", o.Status, o.Class, o.Reason)
}

// expect checks the result of a probe.
func expect(t *testing.T, o Options, at netip.AddrPort, c rota.Check, want string) Trace {
	t.Helper()
	return expectMatch(t, o, at, c, want, func(got, want string) bool { return got == want })
}

// expectMatch checks the result of a probe with a function. A probe with the timeout hasty must also end before a
// second timeout has passed.
func expectMatch(t *testing.T, o Options, at netip.AddrPort, c rota.Check, want string, matches func(got, want string) bool) Trace {
	t.Helper()
	begin := time.Now()
	tr := ask(t, o, at, c)
	if took := time.Since(begin); c.Timeout == hasty && took >= 2*hasty {
		t.Errorf("the probe took %v with a timeout of %v", took, hasty)
	}
	if got := verdict(tr); !matches(got, want) {
		t.Errorf("got  %s\nwant %s\nsteps %+v\nreceived %q", got, want, tr.Steps, tr.Received)
	}
	return tr
}

// runProber runs p until the test ends.
func runProber(t *testing.T, p *Prober) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = p.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
}

func count(p *Prober, s rota.Status) (n int) {
	for _, k := range p.Stats().Kinds {
		for _, r := range k.Results {
			if r.Status == s {
				n += int(r.Count)
			}
		}
	}
	return n
}

// fakeNetwork replaces the network: it decides the result of each probe and stores when it began.
type fakeNetwork struct {
	mu      sync.Mutex
	took    time.Duration
	wait    func(rota.TargetID) time.Duration     // used instead of took, unless nil
	answer  func(id rota.TargetID, n int) finding // n counts the target's probes from 0
	started map[rota.TargetID][]time.Duration
	begin   time.Time
	flying  map[rota.TargetID]int
	most    int  // maximum of probes in flight
	twice   bool // a probe began while another of its target was in flight, and not after a timeout
	last    map[rota.TargetID]rota.Class

	ignoresCancel bool // a cancelled probe takes its whole time
}

func newFakeNetwork() *fakeNetwork {
	return &fakeNetwork{
		begin: time.Now(), started: map[rota.TargetID][]time.Duration{}, flying: map[rota.TargetID]int{}, last: map[rota.TargetID]rota.Class{},
		answer: func(rota.TargetID, int) finding { return up("fine") }, took: time.Millisecond,
	}
}

// always sets one result for all probes that begin from now on.
func (w *fakeNetwork) always(f finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answer = func(rota.TargetID, int) finding { return f }
}

func (w *fakeNetwork) probe(ctx context.Context, j job, _ *pinger) *Trace {
	start := time.Now()
	w.mu.Lock()
	w.flying[j.id]++
	w.twice = w.twice || w.flying[j.id] > 1 && w.last[j.id] != rota.ClassTimeout
	n := len(w.started[j.id])
	w.started[j.id] = append(w.started[j.id], start.Sub(w.begin))
	total := 0
	for _, c := range w.flying {
		total += c
	}
	w.most = max(w.most, total)
	took, answer := w.took, w.answer
	if w.ignoresCancel {
		ctx = context.WithoutCancel(ctx)
	}
	if w.wait != nil {
		took = w.wait(j.id)
	}
	w.mu.Unlock()
	f := unknown(rota.ClassCancelled, "cancelled")
	select {
	case <-time.After(took):
		f = answer(j.id, n)
	case <-ctx.Done():
	}
	w.mu.Lock()
	w.last[j.id] = f.class
	if w.flying[j.id]--; w.flying[j.id] == 0 {
		delete(w.flying, j.id)
	}
	w.mu.Unlock()
	var loads []rota.Measurement
	if j.measures != 0 {
		loads = []rota.Measurement{{Target: j.id, Load: float32(n)}}
	}
	return &Trace{Target: j.id, Kind: j.plan.check.Kind, Started: start, Observation: rota.Observation{
		Status: f.status, Class: f.class, Reason: f.reason, Sure: f.sure, Weight: f.weight, At: time.Now(), Took: time.Since(start),
	}, onlyThisCheck: f.onlyThisCheck, limitStatus: f.limitStatus, loads: loads}
}

func targets(n int) []rota.Target {
	ts := make([]rota.Target, n)
	for i := range ts {
		a := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
		ts[i] = rota.NewTarget(a, rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()})
	}
	return ts
}

// inBubble runs a prober with a fakeNetwork under synctest.
func inBubble(t *testing.T, o Options, f func(p *Prober, w *fakeNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeNetwork()
		p := New(o)
		p.probe = w.probe
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = p.Run(ctx) })
		f(p, w)
		cancel()
		wg.Wait()
		if w.twice {
			t.Error("a target had two probes in flight")
		}
	})
}
