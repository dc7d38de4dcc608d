package leader_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// An endpoint is confirmed if a quorum has an opinion on each target of its required checks and the verdicts agree with it. Endpoints with an
// override need no confirmation.
func TestUnconfirmed(t *testing.T) {
	check, shadow := rota.Check{Name: "c", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}, rota.Check{Name: "o", Kind: rota.KindTCP, Port: 81, Timing: rota.DefaultTiming()}
	addr := netip.MustParseAddr("192.0.2.1")
	id := rota.NewTarget(addr, check).ID
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	st, err := new(state.State).Apply(state.Event{Index: 1, At: at, Kind: state.EventSpec, Spec: &rota.Spec{
		Vantages: []rota.Vantage{{Name: "a", Site: "a"}, {Name: "b", Site: "b"}, {Name: "c", Site: "c"}},
		Services: []rota.Service{{Name: "www.example.org.", Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{
			{Address: addr, Weight: 1, Checks: []rota.Use{{Check: &check}, {Check: &shadow, Observe: true}}},
		}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	up, err := st.Apply(state.Event{Index: 2, At: at, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: id, Status: rota.Up, Since: at, Need: 2}}})
	if err != nil {
		t.Fatal(err)
	}
	report := func(vantage string, s rota.Status, age time.Duration) *rota.Report {
		return &rota.Report{Vantage: vantage, Seq: 1, At: at.Add(-age), Opinions: []*rota.Opinion{{Target: id, Status: s}}}
	}
	for _, c := range []struct {
		name    string
		st      *state.State
		reports []*rota.Report
		want    bool
	}{
		{"silence", up, nil, false},
		{"one of three", up, []*rota.Report{report("a", rota.Up, 0)}, false},
		{"two of three", up, []*rota.Report{report("a", rota.Up, 0), report("b", rota.Up, 0)}, true},
		{"two that differ: an opinion each, no verdict to take in", up, []*rota.Report{report("a", rota.Up, 0), report("b", rota.Down, 0)}, true},
		{"one of two is stale", up, []*rota.Report{report("a", rota.Up, 0), report("b", rota.Up, time.Hour)}, false},
		{"one of two knows nothing", up, []*rota.Report{report("a", rota.Up, 0), report("b", rota.Unknown, 0)}, false},
		{"the state has not taken it in", up, []*rota.Report{report("a", rota.Down, 0), report("b", rota.Down, 0)}, false},
		{"nor the first verdict", st, []*rota.Report{report("a", rota.Up, 0), report("b", rota.Up, 0)}, false},
	} {
		if got := len(leader.Unconfirmed(c.st, "www.example.org.", at, leader.NewBallot(c.st, c.reports, at).Confirmed())) == 0; got != c.want {
			t.Errorf("%s: confirmed %v, want %v", c.name, got, c.want)
		}
	}
	drained, err := up.Apply(state.Event{Index: 3, At: at, Kind: state.EventOverride, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: "www.example.org.", Address: addr}, Action: rota.ActionDrain, Author: "a", Reason: "r", Set: at, Expires: at.Add(time.Hour),
	}}})
	if err != nil {
		t.Fatal(err)
	}
	if got := leader.Unconfirmed(drained, "www.example.org.", at, leader.NewBallot(drained, nil, at).Confirmed()); len(got) != 0 {
		t.Errorf("a drained endpoint waits to be looked at: %v", got)
	}
}

// A check that never has a result delays neither the removal of an endpoint nor its return.
func TestUnconfirmedBesideASilentCheck(t *testing.T) {
	begun := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	web, script := rota.Check{Name: "w", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}, rota.Check{Name: "s", Kind: rota.KindTCP, Port: 81, Timing: rota.DefaultTiming()}
	addr := netip.MustParseAddr("192.0.2.1")
	a, b := rota.NewTarget(addr, web).ID, rota.NewTarget(addr, script).ID
	for _, c := range []struct {
		name   string
		web    rota.Status // confirmed
		since  time.Duration
		script rota.Status // remembered
		want   int
	}{
		{"up for long, the other was up", rota.Up, -time.Hour, rota.Up, 1},
		{"up for long, and nothing is remembered of the other", rota.Up, -time.Hour, rota.Unknown, 0},
		{"down for long", rota.Down, -time.Hour, rota.Up, 0},
		{"back since", rota.Up, time.Minute, rota.Up, 0},
	} {
		st, err := new(state.State).Apply(state.Event{Index: 1, At: begun.Add(-2 * time.Hour), Kind: state.EventSpec, Spec: &rota.Spec{
			Vantages: []rota.Vantage{{Name: "a", Site: "a"}},
			Services: []rota.Service{{Name: "www.example.org.", Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{
				{Address: addr, Weight: 1, Checks: []rota.Use{{Check: &web}, {Check: &script}}},
			}}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		verdicts := []rota.Verdict{{Target: a, Status: c.web, Since: begun.Add(c.since)}}
		if c.script != rota.Unknown {
			verdicts = append(verdicts, rota.Verdict{Target: b, Status: c.script, Since: begun.Add(-time.Hour)})
		}
		if st, err = st.Apply(state.Event{Index: 2, At: begun.Add(time.Hour), Kind: state.EventVerdicts, Verdicts: verdicts}); err != nil {
			t.Fatal(err)
		}
		if got := leader.Unconfirmed(st, "www.example.org.", begun, func(id rota.TargetID) bool { return id == a }); len(got) != c.want {
			t.Errorf("%s: unconfirmed are %v, want %d", c.name, got, c.want)
		}
	}
}
