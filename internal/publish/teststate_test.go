package publish

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// testState is a Source whose state tests can change.
type testState struct {
	t  testing.TB
	mu sync.Mutex // guards what follows

	state   *state.State
	changed chan struct{}
	index   uint64
	spec    rota.Spec
	events  []state.Published
}

var testCheck = rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}

const testPublisher = "p"

func newTestState(t testing.TB, services ...rota.Service) *testState {
	w := &testState{t: t, state: &state.State{}, changed: make(chan struct{})}
	w.spec = rota.Spec{Services: services, Vantages: []rota.Vantage{{Name: "v1", Site: "s1"}}}
	w.changeSpec(func(*rota.Spec) {})
	return w
}

// service makes a service of the zone example.test whose endpoints have a check.
func service(name string, addrs ...string) rota.Service {
	v := rota.Service{
		Name: rota.MustParseName(name), TTL: 30, Publish: []string{testPublisher}, Zone: "example.test.", Safety: rota.DefaultSafety(),
	}
	v.Safety.FailOpenBelow, v.Safety.MinHold, v.Safety.MaxChange = 0, 0, rota.MaxChange{Share: 1, Per: time.Minute}
	for _, a := range addrs {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{
			Address: netip.MustParseAddr(a), Weight: 1, Checks: []rota.Use{{Check: &testCheck}},
		})
	}
	return v
}

func (w *testState) State() *state.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

func (w *testState) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

func (w *testState) apply(e state.Event) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index++
	e.Index, e.At = w.index, time.Now()
	next, err := w.state.Apply(e)
	if err != nil {
		w.t.Errorf("apply: %v", err)
	}
	w.state = next
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *testState) changeSpec(change func(*rota.Spec)) {
	w.t.Helper()
	s := w.spec
	s.Services = slices.Clone(s.Services)
	for i := range s.Services {
		s.Services[i].Endpoints = slices.Clone(s.Services[i].Endpoints)
	}
	change(&s)
	w.spec = s
	w.apply(state.Event{Kind: state.EventSpec, Spec: &s})
}

func (w *testState) setVerdicts(status rota.Status, addrs ...string) {
	w.t.Helper()
	e := state.Event{Kind: state.EventVerdicts}
	for _, a := range addrs {
		e.Verdicts = append(e.Verdicts, verdict(status, a))
	}
	w.apply(e)
}

func verdict(status rota.Status, address string) rota.Verdict {
	return rota.Verdict{
		Target: rota.NewTarget(netip.MustParseAddr(address), testCheck).ID, Status: status, Since: time.Now(), Need: 1,
		Votes: []rota.Vote{{Vantage: "v1", Site: "s1", Status: status, Reason: "tested"}},
	}
}

func (w *testState) up(addrs ...string) *testState {
	w.t.Helper()
	w.setVerdicts(rota.Up, addrs...)
	return w
}

func (w *testState) down(addrs ...string) *testState {
	w.t.Helper()
	w.setVerdicts(rota.Down, addrs...)
	return w
}

func (w *testState) record(_ context.Context, p state.Published) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, p)
	return nil
}

func (w *testState) recorded() []state.Published {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.events)
}

// fastOptions returns options with short times for tests with real servers.
func fastOptions(w *testState, b Backend) Options {
	return Options{
		Name: testPublisher, Backend: b, Source: w, Owner: named("test"), Record: w.record,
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
func reasonCode(p *Publisher) Code {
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
