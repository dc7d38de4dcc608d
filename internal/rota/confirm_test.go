package rota

import (
	"net/netip"
	"testing"
	"time"
)

// An endpoint is confirmed if a quorum has an opinion on each target of its required checks and the verdicts agree with it. Endpoints with an
// override need no confirmation.
func TestUnconfirmed(t *testing.T) {
	check, shadow := Check{Name: "c", Kind: KindTCP, Port: 80, Timing: DefaultTiming()}, Check{Name: "o", Kind: KindTCP, Port: 81, Timing: DefaultTiming()}
	addr := netip.MustParseAddr("192.0.2.1")
	id := NewTarget(addr, check).ID
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	st, err := new(State).Apply(Event{Index: 1, At: at, Kind: EventSpec, Spec: &Spec{
		Vantages: []Vantage{{Name: "a", Site: "a"}, {Name: "b", Site: "b"}, {Name: "c", Site: "c"}},
		Services: []Service{{Name: "www.example.org.", Safety: DefaultSafety(), Endpoints: []Endpoint{
			{Address: addr, Weight: 1, Checks: []Use{{Check: &check}, {Check: &shadow, Observe: true}}},
		}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	up, err := st.Apply(Event{Index: 2, At: at, Kind: EventVerdicts, Verdicts: []Verdict{{Target: id, Status: Up, Since: at, Need: 2}}})
	if err != nil {
		t.Fatal(err)
	}
	report := func(vantage string, s Status, age time.Duration) *Report {
		return &Report{Vantage: vantage, Seq: 1, At: at.Add(-age), Opinions: []*Opinion{{Target: id, Status: s}}}
	}
	for _, c := range []struct {
		name    string
		st      *State
		reports []*Report
		want    bool
	}{
		{"silence", up, nil, false},
		{"one of three", up, []*Report{report("a", Up, 0)}, false},
		{"two of three", up, []*Report{report("a", Up, 0), report("b", Up, 0)}, true},
		{"two that differ: an opinion each, no verdict to take in", up, []*Report{report("a", Up, 0), report("b", Down, 0)}, true},
		{"one of two is stale", up, []*Report{report("a", Up, 0), report("b", Up, time.Hour)}, false},
		{"one of two knows nothing", up, []*Report{report("a", Up, 0), report("b", Unknown, 0)}, false},
		{"the state has not taken it in", up, []*Report{report("a", Down, 0), report("b", Down, 0)}, false},
		{"nor the first verdict", st, []*Report{report("a", Up, 0), report("b", Up, 0)}, false},
	} {
		if got := len(c.st.Unconfirmed("www.example.org.", at, c.st.Ballot(c.reports, at).Confirmed())) == 0; got != c.want {
			t.Errorf("%s: confirmed %v, want %v", c.name, got, c.want)
		}
	}
	drained, err := up.Apply(Event{Index: 3, At: at, Kind: EventOverride, Overrides: []Override{{
		Endpoint: EndpointID{"www.example.org.", addr}, Action: ActionDrain, Author: "a", Reason: "r", Set: at, Expires: at.Add(time.Hour),
	}}})
	if err != nil {
		t.Fatal(err)
	}
	if got := drained.Unconfirmed("www.example.org.", at, drained.Ballot(nil, at).Confirmed()); len(got) != 0 {
		t.Errorf("a drained endpoint waits to be looked at: %v", got)
	}
}

// A check that never has a result delays neither the removal of an endpoint nor its return.
func TestUnconfirmedBesideASilentCheck(t *testing.T) {
	begun := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	web, script := Check{Name: "w", Kind: KindTCP, Port: 80, Timing: DefaultTiming()}, Check{Name: "s", Kind: KindTCP, Port: 81, Timing: DefaultTiming()}
	addr := netip.MustParseAddr("192.0.2.1")
	a, b := NewTarget(addr, web).ID, NewTarget(addr, script).ID
	for _, c := range []struct {
		name   string
		web    Status // confirmed
		since  time.Duration
		script Status // remembered
		want   int
	}{
		{"up for long, the other was up", Up, -time.Hour, Up, 1},
		{"up for long, and nothing is remembered of the other", Up, -time.Hour, Unknown, 0},
		{"down for long", Down, -time.Hour, Up, 0},
		{"back since", Up, time.Minute, Up, 0},
	} {
		st, err := new(State).Apply(Event{Index: 1, At: begun.Add(-2 * time.Hour), Kind: EventSpec, Spec: &Spec{
			Vantages: []Vantage{{Name: "a", Site: "a"}},
			Services: []Service{{Name: "www.example.org.", Safety: DefaultSafety(), Endpoints: []Endpoint{
				{Address: addr, Weight: 1, Checks: []Use{{Check: &web}, {Check: &script}}},
			}}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		verdicts := []Verdict{{Target: a, Status: c.web, Since: begun.Add(c.since)}}
		if c.script != Unknown {
			verdicts = append(verdicts, Verdict{Target: b, Status: c.script, Since: begun.Add(-time.Hour)})
		}
		if st, err = st.Apply(Event{Index: 2, At: begun.Add(time.Hour), Kind: EventVerdicts, Verdicts: verdicts}); err != nil {
			t.Fatal(err)
		}
		if got := st.Unconfirmed("www.example.org.", begun, func(id TargetID) bool { return id == a }); len(got) != c.want {
			t.Errorf("%s: unconfirmed are %v, want %d", c.name, got, c.want)
		}
	}
}
