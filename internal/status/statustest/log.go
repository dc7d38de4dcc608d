package statustest

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Start is the time of the first event.
var Start = time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)

// Log applies events at once, as a single node does.
type Log struct {
	mu      sync.Mutex
	state   *state.State
	changed chan struct{}
	records []explain.Record
	Err     error // the error of Append
}

// NewLog returns a log without events.
func NewLog() *Log { return &Log{state: &state.State{}, changed: make(chan struct{})} }

// State returns the state after all events.
func (f *Log) State() *state.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

// Changed returns a channel that the next event closes.
func (f *Log) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

// Append applies an event, and returns it with its index.
func (f *Log) Append(_ context.Context, e state.Event) (state.Event, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Err != nil {
		return e, f.Err
	}
	e.Index = f.state.Index() + 1
	next, err := f.state.Apply(e)
	r := explain.Record{Event: e, Transitions: explain.Transitions(f.state, next)}
	if err != nil {
		r.Refused = err.Error()
	}
	f.state, f.records = next, append(f.records, r)
	close(f.changed)
	f.changed = make(chan struct{})
	return e, err
}

// Records returns the events after an index; with a limit above 0, only that many of the newest.
func (f *Log) Records(after uint64, limit int) []explain.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := 0
	for i < len(f.records) && f.records[i].Event.Index <= after {
		i++
	}
	if limit > 0 {
		i = max(i, len(f.records)-limit)
	}
	return slices.Clone(f.records[i:])
}

// Must is Append for an event that must not be refused.
func (f *Log) Must(t *testing.T, e state.Event) {
	t.Helper()
	if _, err := f.Append(t.Context(), e); err != nil {
		t.Fatal(err)
	}
}

// Vantages are those of all clusters here.
var Vantages = []rota.Vantage{{Name: "ams", Site: "ams"}, {Name: "fra", Site: "fra"}, {Name: "nyc", Site: "nyc"}}

// Check returns the check of all endpoints.
func Check() rota.Check {
	return rota.Check{Name: "web", Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
}

// Service returns a service that the publisher cf has.
func Service(name string, addrs ...string) rota.Service {
	v := rota.Service{Name: rota.MustParseName(name), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{"cf"}, Labels: map[string]string{"team": "shop"}}
	for _, a := range addrs {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{
			Address: netip.MustParseAddr(a), Weight: 1, Site: "ams", Checks: []rota.Use{{Check: new(Check())}},
		})
	}
	return v
}

// Verdict returns a verdict on which all vantages agree.
func Verdict(addr string, s rota.Status, reason string) rota.Verdict {
	v := rota.Verdict{Target: rota.NewTarget(netip.MustParseAddr(addr), Check()).ID, Status: s, Since: Start, Need: 2}
	for _, w := range Vantages {
		v.Votes = append(v.Votes, rota.Vote{Vantage: w.Name, Site: w.Site, Status: s, Reason: reason, Since: Start})
	}
	return v
}

// Night returns a state in which one of three endpoints is down.
func Night(t *testing.T) *Log {
	t.Helper()
	f := NewLog()
	f.Must(t, state.Event{At: Start, Kind: state.EventSpec, Spec: &rota.Spec{
		Vantages: Vantages,
		Services: []rota.Service{
			Service("www.example.org", "192.0.2.10", "192.0.2.11", "192.0.2.12", "2001:db8::10"), Service("one.example.org", "198.51.100.1"),
		},
	}})
	f.Must(t, state.Event{At: Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		Verdict("192.0.2.10", rota.Up, ""), Verdict("192.0.2.11", rota.Up, ""), Verdict("192.0.2.12", rota.Up, ""),
		Verdict("2001:db8::10", rota.Up, ""), Verdict("198.51.100.1", rota.Up, ""),
	}})
	f.Must(t, state.Event{At: Start.Add(2 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{Verdict("192.0.2.11", rota.Down, "connect timeout")}})
	return f
}

// Reports returns the vantages' reports at a time. They agree, except that 192.0.2.11 is up for fra.
func Reports(at time.Time) []*rota.Report {
	var out []*rota.Report
	for _, v := range Vantages {
		r := &rota.Report{Vantage: v.Name, Seq: 7, At: at}
		for _, a := range []string{"192.0.2.10", "192.0.2.11", "192.0.2.12", "198.51.100.1", "2001:db8::10"} {
			o := &rota.Opinion{Target: rota.NewTarget(netip.MustParseAddr(a), Check()).ID, Status: rota.Up, Since: Start}
			if a == "192.0.2.11" && v.Name != "fra" {
				o.Status, o.Reason, o.Class = rota.Down, "connect \x1b[31mtimeout", rota.ClassTimeout
			}
			r.Opinions = append(r.Opinions, o)
		}
		slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
		out = append(out, r)
	}
	return out
}
