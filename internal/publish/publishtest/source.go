// Package publishtest has a Source for the tests of publishers and providers: a state that a test changes while a
// publisher runs. It does not import internal/publish, so that the tests of that package can use it.
package publishtest

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Source is a publish.Source whose state tests can change.
type Source struct {
	T  testing.TB
	mu sync.Mutex // guards what follows

	current *state.State
	wake    chan struct{}
	index   uint64
	Spec    rota.Spec
	events  []state.Published
}

var testCheck = rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}

// Publisher is the name of the publisher of all services.
const Publisher = "p"

// NewSource returns a Source with these services and one vantage.
func NewSource(t testing.TB, services ...rota.Service) *Source {
	w := &Source{T: t, current: &state.State{}, wake: make(chan struct{})}
	w.Spec = rota.Spec{Services: services, Vantages: []rota.Vantage{{Name: "v1", Site: "s1"}}}
	w.ChangeSpec(func(*rota.Spec) {})
	return w
}

// Service makes a service of the zone example.test whose endpoints have a check.
func Service(name string, addrs ...string) rota.Service {
	v := rota.Service{
		Name: rota.MustParseName(name), TTL: 30, Publish: []string{Publisher}, Zone: "example.test.", Safety: rota.DefaultSafety(),
	}
	v.Safety.FailOpenBelow, v.Safety.MinHold, v.Safety.MaxChange = 0, 0, rota.MaxChange{Share: 1, Per: time.Minute}
	for _, a := range addrs {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{
			Address: netip.MustParseAddr(a), Weight: 1, Checks: []rota.Use{{Check: &testCheck}},
		})
	}
	return v
}

// State returns the newest state.
func (w *Source) State() *state.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current
}

// Changed returns a channel that is closed at the next change.
func (w *Source) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wake
}

// Apply applies an event at the present time, and wakes the publisher.
func (w *Source) Apply(e state.Event) {
	w.T.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index++
	e.Index, e.At = w.index, time.Now()
	next, err := w.current.Apply(e)
	if err != nil {
		w.T.Errorf("apply: %v", err)
	}
	w.current = next
	close(w.wake)
	w.wake = make(chan struct{})
}

// ChangeSpec applies a changed copy of Spec.
func (w *Source) ChangeSpec(change func(*rota.Spec)) {
	w.T.Helper()
	s := w.Spec
	s.Services = slices.Clone(s.Services)
	for i := range s.Services {
		s.Services[i].Endpoints = slices.Clone(s.Services[i].Endpoints)
	}
	change(&s)
	w.Spec = s
	w.Apply(state.Event{Kind: state.EventSpec, Spec: &s})
}

// SetVerdicts gives the endpoints with these addresses a status.
func (w *Source) SetVerdicts(status rota.Status, addrs ...string) {
	w.T.Helper()
	e := state.Event{Kind: state.EventVerdicts}
	for _, a := range addrs {
		e.Verdicts = append(e.Verdicts, Verdict(status, a))
	}
	w.Apply(e)
}

// Verdict returns a verdict for an endpoint of Service.
func Verdict(status rota.Status, address string) rota.Verdict {
	return rota.Verdict{
		Target: rota.NewTarget(netip.MustParseAddr(address), testCheck).ID, Status: status, Since: time.Now(), Need: 1,
		Votes: []rota.Vote{{Vantage: "v1", Site: "s1", Status: status, Reason: "tested"}},
	}
}

// Up reports endpoints as up.
func (w *Source) Up(addrs ...string) *Source {
	w.T.Helper()
	w.SetVerdicts(rota.Up, addrs...)
	return w
}

// Down reports endpoints as down.
func (w *Source) Down(addrs ...string) *Source {
	w.T.Helper()
	w.SetVerdicts(rota.Down, addrs...)
	return w
}

// Record is for publish.Options.Record.
func (w *Source) Record(_ context.Context, p state.Published) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, p)
	return nil
}

// Recorded returns what Record has got.
func (w *Source) Recorded() []state.Published {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.events)
}

// NewestState is NewSource for a state that has a leader.
func NewestState(t testing.TB, services ...rota.Service) *Source {
	w := NewSource(t)
	w.Apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	w.ChangeSpec(func(s *rota.Spec) { s.Services = services })
	return w
}

// Say overrides an endpoint for an hour.
func (w *Source) Say(id rota.EndpointID, a rota.Action) {
	w.T.Helper()
	w.Apply(state.Event{Kind: state.EventOverride, Actor: "ann", Reason: "test", Overrides: []rota.Override{{
		Endpoint: id, Action: a, Author: "ann", Reason: "test", Set: time.Now(), Expires: time.Now().Add(time.Hour),
	}}})
}

// Order gives an instruction, by default for Publisher and example.test.
func (w *Source) Order(x state.Instruction) {
	w.T.Helper()
	if x.Publisher == "" {
		x.Publisher, x.Zone = Publisher, "example.test."
	}
	w.Apply(state.Event{Kind: state.EventInstruct, Actor: "ann", Reason: "test", Instruction: &x})
}

// News wakes the publisher although the state is the same, as the report of a vantage does.
func (w *Source) News() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.wake)
	w.wake = make(chan struct{})
}

// Reported wakes the publisher every ten seconds for each of so many nodes, until the test ends.
func (w *Source) Reported(nodes int) {
	var all sync.WaitGroup
	w.T.Cleanup(all.Wait)
	for i := range nodes {
		all.Go(func() {
			wait := time.Duration(i) * time.Second
			for {
				select {
				case <-w.T.Context().Done():
					return
				case <-time.After(wait):
				}
				w.News()
				wait = 10 * time.Second
			}
		})
	}
}

// Wanted returns all wanted records.
func Wanted(w *Source) []rota.RRset {
	var out []rota.RRset
	for x := range w.State().Wants(Publisher) {
		if len(x.Set.Data) > 0 {
			out = append(out, x.Set)
		}
	}
	return out
}

// Silence returns the error of a DNS that does not answer a read or a write.
func Silence(write bool) error {
	return &provider.Reason{Code: provider.CodeUnreachable, Transient: true, InDoubt: write, Text: "no answer"}
}

// SeenAlone returns the local copy and the report of a node that finds these endpoints down, and all others up.
func (w *Source) SeenAlone(down ...string) (*state.State, *rota.Report) {
	st, report := w.State(), &rota.Report{Vantage: "v1"}
	var verdicts []rota.Verdict
	for _, t := range st.Targets() {
		v := Verdict(rota.Up, t.Address.String())
		if slices.Contains(down, t.Address.String()) {
			v = Verdict(rota.Down, t.Address.String())
		}
		verdicts, report.Opinions = append(verdicts, v), append(report.Opinions, &rota.Opinion{Target: t.ID, Status: v.Status})
	}
	return st.LocalCopy(time.Now(), nil, verdicts, func(*state.State) []rota.Verdict { return nil }, nil), report
}
