package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// ago returns a time before the present of a statustest.Cluster.
func ago(d time.Duration) time.Time { return statustest.Start.Add(statustest.ProblemsAt - d) }

func findingOf(x *statustest.Cluster, kind string) *status.Finding {
	x.Helper()
	found := x.Sources.View().Findings()
	i := slices.IndexFunc(found, func(f status.Finding) bool { return f.Kind == kind })
	if i < 0 {
		x.Fatalf("there is no problem of the kind %s:\n%s", kind, x.List())
	}
	return &found[i]
}

func TestWaitIsANoteUntilItIsOverdue(t *testing.T) {
	removal := rota.Change{Old: statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21"), New: statustest.Addresses(statustest.API, "192.0.2.20")}
	for _, c := range []struct {
		name, kind string
		limit      time.Duration
		begin      func(x *statustest.Cluster, at time.Time)
	}{
		{"the return from deciding alone", "node", 3 * time.Minute, func(x *statustest.Cluster, at time.Time) {
			x.ChangeStatus(func(s *status.ClusterStatus) { s.AloneSince, s.StalledUntil = statustest.Start, at })
		}},
		{"a change that waits for new probes", "held", 3 * time.Minute, func(x *statustest.Cluster, at time.Time) {
			x.InBind(status.PublishedZone{
				State: "held", Held: []rota.HeldChange{{Change: removal, Since: at}}, Settling: map[rota.Key]bool{removal.Key(): true},
			})
		}},
		{"records that stay until a new endpoint is up", "held", time.Minute, func(x *statustest.Cluster, at time.Time) {
			x.InBind(status.PublishedZone{
				State: "held", Held: []rota.HeldChange{{Change: removal, Since: at}}, Unproven: map[rota.Key]bool{removal.Key(): true},
			})
		}},
		{"replacements that boot", "held", time.Minute, func(x *statustest.Cluster, at time.Time) {
			after := at.Sub(statustest.Start)
			x.Edit(after, func(api *rota.Service, _ *rota.Spec) {
				api.Endpoints = statustest.Service(statustest.API, "192.0.2.99").Endpoints
			})
			x.FailAll(after, "192.0.2.99")
		}},
	} {
		for age, want := range map[time.Duration]status.Level{c.limit - time.Second: status.LevelNote, c.limit: status.LevelWarning} {
			x := statustest.Newest(t)
			c.begin(x, ago(age))
			f, isNote := findingOf(x, c.kind), want == status.LevelNote
			if f.Level != want || f.OnlyContinues != isNote || f.Patience() != 0 {
				t.Errorf("%s after %v: level %s, muted %v, patience %v", c.name, age, f.Level, f.OnlyContinues, f.Patience())
			}
			if incidents := x.Sources.View().FaultsByCause(nil); (len(incidents) == 0) != isNote {
				t.Errorf("%s after %v: %d incidents", c.name, age, len(incidents))
			}
		}
	}
}

// A change that a safety limit holds needs a person, also if another change of the zone only waits for probes.
func TestLimitIsNoWait(t *testing.T) {
	x := statustest.Newest(t)
	waits := rota.Change{Old: statustest.Addresses("a.example.org", "192.0.2.1"), New: statustest.Addresses("a.example.org")}
	limited := rota.Change{Old: statustest.Addresses("b.example.org", "192.0.2.1"), New: statustest.Addresses("b.example.org")}
	x.InBind(status.PublishedZone{
		State: "held", Held: []rota.HeldChange{{Change: waits, Since: ago(0)}, {Change: limited, Since: ago(0)}},
		Settling: map[rota.Key]bool{waits.Key(): true},
	})
	if f := findingOf(x, "held"); f.Level != status.LevelWarning || f.OnlyContinues {
		t.Errorf("level %s, muted %v", f.Level, f.OnlyContinues)
	}
}

func TestPatienceOfANodeWithoutLeader(t *testing.T) {
	edit := func(change func(*rota.Service)) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Edit(0, func(api *rota.Service, all *rota.Spec) { publishInBind(all); change(api) })
		}
	}
	for _, c := range []struct {
		name string
		want time.Duration
		do   func(*statustest.Cluster)
	}{
		{"it protects every name", 3 * time.Minute, func(*statustest.Cluster) {}},
		{"it has just found a leader", 3 * time.Minute, func(x *statustest.Cluster) {
			x.ChangeStatus(func(s *status.ClusterStatus) {
				s.Leader, s.Decides, s.Voters, s.StaleSince = "fra", true, 2, ago(time.Minute)
			})
		}},
		{"a name waits for a person", 3 * time.Minute, edit(func(s *rota.Service) { s.Policy.WithoutLeader = rota.WithoutLeaderKeep })},
		{"a name is in another DNS", 0, edit(func(s *rota.Service) { s.Publish = []string{"cf"} })},
		{"it cannot write", 3 * time.Minute, func(x *statustest.Cluster) {
			x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "failing", Error: "timed out"})
		}},
		{"its disk is full", 0, func(x *statustest.Cluster) { x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader = "ams" }) }},
	} {
		x := statustest.Newest(t)
		edit(func(*rota.Service) {})(x)
		x.ChangeStatus(func(s *status.ClusterStatus) {
			s.Leader, s.Leading, s.Decides, s.AloneSince, s.AloneFor = "", false, false, ago(time.Minute), []string{"bind"}
		})
		c.do(x)
		protectsAll := c.name == "it protects every name" || c.name == "it has just found a leader"
		if f := findingOf(x, "undecided"); f.ProtectsAll != protectsAll {
			t.Errorf("%s: protects all: %v", c.name, f.ProtectsAll)
		}
		if got := findingOf(x, "undecided").Patience(); got != c.want {
			t.Errorf("%s: the patience is %v, want %v", c.name, got, c.want)
		}
	}
}

func publishInBind(all *rota.Spec) {
	for i := range all.Services {
		all.Services[i].Publish = []string{"bind"}
	}
}

// withStandby returns a cluster in which api.example.org has a main server and a standby, and holds for five minutes.
func withStandby(t *testing.T) *statustest.Cluster {
	x := statustest.Newest(t)
	x.Edit(0, func(api *rota.Service, _ *rota.Spec) {
		api.Endpoints, api.Safety.MinHold = api.Endpoints[:2], 5*time.Minute
		api.Endpoints[0].Priority, api.Endpoints[1].Priority = 1, 2
	})
	return x
}

func TestWhatIsAFailover(t *testing.T) {
	const main = "192.0.2.20"
	for _, c := range []struct {
		name     string
		want     bool
		patience time.Duration
		do       func(*statustest.Cluster)
	}{
		{"the main server is down", true, 0, func(x *statustest.Cluster) { x.FailAll(time.Minute, main) }},
		{"it is up, but held", true, time.Minute, func(x *statustest.Cluster) {
			x.FailAll(8*time.Minute, main)
			x.Recover(9*time.Minute, main)
		}},
		{"it is drained, and then stopped", false, 0, func(x *statustest.Cluster) {
			x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, statustest.API, main)
			x.FailAll(2*time.Minute, main)
		}},
		{"it is back from a maintenance", false, 0, func(x *statustest.Cluster) {
			x.Override(time.Minute, "mira", "kernel", rota.ActionMaintenance, statustest.API, main)
			x.FailAll(8*time.Minute, main)
			x.Recover(9*time.Minute, main)
			x.Must(t, state.Event{At: ago(time.Minute), Kind: state.EventLift, Lift: []rota.EndpointID{x.State().Overrides()[0].Endpoint}})
		}},
		{"the standby is down", false, 0, func(x *statustest.Cluster) { x.FailAll(time.Minute, "192.0.2.21") }},
	} {
		x := withStandby(t)
		c.do(x)
		found := x.Sources.View().Findings()
		i := slices.IndexFunc(found, func(f status.Finding) bool { return f.FailedOver })
		if i >= 0 != c.want {
			t.Errorf("%s: it is a failover: %v", c.name, i >= 0)
		} else if c.want && (found[i].Patience() != c.patience || found[i].Title() != "api.example.org failed over to the standby") {
			t.Errorf("%s: %q with a patience of %v", c.name, found[i].Title(), found[i].Patience())
		}
	}
}

func TestCommandsCountOnlyForTheirProblems(t *testing.T) {
	x := statustest.Newest(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, statustest.API, "192.0.2.20")
	commands := x.Sources.View().Commands(nil)
	if at := commands.Last("degraded", statustest.API); !at.Equal(statustest.Start.Add(time.Minute)) {
		t.Errorf("the drain was at %v", at)
	}
	if !commands.Last("degraded", "www.example.org").IsZero() || !commands.Last("frozen", "all services").IsZero() {
		t.Error("the drain ends other problems")
	}
}

func TestNotReadyDoesNotRepeatAFailover(t *testing.T) {
	lacksServer := readiness.Finding{
		Condition: rota.ConditionStandby, Result: readiness.Fails, Severity: readiness.Defect, Cause: readiness.StandbyDown, Evidence: "too few are up",
	}
	for _, c := range []struct {
		name, down string
		findings   []readiness.Finding
		lines      int
	}{
		{"after a failover", "192.0.2.20", []readiness.Finding{lacksServer}, 0},
		{"with another defect", "192.0.2.20", []readiness.Finding{lacksServer, statustest.CertificateEnds}, 1},
		{"the standby is down", "192.0.2.21", []readiness.Finding{lacksServer}, 1},
	} {
		x := withStandby(t)
		x.FailAll(time.Minute, c.down)
		x.Judged(c.findings...)
		one, all := failoverOf(x, statustest.API), x.Sources.View().Failover()
		if one.State != readiness.NotReady || all.NotReady != 1 {
			t.Errorf("%s: the API has lost the fact: %+v, %+v", c.name, one, all)
		}
		if shown := c.lines > 0; len(one.Lines()) != c.lines || one.Heading() != "" != shown || all.Heading() != "" != shown {
			t.Errorf("%s: %q, %q, %v", c.name, all.Heading(), one.Heading(), one.Lines())
		}
	}
}

func TestFailoverHidesNoStandbyOfAnotherName(t *testing.T) {
	lacks := func(address string, name rota.Name) readiness.Entry {
		f := readiness.Finding{
			Condition: rota.ConditionStandby, Result: readiness.Fails, Severity: readiness.Defect, Cause: readiness.StandbyDown, Subject: address,
		}
		return readiness.Entry{Finding: f, Count: 1, Names: []rota.Name{name}}
	}
	x := withStandby(t)
	x.FailAll(time.Minute, "192.0.2.20")
	x.Judged()
	report := x.Sources.Failover()
	report.NotReady = 2
	report.Entries = []readiness.Entry{lacks("192.0.2.20", statustest.API+"."), lacks("192.0.2.99", "www.example.org.")}
	got := x.Sources.View().Failover()
	statustest.Mentions(t, got.Heading(), "not ready", "www.example.org")
}

func TestDeadHostIsOneProblem(t *testing.T) {
	const host = "192.0.2.20"
	for _, unreachable := range []bool{true, false} {
		x := statustest.Newest(t)
		x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
			other := statustest.Service("www.example.org", host, "192.0.2.21", "192.0.2.22")
			check := *other.Endpoints[0].Checks[0].Check
			check.Port = 80
			other.Endpoints[0].Checks = []rota.Use{{Check: &check}}
			all.Services[2] = other
		})
		decide := func(s rota.Status, reasons ...string) {
			e := state.Event{At: ago(time.Minute), Kind: state.EventVerdicts}
			for i, name := range []rota.Name{statustest.API + ".", "www.example.org."} {
				endpoint := &x.State().Service(name).Endpoints[0]
				e.Verdicts = append(e.Verdicts, rota.Verdict{
					Target: endpoint.Target(endpoint.Checks[0]).ID, Status: s, Unreachable: unreachable && s == rota.Down,
					Votes: []rota.Vote{{Vantage: "ams", Status: s, Reason: reasons[i]}},
				})
			}
			x.Must(t, e)
		}
		x.Sources.Reports = nil
		decide(rota.Up, "", "")
		decide(rota.Down, "connect: refused", "connect: timed out")
		degraded := slices.DeleteFunc(x.Sources.View().Problems(), func(p status.Problem) bool { return p.Kind != "degraded" })
		if want := map[bool]int{true: 1, false: 2}[unreachable]; len(degraded) != want {
			t.Errorf("unreachable %v: want %d problems:\n%s", unreachable, want, x.List())
		}
	}
}
